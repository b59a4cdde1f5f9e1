//! Prefetching for lookups. A lookup reads the slot's table, a bucket and the entry, and each holds the address of the next. A
//! caller takes each of these steps for many keys before the next step, so that their cache misses overlap.

use super::Database;
use crate::key::slot::Slot;
use crate::keyspace::entry::{Entry, EntryBox};
use crate::table::cell::prefetch;
use crate::table::segment::Segment;
use arrayvec::ArrayVec;

/// The part of a table in which a key would be.
#[derive(Clone, Copy)]
struct Located<'a> {
    segment: &'a Segment<EntryBox>,
    hash: u64,
}

impl Database {
    /// Prefetches the table of a slot.
    #[inline(always)]
    pub fn prefetch_table(&self, slot: Slot) {
        if let Some(table) = self.slot(slot.index()) {
            prefetch(std::ptr::from_ref(table).cast());
        }
    }
}

/// Maximum number of keys that are prefetched together. More of them would evict each other from the processor's first cache.
pub const MOST_PREFETCHED: usize = 32;

/// Lookups whose buckets are being prefetched.
#[derive(Default)]
pub struct Lookups<'a> {
    places: ArrayVec<Located<'a>, MOST_PREFETCHED>,
    /// Consecutive commands often have the same key.
    last_hash: u64,
}

impl<'a> Lookups<'a> {
    /// Prefetches the bucket of a key.
    #[inline(always)]
    pub fn add(&mut self, database: &'a Database, slot: Slot, hash: u64) {
        if std::mem::replace(&mut self.last_hash, hash) == hash {
            return;
        }
        let Some(table) = database.slot(slot.index()) else {
            return;
        };
        if self.places.is_full() {
            self.finish();
        }
        let segment = table.segment(hash);
        self.places.push(Located { segment, hash });
        segment.prefetch_bucket(hash);
    }

    /// Prefetches the entries of the added keys, and then their values.
    #[inline(never)]
    pub fn finish(&mut self) {
        let mut entries = ArrayVec::<Entry<'_>, MOST_PREFETCHED>::new();
        for place in &self.places {
            if let Some(entry) = place.segment.prefetch_item(place.hash) {
                entries.push(entry);
            }
        }
        entries.iter().for_each(Entry::prefetch_value);
        self.places.clear();
    }
}
