//! Prefetching for lookups. A lookup reads the slot's table, a bucket and the entry, and each holds the address of the next. A
//! caller takes each of these steps for many keys before the next step, so that their cache misses overlap.

use super::Database;
use crate::key::slot::Slot;
use crate::keyspace::entry::{Entry, EntryBox};
use crate::table::cell::prefetch;
use crate::table::segment::Segment;

/// The part of a table in which a key would be.
#[derive(Clone, Copy)]
pub struct Located<'a> {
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

    /// Reads the table of a slot. None if the slot has no table.
    #[inline(always)]
    pub fn locate(&self, slot: Slot, hash: u64) -> Option<Located<'_>> {
        let segment = self.slot(slot.index())?.segment(hash);
        Some(Located { segment, hash })
    }
}

impl<'a> Located<'a> {
    /// Prefetches the key's bucket.
    #[inline(always)]
    pub fn prefetch_bucket(&self) {
        self.segment.prefetch_bucket(self.hash);
    }

    /// Prefetches the key's entry. Returns that entry, or rarely another one, for [`Entry::prefetch_value`].
    #[inline(always)]
    pub fn prefetch_entry(self) -> Option<Entry<'a>> {
        self.segment.prefetch_item(self.hash)
    }
}
