//! Changes of a listpack. Every edit resizes a range of bytes and moves the bytes after it.

use super::{Cursor, END, HEADER, Listpack, UNKNOWN};
use crate::packed::element::Element;

impl Listpack {
    /// Creates a listpack with one allocation.
    pub fn of<'e>(elements: impl Iterator<Item = Element<'e>> + Clone) -> Listpack {
        let size = elements.clone().map(|element| element.packed_len()).sum();
        let mut pack = Listpack::with_capacity(size);
        pack.resize_gap(HEADER, 0, size);
        let (bytes, mut at, mut count) = (&mut *pack.block, HEADER, 0);
        elements.for_each(|element| {
            let end = at + element.packed_len();
            element.pack(&mut bytes[at..end]);
            (at, count) = (end, count + 1);
        });
        pack.count_more(count);
        pack
    }

    /// Appends an element.
    #[inline]
    pub fn push_back<'e>(&mut self, element: impl Into<Element<'e>>) {
        self.insert_at(self.end(), element.into());
    }

    /// Inserts an element before all others.
    #[inline]
    pub fn push_front<'e>(&mut self, element: impl Into<Element<'e>>) {
        self.insert_at(HEADER, element.into());
    }

    /// Inserts an element before the one at `cursor`. `cursor` then points to the new element.
    #[inline]
    pub fn insert_before<'e>(&mut self, cursor: Cursor, element: impl Into<Element<'e>>) {
        self.insert_at(cursor.at(), element.into());
    }

    /// Inserts an element after the one at `cursor`. Returns the cursor of the new element.
    #[inline]
    pub fn insert_after<'e>(&mut self, cursor: Cursor, element: impl Into<Element<'e>>) -> Cursor {
        let at = cursor.at() + self.span(cursor.at());
        self.insert_at(at, element.into());
        Cursor::new(at)
    }

    /// Replaces the element at `cursor`.
    #[inline]
    pub fn replace<'e>(&mut self, cursor: Cursor, element: impl Into<Element<'e>>) {
        let (element, at) = (element.into(), cursor.at());
        let (old, new) = (self.span(at), element.packed_len());
        if old != new {
            self.resize_gap(at, old, new);
        }
        element.pack(&mut self.block[at..at + new]);
    }

    /// Removes the element at `cursor`. Returns the cursor of the next element.
    pub fn remove(&mut self, cursor: Cursor) -> Option<Cursor> {
        self.remove_range(cursor, 1)
    }

    /// Removes up to `count` elements, starting with the one at `cursor`. Returns the cursor of the element after them.
    pub fn remove_range(&mut self, cursor: Cursor, count: usize) -> Option<Cursor> {
        let (from, mut to, mut removed) = (cursor.at(), cursor.at(), 0);
        while removed < count && to < self.end() {
            to += self.span(to);
            removed += 1;
        }
        self.resize_gap(from, to - from, 0);
        self.count_less(removed);
        (from < self.end()).then_some(cursor)
    }

    /// Removes the elements for which `keep` returns false, in one pass from the first to the last. Returns how many it
    /// removed.
    pub fn retain(&mut self, mut keep: impl FnMut(Element<'_>) -> bool) -> usize {
        let (mut from, mut to, mut removed) = (HEADER, HEADER, 0);
        while from < self.end() {
            let span = self.span(from);
            if keep(self.unpack(from).0) {
                if from != to {
                    self.block.copy_within(from..from + span, to);
                }
                to += span;
            } else {
                removed += 1;
            }
            from += span;
        }
        self.resize_gap(to, self.end() - to, 0);
        self.count_less(removed);
        removed
    }

    /// Removes the last element, if any.
    #[inline]
    pub fn remove_last(&mut self) {
        if let Some(last) = self.last() {
            self.resize_gap(last.at(), self.end() - last.at(), 0);
            self.count_less(1);
        }
    }

    /// Moves the element at `cursor` and all later ones into a new listpack.
    pub fn split_off(&mut self, cursor: Cursor) -> Listpack {
        let mut rest = Listpack::with_capacity(self.end() - cursor.at());
        rest.append_elements(&self.block[cursor.at()..self.end()]);
        let moved = self.iter_from(cursor).count();
        rest.count_more(moved);
        self.resize_gap(cursor.at(), self.end() - cursor.at(), 0);
        self.count_less(moved);
        rest
    }

    /// Appends all elements of `other`.
    pub fn append(&mut self, other: &Listpack) {
        self.append_elements(&other.block[HEADER..other.end()]);
        self.count_more(other.len());
    }

    /// Appends encoded elements. The caller must update the element count.
    fn append_elements(&mut self, elements: &[u8]) {
        let end = self.end();
        self.resize_gap(end, 0, elements.len());
        self.block[end..end + elements.len()].copy_from_slice(elements);
    }

    /// Reserves capacity for elements of `more` encoded bytes in total.
    #[inline]
    pub fn reserve(&mut self, more: usize) {
        let total = self.size() + more;
        if total > self.block.len() {
            self.block.resize(total);
        }
    }

    /// Frees capacity beyond the size class of the current length.
    pub fn shrink(&mut self) {
        self.block.resize(self.size());
    }

    #[inline]
    fn insert_at(&mut self, at: usize, element: Element<'_>) {
        let size = element.packed_len();
        self.resize_gap(at, 0, size);
        element.pack(&mut self.block[at..at + size]);
        self.count_more(1);
    }

    /// Resizes the range of `old` bytes at offset `at` to `new` bytes and moves the bytes after it. The content of the
    /// resized range is unspecified.
    fn resize_gap(&mut self, at: usize, old: usize, new: usize) {
        let len = self.size();
        let total = len - old + new;
        debug_assert!(
            u32::try_from(total).is_ok(),
            "the caller checks would_fit first"
        );
        if total > self.block.len() {
            self.block.resize(total);
        }
        let bytes = &mut *self.block;
        match at + old + 1 == len {
            // Only the end byte follows the range. Writing it is cheaper than a move.
            true => bytes[total - 1] = END,
            false => bytes.copy_within(at + old..len, at + new),
        }
        bytes[..4].copy_from_slice(&(total as u32).to_le_bytes());
        // Shrinks only when at most half of the capacity is used. Earlier reallocations would be wasted if the
        // listpack grew again.
        if new <= old && total * 2 <= bytes.len() {
            self.shrink();
        }
    }

    #[inline]
    fn count_more(&mut self, more: usize) {
        let count = self.counted();
        if count != UNKNOWN {
            let sum = usize::from(count) + more;
            self.set_counted(u16::try_from(sum).unwrap_or(UNKNOWN));
        }
    }

    #[inline]
    fn count_less(&mut self, less: usize) {
        let count = self.counted();
        if count != UNKNOWN {
            self.set_counted(count - less as u16);
        } else if self.is_empty() {
            self.set_counted(0);
        }
    }

    #[inline]
    fn set_counted(&mut self, count: u16) {
        self.block[4..HEADER].copy_from_slice(&count.to_le_bytes());
    }
}
