//! The cuckoo filter (Fan and others, 2014), as a chain of tables that lie one after the other in one array.
//!
//! An item is a fingerprint of one byte, never 0, in one of its two buckets of any table. Either bucket follows from the other and
//! the fingerprint, so a fingerprint can move without its item. As numbers of buckets are powers of two, it can also move to an
//! older table, which is never larger.

use std::ops::Range;

use crate::murmur::{MULTIPLIER_32, murmur};
use crate::pages::leading;
use crate::{MOST_BYTES, Pages, Sketch};

const FREE: u8 = 0;
/// Work for reaching a bucket. Each of its slots takes one more unit.
const BUCKET_WORK: usize = 20;
/// A compaction ends after this much work. Replicas must end at the same place, so this is a part of the log's format.
const COMPACTION_WORK: usize = 10_000_000;

/// Everything about a filter except its fingerprints.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CuckooHeader {
    /// Number of fingerprints.
    pub items: u64,
    /// Buckets of the first table.
    pub buckets: u64,
    /// Deletions since the last compaction.
    pub deletions: u64,
    /// Number of tables.
    pub tables: u16,
    /// Slots of a bucket.
    pub bucket_size: u8,
    /// Most fingerprints that an insertion displaces.
    pub iterations: u16,
    /// Size of a table in relation to the one before it; 0 if the filter does not grow.
    pub expansion: u16,
}

impl CuckooHeader {
    /// The first chunk of CF.SCANDUMP.
    pub fn to_bytes(self) -> Vec<u8> {
        let wide =
            [self.items, self.buckets, self.deletions, self.tables.into()].map(u64::to_le_bytes);
        let narrow =
            [self.bucket_size.into(), self.iterations, self.expansion].map(u16::to_le_bytes);
        [wide.as_flattened(), narrow.as_flattened()].concat()
    }

    /// The reverse of [`CuckooHeader::to_bytes`].
    pub fn from_bytes(bytes: &[u8]) -> Option<CuckooHeader> {
        let bytes: &[u8; 38] = bytes.try_into().ok()?;
        let wide = |at: usize| u64::from_le_bytes(leading(&bytes[at..]));
        let narrow = |at: usize| u16::from_le_bytes(leading(&bytes[at..]));
        Some(CuckooHeader {
            items: wide(0),
            buckets: wide(8),
            deletions: wide(16),
            tables: wide(24).try_into().ok()?,
            bucket_size: narrow(32).try_into().ok()?,
            iterations: narrow(34),
            expansion: narrow(36),
        })
    }

    /// None if the table would end beyond [`MOST_BYTES`].
    fn table(&self, number: u16) -> Option<Table> {
        let expansion = usize::from(self.expansion);
        let scale = expansion.checked_pow(number.into())?;
        // The size of all older tables, as a multiple of the first one.
        let older = match expansion {
            0 | 1 => number.into(),
            _ => (scale - 1) / (expansion - 1),
        };
        let bucket_size = usize::from(self.bucket_size);
        let first_bytes = bucket_size.checked_mul(self.buckets as usize)?;
        let end = first_bytes.checked_mul(older.checked_add(scale)?)?;
        (end <= MOST_BYTES).then(|| Table {
            start: first_bytes * older,
            buckets: self.buckets as usize * scale,
            bucket_size,
        })
    }
}

#[derive(Clone, Copy)]
struct Table {
    start: usize,
    buckets: usize,
    bucket_size: usize,
}

impl Table {
    fn slots(self) -> Range<usize> {
        self.start..self.start + self.buckets * self.bucket_size
    }

    fn bucket(self, hash: usize) -> Range<usize> {
        let start = self.start + (hash & (self.buckets - 1)) * self.bucket_size;
        start..start + self.bucket_size
    }
}

/// A fingerprint, with a hash that selects one of its buckets.
#[derive(Clone, Copy)]
struct Probe {
    fingerprint: u8,
    hash: usize,
}

impl Probe {
    fn of(item: &[u8]) -> Probe {
        let hash = murmur(item, 0) as usize;
        Probe {
            fingerprint: (hash % 255 + 1) as u8,
            hash,
        }
    }

    fn other_hash(self) -> usize {
        self.hash ^ (usize::from(self.fingerprint) * MULTIPLIER_32 as usize)
    }
}

/// What the insertions of one command may still use.
#[derive(Clone, Copy, Debug)]
pub struct Budget {
    /// Bytes for new tables.
    pub bytes: usize,
    /// Work. An insertion that has begun is completed, so the caller has to stop at 0.
    pub work: usize,
}

impl Budget {
    /// Subtracts work.
    pub fn spend(&mut self, work: usize) {
        self.work = self.work.saturating_sub(work);
    }
}

/// The reason why an item was not inserted. The filter is unchanged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InsertError {
    /// There is no room, and the filter does not grow.
    Full,
    /// A further table would be too large.
    TooLarge,
}

/// A cuckoo filter.
#[derive(Clone, Debug, Default)]
pub struct Cuckoo {
    header: CuckooHeader,
    slots: Pages<u8>,
}

impl Cuckoo {
    /// A filter whose slots are free. None if the header is impossible, or the filter too large.
    pub fn new(header: CuckooHeader) -> Option<Cuckoo> {
        let is_valid = header.buckets.is_power_of_two()
            && header.bucket_size > 0
            && (header.expansion.is_power_of_two() || header.expansion == 0 && header.tables == 1);
        if !is_valid {
            return None;
        }
        let newest = header.table(header.tables.checked_sub(1)?)?;
        Some(Cuckoo {
            header,
            slots: Pages::blank(newest.slots().end),
        })
    }

    /// Sizes and counters.
    pub fn header(&self) -> CuckooHeader {
        self.header
    }

    /// The slots of the table that has the slot `at`.
    pub fn table_around(&self, at: usize) -> Option<Range<usize>> {
        // Only tables of equal sizes can be too many for a search.
        let first = match self.header.expansion {
            1 => (at / self.table(0).slots().len()).try_into().ok()?,
            _ => 0,
        };
        (first..self.header.tables)
            .map(|number| self.table(number).slots())
            .find(|slots| slots.contains(&at))
    }

    /// Work for looking at all buckets of an item.
    pub fn lookup_work(&self) -> usize {
        2 * usize::from(self.header.tables) * self.bucket_work()
    }

    fn bucket_work(&self) -> usize {
        BUCKET_WORK + usize::from(self.header.bucket_size)
    }

    fn table(&self, number: u16) -> Table {
        self.header.table(number).expect("the table exists")
    }

    fn find_in_bucket(&self, bucket: Range<usize>, wanted: u8) -> Option<usize> {
        self.slots.find(bucket, |slot| *slot == wanted)
    }

    fn find_in_table(&self, number: u16, probe: Probe, wanted: u8) -> Option<usize> {
        let table = self.table(number);
        self.find_in_bucket(table.bucket(probe.hash), wanted)
            .or_else(|| self.find_in_bucket(table.bucket(probe.other_hash()), wanted))
    }

    /// Searches the newest table first. A match in an older and smaller table is more likely that of another item, which a deletion
    /// would then lose.
    fn find(&self, probe: Probe, wanted: u8) -> Option<usize> {
        (0..self.header.tables)
            .rev()
            .find_map(|number| self.find_in_table(number, probe, wanted))
    }

    fn replace(&mut self, slot: usize, fingerprint: u8) -> u8 {
        std::mem::replace(&mut self.slots.run_mut(slot)[0], fingerprint)
    }

    /// False if the item is certainly not in the filter.
    pub fn contains(&self, item: &[u8]) -> bool {
        let probe = Probe::of(item);
        self.find(probe, probe.fingerprint).is_some()
    }

    /// At least the number of times that the item is in the filter. As in RedisBloom, a bucket counts twice if both hashes select it.
    pub fn count(&self, item: &[u8]) -> usize {
        let probe = Probe::of(item);
        let mut count = 0;
        for number in 0..self.header.tables {
            for hash in [probe.hash, probe.other_hash()] {
                for run in self.slots.runs(self.table(number).bucket(hash)) {
                    count += run
                        .iter()
                        .filter(|slot| **slot == probe.fingerprint)
                        .count();
                }
            }
        }
        count
    }

    /// Inserts an item, even if it is there already.
    pub fn insert(&mut self, item: &[u8], budget: &mut Budget) -> Result<(), InsertError> {
        let probe = Probe::of(item);
        budget.spend(self.lookup_work());
        if let Some(slot) = self.find(probe, FREE) {
            self.replace(slot, probe.fingerprint);
        } else if !self.displace(probe, budget) {
            let table = self.grow(budget)?;
            self.replace(table.bucket(probe.hash).start, probe.fingerprint);
        }
        self.header.items = self.header.items.saturating_add(1);
        Ok(())
    }

    /// Inserts into the newest table by moving fingerprints to their other buckets. If that finds no room, moves them back and returns false.
    fn displace(&mut self, mut homeless: Probe, budget: &mut Budget) -> bool {
        let table = self.table(self.header.tables - 1);
        let steps = 0..usize::from(self.header.iterations);
        let victim = |hash, step| table.bucket(hash).start + step % table.bucket_size;
        for step in steps.clone() {
            budget.spend(2 * BUCKET_WORK + self.bucket_work());
            homeless.fingerprint = self.replace(victim(homeless.hash, step), homeless.fingerprint);
            homeless.hash = homeless.other_hash();
            if let Some(slot) = self.find_in_bucket(table.bucket(homeless.hash), FREE) {
                self.replace(slot, homeless.fingerprint);
                return true;
            }
        }
        for step in steps.rev() {
            homeless.hash = homeless.other_hash();
            homeless.fingerprint = self.replace(victim(homeless.hash, step), homeless.fingerprint);
        }
        false
    }

    fn grow(&mut self, budget: &mut Budget) -> Result<Table, InsertError> {
        if self.header.expansion == 0 {
            return Err(InsertError::Full);
        }
        let table = self
            .header
            .table(self.header.tables)
            .ok_or(InsertError::TooLarge)?;
        if table.slots().len() > budget.bytes || self.header.tables == u16::MAX {
            return Err(InsertError::TooLarge);
        }
        budget.bytes -= table.slots().len();
        self.header.tables += 1;
        self.slots.resize(table.slots().end);
        Ok(table)
    }

    /// Removes an item once. Returns false if it is not there.
    pub fn remove(&mut self, item: &[u8]) -> bool {
        let probe = Probe::of(item);
        let Some(slot) = self.find(probe, probe.fingerprint) else {
            return false;
        };
        self.replace(slot, FREE);
        self.header.items = self.header.items.saturating_sub(1);
        self.header.deletions = self.header.deletions.saturating_add(1);
        if self.header.tables > 1 && self.header.deletions > self.header.items / 10 {
            self.drop_newest_tables(&mut 0);
        }
        true
    }

    /// Moves fingerprints to older tables, and drops the newest tables if that empties them.
    pub fn compact(&mut self) {
        let mut work = 0;
        self.drop_newest_tables(&mut work);
        for number in (1..self.header.tables - 1).rev() {
            self.drain(number, &mut work);
        }
    }

    fn drop_newest_tables(&mut self, work: &mut usize) {
        while self.header.tables > 1 && self.drain(self.header.tables - 1, work) {
            self.header.tables -= 1;
        }
        self.slots
            .resize(self.table(self.header.tables - 1).slots().end);
        self.header.deletions = 0;
    }

    /// Moves the fingerprints of a table to the oldest tables with room, and adds to `work`. Returns true if none is left.
    fn drain(&mut self, number: u16, work: &mut usize) -> bool {
        let table = self.table(number);
        let Range { mut start, end } = table.slots();
        let mut is_drained = true;
        loop {
            let reach = end.min(start + COMPACTION_WORK.saturating_sub(*work));
            let Some(slot) = self.slots.find(start..reach, |slot| *slot != FREE) else {
                *work += reach - start;
                return is_drained && reach == end;
            };
            *work += slot - start + 2 * usize::from(number) * self.bucket_work();
            start = slot + 1;
            let probe = Probe {
                fingerprint: self.slots.run(slot)[0],
                hash: (slot - table.start) / table.bucket_size,
            };
            match (0..number).find_map(|older| self.find_in_table(older, probe, FREE)) {
                Some(free) => {
                    self.replace(free, probe.fingerprint);
                    self.replace(slot, FREE);
                }
                None => is_drained = false,
            }
        }
    }
}

impl Sketch for Cuckoo {
    fn cells(&self) -> &Pages<u8> {
        &self.slots
    }

    fn cells_mut(&mut self) -> &mut Pages<u8> {
        &mut self.slots
    }

    fn show(&self, show: &mut dyn FnMut(&[u8])) -> std::io::Result<()> {
        show(&self.header.to_bytes());
        self.slots.show(show)
    }
}
