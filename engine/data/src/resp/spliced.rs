//! Replies or logged commands whose large strings stay in the values themselves.
//!
//! ```text
//!   bytes     +OK\r\n$9000\r\n│\r\n$20000\r\n│\r\n
//!   strings                  └ 9000 bytes   └ 20000 bytes
//! ```
//!
//! All offsets and lengths of the methods count both.

use super::reply::{Protocol, ReplyWriter};
use crate::value::string::int_len;
use crate::value::string::shared::SharedBytes;
use std::borrow::Cow;
use std::ops::Range;

/// Encoded bytes, and the strings that belong between them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Spliced {
    bytes: Vec<u8>,
    splices: Vec<Splice>,
    /// Total length of the strings in bytes.
    strings_len: usize,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Splice {
    string: SharedBytes,
    /// Offset of the string.
    start: usize,
    /// Total length in bytes of the strings before it.
    earlier_len: usize,
}

/// Consecutive bytes of a [`Spliced`].
#[derive(Clone, Copy, Debug)]
pub enum Piece<'a> {
    /// Bytes between the strings, or a part of a string.
    Plain(&'a [u8]),
    /// A whole string.
    Shared(&'a SharedBytes),
}

impl<'a> Piece<'a> {
    /// Its bytes.
    #[inline]
    pub fn bytes(self) -> &'a [u8] {
        match self {
            Piece::Plain(bytes) => bytes,
            Piece::Shared(string) => string,
        }
    }
}

/// Length in bytes of the reply that is the bulk string `string`.
pub fn bulk_len(string: &[u8]) -> usize {
    "$\r\n\r\n".len() + int_len(string.len() as i64) + string.len()
}

impl Spliced {
    /// Total number of bytes.
    #[inline]
    pub fn len(&self) -> usize {
        self.bytes.len() + self.strings_len
    }

    /// True if there are no bytes.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Number of shared strings.
    pub fn strings(&self) -> usize {
        self.splices.len()
    }

    /// The bytes between the strings.
    #[inline]
    pub fn buffer(&self) -> &[u8] {
        &self.bytes
    }

    /// The same bytes, to append others or to change their capacity.
    #[inline]
    pub fn buffer_mut(&mut self) -> &mut Vec<u8> {
        &mut self.bytes
    }

    /// Appends a copy of `bytes`.
    #[inline]
    pub fn extend_from_slice(&mut self, bytes: &[u8]) {
        self.bytes.extend_from_slice(bytes);
    }

    /// Appends a range of `other`, and shares its strings.
    #[inline]
    pub fn extend_from(&mut self, other: &Spliced, range: Range<usize>) {
        match other.splices.is_empty() {
            true => self.extend_from_slice(&other.bytes[range]),
            false => self.extend_by_pieces(other, range),
        }
    }

    fn extend_by_pieces(&mut self, other: &Spliced, range: Range<usize>) {
        for piece in other.pieces(range) {
            match piece {
                Piece::Plain(bytes) => self.extend_from_slice(bytes),
                Piece::Shared(string) => self.push_shared(string.clone()),
            }
        }
    }

    /// Appends all of `other`, and shares its strings.
    pub fn append(&mut self, other: &Spliced) {
        self.extend_from(other, 0..other.len());
    }

    /// A range as a value of its own, which shares the strings.
    pub fn part(&self, range: Range<usize>) -> Spliced {
        let mut part = Spliced::default();
        part.extend_from(self, range);
        part
    }

    /// Appends the bytes of a string without copying them.
    pub fn push_shared(&mut self, string: SharedBytes) {
        let splice = Splice {
            start: self.len(),
            earlier_len: self.strings_len,
            string,
        };
        self.strings_len += splice.string.len();
        self.splices.push(splice);
    }

    /// Appends a bulk string without copying it.
    pub fn push_bulk(&mut self, string: SharedBytes) {
        // Bulk strings are the same in both protocol versions.
        ReplyWriter::new(&mut self.bytes, Protocol::Resp2).bulk_header(string.len());
        self.push_shared(string);
        self.bytes.extend_from_slice(b"\r\n");
    }

    /// The pieces of a range, in order. None of them is empty.
    pub fn pieces(&self, mut range: Range<usize>) -> impl Iterator<Item = Piece<'_>> + Clone {
        std::iter::from_fn(move || {
            let piece = (!range.is_empty()).then(|| self.first_piece(range.clone()))?;
            range.start += piece.bytes().len();
            Some(piece)
        })
    }

    fn first_piece(&self, Range { start, end }: Range<usize>) -> Piece<'_> {
        let passed = self
            .splices
            .partition_point(|splice| splice.start + splice.string.len() <= start);
        let Some(next) = self.splices.get(passed) else {
            return Piece::Plain(&self.bytes[start - self.strings_len..end - self.strings_len]);
        };
        if start < next.start {
            return Piece::Plain(
                &self.bytes[start - next.earlier_len..end.min(next.start) - next.earlier_len],
            );
        }
        let part = &next.string[start - next.start..next.string.len().min(end - next.start)];
        match part.len() == next.string.len() {
            true => Piece::Shared(&next.string),
            false => Piece::Plain(part),
        }
    }

    /// The bytes of the [pieces](Spliced::pieces) of a range.
    pub fn slices(&self, range: Range<usize>) -> impl Iterator<Item = &[u8]> + Clone {
        self.pieces(range).map(Piece::bytes)
    }

    /// A range in one piece. It is copied if it has several.
    pub fn contiguous(&self, range: Range<usize>) -> Cow<'_, [u8]> {
        match self.slices(range.clone()).next() {
            Some(whole) if whole.len() == range.len() => Cow::Borrowed(whole),
            _ => Cow::Owned(self.slices(range).collect::<Vec<_>>().concat()),
        }
    }

    /// Copies all bytes.
    pub fn to_vec(&self) -> Vec<u8> {
        self.contiguous(0..self.len()).into_owned()
    }

    /// Releases the strings and returns the buffer of the other bytes.
    pub fn into_buffer(self) -> Vec<u8> {
        self.bytes
    }
}

impl From<Vec<u8>> for Spliced {
    fn from(bytes: Vec<u8>) -> Self {
        Spliced {
            bytes,
            ..Spliced::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_range_has_its_bytes_and_shares_the_strings_within_it() {
        let mut spliced = Spliced::default();
        for part in ["AB", "cd", "EFG", "HI", "j", "KL"] {
            match part.contains(char::is_uppercase) {
                true => spliced.push_shared(part.as_bytes().to_vec().into()),
                false => spliced.extend_from_slice(part.as_bytes()),
            }
        }
        let whole = "ABcdEFGHIjKL";
        for end in 0..=whole.len() {
            for start in 0..=end {
                let part = spliced.part(start..end);
                let expected = &whole[start..end];
                assert_eq!(part.to_vec(), expected.as_bytes());
                let within = ["AB", "EFG", "HI", "KL"]
                    .into_iter()
                    .filter(|string| expected.contains(string));
                assert_eq!(part.strings(), within.count());
            }
        }
    }
}
