//! The index of a database's large entries. A few of them may take most of the memory, and samples of all keys would miss them.
//!
//! It is only a hint: two keys with the same id share a record.

use std::collections::BTreeMap;
use std::ops::Bound;

use super::expiry_wheel::KeyId;
use super::{Entry, HashSeed, Key};
use crate::key::partition::{ByPartition, Partition, Partitioning};

/// Bytes from which an entry is large.
pub(super) const LARGE_ENTRY: usize = 8 << 10;

/// The large keys of a partition, each with the value of [`LargeKeys::added_bytes`] when it became large.
pub(super) type Records = BTreeMap<KeyId, usize>;

/// The large keys of a database.
pub(super) struct LargeKeys {
    seed: HashSeed,
    records: ByPartition<Records>,
    /// Bytes of all new entries so far, large or not: the clock for ages.
    pub(super) added_bytes: usize,
    /// The key that [`LargeKeys::next_in_turn`] has returned last.
    hand: Option<KeyId>,
}

/// A key of the index.
pub(super) struct LargeKey {
    pub id: KeyId,
    /// Bytes of the entries that were added since it became large.
    pub age: usize,
}

impl LargeKeys {
    /// Bytes without the records of keys.
    pub(super) fn overhead(&self) -> usize {
        size_of_val(self.records.values())
    }

    pub(super) fn new(seed: HashSeed, partitioning: Partitioning) -> Self {
        LargeKeys {
            seed,
            records: ByPartition::new(partitioning),
            added_bytes: 0,
            hand: None,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.records.values().iter().map(Records::len).sum()
    }

    #[cold]
    pub(super) fn insert(&mut self, entry: Entry<'_>) {
        let id = KeyId::of(&Key::new(entry.key(), self.seed));
        self.records.at_slot(id.slot()).insert(id, self.added_bytes);
    }

    #[cold]
    pub(super) fn remove(&mut self, entry: Entry<'_>) {
        let id = KeyId::of(&Key::new(entry.key(), self.seed));
        self.records.at_slot(id.slot()).remove(&id);
    }

    /// Returns all keys in turn, again and again.
    pub(super) fn next_in_turn(&mut self) -> Option<LargeKey> {
        let all = self.records.values();
        let current = self.hand.map_or(0, |id| {
            self.records.partitioning().of_slot(id.slot()).index()
        });
        let after = self.hand.map_or(Bound::Unbounded, Bound::Excluded);
        let rest = all.get(current)?.range((after, Bound::Unbounded));
        let others = all[current + 1..].iter().chain(all).flatten();
        let (id, added) = rest.chain(others).next()?;
        self.hand = Some(*id);
        // A key of a partition that has moved gets an arbitrary age.
        Some(LargeKey {
            id: *id,
            age: self.added_bytes.wrapping_sub(*added),
        })
    }

    pub(super) fn move_to(&mut self, partition: Partition, other: &mut LargeKeys) {
        self.records.move_to(partition, &mut other.records);
    }

    /// Takes the records, to be freed in steps.
    pub(super) fn take_records(&mut self) -> Vec<Records> {
        self.records
            .values_mut()
            .iter_mut()
            .map(std::mem::take)
            .collect()
    }
}
