//! The notes by which an AOF stores the origin and the offset of its data (rule 7).
//!
//! Notes are annotations, which other servers skip. Each describes the commands before it:
//!
//! ```text
//!   #ORIGIN:0 <Origin>        precedes the first offset of an increment, and a change of the origin
//!   #ORIGIN:1 ..              continues a long one, as Redis reads lines of at most 1024 bytes
//!   #OFFSET:4711 P <id> <db>  the data includes the stream up to 4711, or with <id> is exactly that
//!   #OFFSET:-                 the origin is unknown
//! ```
//!
//! `P` marks the notes of a primary, `R` those of a replica. The commands after a primary's note are
//! the next bytes of its stream, so they raise the offset without another note.

use std::fmt::Write;
use std::sync::Arc;

use engine::shard::DbIndex;

use super::wire::offset;
use super::{Malformed, Origin};
use crate::{ReplicationId, ReplicationOffset};

/// Largest number of an origin's bytes in one line.
const BYTES_PER_LINE: usize = 960;

/// The place of some data in the stream of its group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Note {
    /// Group and term of the data.
    pub origin: Arc<Origin>,
    /// The data includes the stream up to this offset.
    pub offset: ReplicationOffset,
    /// The history and its selected database, if the data ends exactly at `offset`.
    pub history: Option<(ReplicationId, DbIndex)>,
    /// True if the following commands of the file are the following bytes of the stream.
    pub is_of_primary: bool,
}

/// The note that describes the end of an AOF, for its writer or its reader.
#[derive(Debug, Default)]
pub struct Notes {
    last: Option<Note>,
    /// Text of the origin for the next offset, as far as it was read.
    next_origin: String,
}

impl Notes {
    /// The state of a file that ends with this note.
    pub fn ending_with(last: Option<Note>) -> Self {
        Notes {
            last,
            ..Notes::default()
        }
    }

    /// The note about all commands so far.
    pub fn last(&self) -> Option<&Note> {
        self.last.as_ref()
    }

    /// Records that this number of bytes of commands follows.
    #[inline]
    pub fn pass(&mut self, bytes: usize) {
        if let Some(note) = self.last.as_mut().filter(|_| bytes > 0) {
            note.history = None;
            if note.is_of_primary {
                note.offset.0 = note.offset.0.saturating_add(bytes as u64);
            }
        }
    }

    /// Records that the data may advance without commands in the file, as in a full sync.
    pub fn interrupt(&mut self) {
        if let Some(note) = &mut self.last {
            (note.history, note.is_of_primary) = (None, false);
        }
    }

    /// Adds a note, and returns its lines.
    pub fn write(&mut self, note: Option<Note>) -> String {
        let former = std::mem::replace(&mut self.last, note);
        let Some(note) = &self.last else {
            return former.map_or("", |_| "#OFFSET:-\r\n").to_owned();
        };
        let mut lines = String::new();
        if former.is_none_or(|former| former.origin != note.origin) {
            let text = note.origin.to_string();
            for (number, part) in text.as_bytes().chunks(BYTES_PER_LINE).enumerate() {
                let _ = write!(
                    lines,
                    "#ORIGIN:{number} {}\r\n",
                    String::from_utf8_lossy(part)
                );
            }
        }
        let role = if note.is_of_primary { 'P' } else { 'R' };
        let history = note.history.map(|(id, db)| format!(" {id} {}", db.0));
        let _ = write!(
            lines,
            "#OFFSET:{} {role}{}\r\n",
            note.offset,
            history.unwrap_or_default()
        );
        lines
    }

    /// The lines that repeat the last note at the start of a new increment.
    pub fn repetition(&self) -> String {
        Notes::default().write(self.last.clone())
    }

    /// Reads an annotation with its line end. Annotations of other kinds have no effect.
    ///
    /// # Errors
    /// It is a damaged note. The origin is unknown from there on.
    pub fn read(&mut self, line: &[u8]) -> Result<(), Malformed> {
        let line = String::from_utf8_lossy(line);
        let line = line.trim_end_matches("\r\n");
        if let Some((number, part)) = line
            .strip_prefix("#ORIGIN:")
            .and_then(|it| it.split_once(' '))
        {
            if number == "0" {
                self.next_origin.clear();
            }
            self.next_origin.push_str(part);
        } else if let Some(text) = line.strip_prefix("#OFFSET:") {
            let former = self.last.take().map(|note| note.origin);
            let origin = match std::mem::take(&mut self.next_origin).as_str() {
                _ if text == "-" => None,
                "" => former,
                origin => Some(Arc::new(origin.parse()?)),
            };
            self.last = origin.map(|it| parse_note(it, text)).transpose()?;
        }
        Ok(())
    }
}

fn parse_note(origin: Arc<Origin>, text: &str) -> Result<Note, Malformed> {
    let words: Vec<&str> = text.split(' ').collect();
    let history = match words[..] {
        [_, "P" | "R"] => None,
        [_, "P" | "R", id, db] => {
            let db = db.parse().map(DbIndex).ok();
            Some(
                ReplicationId::parse(id.as_bytes())
                    .zip(db)
                    .ok_or(Malformed)?,
            )
        }
        _ => return Err(Malformed),
    };
    Ok(Note {
        origin,
        offset: offset(words[0])?,
        history,
        is_of_primary: words[1] == "P",
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn notes() -> impl Strategy<Value = Option<Note>> {
        let note = |(members, offset, is_exact, is_of_primary): (u64, u64, bool, bool)| {
            let members = (0..=members * 40).map(|id| format!(" +{id}@host-{id}:6379"));
            let origin = format!("9 1 4-1 7 1 1{}", members.collect::<String>());
            Note {
                origin: Arc::new(origin.parse().unwrap()),
                offset: ReplicationOffset(offset),
                history: is_exact.then_some((ReplicationId::from_random([7; 20]), DbIndex(3))),
                is_of_primary,
            }
        };
        prop::option::of((0..3u64, any::<u64>(), any::<bool>(), any::<bool>()).prop_map(note))
    }

    proptest! {
        #[test]
        fn a_note_counts_from_its_last_line(steps in prop::collection::vec((notes(), 0..3usize), 1..6)) {
            let (mut writer, mut reader) = (Notes::default(), Notes::default());
            for (note, commands) in steps {
                let before = writer.last().cloned();
                for line in writer.write(note.clone()).split_inclusive('\n') {
                    prop_assert!(line.len() < 1024);
                    prop_assert_eq!(reader.last(), before.as_ref());
                    prop_assert_eq!(reader.read(line.as_bytes()), Ok(()));
                }
                prop_assert_eq!(reader.last(), note.as_ref());
                writer.pass(commands);
                reader.pass(commands);
            }
        }

        #[test]
        fn a_damaged_note_leaves_no_origin(note in notes(), from_end in 1..200usize, byte: u8) {
            let mut lines = Notes::default().write(note).into_bytes();
            let at = lines.len().saturating_sub(from_end);
            lines.insert(at, byte);
            let mut reader = Notes::default();
            for line in lines.split_inclusive(|byte| *byte == b'\n') {
                prop_assert!(reader.read(line).is_ok() || reader.last().is_none());
            }
        }
    }
}
