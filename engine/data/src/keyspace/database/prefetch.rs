//! Prefetching for lookups. A lookup reads the slot's table, a bucket and the entry, and each holds the address of the next. Each
//! of these steps is taken for many keys before the next step, so that their cache misses overlap.

use super::{Database, SlotTable};
use crate::key::slot::Slot;
use crate::keyspace::entry::Entry;
use crate::table::cell::prefetch;
use arrayvec::ArrayVec;

/// The table in which a key would be.
#[derive(Clone, Copy)]
struct Located<'a> {
    table: &'a SlotTable,
    hash: u64,
}

/// Maximum number of keys that are prefetched together. More of them would evict each other from the processor's first cache.
pub const MOST_PREFETCHED: usize = 32;

/// Lookups whose tables are being prefetched.
#[derive(Default)]
pub struct Lookups<'a> {
    places: ArrayVec<Located<'a>, MOST_PREFETCHED>,
    /// Consecutive commands often have the same key.
    last_hash: u64,
}

impl<'a> Lookups<'a> {
    /// Prefetches the table of a key.
    #[inline(always)]
    pub fn add(&mut self, database: &'a Database, slot: Slot, hash: u64) {
        if std::mem::replace(&mut self.last_hash, hash) == hash {
            return;
        }
        let Some(table) = database.slot(slot.index()) else {
            return;
        };
        prefetch(std::ptr::from_ref(table).cast());
        while self.places.try_push(Located { table, hash }).is_err() {
            self.finish();
        }
    }

    /// Prefetches the buckets of the added keys, then their entries, and then their values.
    #[inline(never)]
    pub fn finish(&mut self) {
        // A single lookup has no other one to overlap with.
        if self.places.len() < 2 {
            return self.places.clear();
        }
        for place in &self.places {
            place.table.segment(place.hash).prefetch_bucket(place.hash);
        }
        let mut entries = ArrayVec::<Entry<'_>, MOST_PREFETCHED>::new();
        for place in &self.places {
            if let Some(entry) = place.table.segment(place.hash).prefetch_item(place.hash) {
                entries.push(entry);
            }
        }
        entries.iter().for_each(Entry::prefetch_value);
        self.places.clear();
    }
}
