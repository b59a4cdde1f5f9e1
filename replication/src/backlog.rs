//! The replication backlog: the newest part of the stream, kept for replicas that reconnect or read slowly.
//!
//! ```text
//!   start                                   end
//!     │ piece │ piece │ piece │ ..  │ tail │
//! ```
//!
//! Replicas share the pieces: while a piece is being sent, the sender holds a reference to it, not a copy. The tail becomes the
//! next piece; bytes of it are copied when they are sent. A large value is a piece of its own, shared with the keyspace.
//!
//! Invariants:
//! - Pieces and tail hold the stream from `start` to `end` without a gap. The tail is shorter than a piece.
//! - Once `limit` bytes have been received, at least `limit` and at most one piece more are kept, unless a replica or the
//!   append-only file needs more.

use std::collections::VecDeque;
use std::ops::Range;

use engine::resp::spliced;
use engine::value::string::shared::{SHARED_FROM, SharedBytes};

use crate::offset::ReplicationOffset;

/// Largest piece of copied bytes.
const MOST_PIECE: usize = 8 << 10;
/// Largest value in bytes that becomes a piece as it is. A longer one is copied, so that it can be sent and freed in parts.
const MOST_SHARED: usize = 1 << 20;

/// The rest of a piece, from an offset to its end.
#[derive(Clone, Debug)]
pub struct Slice {
    piece: SharedBytes,
    from: usize,
}

impl Slice {
    /// Bytes of the stream.
    pub fn bytes(&self) -> &[u8] {
        &self.piece[self.from..]
    }

    /// The same bytes, for sharing if that is cheaper than a copy.
    pub fn as_piece(&self) -> spliced::Piece<'_> {
        match self.from == 0 && self.piece.len() > SHARED_FROM {
            true => spliced::Piece::Shared(&self.piece),
            false => spliced::Piece::Plain(self.bytes()),
        }
    }
}

#[derive(Debug)]
struct Piece {
    start: ReplicationOffset,
    bytes: SharedBytes,
}

/// The newest part of the replication stream.
#[derive(Debug)]
pub struct Backlog {
    pieces: VecDeque<Piece>,
    tail: Vec<u8>,
    /// Length at which the tail becomes a piece.
    piece_len: usize,
    start: ReplicationOffset,
    len: u64,
    limit: u64,
    /// Everything after this offset is still needed by a replica or the append-only file, whatever `limit` says.
    needed: Option<ReplicationOffset>,
}

impl Backlog {
    /// An empty backlog for the stream after `start`, which keeps `limit` bytes.
    pub fn new(start: ReplicationOffset, limit: u64) -> Self {
        Backlog {
            pieces: VecDeque::new(),
            tail: Vec::new(),
            piece_len: piece_len(limit),
            start,
            len: 0,
            limit,
            needed: None,
        }
    }

    /// Offset before the first byte that is kept.
    pub fn start(&self) -> ReplicationOffset {
        self.start
    }

    /// Offset of the end of the stream.
    pub fn end(&self) -> ReplicationOffset {
        ReplicationOffset(self.start.0 + self.len)
    }

    /// Number of bytes kept.
    pub fn len(&self) -> u64 {
        self.len
    }

    /// True if no bytes are kept.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Number of bytes that are kept although nobody needs them.
    pub fn limit(&self) -> u64 {
        self.limit
    }

    /// Changes the number of bytes kept.
    pub fn set_limit(&mut self, limit: u64) {
        self.limit = limit;
        self.piece_len = piece_len(limit);
        self.trim();
    }

    /// Bytes kept beyond the limit because a replica or the append-only file still needs them.
    pub fn excess(&self) -> u64 {
        self.len.saturating_sub(self.limit)
    }

    /// Keeps everything after `needed` until the next call, beyond the limit if necessary.
    pub fn keep_from(&mut self, needed: Option<ReplicationOffset>) {
        self.needed = needed;
        self.trim();
    }

    /// Appends bytes of the stream, if possible without copying them.
    pub fn push_piece(&mut self, piece: spliced::Piece<'_>) {
        match piece {
            spliced::Piece::Shared(value)
                if value.len() <= MOST_SHARED && value.len() as u64 <= self.limit =>
            {
                if !self.tail.is_empty() {
                    self.end_piece();
                }
                self.pieces.push_back(Piece {
                    start: self.end(),
                    bytes: value.clone(),
                });
                self.len += value.len() as u64;
                self.trim();
            }
            _ => self.push(piece.bytes()),
        }
    }

    /// Appends a copy of bytes of the stream.
    pub fn push(&mut self, mut bytes: &[u8]) {
        // A backlog that exceeds its limit is large: smaller pieces would only add overhead.
        let is_large = self.excess() > MOST_PIECE as u64;
        let piece_len = if is_large { MOST_PIECE } else { self.piece_len };
        while !bytes.is_empty() {
            let room = piece_len.saturating_sub(self.tail.len());
            let (now, later) = bytes.split_at(room.min(bytes.len()));
            if now.len() == piece_len {
                self.pieces.push_back(Piece {
                    start: self.end(),
                    bytes: now.to_vec().into(),
                });
            } else {
                self.tail.reserve_exact(room);
                self.tail.extend_from_slice(now);
            }
            self.len += now.len() as u64;
            if self.tail.len() >= piece_len {
                self.end_piece();
            }
            bytes = later;
        }
        self.trim();
    }

    fn end_piece(&mut self) {
        let start = self.tail_start();
        debug_assert!(
            self.pieces
                .back()
                .is_none_or(|last| last.start + last.bytes.len() == start),
            "a gap between the pieces of the backlog"
        );
        self.tail.shrink_to_fit();
        let bytes = std::mem::take(&mut self.tail).into();
        self.pieces.push_back(Piece { start, bytes });
    }

    fn tail_start(&self) -> ReplicationOffset {
        ReplicationOffset(self.end().0 - self.tail.len() as u64)
    }

    /// True if all bytes after `offset` are kept.
    pub fn holds(&self, offset: ReplicationOffset) -> bool {
        (self.start..=self.end()).contains(&offset)
    }

    /// The stream after `offset`, piece by piece, until `most` bytes are reached. None if a part of it was dropped.
    pub fn slices(&self, offset: ReplicationOffset, most: usize) -> Option<Vec<Slice>> {
        if !self.holds(offset) {
            return None;
        }
        let behind = self.pieces.partition_point(|piece| piece.start <= offset);
        let (mut slices, mut bytes) = (Vec::new(), 0);
        for piece in self.pieces.range(behind.saturating_sub(1)..) {
            let from = (offset - piece.start) as usize;
            if from >= piece.bytes.len() {
                continue;
            }
            if bytes >= most {
                break;
            }
            bytes += piece.bytes.len() - from;
            slices.push(Slice {
                piece: piece.bytes.clone(),
                from,
            });
        }
        let from = (offset - self.tail_start()) as usize;
        if bytes < most && from < self.tail.len() {
            let piece = self.tail[from..].to_vec().into();
            slices.push(Slice { piece, from: 0 });
        }
        Some(slices)
    }

    /// A copy of a part of the stream, which has to be kept.
    pub(crate) fn copy(&self, range: Range<ReplicationOffset>) -> Vec<u8> {
        assert!(self.holds(range.start) && self.holds(range.end));
        let behind = self
            .pieces
            .partition_point(|piece| piece.start <= range.start);
        let pieces = self.pieces.range(behind.saturating_sub(1)..);
        let all = pieces
            .map(|piece| (piece.start, &piece.bytes[..]))
            .chain([(self.tail_start(), &self.tail[..])]);
        let mut copy = Vec::with_capacity((range.end - range.start) as usize);
        for (start, bytes) in all.take_while(|(start, _)| *start < range.end) {
            let place =
                |offset: ReplicationOffset| bytes.len().min((offset.max(start) - start) as usize);
            copy.extend_from_slice(&bytes[place(range.start)..place(range.end)]);
        }
        copy
    }

    fn trim(&mut self) {
        while let Some(first) = self.pieces.front() {
            let len = first.bytes.len();
            let is_needed = self.needed.is_some_and(|needed| needed < first.start + len);
            if is_needed || self.len - (len as u64) < self.limit {
                return;
            }
            self.pieces.pop_front();
            self.len -= len as u64;
            self.start += len;
        }
    }
}

fn piece_len(limit: u64) -> usize {
    let half = usize::try_from(limit / 2).unwrap_or(usize::MAX);
    half.clamp(1, MOST_PIECE)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn backlog(start: u64, limit: u64, piece_len: usize) -> Backlog {
        let mut backlog = Backlog::new(ReplicationOffset(start), limit);
        backlog.piece_len = piece_len;
        backlog
    }

    fn bytes_since(backlog: &Backlog, offset: u64) -> Option<Vec<u8>> {
        let slices = backlog.slices(ReplicationOffset(offset), usize::MAX)?;
        assert!(slices.iter().all(|slice| !slice.bytes().is_empty()));
        Some(
            slices
                .iter()
                .flat_map(|slice| slice.bytes().to_vec())
                .collect(),
        )
    }

    #[test]
    fn dropped_bytes_are_not_returned() {
        let mut backlog = backlog(100, 6, 4);
        for piece in [&b"abcd"[..], b"efgh", b"ij"] {
            backlog.push(piece);
        }
        assert_eq!((backlog.start().0, backlog.end().0), (104, 110));
        assert_eq!(bytes_since(&backlog, 106).as_deref(), Some(&b"ghij"[..]));
        assert_eq!(bytes_since(&backlog, 110).as_deref(), Some(&b""[..]));
        assert_eq!(bytes_since(&backlog, 103), None);
        assert_eq!(bytes_since(&backlog, 111), None);
    }

    #[test]
    fn a_large_value_is_sent_from_its_own_memory() {
        let value = SharedBytes::from(vec![7; 20_000]);
        let mut backlog = backlog(0, 1 << 20, MOST_PIECE);
        backlog.push(b"ab");
        backlog.push_piece(spliced::Piece::Shared(&value));
        backlog.push(b"cd");
        assert_eq!(
            bytes_since(&backlog, 1),
            Some([&b"b"[..], &value, b"cd"].concat())
        );
        let slices = backlog.slices(ReplicationOffset(2), 1).unwrap();
        assert!(
            matches!(slices[0].as_piece(), spliced::Piece::Shared(sent) if sent.as_ptr() == value.as_ptr())
        );
    }

    #[test]
    fn needed_bytes_are_kept_beyond_the_limit() {
        let mut backlog = backlog(0, 2, 3);
        backlog.keep_from(Some(ReplicationOffset(3)));
        for piece in [&b"abc"[..], b"def", b"ghi"] {
            backlog.push(piece);
        }
        assert_eq!(backlog.start().0, 3);
        assert_eq!(bytes_since(&backlog, 4).as_deref(), Some(&b"efghi"[..]));
        let one = backlog
            .slices(ReplicationOffset(4), 1)
            .expect("the byte is in the backlog");
        assert_eq!(one.len(), 1);
        backlog.keep_from(None);
        assert_eq!(backlog.start().0, 6);
    }

    proptest! {
        #[test]
        fn the_stream_is_kept_without_a_gap(
            pieces in proptest::collection::vec(proptest::collection::vec(any::<u8>(), 0..20), 0..40),
            limit in 1u64..100,
            start in 0u64..1000,
            piece_len in 1usize..30,
        ) {
            let mut backlog = backlog(start, limit, piece_len);
            let mut stream = Vec::new();
            for piece in pieces {
                stream.extend_from_slice(&piece);
                backlog.push(&piece);
                let end = start + stream.len() as u64;
                prop_assert_eq!(backlog.end().0, end);
                prop_assert!(backlog.len() >= limit.min(stream.len() as u64));
                prop_assert!(backlog.len() < limit + piece_len as u64);
                for offset in start..=end {
                    let kept = bytes_since(&backlog, offset);
                    prop_assert_eq!(kept.is_some(), offset >= backlog.start().0);
                    if let Some(kept) = kept {
                        prop_assert_eq!(&kept[..], &stream[(offset - start) as usize..]);
                    }
                }
            }
        }
    }
}
