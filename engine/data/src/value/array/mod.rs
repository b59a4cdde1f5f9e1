//! Arrays: strings at indexes from 0 to 2^64 - 2, with gaps of any size between them.
//!
//! Invariants:
//! - A page has the elements from its key up to the key of the next page.
//! - The first page has the key 0, and only it may be empty. It is not in the map, so that a small array needs a single allocation.

mod elements;
pub mod filter;
mod page;
mod posix;
mod ring;
#[cfg(test)]
mod tests;

use std::io;
use std::ops::Range;
use std::sync::Arc;

pub use elements::{Elements, Indexed};
pub use page::PAGE_ELEMENTS;

use super::Encoding;
use super::paged::PagedType;
use crate::defrag::Mover;
use crate::packed::element::Element;
use crate::resp::double::DoubleText;
use crate::shared_map::{SharedMap, Slot};
use page::{ARC_BYTES, Item, Page};

/// The greatest index. No method takes a greater one.
pub const MAX_INDEX: u64 = u64::MAX - 1;

/// An array. A clone copies the first page, and shares the others.
#[derive(Clone, Debug, Default)]
pub struct Array {
    first: Page,
    later: SharedMap<Arc<Page>>,
    count: usize,
    /// The sum of [`Page::heap_bytes`].
    page_bytes: usize,
    /// The index at which ARINSERT continues. It is beyond [`MAX_INDEX`] if no index is left.
    pub cursor: u64,
}

const _: () = assert!(
    size_of::<Array>() <= 80,
    "all paged types have the size of the largest"
);

/// Figures of a page, for ARINFO.
pub struct PageFigures {
    /// Number of elements.
    pub count: usize,
    /// True if the page has no gaps, and so stores no indexes.
    pub is_dense: bool,
}

/// The element that Redis stores as this binary number.
pub fn text_of_double(number: f64) -> Vec<u8> {
    let mut text = DoubleText::new(number).as_bytes().to_vec();
    if text.iter().all(|byte| matches!(byte, b'-' | b'0'..=b'9')) {
        text.extend_from_slice(b".0");
    }
    text
}

/// The positions in a page of the elements from `low` to `high`. Invariant: the page's key is at most `high`.
fn positions_in(page: &Slot<&Page>, low: u64, high: u64) -> Range<usize> {
    if low == high {
        return page.value.find(low - page.key);
    }
    page.value.count_below(low.saturating_sub(page.key))
        ..page.value.count_below(high - page.key + 1)
}

impl Array {
    /// Number of elements.
    #[inline]
    pub fn count(&self) -> usize {
        self.count
    }

    /// The greatest index of an element plus one, which ARLEN reports.
    pub fn end(&self) -> u64 {
        let page = self.page(MAX_INDEX);
        page.value
            .count()
            .checked_sub(1)
            .map_or(0, |last| page.key + page.value.offset(last) + 1)
    }

    /// The element at an index.
    pub fn get(&self, index: u64) -> Option<Element<'_>> {
        let page = self.page(index);
        Some(
            page.value
                .element(page.value.find(index - page.key).next()?),
        )
    }

    /// Number of pages.
    pub fn page_count(&self) -> usize {
        1 + self.later.len()
    }

    /// The figures of all pages.
    pub fn page_figures(&self) -> impl Iterator<Item = PageFigures> {
        let later = self.later.from(0).map(|page| &*page.value);
        std::iter::once(&self.first)
            .chain(later)
            .map(|page| PageFigures {
                count: page.count(),
                is_dense: page.is_dense(),
            })
    }

    /// The page to which an index belongs.
    fn page(&self, index: u64) -> Slot<&Page> {
        match self.later.floor(index) {
            Some(page) => Slot {
                key: page.key,
                value: &page.value,
            },
            None => Slot {
                key: 0,
                value: &self.first,
            },
        }
    }

    fn key_after(&self, index: u64) -> Option<u64> {
        Some(self.later.ceiling(index + 1)?.key)
    }

    /// Changes the page to which an index belongs, and keeps the totals.
    fn change<T>(&mut self, index: u64, change: impl FnOnce(u64, &mut Page) -> T) -> T {
        let page = match self.later.floor_mut(index) {
            Some(page) => Slot {
                key: page.key,
                value: Arc::make_mut(page.value),
            },
            None => Slot {
                key: 0,
                value: &mut self.first,
            },
        };
        self.count -= page.value.count();
        self.page_bytes -= page.value.heap_bytes();
        let result = change(page.key, page.value);
        self.count += page.value.count();
        self.page_bytes += page.value.heap_bytes();
        result
    }

    fn add_page(&mut self, key: u64, page: Arc<Page>) {
        self.count += page.count();
        self.page_bytes += page.heap_bytes();
        self.later.insert(key, page);
    }

    fn take_page(&mut self, key: u64) -> Arc<Page> {
        let page = self.later.remove(key).expect("the caller has found it");
        self.count -= page.count();
        self.page_bytes -= page.heap_bytes();
        page
    }

    /// Stores an element. Returns true if the index had none.
    pub fn set(&mut self, index: u64, element: Element<'_>) -> bool {
        assert!(index <= MAX_INDEX);
        let before = self.count;
        self.put(index, Item::new(element));
        self.count > before
    }

    /// Stores elements at consecutive indexes. Each page is looked up once or twice, not for each element.
    pub fn set_run(&mut self, mut index: u64, elements: &mut dyn Iterator<Item = Element<'_>>) {
        let mut next = elements.next().map(Item::new);
        while let Some(item) = next {
            assert!(index <= MAX_INDEX);
            self.put(index, item);
            let Some(element) = elements.next() else {
                return;
            };
            index += 1;
            let page_end = self.key_after(index).unwrap_or(u64::MAX);
            next = self.change(index, |key, page| {
                let mut item = Item::new(element);
                loop {
                    let place = page.find(index - key);
                    if index == page_end || !page.has_room(&place, &item) {
                        return Some(item);
                    }
                    page.put(place, index - key, item);
                    index += 1;
                    item = Item::new(elements.next()?);
                }
            });
        }
    }

    fn put(&mut self, index: u64, mut item: Item<'_>) {
        loop {
            let refused = self.change(index, |key, page| {
                let place = page.find(index - key);
                if !page.has_room(&place, &item) {
                    return Some(item);
                }
                page.put(place, index - key, item);
                None
            });
            let Some(refused) = refused else { return };
            item = refused;
            self.make_room(index);
        }
    }

    /// Splits the full page to which an index belongs.
    fn make_room(&mut self, index: u64) {
        let Slot { key, value: page } = self.page(index);
        // Ascending writes leave full pages behind. In any other gap, descending writes would get a page each.
        if index == key + page.offset(page.count() - 1) + 1 || index >= self.end() {
            return self.add_page(index, Arc::default());
        }
        let middle = page.count() / 2;
        assert!(middle > 0, "any two elements fit a page");
        let shift = page.offset(middle);
        let upper = page.part(middle..page.count(), shift);
        self.change(index, |_, page| *page = page.part(0..middle, 0));
        self.add_page(key + shift, Arc::new(upper));
    }

    /// Removes the elements from `low` up to and including `high`.
    pub fn remove(&mut self, low: u64, high: u64) {
        let mut next = Some(high);
        let mut may_join = false;
        while let Some(index) = next.filter(|index| *index >= low) {
            let page = self.page(index);
            let key = page.key;
            let positions = positions_in(&page, low, high);
            if key > 0 && positions.len() == page.value.count() {
                self.take_page(key);
                may_join = true;
            } else if !positions.is_empty() {
                may_join |= self.change(key, |_, page| {
                    page.remove(positions);
                    page.is_small()
                });
            }
            next = key.checked_sub(1);
        }
        if may_join {
            for key in [self.key_after(high), Some(self.page(high).key)]
                .into_iter()
                .flatten()
            {
                self.join_previous(key);
            }
        }
    }

    /// Joins two small pages. Otherwise each element that deletions leave over could keep a page.
    fn join_previous(&mut self, key: u64) {
        if key > 0 && self.page(key).value.is_small() && self.page(key - 1).value.is_small() {
            let page = self.take_page(key);
            for position in 0..page.count() {
                self.put(key + page.offset(position), page.item(position));
            }
        }
    }
}

impl PagedType for Array {
    fn parts(&self) -> usize {
        self.count
    }

    fn exists(&self) -> bool {
        self.count > 0
    }

    fn reported_encoding(&self) -> Encoding {
        Encoding::SlicedArray
    }

    fn heap_bytes(&self) -> usize {
        self.page_bytes
            + self.later.node_bytes()
            + self.later.len() * (ARC_BYTES + size_of::<Page>())
    }

    fn release_parts(&mut self, count: usize) -> bool {
        self.later.release_some(count.div_ceil(PAGE_ELEMENTS / 4))
    }

    fn move_parts(&mut self, cursor: u64, mover: &mut Mover<'_>) -> u64 {
        match self.later.floor_mut(cursor) {
            Some(page) => mover.counted(page.value, Page::default(), Page::defrag),
            None => self.first.defrag(mover),
        }
        // The cursor may be that of another value, which the key had during the last step.
        self.key_after(cursor.min(MAX_INDEX)).unwrap_or(0)
    }

    fn describe(&self, show: &mut dyn FnMut(&[u8])) -> io::Result<()> {
        show(&self.cursor.to_le_bytes());
        for found in self.elements(0, MAX_INDEX) {
            show(&found.index.to_le_bytes());
            found.element.with_bytes(&mut *show);
        }
        Ok(())
    }
}
