//! Output buffer of a client. Small replies are collected in one buffer. A large reply keeps the buffer it was written
//! to, so it is not copied again. A large string is not copied at all, see [`Spliced`].

use std::borrow::Cow;

use super::spliced::{Piece, Spliced, bulk_len};
use crate::value::string::shared::SharedBytes;

/// Minimum size in bytes of a reply that keeps its own buffer. Copying it would cost more than sending an additional
/// buffer.
pub const LARGE: usize = 64 << 10;

/// Size in bytes from which a buffer with shared strings takes no further ones. They are released only when all of it is
/// sent, and one system call takes a limited number of them.
const SPLICED_MOST: usize = 1 << 20;

/// Output buffer of a client.
#[derive(Debug, Default)]
pub struct Outgoing {
    /// Last buffer, to which commands append their replies.
    pub tail: Vec<u8>,
    /// Buffers before `tail`, which are complete.
    full: Vec<Spliced>,
    /// Total size in bytes of the buffers in `full`.
    full_bytes: usize,
}

impl Outgoing {
    /// Total number of bytes to send.
    #[inline]
    pub fn len(&self) -> usize {
        self.tail.len() + self.full_bytes
    }

    /// True if there is nothing to send.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Appends a copy of `bytes`.
    #[inline]
    pub fn extend_from_slice(&mut self, bytes: &[u8]) {
        self.tail.extend_from_slice(bytes);
    }

    /// Appends a reply. A large owned one is not copied.
    #[inline]
    pub fn push(&mut self, reply: Cow<'_, [u8]>) {
        match reply {
            Cow::Owned(own) if own.len() >= LARGE => self.push_large(own),
            reply => self.tail.extend_from_slice(&reply),
        }
    }

    #[cold]
    fn push_large(&mut self, reply: Vec<u8>) {
        let before = std::mem::take(&mut self.tail);
        if !before.is_empty() {
            self.add_full(before);
        }
        self.add_full(reply);
    }

    fn add_full(&mut self, buffer: Vec<u8>) {
        self.full_bytes += buffer.len();
        self.full.push(buffer.into());
    }

    /// Appends a bulk string without copying it.
    pub fn push_shared(&mut self, string: SharedBytes) {
        self.full_bytes += bulk_len(&string);
        self.last_full().push_bulk(string);
    }

    /// Appends a piece of encoded bytes, without copying a shared one.
    pub fn push_piece(&mut self, piece: Piece<'_>) {
        match piece {
            Piece::Plain(bytes) => self.extend_from_slice(bytes),
            Piece::Shared(string) => {
                self.full_bytes += string.len();
                self.last_full().push_shared(string.clone());
            }
        }
    }

    /// Empties `tail`, and returns the buffer that has its bytes now.
    fn last_full(&mut self) -> &mut Spliced {
        if !self.join_tail() {
            let tail = std::mem::take(&mut self.tail);
            self.add_full(tail);
        }
        self.full.last_mut().expect("a buffer has taken the tail")
    }

    /// Moves a small `tail` to the buffer before it, if that has shared strings and room for more, so that both are
    /// sent together. Returns true if it has.
    fn join_tail(&mut self) -> bool {
        let has_room = |last: &&mut Spliced| last.strings() > 0 && last.len() < SPLICED_MOST;
        match self.full.last_mut().filter(has_room) {
            Some(last) if self.tail.len() < LARGE => {
                last.extend_from_slice(&self.tail);
                self.full_bytes += self.tail.len();
                self.tail.clear();
                true
            }
            _ => false,
        }
    }

    /// Completes the last buffer if it is large, so that later replies do not reallocate it.
    pub fn seal(&mut self) {
        if self.tail.len() >= LARGE {
            let tail = std::mem::take(&mut self.tail);
            self.add_full(tail);
        }
    }

    /// Removes and returns the buffers before `tail`. The last one may take the bytes of `tail` along.
    #[inline]
    pub fn take_full(&mut self) -> Vec<Spliced> {
        if !self.full.is_empty() {
            self.join_tail();
        }
        self.full_bytes = 0;
        std::mem::take(&mut self.full)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_replies_are_moved_and_small_ones_collected() {
        let mut out = Outgoing::default();
        let large = vec![b'x'; LARGE];
        let at = large.as_ptr();
        out.push(Cow::Borrowed(b"a"));
        out.push(Cow::Owned(b"b".to_vec()));
        out.push(Cow::Owned(large));
        out.push(Cow::Borrowed(b"c"));
        assert_eq!(out.len(), LARGE + 3);
        out.seal();
        assert_eq!(out.tail, b"c", "a small buffer is not completed");
        let full = out.take_full().into_iter().map(Spliced::into_buffer);
        let full: Vec<_> = full.collect();
        assert_eq!((full.len(), full[0].as_slice()), (2, b"ab".as_slice()));
        assert_eq!(full[1].as_ptr(), at, "the large reply was not copied");
        assert_eq!(out.len(), 1);
        out.extend_from_slice(&full[1]);
        out.seal();
        assert!(out.tail.is_empty() && out.len() == LARGE + 1 && !out.is_empty());
    }

    #[test]
    fn shared_strings_are_sent_in_their_places_in_few_buffers() {
        let (mut out, mut expected) = (Outgoing::default(), Vec::new());
        let string = SharedBytes::from(vec![b'x'; 100_000]);
        for number in 0..15 {
            out.push_shared(string.clone());
            out.extend_from_slice(&[number]);
            expected.extend([&b"$100000\r\n"[..], &string, b"\r\n", &[number]].concat());
        }
        assert_eq!(out.len(), expected.len());
        let full = out.take_full();
        assert!(out.is_empty() && full.len() == 2);
        assert_eq!([full[0].to_vec(), full[1].to_vec()].concat(), expected);
        assert_eq!(
            full[0].slices(0..full[0].len()).nth(1).unwrap().as_ptr(),
            string.as_ptr()
        );
    }
}
