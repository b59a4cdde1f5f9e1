//! The segments of the file: which are in use, and how much of each is alive.
//!
//! Invariant: a segment is reused only when it has no live bytes, no pin, and no snapshot has yet to scan it.

use std::collections::BTreeSet;

use super::record::{Record, UNIT};
use crate::keyspace::cold::Extent;

/// Bytes of a segment: the unit in which the file is written, compacted and reused.
pub const SEGMENT: usize = 256 << 10;
const UNITS: u64 = (SEGMENT / UNIT) as u64;
/// Number of segments in use among which compaction picks the emptiest.
const CANDIDATES: usize = 256;

#[derive(Clone, Copy, Default)]
struct Segment {
    generation: u32,
    /// Bytes that were appended; 0 while the segment is free.
    filled: u32,
    /// Bytes of records that something refers to, counted for each reference.
    live: u32,
    /// Number of reads and writes that are not over.
    pins: u32,
    /// True if there are records other than fragments.
    has_items: bool,
    awaits_scan: bool,
    /// Second on the tier's clock before which it is not compacted again.
    rests_until: u32,
}

/// The table of segments.
#[derive(Default)]
pub(crate) struct Segments {
    all: Vec<Segment>,
    /// Free segments that take room on the disk.
    spare: BTreeSet<u32>,
    /// Free segments that take none.
    holes: BTreeSet<u32>,
    used: u64,
    live: u64,
    /// Start of the next search for a segment to compact.
    hand: usize,
}

/// The segment of an extent, and the offset in it.
pub(crate) fn locate(extent: Extent) -> (u32, usize) {
    (
        (extent.address / UNITS) as u32,
        (extent.address % UNITS) as usize * UNIT,
    )
}

pub(super) fn bytes_of(extent: Extent) -> usize {
    usize::from(extent.units) * UNIT
}

fn extent_at(segment: u32, offset: usize, bytes: usize) -> Extent {
    Extent {
        address: u64::from(segment) * UNITS + (offset / UNIT) as u64,
        units: (bytes / UNIT) as u16,
    }
}

impl Segments {
    pub(crate) fn live_bytes(&self) -> u64 {
        self.live
    }

    pub(crate) fn used_bytes(&self) -> u64 {
        self.used * SEGMENT as u64
    }

    pub(crate) fn file_bytes(&self) -> u64 {
        ((self.all.len() - self.holes.len()) * SEGMENT) as u64
    }

    /// Begins to use a free segment, which is pinned.
    pub(super) fn open(&mut self) -> u32 {
        let number = self
            .spare
            .pop_first()
            .or_else(|| self.holes.pop_first())
            .unwrap_or_else(|| {
                self.all.push(Segment::default());
                self.all.len() as u32 - 1
            });
        let segment = &mut self.all[number as usize];
        *segment = Segment {
            generation: segment.generation.wrapping_add(1),
            pins: 1,
            ..Segment::default()
        };
        self.used += 1;
        number
    }

    /// Takes room for a record, with one reference.
    pub(super) fn append(&mut self, number: u32, record: Record<'_>) -> Extent {
        let segment = &mut self.all[number as usize];
        let extent = extent_at(number, segment.filled as usize, record.room());
        segment.filled += record.room() as u32;
        segment.has_items |= record.part_of.is_none();
        self.retain(extent);
        extent
    }

    /// The part of a segment that has records.
    pub(crate) fn filled(&self, number: u32) -> Extent {
        extent_at(number, 0, self.all[number as usize].filled as usize)
    }

    /// The seed of a record's checksum.
    pub(super) fn seed(&self, extent: Extent) -> u64 {
        extent.address ^ u64::from(self.all[locate(extent).0 as usize].generation) << 40
    }

    /// Finds the first intact record at or after `offset` in the bytes of a segment, and moves `offset` past it.
    pub(crate) fn next_record<'a>(
        &self,
        number: u32,
        bytes: &'a [u8],
        offset: &mut usize,
    ) -> Option<(Extent, Record<'a>)> {
        while *offset < bytes.len() {
            let start = *offset;
            let record = Record::read(self.seed(extent_at(number, start, 0)), &bytes[start..]);
            *offset += record.map_or(UNIT, Record::room);
            if let Some(record) = record {
                return Some((extent_at(number, start, record.room()), record));
            }
        }
        None
    }

    pub(super) fn retain(&mut self, extent: Extent) {
        self.all[locate(extent).0 as usize].live += bytes_of(extent) as u32;
        self.live += bytes_of(extent) as u64;
    }

    pub(super) fn release(&mut self, extent: Extent) {
        self.change(locate(extent).0, |it| {
            it.live = it
                .live
                .checked_sub(bytes_of(extent) as u32)
                .expect("a reference ends once")
        });
        self.live -= bytes_of(extent) as u64;
    }

    pub(crate) fn pin(&mut self, number: u32) {
        self.all[number as usize].pins += 1;
    }

    pub(crate) fn unpin(&mut self, number: u32) {
        self.change(number, |segment| segment.pins -= 1);
    }

    /// True if only one pin keeps the segment in use.
    pub(super) fn is_only_pinned(&self, number: u32) -> bool {
        matches!(
            self.all[number as usize],
            Segment {
                live: 0,
                pins: 1,
                awaits_scan: false,
                ..
            }
        )
    }

    /// Changes a segment, and frees it if nothing needs it any more.
    fn change(&mut self, number: u32, change: impl FnOnce(&mut Segment)) {
        let segment = &mut self.all[number as usize];
        change(segment);
        if let Segment {
            filled: 1..,
            live: 0,
            pins: 0,
            awaits_scan: false,
            ..
        } = segment
        {
            segment.filled = 0;
            self.used -= 1;
            self.spare.insert(number);
        }
    }

    /// Keeps all segments with items until a snapshot has scanned them.
    pub(crate) fn begin_scan(&mut self) {
        for segment in &mut self.all {
            segment.awaits_scan = segment.has_items && segment.live > 0;
        }
    }

    pub(crate) fn set_awaits_scan(&mut self, number: u32, awaits: bool) {
        self.change(number, |segment| segment.awaits_scan = awaits);
    }

    pub(crate) fn awaits_scan(&self, number: u32) -> bool {
        self.all[number as usize].awaits_scan
    }

    pub(crate) fn next_to_scan(&self, from: u32) -> Option<u32> {
        (from..self.all.len() as u32).find(|number| self.awaits_scan(*number))
    }

    /// Picks a segment to compact, of which less than `percent` is alive. It is not picked again in this second or the next.
    pub(crate) fn pick_sparse(&mut self, percent: u64, second: u32) -> Option<u32> {
        let around = (self.hand..self.all.len())
            .chain(0..self.hand)
            .take(16 * CANDIDATES);
        let used = around
            .inspect(|at| self.hand = at + 1)
            .filter(|at| self.all[*at].filled > 0);
        let is_idle = |it: &Segment| it.pins == 0 && !it.awaits_scan && it.rests_until <= second;
        let best = used
            .take(CANDIDATES)
            .filter(|at| is_idle(&self.all[*at]))
            .min_by_key(|at| self.all[*at].live)?;
        let segment = Some(&mut self.all[best])
            .filter(|it| u64::from(it.live) * 100 < SEGMENT as u64 * percent)?;
        segment.rests_until = second + 2;
        Some(best as u32)
    }

    /// Takes a spare segment whose room should return to the file system. [`Segments::discarded`] has to follow.
    pub(super) fn take_surplus(&mut self, is_disk_full: bool) -> Option<u32> {
        let kept = if is_disk_full { 0 } else { 4 + self.used / 64 };
        (self.spare.len() as u64 > kept).then(|| self.spare.pop_last())?
    }

    pub(super) fn discarded(&mut self, number: u32, is_hole: bool) {
        match is_hole {
            true => self.holes.insert(number),
            false => self.spare.insert(number),
        };
    }
}
