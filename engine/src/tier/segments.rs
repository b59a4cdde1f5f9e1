//! The segments of a shard's files: which are in use, and how much of each is alive.
//!
//! Invariant: a segment is reused only when it has no live bytes, no pin, and no snapshot has yet to scan it.

use std::collections::{BTreeMap, BTreeSet};

use super::record::{Record, UNIT};
use crate::key::partition::{ByPartition, Partition, Partitioning};
use crate::keyspace::cold::Extent;

/// Bytes of a segment: the unit in which the file is written, compacted and reused.
pub const SEGMENT: usize = 256 << 10;
const UNITS: u64 = (SEGMENT / UNIT) as u64;
/// Number of segments in use among which compaction picks the emptiest.
const CANDIDATES: usize = 256;
/// Dead bytes that are not worth a compaction.
const SLACK: u64 = 3 * SEGMENT as u64;

/// A segment of a partition's file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct SegmentId {
    pub(crate) partition: Partition,
    pub(crate) number: u32,
}

impl SegmentId {
    /// The following segment of the same file.
    pub(crate) fn next(self) -> SegmentId {
        SegmentId {
            number: self.number + 1,
            ..self
        }
    }
}

#[derive(Clone, Copy, Default)]
struct Segment {
    generation: u32,
    /// Bytes that were appended; 0 while the segment is free.
    filled: u32,
    /// Bytes of records that something refers to.
    live: u32,
    /// Number of reads and writes that are not over.
    pins: u32,
    /// True if there are records other than fragments.
    has_items: bool,
    /// True until it is sealed.
    is_open: bool,
    awaits_scan: bool,
    /// Second on the tier's clock before which it is not compacted again.
    rests_until: u32,
}

/// Sums over segments, in bytes.
#[derive(Clone, Copy, Default)]
struct Usage {
    used: u64,
    live: u64,
    /// The same without open segments, whose empty ends no compaction can free.
    sealed: u64,
    live_in_sealed: u64,
}

impl Usage {
    fn of(segment: &Segment) -> Usage {
        let used = if segment.filled > 0 {
            SEGMENT as u64
        } else {
            0
        };
        let live = segment.live.into();
        match segment.is_open {
            true => Usage {
                used,
                live,
                ..Usage::default()
            },
            false => Usage {
                used,
                live,
                sealed: used,
                live_in_sealed: live,
            },
        }
    }

    /// Replaces the part `old` of these sums by `new`.
    fn replace(&mut self, old: Usage, new: Usage) {
        self.used = self.used - old.used + new.used;
        self.live = self.live - old.live + new.live;
        self.sealed = self.sealed - old.sealed + new.sealed;
        self.live_in_sealed = self.live_in_sealed - old.live_in_sealed + new.live_in_sealed;
    }

    fn is_live_below(&self, percent: u64) -> bool {
        self.live_in_sealed * 100 < self.sealed * percent
    }
}

/// The segments of one file.
#[derive(Default)]
struct Table {
    all: Vec<Segment>,
    /// Free segments that take room on the disk.
    spare: BTreeSet<u32>,
    /// Free segments that take none.
    holes: BTreeSet<u32>,
    /// For the address of each record with several references, the number of those beyond the first.
    further_references: BTreeMap<u64, u64>,
    usage: Usage,
    /// Start of the next search for a segment to compact.
    hand: usize,
}

impl Table {
    fn pick_sparse(&mut self, percent: u64, second: u32) -> Option<u32> {
        let around = (self.hand..self.all.len())
            .chain(0..self.hand)
            .take(16 * CANDIDATES);
        let used = around
            .inspect(|at| self.hand = at + 1)
            .filter(|at| self.all[*at].filled > 0);
        let is_idle = |segment: &Segment| {
            segment.pins == 0 && !segment.awaits_scan && segment.rests_until <= second
        };
        let best = used
            .take(CANDIDATES)
            .filter(|at| is_idle(&self.all[*at]))
            .min_by_key(|at| self.all[*at].live)?;
        let segment = Some(&mut self.all[best])
            .filter(|segment| u64::from(segment.live) * 100 < SEGMENT as u64 * percent)?;
        segment.rests_until = second + 2;
        Some(best as u32)
    }
}

/// The segments of all files of a shard.
#[derive(Default)]
pub(crate) struct Segments {
    /// None for a partition of another shard, and for one that has never stored anything.
    tables: ByPartition<Option<Box<Table>>>,
    usage: Usage,
    last_compacted: Partition,
}

/// The segment of an extent, and the offset in it.
pub(crate) fn locate(extent: Extent) -> (SegmentId, usize) {
    let segment = SegmentId {
        partition: extent.partition,
        number: (extent.address / UNITS) as u32,
    };
    (segment, (extent.address % UNITS) as usize * UNIT)
}

pub(super) fn bytes_of(extent: Extent) -> usize {
    usize::from(extent.units) * UNIT
}

fn extent_at(segment: SegmentId, offset: usize, bytes: usize) -> Extent {
    Extent {
        partition: segment.partition,
        address: u64::from(segment.number) * UNITS + (offset / UNIT) as u64,
        units: (bytes / UNIT) as u16,
    }
}

impl Segments {
    pub(super) fn new(partitioning: Partitioning) -> Segments {
        Segments {
            tables: ByPartition::new(partitioning),
            ..Segments::default()
        }
    }

    pub(super) fn move_partition(&mut self, partition: Partition, other: &mut Segments) {
        if let Some(Some(table)) = self.tables.move_to(partition, &mut other.tables) {
            self.usage.replace(table.usage, Usage::default());
            other.usage.replace(Usage::default(), table.usage);
        }
    }

    fn table(&self, partition: Partition) -> Option<&Table> {
        self.tables.values().get(partition.index())?.as_deref()
    }

    fn table_mut(&mut self, partition: Partition) -> &mut Table {
        self.tables.at(partition).get_or_insert_default()
    }

    fn get(&self, id: SegmentId) -> &Segment {
        let table = self.table(id.partition).expect("a file follows its keys");
        &table.all[id.number as usize]
    }

    /// The partitions that have used their files, in a circle that ends at `last`.
    pub(super) fn partitions_after(&self, last: Partition) -> impl Iterator<Item = Partition> {
        let around = (last.0 + 1..self.tables.values().len() as u16).chain(0..=last.0);
        around
            .map(Partition)
            .filter(|partition| self.table(*partition).is_some())
    }

    pub(crate) fn live_bytes(&self) -> u64 {
        self.usage.live
    }

    pub(crate) fn used_bytes(&self) -> u64 {
        self.usage.used
    }

    pub(crate) fn file_bytes(&self) -> u64 {
        let tables = self.tables.values().iter().flatten();
        tables
            .map(|table| ((table.all.len() - table.holes.len()) * SEGMENT) as u64)
            .sum()
    }

    /// True if less than `percent` of the sealed segments is alive, and the rest is worth a compaction.
    pub(crate) fn is_live_below(&self, percent: u64) -> bool {
        self.usage.sealed > self.usage.live_in_sealed + SLACK && self.usage.is_live_below(percent)
    }

    /// Begins to use a free segment, which is pinned.
    pub(super) fn open(&mut self, partition: Partition) -> SegmentId {
        let table = self.table_mut(partition);
        let number = table
            .spare
            .pop_first()
            .or_else(|| table.holes.pop_first())
            .unwrap_or_else(|| {
                table.all.push(Segment::default());
                table.all.len() as u32 - 1
            });
        let segment = &mut table.all[number as usize];
        *segment = Segment {
            generation: segment.generation.wrapping_add(1),
            pins: 1,
            is_open: true,
            ..Segment::default()
        };
        SegmentId { partition, number }
    }

    pub(super) fn seal(&mut self, id: SegmentId) {
        self.change(id, |segment| segment.is_open = false);
    }

    /// Takes room for a record, with one reference.
    pub(super) fn append(&mut self, id: SegmentId, record: Record<'_>) -> Extent {
        let extent = extent_at(id, self.get(id).filled as usize, record.room());
        self.change(id, |segment| {
            segment.filled += record.room() as u32;
            segment.live += record.room() as u32;
            segment.has_items |= record.part_of.is_none();
        });
        extent
    }

    /// The part of a segment that has records.
    pub(crate) fn filled(&self, id: SegmentId) -> Extent {
        extent_at(id, 0, self.get(id).filled as usize)
    }

    /// The seed of a record's checksum.
    pub(super) fn seed(&self, extent: Extent) -> u64 {
        extent.address ^ u64::from(self.get(locate(extent).0).generation) << 40
    }

    /// Finds the first intact record at or after `offset` in the bytes of a segment, and moves `offset` past it.
    pub(crate) fn next_record<'a>(
        &self,
        id: SegmentId,
        bytes: &'a [u8],
        offset: &mut usize,
    ) -> Option<(Extent, Record<'a>)> {
        while *offset < bytes.len() {
            let start = *offset;
            let record = Record::read(self.seed(extent_at(id, start, 0)), &bytes[start..]);
            *offset += record.map_or(UNIT, Record::room);
            if let Some(record) = record {
                return Some((extent_at(id, start, record.room()), record));
            }
        }
        None
    }

    /// Adds a reference to a record that has one.
    pub(super) fn retain(&mut self, extent: Extent) {
        let further = &mut self.table_mut(extent.partition).further_references;
        *further.entry(extent.address).or_default() += 1;
    }

    pub(super) fn release(&mut self, extent: Extent) {
        let further = &mut self.table_mut(extent.partition).further_references;
        if let Some(count) = further.remove(&extent.address) {
            if count > 1 {
                further.insert(extent.address, count - 1);
            }
            return;
        }
        self.change(locate(extent).0, |segment| {
            let left = segment.live.checked_sub(bytes_of(extent) as u32);
            segment.live = left.expect("a reference ends once");
        });
    }

    pub(crate) fn pin(&mut self, id: SegmentId) {
        self.table_mut(id.partition).all[id.number as usize].pins += 1;
    }

    pub(crate) fn unpin(&mut self, id: SegmentId) {
        self.change(id, |segment| segment.pins -= 1);
    }

    /// True if only one pin keeps the segment in use.
    pub(super) fn is_only_pinned(&self, id: SegmentId) -> bool {
        let segment = self.get(id);
        segment.live == 0 && segment.pins == 1 && !segment.awaits_scan
    }

    /// Changes a segment, and frees it if nothing needs it any more.
    fn change(&mut self, id: SegmentId, change: impl FnOnce(&mut Segment)) {
        let table = self.table_mut(id.partition);
        let segment = &mut table.all[id.number as usize];
        let before = Usage::of(segment);
        change(segment);
        if segment.filled > 0 && segment.live == 0 && segment.pins == 0 && !segment.awaits_scan {
            segment.filled = 0;
            table.spare.insert(id.number);
        }
        let after = Usage::of(segment);
        table.usage.replace(before, after);
        self.usage.replace(before, after);
    }

    /// Keeps all segments with items until a snapshot has scanned them.
    pub(crate) fn begin_scan(&mut self) {
        let tables = self.tables.values_mut().iter_mut().flatten();
        for segment in tables.flat_map(|table| &mut table.all) {
            segment.awaits_scan = segment.has_items && segment.live > 0;
        }
    }

    pub(crate) fn set_awaits_scan(&mut self, id: SegmentId, awaits: bool) {
        self.change(id, |segment| segment.awaits_scan = awaits);
    }

    pub(crate) fn awaits_scan(&self, id: SegmentId) -> bool {
        self.get(id).awaits_scan
    }

    pub(crate) fn next_to_scan(&self, from: SegmentId) -> Option<SegmentId> {
        let mut later = self
            .tables
            .partitioning()
            .all()
            .skip(from.partition.index());
        later.find_map(|partition| {
            let first = if partition == from.partition {
                from.number
            } else {
                0
            };
            (first..self.table(partition)?.all.len() as u32)
                .map(|number| SegmentId { partition, number })
                .find(|id| self.awaits_scan(*id))
        })
    }

    /// Picks a segment to compact, of which less than `percent` is alive. It is not picked again in this second or the next.
    /// The files with that few live bytes take turns.
    pub(crate) fn pick_sparse(&mut self, percent: u64, second: u32) -> Option<SegmentId> {
        let is_sparse = |table: &Table| table.usage.is_live_below(percent);
        let partition = self
            .partitions_after(self.last_compacted)
            .find(|partition| self.table(*partition).is_some_and(is_sparse))?;
        self.last_compacted = partition;
        let number = self.table_mut(partition).pick_sparse(percent, second)?;
        Some(SegmentId { partition, number })
    }

    /// Takes a spare segment whose room should return to the file system. [`Segments::discarded`] has to follow.
    pub(super) fn take_surplus(
        &mut self,
        partition: Partition,
        is_disk_full: bool,
    ) -> Option<SegmentId> {
        let table = self.table_mut(partition);
        let used = table.usage.used / SEGMENT as u64;
        let kept = if is_disk_full { 0 } else { 4 + used / 64 };
        let number = (table.spare.len() as u64 > kept).then(|| table.spare.pop_last())??;
        Some(SegmentId { partition, number })
    }

    pub(super) fn discarded(&mut self, id: SegmentId, is_hole: bool) {
        let table = self.table_mut(id.partition);
        match is_hole {
            true => table.holes.insert(id.number),
            false => table.spare.insert(id.number),
        };
    }
}
