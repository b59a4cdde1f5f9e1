//! Arrays: strings at indexes from 0 to 2^64 - 2, with gaps of any size between them.
//!
//! Invariants:
//! - A page has the elements from its key up to the key of the next page.
//! - The first page has the key 0, and only it may be empty. It is not in the map, so that a small array needs a single allocation.
//! - A run of later pages may be cold, and is then one node of the map.

mod cold;
mod elements;
pub mod filter;
mod page;
mod posix;
mod ring;
#[cfg(test)]
mod tests;

use std::io;
use std::ops::{Add, Range, Sub};
use std::sync::Arc;

pub(super) use cold::RunPages;
pub use elements::{Elements, Indexed};
pub use page::PAGE_ELEMENTS;

use super::Encoding;
use super::paged::PagedType;
use super::piece::Divisible;
use crate::defrag::Mover;
use crate::packed::element::Element;
use crate::resp::double::DoubleText;
use crate::shared_map::{SharedMap, Slot};
use cold::Run;
use page::{ARC_BYTES, Item, Page};

/// The greatest index. No method takes a greater one.
pub const MAX_INDEX: u64 = u64::MAX - 1;

/// An array. A clone copies the first page, and shares the others.
#[derive(Clone, Debug, Default)]
pub struct Array {
    first: Page,
    later: SharedMap<Arc<Node>>,
    count: usize,
    /// None until there are later pages.
    totals: Option<Box<Totals>>,
    /// The index at which ARINSERT continues. It is beyond [`MAX_INDEX`] if no index is left.
    pub cursor: u64,
}

const _: () = assert!(
    size_of::<Array>() <= 80,
    "all paged types have the size of the largest"
);

#[derive(Clone, Debug)]
enum Node {
    Hot(Page),
    Cold(Box<Run>),
}

impl Node {
    fn hot(&self) -> Option<&Page> {
        match self {
            Node::Hot(page) => Some(page),
            Node::Cold(_) => None,
        }
    }

    fn cold(&self) -> Option<&Run> {
        match self {
            Node::Hot(_) => None,
            Node::Cold(run) => Some(run),
        }
    }

    fn count(&self) -> usize {
        match self {
            Node::Hot(page) => page.count(),
            Node::Cold(run) => run.count,
        }
    }
}

/// Sums over the later nodes.
#[derive(Clone, Copy, Debug, Default)]
struct Totals {
    /// Their memory.
    bytes: usize,
    /// The memory that the cold pages had.
    cold_bytes: usize,
    pages: usize,
}

impl Totals {
    /// Adds or subtracts the figures of a node.
    fn update(&mut self, node: &Node, apply: fn(usize, usize) -> usize) {
        let own = match node {
            Node::Hot(page) => Totals {
                bytes: page.heap_bytes(),
                cold_bytes: 0,
                pages: 1,
            },
            Node::Cold(run) => run.totals,
        };
        self.bytes = apply(self.bytes, own.bytes);
        self.cold_bytes = apply(self.cold_bytes, own.cold_bytes);
        self.pages = apply(self.pages, own.pages);
    }
}

/// Figures of the pages that have no gaps, and so store no indexes. For ARINFO.
#[derive(Clone, Copy, Debug, Default)]
pub struct DenseFigures {
    /// Number of these pages.
    pub pages: usize,
    /// Number of their elements.
    pub elements: usize,
}

impl DenseFigures {
    fn of(page: &Page) -> DenseFigures {
        if page.is_dense() {
            DenseFigures {
                pages: 1,
                elements: page.count(),
            }
        } else {
            DenseFigures::default()
        }
    }

    fn plus(self, other: DenseFigures) -> DenseFigures {
        DenseFigures {
            pages: self.pages + other.pages,
            elements: self.elements + other.elements,
        }
    }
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
        if let Some(run) = self.run(MAX_INDEX) {
            return run.key + run.value.last_offset + 1;
        }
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
        1 + self.totals().pages
    }

    /// About the memory that it would take without cold pages.
    pub fn full_bytes(&self) -> usize {
        self.heap_bytes() + self.totals().cold_bytes
    }

    fn totals(&self) -> Totals {
        self.totals.as_deref().copied().unwrap_or_default()
    }

    /// Counts the dense pages.
    pub fn dense_figures(&self) -> DenseFigures {
        let later = self.later.from(0).map(|node| match &*node.value {
            Node::Hot(page) => DenseFigures::of(page),
            Node::Cold(run) => run.dense,
        });
        later.fold(DenseFigures::of(&self.first), DenseFigures::plus)
    }

    /// The page to which an index belongs.
    fn page(&self, index: u64) -> Slot<&Page> {
        let Some(node) = self.later.floor(index) else {
            return Slot {
                key: 0,
                value: &self.first,
            };
        };
        match &*node.value {
            Node::Hot(page) => Slot {
                key: node.key,
                value: page,
            },
            Node::Cold(run) => run.node.pages().page(node.key, index),
        }
    }

    /// The cold run to which an index belongs.
    #[inline]
    fn run(&self, index: u64) -> Option<Slot<&Run>> {
        if !self.has_pieces() {
            return None;
        }
        let node = self.later.floor(index)?;
        Some(Slot {
            key: node.key,
            value: node.value.cold()?,
        })
    }

    /// The key of the page after the page of an index.
    fn key_after(&self, index: u64) -> Option<u64> {
        self.run(index)
            .and_then(|run| run.value.node.pages().key_after(run.key, index))
            .or_else(|| self.node_after(index))
    }

    /// The same for nodes, which needs no piece.
    fn node_after(&self, index: u64) -> Option<u64> {
        Some(self.later.ceiling(index + 1)?.key)
    }

    /// Changes the page to which an index belongs, and keeps the totals.
    fn change<T>(&mut self, index: u64, change: impl FnOnce(u64, &mut Page) -> T) -> T {
        if self.has_pieces() {
            self.thaw(index);
        }
        let page = match self.later.floor_mut(index) {
            Some(node) => match Arc::make_mut(node.value) {
                Node::Hot(page) => Slot {
                    key: node.key,
                    value: page,
                },
                Node::Cold(_) => unreachable!("it was thawed"),
            },
            None => Slot {
                key: 0,
                value: &mut self.first,
            },
        };
        self.count -= page.value.count();
        let former_bytes = page.value.heap_bytes();
        let result = change(page.key, page.value);
        self.count += page.value.count();
        if let Some(totals) = self.totals.as_mut().filter(|_| page.key > 0) {
            totals.bytes = totals.bytes - former_bytes + page.value.heap_bytes();
        }
        result
    }

    fn add_page(&mut self, key: u64, page: Page) {
        self.add_node(key, Arc::new(Node::Hot(page)));
    }

    fn add_node(&mut self, key: u64, node: Arc<Node>) {
        self.count += node.count();
        self.totals
            .get_or_insert_default()
            .update(&node, usize::add);
        self.later.insert(key, node);
    }

    fn take_node(&mut self, key: u64) -> Arc<Node> {
        let node = self.later.remove(key).expect("the caller has found it");
        self.count -= node.count();
        self.totals
            .get_or_insert_default()
            .update(&node, usize::sub);
        node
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
            return self.add_page(index, Page::default());
        }
        self.halve(index);
    }

    /// Gives the upper half of the elements in the page of an index a new page.
    fn halve(&mut self, index: u64) {
        let Slot { key, value: page } = self.page(index);
        let middle = page.count() / 2;
        assert!(middle > 0, "any two elements fit a page");
        let shift = page.offset(middle);
        let upper = page.part(middle..page.count(), shift);
        self.change(index, |_, page| *page = page.part(0..middle, 0));
        self.add_page(key + shift, upper);
    }

    /// Removes the elements from `low` up to and including `high`.
    pub fn remove(&mut self, low: u64, high: u64) {
        let mut next = Some(high);
        let mut may_join = false;
        while let Some(index) = next.filter(|index| *index >= low) {
            if let Some(Slot { key, value: run }) = self.run(index) {
                let last = key + run.last_offset;
                if last < low {
                    break;
                }
                if low <= key && last <= high {
                    self.take_node(key);
                    next = Some(key - 1);
                    continue;
                }
            }
            let page = self.page(index);
            let key = page.key;
            let positions = positions_in(&page, low, high);
            if key > 0 && positions.len() == page.value.count() {
                self.thaw(key);
                self.take_node(key);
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
            let around = self.later.floor(high).map(|node| node.key);
            for key in [self.node_after(high), around].into_iter().flatten() {
                self.join_previous(key);
            }
        }
    }

    /// Joins two small pages. Otherwise each element that deletions leave over could keep a page.
    fn join_previous(&mut self, key: u64) {
        let is_small = |index| self.run(index).is_none() && self.page(index).value.is_small();
        if is_small(key)
            && is_small(key - 1)
            && let Some(page) = self.take_node(key).hot()
        {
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
        self.first.heap_bytes()
            + self.totals().bytes
            + self.later.node_bytes()
            + self.later.len() * (ARC_BYTES + size_of::<Node>())
    }

    fn release_parts(&mut self, count: usize) -> bool {
        self.later.release_some(count.div_ceil(PAGE_ELEMENTS / 4))
    }

    fn move_parts(&mut self, cursor: u64, mover: &mut Mover<'_>) -> u64 {
        match self.later.floor_mut(cursor) {
            Some(node) => mover.counted(node.value, Node::Hot(Page::default()), |node, mover| {
                if let Node::Hot(page) = node {
                    page.defrag(mover);
                }
            }),
            None => self.first.defrag(mover),
        }
        // The cursor may be that of another value, which the key had during the last step.
        self.node_after(cursor.min(MAX_INDEX)).unwrap_or(0)
    }

    fn describe(&self, show: &mut dyn FnMut(&[u8])) -> io::Result<()> {
        show(&self.cursor.to_le_bytes());
        self.inspect(&mut |found| {
            show(&found.index.to_le_bytes());
            found.element.with_bytes(&mut *show);
        })
    }
}
