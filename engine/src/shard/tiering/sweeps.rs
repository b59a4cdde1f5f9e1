//! Work that reads whole segments and looks up the key of each record: compaction, and the scan for a snapshot.
//!
//! Invariant: an item that a snapshot has yet to save stays where it is until the scan has passed. So the scan finds it even if
//! its key is gone.

use std::borrow::Cow;
use std::collections::VecDeque;
use std::io;

use super::fetch::shown;
use super::{Fill, Tier, tier_of};
use crate::keyspace::cold::Extent;
use crate::keyspace::{Database, Key};
use crate::shard::Shard;
use crate::tier::piece_reads::PieceId;
use crate::tier::reads::Purpose;
use crate::tier::record::{Item, Record};
use crate::tier::segments::locate;
use crate::tier::store::MOST_UNWRITTEN;
use crate::tier::{SEGMENT, SegmentId};

/// Number of segments that are compacted at the same time.
const MOST_COMPACTING: usize = 3;
/// Bytes that the scan reads ahead.
const AHEAD: usize = 4 * SEGMENT;
/// Bytes of a segment that one step of the scan saves.
const STEP: usize = 8 << 10;

/// The sweeps under way.
#[derive(Default)]
pub(super) struct Sweeps {
    compacting: usize,
    /// Number of the last snapshot. Reads of a cancelled one may arrive during the next.
    snapshot: u64,
    scan: Option<Scan>,
    /// The piece of a list or stream that the snapshot saves next.
    pub(super) next_piece: Option<PieceId>,
}

#[derive(Default)]
struct Scan {
    /// None once all segments are requested.
    next_segment: Option<SegmentId>,
    /// Long items that are not requested yet, with a reference to each.
    long: VecDeque<Extent>,
    /// Sizes of the requests that are not saved yet. Only their sum matters.
    requested: VecDeque<usize>,
    arrived: VecDeque<(Purpose, Vec<u8>)>,
    /// Progress within the first of these.
    offset: usize,
}

impl Sweeps {
    /// Bytes that the scan has read, and the snapshot has yet to take.
    pub(super) fn unsaved_bytes(&self) -> usize {
        let arrived = self.scan.iter().flat_map(|scan| &scan.arrived);
        arrived.map(|(_, bytes)| bytes.len()).sum()
    }
}

impl Tier {
    /// Share of live bytes in percent below which the file is compacted. A higher one saves room, and costs writes.
    fn least_live(&self) -> u64 {
        if self.policy.files == Fill::Ample && !self.is_failing() {
            68
        } else {
            86
        }
    }

    pub(super) fn is_behind_with_compaction(&self) -> bool {
        self.sweeps.compacting > 0
            && !self.policy.is_always
            && self.store.segments.is_live_below(self.least_live() - 2)
    }

    /// True if compaction, or the end of a snapshot, will free a part of the file.
    pub fn will_shrink(&self) -> bool {
        self.store.segments.is_live_below(self.least_live())
    }

    pub(super) fn begin_compaction(&mut self) {
        // It may use more buffers than offloading does, as it is the only way to get room on a full disk.
        while self.will_shrink()
            && self.sweeps.compacting < MOST_COMPACTING
            && self.store.unwritten() < 4 * MOST_UNWRITTEN
            && let (percent, second) = (self.least_live(), (self.store.clock.0 / 1000) as u32)
            && let Some(segment) = self.store.segments.pick_sparse(percent, second)
        {
            self.sweeps.compacting += 1;
            self.store.segments.pin(segment);
            self.reads
                .request(&mut self.store, Purpose::Compact(segment));
        }
    }

    /// Keeps all items for a snapshot that begins now.
    pub(in crate::shard) fn begin_scan(&mut self) {
        self.store.segments.begin_scan();
        self.sweeps.snapshot += 1;
        self.sweeps.scan = Some(Scan {
            next_segment: Some(SegmentId::default()),
            long: self.store.retain_long_items(),
            ..Scan::default()
        });
    }

    /// Keeps an item whose value was offloaded before the snapshot had saved it. The scan begins after the last such value.
    pub(super) fn add_to_scan(&mut self, extent: Extent) {
        match &mut self.sweeps.scan {
            Some(scan) if extent.is_long() => {
                self.store.retain_for_scan(extent);
                scan.long.push_back(extent);
            }
            Some(_) => self.store.segments.set_awaits_scan(locate(extent).0, true),
            None => {}
        }
    }

    pub(in crate::shard) fn end_scan(&mut self) {
        self.sweeps.next_piece = None;
        let Some(scan) = self.sweeps.scan.take() else {
            return;
        };
        scan.long
            .into_iter()
            .for_each(|extent| self.store.release_for_scan(extent));
        let mut from = SegmentId::default();
        while let Some(segment) = self.store.segments.next_to_scan(from) {
            self.store.segments.set_awaits_scan(segment, false);
            from = segment;
        }
    }

    fn read_ahead(&mut self) {
        let (Some(scan), snapshot) = (&mut self.sweeps.scan, self.sweeps.snapshot) else {
            return;
        };
        while scan.requested.iter().sum::<usize>() < AHEAD {
            let (purpose, size) = if let Some(extent) = scan.long.pop_front() {
                (Purpose::Save(snapshot, extent), self.store.size_of(extent))
            } else if let Some(from) = scan.next_segment
                && let Some(segment) = self.store.segments.next_to_scan(from)
            {
                scan.next_segment = Some(segment.next());
                (Purpose::Scan(snapshot, segment), SEGMENT)
            } else {
                return scan.next_segment = None;
            };
            scan.requested.push_back(size);
            self.reads.request(&mut self.store, purpose);
        }
    }

    /// True if the files take nothing until the snapshot has freed a part of them, or is aborted for that.
    pub(super) fn is_behind_with_scan(&self) -> bool {
        self.sweeps.scan.is_some() && self.policy.files == Fill::Exceeded
    }

    /// True if the snapshot can't go on before a read has ended.
    pub fn scan_waits(&self) -> bool {
        self.sweeps
            .next_piece
            .is_some_and(|id| self.piece_reads.borrow().is_requested(id))
            || self
                .sweeps
                .scan
                .as_ref()
                .is_some_and(|scan| scan.arrived.is_empty() && !scan.requested.is_empty())
    }
}

impl Shard {
    /// Live bytes of the tier that only the running snapshot needs. Pieces among them may be in the files of other shards.
    pub fn tier_bytes_for_snapshot(&self) -> usize {
        let Some(tier) = self.tier.as_ref().filter(|_| self.is_walking()) else {
            return 0;
        };
        let databases = self.databases.in_use().chain(&self.set_aside);
        tier.store.kept_bytes() + databases.map(Database::piece_bytes_for_walk).sum::<usize>()
    }

    /// Takes the bytes that a sweep has requested.
    pub(super) fn sweep(&mut self, purpose: Purpose, bytes: io::Result<Vec<u8>>) {
        let bytes = bytes.unwrap_or_else(|error| {
            tier_of(&mut self.tier).counts.errors += 1;
            self.warn(|| format!("Can't read a part of a file in tier-dir: {error}"));
            Vec::new()
        });
        let tier = tier_of(&mut self.tier);
        if let Purpose::Save(_, extent) = purpose {
            tier.store.release_for_scan(extent);
        }
        match (purpose, &mut tier.sweeps.scan) {
            (Purpose::Compact(segment), _) => self.compact(segment, &bytes),
            (Purpose::Save(snapshot, _) | Purpose::Scan(snapshot, _), Some(scan))
                if snapshot == tier.sweeps.snapshot =>
            {
                scan.arrived.push_back((purpose, bytes));
            }
            _ => {}
        }
    }

    /// Copies the live records of a segment. It becomes free with the last reference to one of them.
    fn compact(&mut self, segment: SegmentId, bytes: &[u8]) {
        let mut offset = 0;
        while let segments = &tier_of(&mut self.tier).store.segments
            && !segments.awaits_scan(segment)
            && let Some((extent, record)) = segments.next_record(segment, bytes, &mut offset)
        {
            let is_moved = match record.part_of {
                Some(id) => tier_of(&mut self.tier)
                    .store
                    .move_fragment(id, extent, record.bytes),
                None => self.move_item(extent, record.bytes).is_some(),
            };
            if is_moved {
                tier_of(&mut self.tier).counts.compacted_bytes += record.room() as u64;
            }
        }
        let tier = tier_of(&mut self.tier);
        tier.sweeps.compacting -= 1;
        tier.store.segments.unpin(segment);
    }

    fn move_item(&mut self, extent: Extent, bytes: &[u8]) -> Option<()> {
        let item = Item::read(bytes)?;
        let key = Key::new(item.key, self.seed);
        let (database, tier) = self.by_serial(extent.partition, item.serial)?;
        // A fetch recognizes its key by the extent.
        let mut cold = database
            .cold_at(key, extent)
            .filter(|_| !tier.fetches.contains_key(&extent))?;
        cold.extent = tier.store.add(extent.partition, bytes);
        database.relocate(key, cold);
        tier.release(extent);
        Some(())
    }

    /// Saves some cold values for the snapshot. Invariant: it lacks some, and has all others.
    pub(in crate::shard) fn scan_some(&mut self) {
        let tier = tier_of(&mut self.tier);
        let mut scan = tier
            .sweeps
            .scan
            .take()
            .expect("a scan lasts as long as its snapshot");
        if let Some((purpose, bytes)) = scan.arrived.front_mut()
            && self.save_some(*purpose, bytes, &mut scan.offset)
        {
            scan.arrived.pop_front();
            scan.requested.pop_front();
            scan.offset = 0;
        }
        let is_over = scan.requested.is_empty() && scan.next_segment.is_none();
        let tier = tier_of(&mut self.tier);
        tier.sweeps.scan = Some(scan);
        tier.read_ahead();
        if is_over {
            self.fail_incomplete_walks();
        }
    }

    /// Saves the items from `offset` on, for one step. Returns true after the last one.
    fn save_some(&mut self, purpose: Purpose, bytes: &mut Vec<u8>, offset: &mut usize) -> bool {
        match purpose {
            Purpose::Save(_, extent) => {
                if let Some((len, key, serial)) = Item::read(bytes)
                    .map(|item| (item.stored.len(), item.key.to_vec(), item.serial))
                {
                    bytes.truncate(len);
                    self.save(serial, &key, extent, Cow::Owned(std::mem::take(bytes)));
                }
            }
            Purpose::Scan(_, segment) => {
                let end = *offset + STEP;
                while let Some((extent, Record { part_of, bytes })) = tier_of(&mut self.tier)
                    .store
                    .segments
                    .next_record(segment, bytes, offset)
                {
                    if let (None, Some(item)) = (part_of, Item::read(bytes)) {
                        self.save(item.serial, item.key, extent, Cow::Borrowed(item.stored));
                    }
                    if *offset >= end {
                        return false;
                    }
                }
                tier_of(&mut self.tier)
                    .store
                    .segments
                    .set_awaits_scan(segment, false);
            }
            Purpose::Value(_) | Purpose::Compact(_) => {
                unreachable!("the scan has not requested it")
            }
        }
        true
    }

    fn save(&mut self, serial: u32, key: &[u8], extent: Extent, stored: Cow<'_, [u8]>) {
        let key = Key::new(key, self.seed);
        if let Some((database, _)) = self.by_serial(extent.partition, serial) {
            database.save_cold(key, extent, stored);
        }
    }

    fn fail_incomplete_walks(&mut self) {
        let incomplete = self
            .databases
            .in_use_mut()
            .chain(&mut self.set_aside)
            .filter(|database| database.awaits_cold());
        for keys in incomplete
            .map(|database| database.fail_walk())
            .collect::<Vec<_>>()
        {
            tier_of(&mut self.tier).counts.errors += 1;
            self.warn(|| "The snapshot fails, as values can't be read from tier-dir".to_owned());
            keys.iter().for_each(|key| {
                self.warn(|| format!("The snapshot lacks the value of \"{}\"", shown(key)))
            });
        }
    }
}
