//! Visits the elements in a range of indexes. Gaps cost nothing.

use std::ops::Range;

use super::page::Page;
use super::{Array, positions_in};
use crate::packed::element::Element;
use crate::shared_map::Slot;
use crate::value::piece::Copies;

/// An element with its index.
#[derive(Clone, Copy, Debug)]
pub struct Indexed<'a> {
    /// The index.
    pub index: u64,
    /// The element.
    pub element: Element<'a>,
}

/// The iterator of [`Array::elements`].
pub struct Elements<'a> {
    /// None if the range is within `page`.
    array: Option<&'a Array>,
    start: u64,
    end: u64,
    page: Slot<&'a Page>,
    /// The positions in `page` that are still to come.
    positions: Range<usize>,
}

impl Array {
    /// Calls `read` with the elements on the way from `start` to `end` that belong to the page of `start`, and with the last index of
    /// that way in the page. Invariant: no copy is [lacking](Copies::lacking) at `start`.
    pub fn read_page<T>(
        &self,
        start: u64,
        end: u64,
        copies: &mut Copies,
        read: impl FnOnce(Elements<'_>, u64) -> T,
    ) -> T {
        let copy;
        let mut next = self.node_after(start);
        let page = if let Some(run) = self.run(start) {
            copy = copies.readable(&run.value.node);
            next = copy.pages().key_after(run.key, start).or(next);
            copy.pages().page(run.key, start)
        } else {
            self.page(start)
        };
        let end = if start > end {
            page.key.max(end)
        } else {
            next.map_or(end, |next| end.min(next - 1))
        };
        let positions = positions_in(&page, start.min(end), start.max(end));
        read(
            Elements {
                array: None,
                start,
                end,
                page,
                positions,
            },
            end,
        )
    }

    /// The elements from `start` up to and including `end`, in descending order if `start` is greater.
    pub fn elements(&self, start: u64, end: u64) -> Elements<'_> {
        let page = self.page(start);
        let positions = positions_in(&page, start.min(end), start.max(end));
        Elements {
            array: Some(self),
            start,
            end,
            page,
            positions,
        }
    }
}

impl Elements<'_> {
    /// Number of the remaining elements, in a time that depends only on the number of their pages.
    pub fn total(mut self) -> usize {
        let mut total = self.positions.len();
        while self.turn_page().is_some() {
            total += self.positions.len();
        }
        total
    }

    /// Visits the remaining elements without their indexes, which is faster. Invariant: the range ascends.
    #[inline]
    pub fn visit(mut self, mut visit: impl FnMut(Element<'_>)) {
        debug_assert!(self.start <= self.end);
        loop {
            for element in self.page.value.elements(self.positions.clone()) {
                visit(element);
            }
            if self.turn_page().is_none() {
                return;
            }
        }
    }

    #[inline(never)]
    fn turn_page(&mut self) -> Option<()> {
        let low = self.start.min(self.end);
        let high = self.start.max(self.end);
        let index = match self.start > self.end {
            true => self.page.key.checked_sub(1),
            false => self.array?.key_after(self.page.key),
        };
        self.page = self
            .array?
            .page(index.filter(|index| (low..=high).contains(index))?);
        self.positions = positions_in(&self.page, low, high);
        Some(())
    }
}

impl<'a> Iterator for Elements<'a> {
    type Item = Indexed<'a>;

    #[inline]
    fn next(&mut self) -> Option<Indexed<'a>> {
        while self.positions.is_empty() {
            self.turn_page()?;
        }
        let position = match self.start > self.end {
            true => self.positions.next_back()?,
            false => self.positions.next()?,
        };
        Some(Indexed {
            index: self.page.key + self.page.value.offset(position),
            element: self.page.value.element(position),
        })
    }
}
