//! **Garbage**: large values and emptied databases, which are freed in slices after the commands that have removed them.
//!
//! A deletion takes no new memory, so it never waits. But data and garbage together may grow by only [`GARBAGE_BUDGET`]. Beyond
//! that the shard is **overdrawn**: it frees as much as it has added, with the next value that it retires or at the end of the tick.
//!
//! ```text
//!   UNLINK of 1 GB           data -1 GB, garbage +1 GB     nothing is owed
//!   ZUNIONSTORE, again       data stays, garbage +1 MB     frees 1 MB, once the budget is used up
//! ```

use super::tiering::{Tier, tier_of};
use super::{DbIndex, Shard};
use crate::keyspace::Retired;
use crate::keyspace::database::Discarded;
use crate::value::Value;

/// Bytes by which the data and garbage of a shard may grow together.
pub const GARBAGE_BUDGET: u64 = 1 << 20;
/// Number of entries or elements after which an overdrawn shard checks its balance again.
const STEP: usize = 128;
/// Number of elements of a clone that are freed at once: a little more than one slice, after which its end is noticed.
const CLONE_STEP: usize = 640;

/// The garbage of a shard.
#[derive(Default)]
pub(super) struct Garbage {
    retired: Vec<Retired>,
    /// Estimate of their memory.
    bytes: u64,
    /// Bytes of data and garbage above which the shard is overdrawn.
    ceiling: u64,
}

impl Garbage {
    /// True if entries are left, whose values may be cold.
    pub(super) fn has_entries(&self) -> bool {
        self.retired.iter().any(Retired::has_entries)
    }
}

impl Shard {
    /// Number of large values and former databases that wait to be freed.
    #[inline]
    pub fn retired(&self) -> usize {
        self.garbage.retired.len()
    }

    /// Estimate of their memory in bytes.
    pub fn garbage_bytes(&self) -> u64 {
        self.garbage.bytes
    }

    /// True if the shard has added more than it has freed of its garbage.
    pub fn is_overdrawn(&self) -> bool {
        self.retired() > 0 && self.data_bytes() + self.garbage.bytes > self.garbage.ceiling
    }

    /// Accepts the present size of data and garbage. For growth that has taken no new memory, as by the arrival of a partition.
    pub fn forgive_overdraft(&mut self) {
        self.garbage.ceiling = self
            .garbage
            .ceiling
            .max(self.data_bytes() + self.garbage.bytes);
    }

    /// Queues something for freeing.
    pub(super) fn add_garbage(&mut self, retired: Retired) {
        let bytes = retired.bytes() as u64;
        if self.retired() == 0 {
            self.garbage.ceiling = self.data_bytes() + bytes + GARBAGE_BUDGET;
        }
        self.garbage.retired.push(retired);
        self.set_garbage_bytes(self.garbage.bytes + bytes);
    }

    /// Queues a large value for freeing. An overdrawn shard frees up to as much at once.
    pub(super) fn retire_value(&mut self, value: Value) {
        self.queue_value(Retired::of_value(value));
    }

    /// As [`Shard::retire_value`], for a value of an undo record. A clone that shares nearly all with its key's value is freed at once.
    /// As garbage it would count with its whole size, for which writers may have to wait.
    pub(super) fn retire_saved_value(&mut self, value: Value) {
        let may_share = matches!(value, Value::Paged(_) | Value::Json(_));
        let mut retired = Retired::of_value(value);
        if !(may_share && retired.drop_some(CLONE_STEP)) {
            self.queue_value(retired);
        }
    }

    fn queue_value(&mut self, retired: Retired) {
        let before = self.garbage.bytes;
        self.add_garbage(retired);
        while self.garbage.bytes > before && self.is_overdrawn() {
            self.free_some(STEP);
        }
    }

    /// Takes the large and cold values that a change of the database has left.
    #[inline]
    pub(crate) fn collect_discarded(&mut self, db: DbIndex) {
        while let Some(discarded) = self.database_mut(db).take_discarded() {
            self.retire(discarded);
        }
    }

    #[cold]
    fn retire(&mut self, discarded: Discarded) {
        match discarded {
            Discarded::Value(value) => self.retire_value(value),
            Discarded::Extent(extent) => tier_of(&mut self.tier).release(extent),
        }
    }

    /// Frees about `entries` entries or elements. Returns true if there are more.
    pub fn free_some(&mut self, entries: usize) -> bool {
        let was_overdrawn = self.is_overdrawn();
        if let Some(retired) = self.garbage.retired.last_mut() {
            let before = retired.bytes();
            let is_gone = free_retired(retired, entries, &mut self.tier);
            let freed = (before - retired.bytes()) as u64;
            self.stats.lazy_freed += retired.take_freed();
            if is_gone {
                self.garbage.retired.pop();
            }
            // Otherwise new garbage could keep the room of a huge value for ever.
            if !was_overdrawn {
                self.garbage.ceiling -= freed;
            }
            self.set_garbage_bytes(self.garbage.bytes - freed);
        }
        self.retired() > 0 || self.indexes.registry.free_some(entries)
    }

    fn set_garbage_bytes(&mut self, bytes: u64) {
        self.garbage.bytes = bytes;
        self.eviction
            .publish_garbage(bytes - bytes % GARBAGE_BUDGET);
    }
}

/// Frees about `entries` entries, with their room on the disk. Returns true when nothing is left.
pub(super) fn free_retired(
    retired: &mut Retired,
    entries: usize,
    tier: &mut Option<Box<Tier>>,
) -> bool {
    let is_gone = retired.drop_some(entries);
    for extent in retired.take_extents() {
        tier_of(tier).release(extent);
    }
    is_gone
}
