//! A listpack: a sequence of strings and integers in one allocation, readable from both ends.
//!
//! ```text
//! +--------------+--------------+-----------+-----+-----------+------+
//! | total bytes  | elements     | element 0 | ..  | element n | 0xff |
//! | u32, LE      | u16, LE      |           |     |           |      |
//! +--------------+--------------+-----------+-----+-----------+------+
//! ```
//!
//! [`super::element`] describes the encoding of an element. An element count of 65535 means "unknown": readers count
//! the elements.
//!
//! Invariants:
//! - The bytes are always a complete, valid listpack. [`Listpack::from_bytes`] rejects anything else.
//! - A [`Cursor`] is valid until an element before it changes. A stale cursor reads wrong elements or panics, but never
//!   reads outside the listpack.
//! - The capacity is a size class of the allocator, so no memory is lost to the allocator's rounding.

mod backlens;
mod edit;
mod search;
mod validate;

pub use backlens::{Backlens, has_room_for_ambiguous, is_ambiguous};
pub use search::{Finder, searches_to_prepare};

use super::element::{self, Element, backlen_size, unpack_backlen};
use crate::defrag::Mover;
use crate::table::cell::prefetch_bytes;
use crate::thin::ThinBytes;

const HEADER: usize = 6;
const END: u8 = 0xff;
const UNKNOWN: u16 = u16::MAX;

/// Sequence of strings and integers.
pub struct Listpack {
    /// The listpack, followed by unused capacity.
    block: ThinBytes,
}

/// Byte offset of an element. Offsets increase from the first element to the last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Cursor(u32);

impl Cursor {
    #[inline]
    fn new(at: usize) -> Cursor {
        Cursor(at as u32)
    }

    #[inline]
    fn at(self) -> usize {
        self.0 as usize
    }
}

impl Listpack {
    /// Size in bytes of an empty listpack.
    pub const EMPTY_BYTES: usize = HEADER + 1;
    /// Maximum size in bytes. Callers check it with [`Listpack::would_fit`] before they add elements.
    pub const MAX_BYTES: usize = 1 << 30;

    /// Creates an empty listpack.
    pub fn new() -> Listpack {
        Listpack::with_capacity(0)
    }

    /// Creates an empty listpack with capacity for elements of `bytes` encoded bytes in total.
    pub fn with_capacity(bytes: usize) -> Listpack {
        let empty = [Listpack::EMPTY_BYTES as u8, 0, 0, 0, 0, 0, END];
        Listpack {
            block: ThinBytes::new(&empty, empty.len() + bytes),
        }
    }

    /// Returns the bytes in Redis's layout.
    #[inline]
    pub fn bytes(&self) -> &[u8] {
        &self.block[..self.size()]
    }

    /// Length in bytes.
    #[inline]
    fn size(&self) -> usize {
        u32::from_le_bytes(*self.block.first_chunk().expect("it has a header")) as usize
    }

    /// Address of the bytes, for prefetching.
    #[inline]
    pub(crate) fn address(&self) -> *const u8 {
        self.block.as_ptr()
    }

    /// Heap memory in bytes, including the allocator's rounding.
    pub fn allocated(&self) -> usize {
        self.block.len()
    }

    /// True if elements of `more` encoded bytes in total fit without exceeding [`Listpack::MAX_BYTES`].
    pub fn would_fit(&self, more: usize) -> bool {
        self.size() + more <= Listpack::MAX_BYTES
    }

    /// Number of elements. Walks over all of them if there were ever 65535 or more.
    #[inline]
    pub fn len(&self) -> usize {
        match self.counted() {
            UNKNOWN => self.count_all(),
            count => usize::from(count),
        }
    }

    #[cold]
    fn count_all(&self) -> usize {
        self.iter().count()
    }

    /// True if there are no elements.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.size() == Listpack::EMPTY_BYTES
    }

    /// Element count in the header; [`UNKNOWN`] means that the elements must be counted.
    #[inline]
    fn counted(&self) -> u16 {
        u16::from_le_bytes([self.block[4], self.block[5]])
    }

    /// Offset of the end byte, which follows the last element.
    #[inline]
    fn end(&self) -> usize {
        self.size() - 1
    }

    /// Returns the element at `cursor`.
    #[inline]
    pub fn get(&self, cursor: Cursor) -> Element<'_> {
        self.unpack(cursor.at()).0
    }

    #[inline]
    fn unpack(&self, at: usize) -> (Element<'_>, usize) {
        unpack(&self.block, at)
    }

    /// Total length in bytes of the element at offset `at`.
    #[inline]
    fn span(&self, at: usize) -> usize {
        span(&self.block, at)
    }

    /// Offset of the element that precedes offset `at`.
    #[inline]
    fn before(&self, at: usize) -> usize {
        before(&self.block, at)
    }

    /// Returns the cursor of the first element.
    #[inline]
    pub fn first(&self) -> Option<Cursor> {
        (!self.is_empty()).then_some(Cursor::new(HEADER))
    }

    /// Returns the cursor of the last element.
    #[inline]
    pub fn last(&self) -> Option<Cursor> {
        (!self.is_empty()).then(|| Cursor::new(self.before(self.end())))
    }

    /// Returns the cursor of the next element, or None after the last.
    #[inline]
    pub fn next(&self, cursor: Cursor) -> Option<Cursor> {
        let next = cursor.at() + self.span(cursor.at());
        (next < self.end()).then_some(Cursor::new(next))
    }

    /// Returns the cursor of the previous element, or None before the first.
    #[inline]
    pub fn prev(&self, cursor: Cursor) -> Option<Cursor> {
        (cursor.at() > HEADER).then(|| Cursor::new(self.before(cursor.at())))
    }

    /// Returns the cursor of the element at `index`, counted from 0. Walks from the nearer end if the count is known.
    pub fn seek(&self, index: usize) -> Option<Cursor> {
        /// Mean size of the elements in bytes from which a walk passes most cache lines without reading them.
        const LONG_ELEMENT: usize = 128;
        let len = match self.counted() {
            UNKNOWN => usize::MAX,
            count => usize::from(count),
        };
        // Each element has more than one byte.
        if index >= len.min(self.bytes().len()) {
            return None;
        }
        // Each step needs the result of the one before, so the cache misses of a walk would not overlap by themselves.
        let bytes = self.bytes();
        let walked = if bytes.len() / LONG_ELEMENT < len {
            bytes
        } else {
            &[]
        };
        let (before_it, from_it) = walked.split_at(walked.len() * index / len);
        if len == usize::MAX || index <= len / 2 {
            prefetch_bytes(before_it);
            let mut elements = self.iter();
            elements.advance(index);
            return elements.cursor();
        }
        prefetch_bytes(from_it);
        Some(Cursor::new(
            (index..len).fold(self.end(), |at, _| before(bytes, at)),
        ))
    }

    /// Iterates over all elements.
    #[inline]
    pub fn iter(&self) -> Iter<'_> {
        Iter {
            bytes: &self.block,
            front: HEADER,
            back: self.end(),
        }
    }

    /// Iterates from the element at `cursor` to the last.
    #[inline]
    pub fn iter_from(&self, cursor: Cursor) -> Iter<'_> {
        Iter {
            bytes: &self.block,
            front: cursor.at(),
            back: self.end(),
        }
    }

    /// Iterates from the first element to the one at `cursor`, inclusive. Reversed, it walks from `cursor` to the
    /// first.
    #[inline]
    pub fn iter_to(&self, cursor: Cursor) -> Iter<'_> {
        Iter {
            bytes: &self.block,
            front: HEADER,
            back: cursor.at() + self.span(cursor.at()),
        }
    }

    /// Moves the bytes; see [`crate::defrag`]. Returns the cursor of the end.
    pub(crate) fn defrag(&mut self, mover: &mut Mover<'_>) -> u64 {
        self.block.defrag(mover);
        0
    }
}

/// The element at offset `at`, and its length without the backward length.
#[inline(always)]
fn unpack(bytes: &[u8], at: usize) -> (Element<'_>, usize) {
    Element::unpack(&bytes[at..]).expect("a cursor points to an element")
}

#[inline(never)]
fn unpack_with_span(bytes: &[u8], at: usize) -> (Element<'_>, usize) {
    let (element, data) = unpack(bytes, at);
    (element, data + backlen_size(data))
}

#[inline(always)]
fn span(bytes: &[u8], at: usize) -> usize {
    element::span(&bytes[at..]).expect("a cursor points to an element")
}

#[inline(always)]
fn before(bytes: &[u8], at: usize) -> usize {
    if let short @ 0..=0x7f = bytes[at - 1] {
        return at - 1 - usize::from(short);
    }
    let data =
        unpack_backlen(&bytes[HEADER..at]).expect("an element ends with its backward length");
    at - data - backlen_size(data)
}

impl Clone for Listpack {
    fn clone(&self) -> Self {
        Listpack {
            block: ThinBytes::new(self.bytes(), 0),
        }
    }
}

impl PartialEq for Listpack {
    fn eq(&self, other: &Self) -> bool {
        self.bytes() == other.bytes()
    }
}

impl Eq for Listpack {}

impl Default for Listpack {
    fn default() -> Self {
        Listpack::new()
    }
}

impl std::fmt::Debug for Listpack {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

impl<'a> IntoIterator for &'a Listpack {
    type Item = Element<'a>;
    type IntoIter = Iter<'a>;

    fn into_iter(self) -> Iter<'a> {
        self.iter()
    }
}

/// Double-ended iterator over elements.
#[derive(Clone)]
pub struct Iter<'a> {
    bytes: &'a [u8],
    front: usize,
    back: usize,
}

impl Iter<'_> {
    /// Skips up to `count` elements without decoding them.
    #[inline]
    fn advance(&mut self, count: usize) {
        for _ in 0..count {
            if self.front >= self.back {
                break;
            }
            self.front += span(self.bytes, self.front);
        }
    }

    /// Returns the cursor of the element that `next` would return.
    pub fn cursor(&self) -> Option<Cursor> {
        (self.front < self.back).then_some(Cursor::new(self.front))
    }
}

impl<'a> Iterator for Iter<'a> {
    type Item = Element<'a>;

    #[inline]
    fn nth(&mut self, skipped: usize) -> Option<Element<'a>> {
        self.advance(skipped);
        self.next()
    }

    #[inline(always)]
    fn next(&mut self) -> Option<Element<'a>> {
        if self.front >= self.back {
            return None;
        }
        let (element, span) = element::unpack_short(&self.bytes[self.front..])
            .unwrap_or_else(|| unpack_with_span(self.bytes, self.front));
        self.front += span;
        Some(element)
    }
}

impl DoubleEndedIterator for Iter<'_> {
    #[inline]
    fn next_back(&mut self) -> Option<Self::Item> {
        if self.front >= self.back {
            return None;
        }
        self.back = before(self.bytes, self.back);
        Some(unpack(self.bytes, self.back).0)
    }
}

impl std::iter::FusedIterator for Iter<'_> {}

#[cfg(test)]
mod tests;
