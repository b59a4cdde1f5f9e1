//! Hash table that does not store the seed of its hashes; the owner passes it in. A few items take one segment, many
//! take a directory of segments.

use super::directory::Directory;
use super::hash::{HashSeed, Probe};
use super::item::Item;
use super::iter::Iter;
use super::segment::{Segment, order};
use super::shape::Shape;
use crate::defrag::Mover;
use std::ops::Range;

/// Largest capacity that [`BareTable::with_capacity`] allocates as a single segment.
const LARGEST_SEGMENT: u32 = 500;

/// Hash table in 16 bytes.
pub(crate) enum BareTable<I: Item> {
    Small(Segment<I>),
    Large(Box<Directory<I>>),
}

impl<I: Item> BareTable<I> {
    pub(crate) const EMPTY: BareTable<I> = BareTable::Small(Segment::empty(0));

    /// Creates an empty table with capacity for `count` items. The caller is expected to add about that many: unused
    /// capacity is not freed.
    pub(crate) fn with_capacity(count: usize) -> BareTable<I> {
        match u32::try_from(count) {
            Ok(few) if few <= LARGEST_SEGMENT => {
                BareTable::Small(Segment::with_shape(Shape::for_count(few), 0))
            }
            _ => BareTable::Large(Box::new(Directory::for_count(count))),
        }
    }

    #[inline]
    pub(crate) fn len(&self) -> usize {
        match self {
            BareTable::Small(segment) => segment.len() as usize,
            BareTable::Large(directory) => directory.len(),
        }
    }

    #[inline(always)]
    pub(crate) fn segment(&self, hash: u64) -> &Segment<I> {
        match self {
            BareTable::Small(segment) => segment,
            BareTable::Large(directory) => directory.segment(hash),
        }
    }

    #[inline(always)]
    pub(crate) fn segment_mut(&mut self, hash: u64) -> &mut Segment<I> {
        match self {
            BareTable::Small(segment) => segment,
            BareTable::Large(directory) => directory.segment_mut(hash),
        }
    }

    #[inline]
    pub(crate) fn prefetch_bucket(&self, hash: u64) {
        self.segment(hash).prefetch_bucket(hash);
    }

    /// Prefetches the items with which a scan begins.
    pub(crate) fn prefetch_first_items(&self) {
        self.segment(0).prefetch_ahead(0);
    }

    #[inline]
    pub(crate) fn get(&self, probe: Probe<'_>) -> Option<I::Ref<'_>> {
        self.segment(probe.hash()).get(probe)
    }

    #[inline]
    pub(crate) fn get_mut(&mut self, probe: Probe<'_>) -> Option<I::Mut<'_>> {
        self.segment_mut(probe.hash()).get_mut(probe)
    }

    /// Returns the item if it exists. Otherwise inserts the item that `make` creates and returns None.
    #[inline]
    pub(crate) fn get_or_insert(
        &mut self,
        probe: Probe<'_>,
        seed: HashSeed,
        make: impl FnOnce() -> I,
    ) -> Option<I::Mut<'_>> {
        match self.segment(probe.hash()).find(probe) {
            Some(place) => Some(self.segment_mut(probe.hash()).item_mut(place)),
            None => {
                self.insert(probe.hash(), make(), seed);
                debug_assert!(self.get(probe).is_some(), "the new item has this key");
                None
            }
        }
    }

    /// Inserts an item whose key is not in the table yet. Growth moves the items of one segment only, several times if
    /// hashes are very unevenly distributed.
    pub(crate) fn insert(&mut self, hash: u64, item: I, seed: HashSeed) {
        self.make_room(hash, seed);
        debug_assert!(!self.segment(hash).is_full(), "room was made");
        self.segment_mut(hash).insert(hash, item);
        if let BareTable::Large(directory) = self {
            directory.set_len(directory.len() + 1);
        }
    }

    fn make_room(&mut self, hash: u64, seed: HashSeed) {
        match self {
            BareTable::Small(segment) if !segment.is_full() => {}
            BareTable::Small(segment) if !segment.shape().is_large() => {
                segment.reshape(segment.shape().next(), seed)
            }
            BareTable::Small(segment) => {
                let segment = std::mem::replace(segment, Segment::empty(0));
                *self = BareTable::Large(Box::new(Directory::new(segment)));
                self.make_room(hash, seed);
            }
            BareTable::Large(directory) => directory.make_room(hash, seed),
        }
    }

    pub(crate) fn remove(&mut self, probe: Probe<'_>, seed: HashSeed) -> Option<I> {
        let hash = probe.hash();
        let segment = self.segment_mut(hash);
        let place = segment.find(probe)?;
        let item = segment.remove(place, hash, seed);
        match self {
            BareTable::Small(segment) => {
                if let Some(shape) = segment.shape().smaller_for(segment.len()) {
                    segment.reshape(shape, seed);
                }
            }
            BareTable::Large(directory) => {
                directory.set_len(directory.len() - 1);
                directory.shrink(hash, seed);
                if let Some(segment) = directory.take_single() {
                    *self = BareTable::Small(segment);
                }
            }
        }
        Some(item)
    }

    /// Visits the items of the home bucket of `from`, except those whose hash precedes `from` in hash order, and
    /// those of following buckets if more items are wanted. Returns the position of the next home bucket, or None
    /// at the end.
    pub(crate) fn scan_step(
        &self,
        from: u64,
        wanted: usize,
        seed: HashSeed,
        visit: &mut dyn FnMut(I::Ref<'_>),
    ) -> Option<u64> {
        let segment = self.segment(from);
        segment.end_of_home(from, segment.scan(from, wanted, seed, visit))
    }

    /// Like [`BareTable::scan_step`] for one bucket, with mutable access.
    pub(crate) fn scan_step_mut(
        &mut self,
        from: u64,
        seed: HashSeed,
        visit: &mut dyn FnMut(I::Mut<'_>),
    ) -> Option<u64> {
        let segment = self.segment_mut(from);
        let home = segment.home(from);
        segment.of_home_mut(home, seed, &mut |item, hash| {
            if hash >= order(from) {
                visit(item);
            }
        });
        segment.end_of_home(from, home)
    }

    /// Visits all items that have this tag and a hash within `from..=to`. May also visit other items with the tag, and
    /// some items more than once.
    pub(crate) fn of_tag(
        &mut self,
        from: u64,
        to: u64,
        tag: u8,
        visit: &mut dyn FnMut(I::Mut<'_>),
    ) {
        let mut at = from;
        loop {
            let segment = self.segment_mut(at);
            let home = segment.home(at);
            segment.of_tag(home, tag, visit);
            match segment.end_of_home(at, home) {
                Some(next) if next <= to => at = next,
                _ => return,
            }
        }
    }

    pub(crate) fn for_each(&self, visit: &mut dyn FnMut(I::Ref<'_>)) {
        for segment in self.segments() {
            segment.for_each(visit);
        }
    }

    /// Iterates over all items in no particular order.
    pub(crate) fn iter(&self) -> Iter<'_, I> {
        Iter::new(self.segments(), self.len())
    }

    /// Removes a segment with its items (at most about 500). Returns None when the table is empty. After the first call
    /// the table supports no lookups, only further removals of segments.
    pub(crate) fn pop_segment(&mut self) -> Option<Segment<I>> {
        let segment = match self {
            BareTable::Small(segment) => std::mem::replace(segment, Segment::empty(0)),
            BareTable::Large(directory) => directory.pop_segment()?,
        };
        (segment.len() > 0).then_some(segment)
    }

    fn segments(&self) -> &[Segment<I>] {
        match self {
            BareTable::Small(segment) => std::slice::from_ref(segment),
            BareTable::Large(directory) => directory.positions(),
        }
    }

    /// Returns a random item. All items are equally likely, however their hashes are distributed.
    pub(crate) fn random(&self, random: &mut dyn FnMut() -> u64) -> Option<I::Ref<'_>> {
        const ATTEMPTS: usize = 1000;
        if self.len() == 0 {
            return None;
        }
        let segments = self.segments();
        // Draws cells as if every segment were the largest and rejects those that do not exist, so that all cells are
        // equally likely.
        let cells = match self {
            BareTable::Small(segment) => segment.cells(),
            BareTable::Large(directory) => directory.most_cells(),
        };
        for _ in 0..ATTEMPTS {
            let segment = &segments[below(random(), segments.len())];
            let cell = below(random(), cells);
            if cell < segment.cells()
                && let Some(item) = segment.at(cell)
            {
                return Some(item);
            }
        }
        // Nearly all positions are empty, as after removals in the order of a scan.
        let mut number = below(random(), self.len());
        for segment in segments {
            match number.checked_sub(segment.len() as usize) {
                Some(rest) => number = rest,
                None => {
                    return (0..segment.cells())
                        .filter_map(|cell| segment.at(cell))
                        .nth(number);
                }
            }
        }
        None
    }

    /// Divides the cells into as many parts as there are items, and visits the cells of some parts. Each item belongs to exactly
    /// one part.
    #[inline]
    pub(crate) fn cells_of<'a>(
        &'a self,
        parts: Range<usize>,
        mut visit: impl FnMut(&'a Segment<I>, Range<usize>),
    ) {
        let (segments, len) = (self.segments(), self.len());
        if parts.is_empty() {
            return;
        }
        // On this scale each segment has the length `len`.
        let (from, to) = (parts.start * segments.len(), parts.end * segments.len());
        let touched = segments
            .iter()
            .enumerate()
            .take(to.div_ceil(len))
            .skip(from / len);
        for (number, segment) in touched {
            let cell = |at: usize| at.saturating_sub(number * len).min(len) * segment.cells() / len;
            visit(segment, cell(from)..cell(to));
        }
    }

    /// Heap memory in bytes of buckets and directory, without the items.
    #[inline]
    pub(crate) fn table_bytes(&self) -> usize {
        match self {
            BareTable::Small(segment) => segment.shape().bytes(),
            BareTable::Large(directory) => directory.table_bytes(),
        }
    }

    #[cfg(test)]
    pub(crate) fn check(&self) {
        if let BareTable::Large(directory) = self {
            directory.check();
        }
    }

    /// Like [`BareTable::scan_step_mut`], without hashing any key. If the table changes between two steps, items may be missed.
    pub(crate) fn rough_step_mut(
        &mut self,
        from: u64,
        visit: &mut dyn FnMut(I::Mut<'_>),
    ) -> Option<u64> {
        let segment = self.segment_mut(from);
        let bucket = segment.home(from);
        segment.of_bucket_mut(bucket, visit);
        segment.end_of_home(from, bucket)
    }

    /// Moves the segment of the position `from`, once in a scan; see [`crate::defrag`].
    pub(crate) fn defrag_segment(&mut self, from: u64, seed: HashSeed, mover: &mut Mover<'_>) {
        self.segment_mut(from).defrag(from, seed, mover);
    }
}

impl<I: Item + Clone> BareTable<I> {
    /// Like [`BareTable::scan_step`], for [`Segment::defrag_items`].
    pub(crate) fn defrag_step(
        &mut self,
        from: u64,
        seed: HashSeed,
        mover: &mut Mover<'_>,
        see: &mut dyn FnMut(I::Ref<'_>) -> bool,
    ) -> Option<u64> {
        self.defrag_segment(from, seed, mover);
        let segment = self.segment_mut(from);
        let home = segment.home(from);
        segment.defrag_items(home, mover, see);
        segment.end_of_home(from, home)
    }

    /// Copies the item with this key.
    pub(crate) fn copy(&self, probe: Probe<'_>) -> Option<I> {
        let segment = self.segment(probe.hash());
        segment.find(probe).map(|place| segment.copy(place))
    }
}

impl<I: Item + Clone> Clone for BareTable<I> {
    fn clone(&self) -> BareTable<I> {
        match self {
            BareTable::Small(segment) => BareTable::Small(segment.clone()),
            BareTable::Large(directory) => BareTable::Large(directory.clone()),
        }
    }
}

/// Maps 64 random bits to a number less than `count`, with negligible bias.
#[inline]
pub(crate) fn below(random: u64, count: usize) -> usize {
    ((u128::from(random) * count as u128) >> 64) as usize
}
