//! The memory of a database's keys, values and tables: the only memory that causes eviction.

use series::index::Index;

use super::Database;
use super::census::Census;
use crate::key::partition::{ByPartition, Partition, Partitioning};
use crate::key::slot::Slot;
use crate::keyspace::chunk::Chunk;
use crate::keyspace::entry::{Entry, EntryHandle, EntryMut};
use crate::keyspace::key::{HashSeed, Key};
use crate::keyspace::large_keys::{LARGE_ENTRY, LargeKeys};
use crate::keyspace::sizes::{SizeClass, SizeCounts};
use crate::memory::Allocated;
use crate::time::UnixMillis;

/// Size of a position in an expiry wheel in bytes.
const POSITION_BYTES: usize = 8;

/// The memory of all entries and of their tables.
///
/// Handlers change values in place, and don't report that. So the entry that was borrowed last is measured again
/// whenever the total is needed.
///
/// Invariant: [`ByteCount::settled`] is called before an entry is inserted or removed, or a table is moved.
pub(super) struct ByteCount {
    sums: Sums,
    /// With its slot, and the size and class with which it is counted.
    borrowed: Option<(EntryHandle, Slot, usize, SizeClass)>,
}

/// Memory in bytes, and the numbers of keys by their size.
pub(super) struct Sums {
    pub(super) tables: usize,
    entries: usize,
    /// The parts of `entries`.
    by_partition: ByPartition<usize>,
    sizes: SizeCounts,
    /// The parts of `sizes`.
    sizes_by_partition: ByPartition<SizeCounts>,
    pub(super) large: LargeKeys,
    /// The labels and rules of time series. Their bytes are a part of `tables`.
    pub(super) series: ByPartition<Index>,
    pub(super) census: Option<Box<Census>>,
}

impl Sums {
    /// Bytes of the entries in the partition of a slot.
    pub(super) fn of_partition_with(&mut self, slot: Slot) -> usize {
        *self.by_partition.at_slot(slot)
    }

    /// Counts the growth of an entry in `slot` that had `before` bytes.
    #[inline(always)]
    pub(super) fn resize(&mut self, slot: Slot, entry: Entry<'_>, before: usize, growth: isize) {
        if growth == 0 {
            return;
        }
        for sum in [&mut self.entries, self.by_partition.at_slot(slot)] {
            *sum = sum.wrapping_add_signed(growth);
        }
        match (
            before >= LARGE_ENTRY,
            before.wrapping_add_signed(growth) >= LARGE_ENTRY,
        ) {
            (false, true) => self.large.insert(entry),
            (true, false) => self.large.remove(entry),
            _ => {}
        }
        if let Some(census) = &mut self.census {
            census.note_size(slot, entry, before, growth);
        }
    }

    /// Notes the expiry that an entry is about to get.
    #[inline(always)]
    pub(super) fn note_expiry(&mut self, slot: Slot, entry: Entry<'_>, expiry: Option<UnixMillis>) {
        if let Some(census) = &mut self.census {
            census.note_expiry(slot, entry, expiry.is_some());
        }
    }

    #[inline]
    pub(super) fn add(&mut self, slot: Slot, entry: Entry<'_>) {
        let (bytes, class) = entry.measure();
        self.large.added_bytes = self.large.added_bytes.wrapping_add(bytes);
        self.resize(slot, entry, 0, bytes as isize);
        self.count(slot, class, 1);
    }

    #[inline]
    pub(super) fn remove(&mut self, slot: Slot, entry: Entry<'_>) {
        let (bytes, class) = entry.measure();
        self.resize(slot, entry, bytes, -(bytes as isize));
        self.count(slot, class, -1);
    }

    #[inline(always)]
    fn count(&mut self, slot: Slot, class: SizeClass, by: isize) {
        self.sizes.change(class, by);
        self.sizes_by_partition.at_slot(slot).change(class, by);
    }

    /// Counts an entry in `class` that was in the class `before`.
    #[inline(always)]
    pub(super) fn reclassify(&mut self, slot: Slot, before: SizeClass, class: SizeClass) {
        if class != before {
            self.change_class(slot, before, class);
        }
    }

    #[inline(never)]
    fn change_class(&mut self, slot: Slot, before: SizeClass, class: SizeClass) {
        self.count(slot, before, -1);
        self.count(slot, class, 1);
    }

    /// Moves the bytes of a partition's entries.
    pub(super) fn move_to(&mut self, partition: Partition, other: &mut Sums) {
        Census::move_share(
            partition,
            self.census.as_deref_mut(),
            other.census.as_deref_mut(),
        );
        self.large.move_to(partition, &mut other.large);
        if let Some(index) = self.series.move_to(partition, &mut other.series) {
            self.tables -= index.bytes();
            other.tables += index.bytes();
        }
        if let Some(bytes) = self
            .by_partition
            .move_to(partition, &mut other.by_partition)
        {
            self.entries -= bytes;
            other.entries += bytes;
        }
        if let Some(sizes) = self
            .sizes_by_partition
            .move_to(partition, &mut other.sizes_by_partition)
        {
            self.sizes.add(sizes, -1);
            other.sizes.add(sizes, 1);
        }
    }
}

// SAFETY: the handle points into a table of the same database, with which it changes threads.
unsafe impl Send for ByteCount {}

impl ByteCount {
    pub(super) fn new(seed: HashSeed, partitioning: Partitioning) -> Self {
        let sums = Sums {
            large: LargeKeys::new(seed, partitioning),
            series: ByPartition::new(partitioning),
            census: None,
            tables: 0,
            entries: 0,
            by_partition: ByPartition::new(partitioning),
            sizes: SizeCounts::default(),
            sizes_by_partition: ByPartition::new(partitioning),
        };
        ByteCount {
            sums,
            borrowed: None,
        }
    }

    /// The census, which lacks the growth of the borrowed entry.
    #[inline]
    pub(super) fn census(&self) -> Option<&Census> {
        self.sums.census.as_deref()
    }

    /// See [`Sums::note_expiry`].
    #[inline(always)]
    pub(super) fn note_expiry(&mut self, slot: Slot, entry: Entry<'_>, expiry: Option<UnixMillis>) {
        self.sums.note_expiry(slot, entry, expiry);
    }

    /// Bytes by which the borrowed entry has grown.
    #[inline(always)]
    fn growth(&self) -> isize {
        let Some((handle, _, counted, _)) = self.borrowed else {
            return 0;
        };
        // SAFETY: the handle is valid by the invariant above, and the entry is only read during this call.
        unsafe { handle.entry() }.own_bytes() as isize - counted as isize
    }

    #[inline]
    fn total(&self) -> usize {
        (self.sums.tables + self.sums.entries).wrapping_add_signed(self.growth())
    }

    /// Counts the growth of the borrowed entry, and returns the sums for changes.
    #[inline(always)]
    pub(super) fn settled(&mut self) -> &mut Sums {
        if self.borrowed.is_some() {
            self.settle();
        }
        &mut self.sums
    }

    fn settle(&mut self) {
        if let Some((handle, slot, counted, counted_class)) = self.borrowed.take() {
            // SAFETY: as in `growth`.
            let entry = unsafe { handle.entry() };
            let (bytes, class) = entry.measure();
            let growth = bytes as isize - counted as isize;
            self.sums.resize(slot, entry, counted, growth);
            self.sums.reclassify(slot, counted_class, class);
        }
    }

    /// Lends an entry of this database for changes of its size.
    #[inline(always)]
    pub(super) fn lend<'a>(&mut self, slot: Slot, mut entry: EntryMut<'a>) -> EntryMut<'a> {
        let handle = entry.reborrow().handle();
        if self
            .borrowed
            .is_none_or(|(borrowed, ..)| borrowed != handle)
        {
            self.settled();
            let (bytes, class) = entry.entry().measure();
            self.borrowed = Some((handle, slot, bytes, class));
        }
        entry
    }
}

impl Allocated for Database {
    /// Leaves out what no eviction could free: the stale positions that every wheel may have, and the list of chunks. Each
    /// core has such a list, and keys must not be evicted because partitions have moved.
    #[inline]
    fn allocated(&self) -> usize {
        if self.len == 0 {
            return 0;
        }
        let positions = self.counted_positions() + self.field_wheel.len().min(2 * self.len);
        self.bytes.total() + positions * POSITION_BYTES
    }
}

impl Database {
    /// Number of positions in the expiry wheel that count as data. Only unprotected keys allow for stale ones: the positions of
    /// evicted keys would otherwise displace a small cache beside many protected keys.
    #[inline]
    fn counted_positions(&self) -> usize {
        self.wheel
            .len()
            .min(2 * self.expiring - self.protected().expiring)
    }

    /// Returns the entry of a key for changes of its size that keep its contents, and that a snapshot therefore ignores.
    #[inline(never)]
    pub fn get_to_resize(&mut self, key: Key<'_>) -> Option<EntryMut<'_>> {
        super::find_inline(&mut self.chunks, key).map(|entry| self.bytes.lend(key.slot(), entry))
    }

    /// Memory in bytes of tables and expiry wheels, without the entries.
    pub fn table_bytes(&self) -> usize {
        self.bytes.sums.tables
            + size_of_val(self.chunks.values())
            + (self.wheel.len() + self.field_wheel.len()) * POSITION_BYTES
    }

    /// Memory in bytes of the [protected keys](Database::protected), with their share of the tables by number.
    pub fn protected_bytes(&self) -> usize {
        let protected = self.protected();
        if protected.keys == 0 {
            return 0;
        }
        let entries = self
            .bytes
            .sums
            .entries
            .wrapping_add_signed(self.bytes.growth());
        let share = protected.keys as f64 / self.len as f64;
        let tables = ((self.allocated() - entries) as f64 * share) as usize;
        // The borrowed entry may have shrunk since it was counted.
        (protected.bytes + tables).min(self.allocated())
    }

    /// Bytes of the census, and of the lists that a database needs however few its keys are. They don't count as [`Allocated`].
    pub fn overhead(&self) -> usize {
        let sums = &self.bytes.sums;
        let shares = self.shares.values();
        let sizes = sums.sizes_by_partition.values();
        size_of_val(self.chunks.values())
            + size_of_val(shares)
            + shares
                .iter()
                .map(|share| share.slabs.overhead())
                .sum::<usize>()
            + size_of_val(sizes)
            + sizes.iter().map(SizeCounts::overhead).sum::<usize>()
            + size_of_val(sums.by_partition.values())
            + size_of_val(sums.series.values())
            + sums.sizes.overhead()
            + sums.large.overhead()
            + self.bytes.census().map_or(0, Census::overhead)
            + (self.wheel.len().min(2 * self.expiring) - self.counted_positions()) * POSITION_BYTES
            + self.wheel.overhead()
            + self.field_wheel.overhead()
    }

    /// Frees the [overhead](Database::overhead) of a vacant database, unless the shard has yet to clean up after its last keys.
    pub fn free_overhead(&mut self) {
        debug_assert!(self.is_vacant());
        // A running query tells newer series by their ids, so these must not begin anew.
        let has_series = self
            .bytes
            .sums
            .series
            .values()
            .iter()
            .any(|index| index.next_id() > 0);
        if !self.shares.values().is_empty() && self.discarded.is_empty() && !has_series {
            // The tier still knows the database by its serials.
            let cold = std::mem::take(&mut self.cold);
            drop(self.take_all());
            self.cold = cold;
        }
    }

    /// The index of the time series in a partition. The shard keeps it up to date.
    pub fn series_index(&self, partition: Partition) -> Option<&Index> {
        self.bytes
            .sums
            .series
            .get(partition)
            .filter(|index| index.bytes() > 0)
    }

    /// Changes that index.
    pub fn change_series_index(&mut self, partition: Partition, change: impl FnOnce(&mut Index)) {
        let sums = &mut self.bytes.sums;
        let index = sums.series.at(partition);
        sums.tables -= index.bytes();
        change(index);
        sums.tables += index.bytes();
    }

    /// The numbers of keys by type and size.
    pub fn sizes(&mut self) -> &SizeCounts {
        &self.bytes.settled().sizes
    }

    /// Takes the count along with all entries. Debug builds compare it with their sizes, so every test checks it.
    pub(super) fn take_count(&mut self) -> ByteCount {
        if cfg!(debug_assertions) && !std::thread::panicking() {
            let mut measured: usize = self.chunks.values().iter().map(Chunk::bytes).sum();
            measured += self
                .bytes
                .sums
                .series
                .values()
                .iter()
                .map(Index::bytes)
                .sum::<usize>();
            self.for_each(&mut |entry| measured += entry.own_bytes());
            assert_eq!(self.bytes.total(), measured, "every change is counted");
            let mut sizes = self.sizes().clone();
            self.for_each(&mut |entry| sizes.change(SizeClass::of(entry), -1));
            assert!(sizes.is_zero(), "every key is counted in its class");
            self.check_census();
        }
        let mut empty = ByteCount::new(self.seed, self.shares.partitioning());
        empty.sums.census = self.bytes.census().map(Census::emptied);
        std::mem::replace(&mut self.bytes, empty)
    }
}

impl Drop for Database {
    fn drop(&mut self) {
        self.take_count();
    }
}
