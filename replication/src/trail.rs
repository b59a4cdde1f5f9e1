//! Index of the replication stream in log files, for replicas whose missing part is older than the backlog.
//!
//! ```text
//!   stream   4000 ────────────── 4800 ···· 4814 ────────── 9000     being written to a file     end of the backlog
//!   file     120 ─────────────── 920       920 ─────────── 5106
//! ```
//!
//! Log files hold only commands that change data. Heartbeats and PUBLISH are left out: a replica gets empty lines of the same
//! length instead, which keep its offset right. Its clients miss the messages published meanwhile.
//!
//! Invariants:
//! - Gaps between two stretches hold no command that changes data.
//! - Every stretch refers to an existing file under its current name.

use std::collections::VecDeque;
use std::path::Path;
use std::sync::Arc;

use crate::offset::ReplicationOffset;

/// Largest number of stretches kept, which take 2.5 MiB.
const MOST: usize = 1 << 16;
/// Longest gap that is sent as empty lines, in bytes. A replica keeps them in memory until the next command.
const LONGEST_SILENCE: u64 = 8 << 20;

/// A part of the stream that is contiguous in a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stretch {
    /// Offset in the stream.
    pub start: ReplicationOffset,
    /// Length in bytes.
    pub len: u64,
    /// Position in the file.
    pub at: u64,
}

impl Stretch {
    fn end(&self) -> ReplicationOffset {
        ReplicationOffset(self.start.0 + self.len)
    }
}

/// Generation of the trail. It changes when a command that changes data is in no file, or when files are deleted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TrailNumber(u64);

/// Result of one write to a log file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Passage {
    /// Trail for which the bytes were intended.
    pub trail: TrailNumber,
    /// Parts that change data, in order.
    pub stretches: Vec<Stretch>,
    /// Offset in the stream after the write.
    pub end: ReplicationOffset,
}

/// A part of the stream that is sent to a replica from before the backlog.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Older {
    /// Bytes of a log file.
    Written {
        /// Path of the file.
        file: Arc<Path>,
        /// Position of the first byte.
        at: u64,
        /// Number of bytes.
        len: u64,
    },
    /// Number of bytes that are in no file, as they change no data.
    Silence(u64),
}

fn silence(len: u64) -> Option<Older> {
    (len <= LONGEST_SILENCE).then_some(Older::Silence(len))
}

/// Index of the replication stream in log files.
#[derive(Debug, Default)]
pub struct Trail {
    number: TrailNumber,
    stretches: VecDeque<(Arc<Path>, Stretch)>,
    /// Offset up to which the stream has been written to files. None if the stream is not written to files.
    filed: Option<ReplicationOffset>,
}

impl Trail {
    /// Offset after which the backlog must keep everything, because it is in no file yet.
    pub(crate) fn needs(&self) -> Option<ReplicationOffset> {
        self.filed
    }

    /// Memory in bytes.
    pub(crate) fn allocated(&self) -> usize {
        self.stretches.capacity() * size_of::<(Arc<Path>, Stretch)>()
    }

    /// Records that bytes from `start` on will be written to a file. Returns the current trail.
    pub(crate) fn expect(&mut self, start: ReplicationOffset) -> TrailNumber {
        self.filed.get_or_insert(start);
        self.number
    }

    /// Skips a part of the stream that changes no data and is written to no file.
    pub(crate) fn pass(&mut self, start: ReplicationOffset, end: ReplicationOffset) {
        if self.filed == Some(start) {
            self.filed = Some(end);
        }
    }

    /// Records the result of a write to `file`.
    pub(crate) fn push(&mut self, file: &Arc<Path>, passage: Passage) {
        if passage.trail != self.number {
            return;
        }
        for stretch in passage.stretches {
            self.lengthen(file, stretch);
        }
        self.filed = Some(passage.end);
    }

    fn lengthen(&mut self, file: &Arc<Path>, next: Stretch) {
        if let Some((last_file, last)) = self.stretches.back_mut()
            && last_file == file
            && last.end() == next.start
            && last.at + last.len == next.at
        {
            last.len += next.len;
        } else {
            // The oldest goes first, or the queue would double its room.
            if self.stretches.len() == MOST {
                self.stretches.pop_front();
            }
            self.stretches.push_back((file.clone(), next));
        }
    }

    /// Keeps only the stretches in `file`, which is now called `name`, after the other files were deleted.
    pub fn keep_only(&mut self, file: &Path, name: &Arc<Path>) {
        self.stretches.retain(|(known, _)| **known == *file);
        for (known, _) in &mut self.stretches {
            known.clone_from(name);
        }
    }

    /// Starts a new generation: a part of the stream is in no file, or files may be renamed.
    pub fn begin_anew(&mut self) {
        *self = Trail {
            number: TrailNumber(self.number.0 + 1),
            ..Trail::default()
        };
    }

    /// Finds the parts of the stream from `from` to `least` or the first offset after it at which the backlog can continue, and
    /// returns them with that offset. A gap between stretches can't be divided, as the stream may only be split between
    /// commands. None if a part is unknown, or a gap is too long.
    ///
    /// `least` must not exceed the offset that `Trail::needs` returns.
    pub fn lead(
        &self,
        from: ReplicationOffset,
        least: ReplicationOffset,
    ) -> Option<(Vec<Older>, ReplicationOffset)> {
        let (_, first) = self.stretches.front()?;
        if from < first.start {
            return None;
        }
        let is_before = |(_, stretch): &(_, Stretch)| stretch.end() <= from;
        let first = self.stretches.partition_point(is_before);
        let (mut older, mut at) = (Vec::new(), from);
        for (file, stretch) in self.stretches.range(first..) {
            if stretch.start > at {
                older.push(silence(stretch.start - at)?);
                at = stretch.start;
            }
            let end = stretch.end().min(least.max(at));
            if end > at {
                older.push(Older::Written {
                    file: file.clone(),
                    at: stretch.at + (at - stretch.start),
                    len: end - at,
                });
                at = end;
            }
            if at >= least {
                return Some((older, at));
            }
        }
        // Nothing changed data after the last stretch: the gap reaches up to the next write, which is between two commands.
        let end = self.filed.filter(|filed| *filed >= least)?;
        older.push(silence(end - at)?);
        Some((older, end))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn at(offset: usize) -> ReplicationOffset {
        ReplicationOffset(offset as u64)
    }

    /// A stream of letters and dots. Only the letters are written to files.
    #[derive(Default)]
    struct Log {
        stream: Vec<u8>,
        files: Vec<(Arc<Path>, Vec<u8>)>,
        trail: Trail,
    }

    impl Log {
        fn begin(&mut self) {
            let file: Arc<Path> = Arc::from(Path::new(&self.files.len().to_string()));
            self.files.push((file, Vec::new()));
        }

        fn write(&mut self, text: &[u8]) {
            let trail = self.trail.expect(at(self.stream.len()));
            let (file, bytes) = self.files.last_mut().expect("a file is open");
            let mut stretches = Vec::new();
            for byte in text {
                if *byte != b'.' {
                    stretches.push(Stretch {
                        start: at(self.stream.len()),
                        len: 1,
                        at: bytes.len() as u64,
                    });
                    bytes.push(*byte);
                }
                self.stream.push(*byte);
            }
            let passage = Passage {
                trail,
                stretches,
                end: at(self.stream.len()),
            };
            self.trail.push(file, passage);
        }

        /// Reads the stream from `from` to `least` or a little beyond; returns the end, too.
        fn read(&self, from: usize, least: usize) -> Option<(Vec<u8>, usize)> {
            let (older, end) = self.trail.lead(at(from), at(least))?;
            let bytes = older.into_iter().flat_map(|part| match part {
                Older::Silence(len) => vec![b'.'; len as usize],
                Older::Written { file, at, len } => {
                    let mut files = self.files.iter();
                    let (_, bytes) = files
                        .find(|(name, _)| *name == file)
                        .expect("the file exists");
                    bytes[at as usize..][..len as usize].to_vec()
                }
            });
            Some((bytes.collect(), end.0 as usize))
        }
    }

    #[test]
    fn a_full_trail_forgets_its_start_and_does_not_grow() {
        let mut log = Log::default();
        log.begin();
        log.write(&b"a.".repeat(MOST + 1));
        assert_eq!(log.trail.allocated(), 5 << 19);
        assert_eq!(log.read(0, 1), None);
        assert_eq!(log.read(2, 3), Some((b"a".to_vec(), 3)));
    }

    #[test]
    fn a_part_in_no_file_ends_the_trail() {
        let mut log = Log::default();
        log.begin();
        log.write(b"abc");
        let late = log.trail.expect(at(3));
        log.stream.extend_from_slice(b"lost");
        log.trail.begin_anew();
        log.write(b"def");
        assert_eq!(log.read(0, 3), None);
        assert_eq!(log.read(7, 10), Some((b"def".to_vec(), 10)));
        assert_eq!(log.trail.needs(), Some(at(10)));
        let passage = Passage {
            trail: late,
            stretches: Vec::new(),
            end: at(7),
        };
        log.trail.push(&log.files[0].0.clone(), passage);
        assert_eq!(
            log.trail.needs(),
            Some(at(10)),
            "a write that began before the gap must be ignored"
        );
    }

    #[test]
    fn a_file_may_be_renamed() {
        let mut log = Log::default();
        log.begin();
        log.write(b"abc");
        log.begin();
        log.write(b"def");
        let name: Arc<Path> = Arc::from(Path::new("listed"));
        let last = log.files[1].0.clone();
        log.trail.keep_only(&last, &name);
        assert_eq!(log.read(2, 6), None);
        let part = Older::Written {
            file: name,
            at: 1,
            len: 2,
        };
        assert_eq!(log.trail.lead(at(4), at(6)), Some((vec![part], at(6))));
        // The remaining file is empty.
        log.trail.keep_only(&last, &last);
        assert_eq!(log.trail.lead(at(4), at(6)), None);
    }

    #[test]
    fn a_long_gap_needs_a_full_sync() {
        let mut log = Log::default();
        log.begin();
        log.write(b"a");
        let end = LONGEST_SILENCE as usize + 2;
        log.stream.resize(end, b'.');
        for next in ["", "b"] {
            log.write(next.as_bytes());
            assert_eq!(log.trail.lead(at(1), at(end)), None);
            assert!(log.trail.lead(at(2), at(end)).is_some());
        }
    }

    proptest! {
        #[test]
        fn files_return_what_was_written(
            steps in proptest::collection::vec(
                prop_oneof![Just(None), proptest::collection::vec(prop_oneof![Just(b'.'), b'a'..=b'z'], 0..12).prop_map(Some)],
                0..12,
            ),
            is_rewritten: bool,
        ) {
            let mut log = Log::default();
            log.begin();
            for step in steps {
                match step {
                    Some(text) => log.write(&text),
                    None => log.begin(),
                }
            }
            if is_rewritten {
                let (last, _) = log.files.last().expect("a file is open");
                log.trail.keep_only(last, last);
            }
            let all = log.stream.len();
            let first = log.trail.stretches.front().map(|(_, first)| first.start);
            for from in 0..=all {
                for least in from + 1..=all {
                    let silent = log.stream[least..].iter().take_while(|byte| **byte == b'.').count();
                    let is_cut = log.stream[least - 1] == b'.';
                    let end = if is_cut { least + silent } else { least };
                    let is_before = first.is_none_or(|first| at(from) < first);
                    match log.read(from, least) {
                        Some((found, to)) => {
                            prop_assert_eq!(to, end);
                            prop_assert_eq!(&found[..], &log.stream[from..to]);
                        }
                        None => prop_assert!(is_before),
                    }
                }
            }
        }
    }
}
