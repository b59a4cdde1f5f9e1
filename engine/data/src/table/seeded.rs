//! Hash table of one collection. It stores its hash seed and supports scans by cursor.

use arrayvec::ArrayVec;

use super::ahead::BATCH;
use super::bare_table::BareTable;
use super::hash::{HashSeed, Probe};
use super::item::{Item, measured};
use super::iter::Iter;
use super::past::{Past, PastReads};
use crate::defrag::Mover;
use crate::random::Random;

/// Hash table of items that are identified by a key. It takes 40 bytes when empty. See the module [`table`](super) for
/// its layout.
pub struct Table<I: Item> {
    bare: BareTable<I>,
    seed: HashSeed,
    /// Memory of the items in bytes.
    item_bytes: usize,
    /// Active point-in-time read, started by [`PastReads::begin_past_read`].
    past: Option<Box<Past<I>>>,
}

impl<I: Item + Clone> Table<I> {
    /// Creates an empty table without allocating memory.
    pub fn new(seed: HashSeed) -> Table<I> {
        Table {
            bare: BareTable::EMPTY,
            seed,
            item_bytes: 0,
            past: None,
        }
    }

    /// Creates an empty table with capacity for `count` items. The caller is expected to add about that many: unused
    /// capacity is not freed.
    pub fn with_capacity(count: usize, seed: HashSeed) -> Table<I> {
        Table {
            bare: BareTable::with_capacity(count),
            seed,
            item_bytes: 0,
            past: None,
        }
    }

    /// Returns the hash seed.
    pub fn seed(&self) -> HashSeed {
        self.seed
    }

    /// Number of items.
    #[inline]
    pub fn len(&self) -> usize {
        self.bare.len()
    }

    /// True if there are no items.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    #[inline]
    fn probe<'k>(&self, key: &'k [u8]) -> Probe<'k> {
        Probe::new(key, self.seed)
    }

    /// Returns the item with this key.
    #[inline]
    pub fn get(&self, key: &[u8]) -> Option<I::Ref<'_>> {
        self.bare.get(self.probe(key))
    }

    /// Prefetches the buckets and then the items for [a batch](super::ahead) of lookups with these hashes.
    #[inline]
    pub(crate) fn prefetch(&self, hashes: impl Iterator<Item = u64>) {
        let hashes = hashes
            .take(BATCH)
            .inspect(|hash| self.bare.prefetch_bucket(*hash));
        for hash in ArrayVec::<u64, BATCH>::from_iter(hashes) {
            self.bare.segment(hash).prefetch_item(hash);
        }
    }

    /// Returns the item with this key for changes. A change of its size must be reported by [`Table::resized`].
    #[inline]
    pub fn get_mut(&mut self, key: &[u8]) -> Option<I::Mut<'_>> {
        let probe = self.probe(key);
        if self.past.is_some() && self.contains(key) {
            self.note(probe);
        }
        self.bare.get_mut(probe)
    }

    /// Records that an item, which has been changed in place, has `after` bytes instead of `before`.
    #[inline]
    pub fn resized(&mut self, before: usize, after: usize) {
        self.item_bytes = self.item_bytes + after - before;
    }

    /// Saves a copy of the item for an active point-in-time read. Must run before the item of this key is changed,
    /// inserted or removed.
    #[inline]
    fn note(&mut self, probe: Probe<'_>) {
        if let Some(past) = &mut self.past {
            past.note(probe, &self.bare);
        }
    }

    /// True if there is an item with this key.
    #[inline]
    pub fn contains(&self, key: &[u8]) -> bool {
        self.get(key).is_some()
    }

    /// Returns the item with this key if it exists. Otherwise inserts the item that `make` creates, whose key must be
    /// `key`, and returns None.
    #[inline]
    pub fn get_or_insert(&mut self, key: &[u8], make: impl FnOnce() -> I) -> Option<I::Mut<'_>> {
        let probe = self.probe(key);
        self.note(probe);
        self.bare.get_or_insert(probe, self.seed, || {
            let (item, bytes) = measured(make());
            self.item_bytes += bytes;
            item
        })
    }

    /// Inserts an item. Its key must not be in the table yet.
    #[inline]
    pub fn insert(&mut self, key: &[u8], item: I) {
        let probe = self.probe(key);
        debug_assert!(self.bare.get(probe).is_none(), "insert needs a new key");
        self.note(probe);
        let (item, bytes) = measured(item);
        self.item_bytes += bytes;
        self.bare.insert(probe.hash(), item, self.seed);
        debug_assert!(self.bare.get(probe).is_some(), "the item has this key");
    }

    /// Inserts an item, or drops it if the table has one with its key. Invariant: no point-in-time read is active.
    pub(crate) fn insert_if_new(&mut self, item: I) {
        debug_assert!(self.past.is_none());
        let cell = item.into_cell();
        // SAFETY: the cell owns the item, which stays unchanged while it is viewed.
        let view = unsafe { I::view(cell) };
        let probe = self.probe(I::key(&view));
        let (hash, is_new) = (probe.hash(), self.bare.get(probe).is_none());
        let bytes = I::allocated(&view);
        // SAFETY: `into_cell` made the cell, which is not used again, and neither is the view.
        let item = unsafe { I::from_cell(cell) };
        if is_new {
            self.item_bytes += bytes;
            self.bare.insert(hash, item, self.seed);
        }
    }

    /// Removes the item with this key and returns it.
    #[inline]
    pub fn remove(&mut self, key: &[u8]) -> Option<I> {
        let probe = self.probe(key);
        if let Some(past) = &mut self.past {
            past.note_removal(probe, &self.bare);
        }
        let (item, bytes) = measured(self.bare.remove(probe, self.seed)?);
        self.item_bytes -= bytes;
        Some(item)
    }

    /// Passes some items of the point-in-time read to `reader`, in no particular order. Returns true if there are more;
    /// otherwise the read has ended.
    pub fn read_past(&mut self, reader: &mut dyn FnMut(I::Ref<'_>)) -> bool {
        let past = self.past.as_mut();
        let has_more = past.is_some_and(|past| past.read_some(&self.bare, self.seed, reader));
        if !has_more {
            self.end_past_read();
        }
        has_more
    }

    /// Iterates over all items in no particular order. The order stays the same until an item is added or removed.
    pub fn iter(&self) -> Iter<'_, I> {
        self.bare.iter()
    }

    /// Visits the items of one bucket, perhaps none, and returns the next cursor. A scan starts with cursor 0 and ends
    /// when the returned cursor is 0. Cursors are less than 2^48; a greater one ends the scan. An item that exists
    /// during the whole scan is visited at least once, even if the table grows or shrinks meanwhile.
    pub fn scan_step(&self, cursor: u64, visit: &mut dyn FnMut(I::Ref<'_>)) -> u64 {
        if cursor >> 48 != 0 {
            return 0;
        }
        let next = self.bare.scan_step(cursor << 16, 1, self.seed, visit);
        next.map_or(0, |next| next >> 16)
    }

    /// As [`Table::scan_step`], until at least `count` items are visited.
    pub fn scan(&self, cursor: u64, count: u64, mut visit: impl FnMut(I::Ref<'_>)) -> u64 {
        /// Bounds the work if most buckets are empty.
        const STEPS_PER_ITEM: u64 = 10;
        let (mut next, mut left) = ((cursor >> 48 == 0).then_some(cursor << 16), count as usize);
        for _ in 0..count.saturating_mul(STEPS_PER_ITEM) {
            let Some(from) = next.filter(|_| left > 0) else {
                break;
            };
            next = self.bare.scan_step(from, left, self.seed, &mut |item| {
                left = left.saturating_sub(1);
                visit(item);
            });
        }
        next.map_or(0, |next| next >> 16)
    }

    /// Returns a random item. All items are equally likely.
    pub fn random(&self, random: &mut Random) -> Option<I::Ref<'_>> {
        self.bare.random(&mut || random.next_u64())
    }

    /// Frees at least `items` items, in whole segments. Returns true when the table is empty. After the first call the
    /// table must not be used for anything else.
    pub fn release_some(&mut self, items: usize) -> bool {
        self.end_past_read();
        let mut freed = 0;
        while freed < items
            && let Some(segment) = self.bare.pop_segment()
        {
            freed += segment.len() as usize;
        }
        self.is_empty()
    }

    /// Heap memory in bytes of the table and its items.
    #[inline]
    pub fn allocated(&self) -> usize {
        self.bare.table_bytes() + self.item_bytes
    }

    #[cfg(test)]
    pub(super) fn check(&self) {
        self.bare.check();
    }

    /// Takes a step of defragmentation; see [`crate::defrag`].
    /// Sparse items are replaced by copies if `see` returns true for them. Cursors are those of [`Table::scan_step`].
    pub(crate) fn defrag(
        &mut self,
        cursor: u64,
        mover: &mut Mover<'_>,
        see: &mut dyn FnMut(I::Ref<'_>) -> bool,
    ) -> u64 {
        if cursor >> 48 != 0 || self.is_empty() {
            return 0;
        }
        let next = self.bare.defrag_step(cursor << 16, self.seed, mover, see);
        next.map_or(0, |next| next >> 16)
    }
}

impl<I: Item + Clone> PastReads for Table<I> {
    fn begin_past_read(&mut self) {
        let now = || Box::new(Past::of(&self.bare, self.seed));
        self.past.get_or_insert_with(now);
    }

    fn past_read_left(&self) -> Option<usize> {
        self.past.as_ref().map(|past| past.left())
    }

    fn past_bytes(&self) -> usize {
        self.past.as_ref().map_or(0, |past| past.bytes())
    }

    fn end_past_read(&mut self) {
        self.past = None;
    }
}

impl<I: Item + Clone> Clone for Table<I> {
    fn clone(&self) -> Table<I> {
        Table {
            bare: self.bare.clone(),
            seed: self.seed,
            item_bytes: self.item_bytes,
            past: None,
        }
    }
}
