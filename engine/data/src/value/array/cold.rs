//! Runs of adjacent pages on a disk, each in one [piece](crate::value::piece). A run is one node of the map, as a page of small
//! numbers is not much larger than a node.
//!
//! ```text
//! run  (key less the key of the run, 8 bytes | page) ..
//! ```

use std::io;
use std::sync::Arc;

use super::page::{Page, take_array};
use super::{Array, DenseFigures, Indexed, MAX_INDEX, Node, Totals};
use crate::shared_map::Slot;
use crate::value::piece::{
    ColdNode, Copies, Divisible, Kind, Middle, STEP, Shedder, WINDOW, Wants,
};

/// Bytes from which a run takes no further page. A larger page is split before it leaves.
const RUN_BYTES: usize = 32 << 10;
/// Fewer bytes of hot pages join the run before them. Otherwise each run that has grown a little would leave a tiny run behind.
const REST_BYTES: usize = RUN_BYTES / 2;

/// The part of a run that stays in memory.
#[derive(Clone, Debug)]
pub(super) struct Run {
    pub(super) node: ColdNode,
    /// Number of elements.
    pub(super) count: usize,
    /// The greatest index less the key.
    pub(super) last_offset: u64,
    pub(super) totals: Totals,
    pub(super) dense: DenseFigures,
}

impl Run {
    /// Stores at least one page. None of them is empty.
    fn write(pages: &[Slot<&Page>], shedder: &mut Shedder<'_>) -> Run {
        let mut bytes = Vec::new();
        for page in pages {
            bytes.extend_from_slice(&(page.key - pages[0].key).to_le_bytes());
            page.value.encode(&mut bytes);
        }
        let node = shedder.write_alone(Kind::Pages, &bytes);
        let last = &pages[pages.len() - 1];
        let all = || pages.iter().map(|page| page.value);
        Run {
            count: all().map(Page::count).sum(),
            last_offset: last.key - pages[0].key + last.value.offset(last.value.count() - 1),
            totals: Totals {
                bytes: size_of::<Run>() + node.allocated(),
                cold_bytes: all().map(Page::heap_bytes).sum(),
                pages: pages.len(),
            },
            dense: all()
                .map(DenseFigures::of)
                .fold(DenseFigures::default(), DenseFigures::plus),
            node,
        }
    }

    /// True if it has no gap from its key up to its last element.
    pub(super) fn is_dense(&self) -> bool {
        self.count as u64 == self.last_offset + 1
    }
}

/// The pages of a loaded run, with keys that count from the key of the run.
pub(in crate::value) struct RunPages(Box<[Slot<Page>]>);

impl RunPages {
    pub(in crate::value) fn decode(mut bytes: &[u8]) -> Option<RunPages> {
        let mut pages = Vec::new();
        while !bytes.is_empty() {
            pages.push(Slot {
                key: u64::from_le_bytes(take_array(&mut bytes)?),
                value: Page::decode_from(&mut bytes)?,
            });
        }
        Some(RunPages(pages.into()))
    }

    /// Number of pages that begin at or before an offset.
    fn count_up_to(&self, offset: u64) -> usize {
        self.0.partition_point(|page| page.key <= offset)
    }

    pub(super) fn page(&self, run_key: u64, index: u64) -> Slot<&Page> {
        let page = &self.0[self.count_up_to(index - run_key) - 1];
        Slot {
            key: run_key + page.key,
            value: &page.value,
        }
    }

    pub(super) fn key_after(&self, run_key: u64, index: u64) -> Option<u64> {
        Some(run_key + self.0.get(self.count_up_to(index - run_key))?.key)
    }
}

/// Long texts can make a page of any size.
fn is_oversized(page: &Page) -> bool {
    page.count() > 1 && page.heap_bytes() > RUN_BYTES
}

impl Array {
    /// Makes the run of an index hot, if there is one.
    pub(super) fn thaw(&mut self, index: u64) {
        if let Some(key) = self.run(index).map(|run| run.key)
            && let Some(run) = self.take_node(key).cold()
        {
            for page in &run.node.pages().0 {
                self.add_page(key + page.key, page.value.clone());
            }
        }
    }

    /// The later nodes on the way from `start` to `end`.
    fn nodes_between(&self, start: u64, end: u64) -> impl Iterator<Item = &Node> {
        let after = move |index: u64| self.later.ceiling(index + 1).filter(|node| node.key <= end);
        let first = self.later.floor(start).or_else(|| after(start));
        let nodes = std::iter::successors(first, move |node| {
            if node.key > end {
                self.later.floor(node.key - 1)
            } else {
                after(node.key)
            }
        });
        nodes.map(|node| &*node.value)
    }

    /// As [`Divisible::cold_nodes`], for the way from `start` to `end`.
    pub fn cold_nodes_between(
        &self,
        start: u64,
        end: u64,
    ) -> impl Iterator<Item = Option<&ColdNode>> {
        let first_page = self.later.floor(start).is_none().then_some(None);
        first_page.into_iter().chain(
            self.nodes_between(start, end)
                .map(|node| Some(&node.cold()?.node)),
        )
    }

    /// Names the pieces on the way from `start` to `end`. A removal needs only those of its two ends.
    pub fn want_range(&self, start: u64, end: u64, wants: &mut Wants) {
        self.want_first(start, end, usize::MAX, usize::MAX, wants);
    }

    /// The same for the first `count` elements, until the command has named `max_bytes`.
    pub fn want_first(
        &self,
        start: u64,
        end: u64,
        mut count: usize,
        max_bytes: usize,
        wants: &mut Wants,
    ) {
        for (number, node) in self.nodes_between(start, end).enumerate() {
            if count == 0 || wants.touched_bytes() >= max_bytes {
                break;
            }
            if let Some(run) = node.cold() {
                wants.need_cold(&run.node);
            }
            // The elements of the first node may all be before the start.
            if number > 0 {
                count = count.saturating_sub(node.count());
            }
        }
    }

    /// Loads the piece of an index on the calling thread, if it has one.
    ///
    /// # Errors
    /// The disk did not return it.
    pub fn load_blocking(&self, index: u64) -> io::Result<()> {
        self.run(index)
            .map_or(Ok(()), |run| run.value.node.load_blocking())
    }

    /// Visits all elements. Cold pages are read on the calling thread, and stay cold.
    ///
    /// # Errors
    /// The disk did not return a piece.
    pub fn inspect(&self, visit: &mut dyn FnMut(Indexed<'_>)) -> io::Result<()> {
        let copies = &mut Copies::default();
        let mut start = 0;
        while start <= MAX_INDEX {
            if let Some(piece) = copies.lacking(self, start) {
                piece.load_blocking()?;
            }
            start = self.read_page(start, MAX_INDEX, copies, |elements, edge| {
                elements.for_each(&mut *visit);
                edge + 1
            });
        }
        Ok(())
    }

    /// Splits the oversized pages that a run from `key` on could have.
    fn split_from(&mut self, key: u64) {
        let mut next = Some(key);
        let mut bytes = 0;
        while let Some(key) =
            next.filter(|key| bytes < RUN_BYTES + REST_BYTES && self.run(*key).is_none())
        {
            while is_oversized(self.page(key).value) {
                self.halve(key);
            }
            bytes += self.page(key).value.heap_bytes();
            next = self.node_after(key);
        }
    }

    /// The pages for a run that begins at `key`. None if too few are before the last page, which stays hot for appends.
    fn pages_for_run(&self, key: u64, shedder: &Shedder<'_>) -> Option<Vec<Slot<&Page>>> {
        let mut pages = Vec::new();
        let mut bytes = 0;
        let mut usual_len = 0;
        for node in self.later.from(key).take(shedder.most_nodes) {
            self.node_after(node.key)?;
            let Some(page) = node
                .value
                .hot()
                .filter(|page| page.heap_bytes() <= shedder.largest)
            else {
                break;
            };
            pages.push(Slot {
                key: node.key,
                value: page,
            });
            if bytes < RUN_BYTES {
                usual_len = pages.len();
            }
            bytes += page.heap_bytes();
            if bytes >= RUN_BYTES + REST_BYTES {
                pages.truncate(usual_len);
                break;
            }
        }
        Some(pages)
    }
}

impl Divisible for Array {
    #[inline]
    fn has_pieces(&self) -> bool {
        self.totals
            .as_ref()
            .is_some_and(|totals| totals.cold_bytes > 0)
    }

    fn cold_nodes(&self, position: u64) -> Box<dyn Iterator<Item = Option<&ColdNode>> + '_> {
        Box::new(self.cold_nodes_between(position, MAX_INDEX))
    }

    fn middle(&self, largest: usize) -> Middle {
        /// With fewer pages and bytes, no run would be complete before the last page.
        const MIN_PAGES: usize = 5;
        if self.later.len() >= WINDOW {
            return Middle::Long;
        }
        if self.page_count() < MIN_PAGES && self.full_bytes() < 4 * RUN_BYTES {
            return Middle::Hot(0);
        }
        let later = self.later.from(0).filter_map(|node| node.value.hot());
        let pages = std::iter::once(&self.first).chain(later);
        let movable =
            pages.filter(|page| page.heap_bytes() <= largest.saturating_mul(page.count()));
        let bytes: usize = movable.map(Page::heap_bytes).sum();
        // The elements at both ends stay, however large they are.
        let ends = self
            .elements(0, MAX_INDEX)
            .take(1)
            .chain(self.elements(MAX_INDEX, 0).take(1));
        Middle::Hot(bytes.saturating_sub(ends.map(|found| found.element.len()).sum()))
    }

    fn shed(&mut self, next: &mut u64, shedder: &mut Shedder<'_>) -> bool {
        if shedder.largest > 0 && is_oversized(&self.first) {
            self.split_from(0);
        }
        let mut written = 0;
        for _ in 0..WINDOW {
            let Some(node) = self.later.ceiling(*next) else {
                return false;
            };
            let key = node.key;
            if let Some(run) = node.value.cold() {
                if let Some(node) = shedder.unload_alone(&run.node) {
                    let twin = Node::Cold(Box::new(Run { node, ..*run }));
                    *self.later.floor_mut(key).expect("it was found").value = Arc::new(twin);
                }
            } else if shedder.largest > 0 {
                self.split_from(key);
                let Some(pages) = self.pages_for_run(key, shedder) else {
                    return false;
                };
                if !pages.is_empty() {
                    let run = Run::write(&pages, shedder);
                    written += run.totals.cold_bytes;
                    for key in Vec::from_iter(pages.iter().map(|page| page.key)) {
                        self.take_node(key);
                    }
                    self.add_node(key, Arc::new(Node::Cold(Box::new(run))));
                }
            }
            *next = key + 1;
            if written >= STEP {
                break;
            }
        }
        true
    }
}
