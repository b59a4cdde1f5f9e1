//! Parts of the replication stream that a batch of the log contains. They accompany the batch to the append-only file. After
//! the write they are added to the trail, the index of the stream in log files.

use std::ops::Range;

use crate::ReplicationOffset;
use crate::trail::{Passage, Stretch, TrailNumber};

/// Bytes of a batch that are contiguous in the stream.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Piece {
    start: ReplicationOffset,
    bytes: Range<usize>,
}

/// Parts of the replication stream in one batch of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Excerpt {
    trail: TrailNumber,
    pieces: Vec<Piece>,
    end: ReplicationOffset,
}

impl Excerpt {
    /// Creates an empty excerpt that begins at this offset of the stream.
    pub fn new(trail: TrailNumber, start: ReplicationOffset) -> Self {
        Excerpt {
            trail,
            pieces: Vec::new(),
            end: start,
        }
    }

    /// The generation of the trail, the index of the stream in log files, to which the excerpt belongs.
    pub fn trail(&self) -> TrailNumber {
        self.trail
    }

    /// Adds the excerpt of a batch that was appended to this one's, at byte `at`.
    pub fn append(&mut self, at: usize, mut later: Excerpt) {
        debug_assert_eq!(self.trail, later.trail);
        later.shift(at);
        self.pieces.append(&mut later.pieces);
        self.end = later.end;
    }

    /// Appends the next bytes of the stream. `bytes` is their range in the batch.
    pub fn push(&mut self, bytes: Range<usize>) {
        let (start, len) = (self.end, bytes.len());
        self.pieces.push(Piece { start, bytes });
        self.end += len;
    }

    /// Adapts the excerpt after the ranges `messages` were cut out of its batch. They must be in order.
    pub fn without(mut self, messages: &[Range<usize>]) -> Excerpt {
        if messages.is_empty() {
            return self;
        }
        let (mut pieces, mut removed) = (Vec::new(), 0);
        let mut messages = messages.iter().peekable();
        for Piece { start, bytes } in self.pieces {
            let mut from = bytes.start;
            let mut keep = |from: usize, to: usize, removed: usize| {
                if to > from {
                    pieces.push(Piece {
                        start: start + (from - bytes.start),
                        bytes: from - removed..to - removed,
                    });
                }
            };
            while let Some(message) = messages.next_if(|message| message.start < bytes.end) {
                if message.start >= bytes.start {
                    keep(from, message.start, removed);
                    from = message.end;
                }
                removed += message.len();
            }
            keep(from, bytes.end, removed);
        }
        self.pieces = pieces;
        self
    }

    /// Adapts the excerpt after `len` bytes that are not part of the stream were put in front of its batch.
    pub fn shift(&mut self, len: usize) {
        for piece in &mut self.pieces {
            piece.bytes = piece.bytes.start + len..piece.bytes.end + len;
        }
    }

    /// Splits the excerpt where its batch is cut, at byte `at`. Returns the second part, whose positions count from there.
    pub fn split_off(&mut self, at: usize) -> Excerpt {
        let cut = self.pieces.partition_point(|piece| piece.bytes.start < at);
        let mut rest = self.pieces.split_off(cut);
        for piece in &mut rest {
            piece.bytes = piece.bytes.start - at..piece.bytes.end - at;
        }
        let rest = Excerpt {
            trail: self.trail,
            end: self.end,
            pieces: rest,
        };
        // Bytes of the stream between two pieces are in no file, so they may belong to either part.
        if let Some(first) = rest.pieces.first() {
            self.end = first.start;
        }
        rest
    }

    /// Returns the entry for the trail after the batch was written at byte `at` of a file.
    pub fn written(self, at: u64) -> Passage {
        let stretch = |piece: Piece| Stretch {
            start: piece.start,
            len: piece.bytes.len() as u64,
            at: at + piece.bytes.start as u64,
        };
        Passage {
            trail: self.trail,
            stretches: self.pieces.into_iter().map(stretch).collect(),
            end: self.end,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn excerpt(start: u64, pieces: &[Range<usize>]) -> Excerpt {
        let start = ReplicationOffset(start);
        let mut excerpt = Excerpt::new(TrailNumber::default(), start);
        pieces.iter().for_each(|bytes| excerpt.push(bytes.clone()));
        excerpt
    }

    fn stretches(excerpt: Excerpt) -> Vec<(u64, u64, u64)> {
        let passage = excerpt.written(1000);
        let stretches = passage.stretches.iter();
        stretches.map(|it| (it.start.0, it.len, it.at)).collect()
    }

    #[test]
    fn messages_are_not_in_files() {
        let whole = excerpt(100, &[0..10, 10..30]);
        let without = whole.clone().without(&[0..4, 12..15, 20..30]);
        assert_eq!(without.end, whole.end);
        assert_eq!(
            stretches(without),
            [(104, 6, 1000), (110, 2, 1006), (115, 5, 1008)]
        );
        // Ranges before the first piece shift its position, too.
        let late = excerpt(100, &[10..30, 30..40]).without(&[0..1, 1..4]);
        assert_eq!(stretches(late), [(100, 20, 1006), (120, 10, 1026)]);
    }

    #[test]
    fn what_is_cut_goes_on_where_it_was() {
        let mut first = excerpt(100, &[0..10, 10..30]);
        let rest = first.split_off(10);
        assert_eq!((first.end.0, rest.end.0), (110, 130));
        assert_eq!(stretches(first), [(100, 10, 1000)]);
        assert_eq!(stretches(rest.clone()), [(110, 20, 1000)]);
        let mut nothing = rest;
        let all = nothing.split_off(0);
        assert_eq!(nothing.end.0, 110);
        assert_eq!((stretches(nothing), all.pieces.len()), (Vec::new(), 1));
    }

    #[test]
    fn a_heartbeat_between_joined_batches_stays_a_gap() {
        let mut joined = excerpt(100, &[0..10, 10..30]);
        joined.append(30, excerpt(144, &[0..5, 8..10]));
        assert_eq!(joined.end.0, 151);
        assert_eq!(stretches(joined)[2..], [(144, 5, 1030), (149, 2, 1038)]);
    }
}
