//! The move of a partition to the same database of another shard. Its tables, slabs and wheels
//! change their owner, so the time does not depend on the number of keys.

use super::{Database, split};
use crate::key::partition::{Partition, Partitioning};
use crate::keyspace::chunk;
use crate::keyspace::slabs::Slabs;
use crate::time::UnixMillis;

/// A partition's share of a database.
#[derive(Default)]
pub(super) struct Share {
    pub(super) slabs: Slabs,
    pub(super) len: usize,
    expiring: usize,
}

impl Share {
    /// Counts the change of a key's expiry here, and in the `total` of the database.
    #[inline]
    pub(super) fn count_expiry(
        &mut self,
        total: &mut usize,
        old: Option<UnixMillis>,
        new: Option<UnixMillis>,
    ) {
        if old.is_some() != new.is_some() {
            for count in [&mut self.expiring, total] {
                *count = *count + usize::from(new.is_some()) - usize::from(old.is_some());
            }
        }
    }
}

impl Database {
    /// The partitions into which the keys are divided.
    pub fn partitioning(&self) -> Partitioning {
        self.shares.partitioning()
    }

    /// Number of keys in a partition.
    pub fn partition_len(&self, partition: Partition) -> usize {
        self.shares
            .values()
            .get(partition.index())
            .map_or(0, |share| share.len)
    }

    /// Moves the keys of a partition to `other`, which has none of them.
    ///
    /// # Panics
    /// If a snapshot is running.
    pub fn move_partition(&mut self, partition: Partition, other: &mut Database) {
        assert!(
            self.walk.is_none() && other.walk.is_none(),
            "no snapshot is running"
        );
        assert!(
            other.is_empty() || other.epoch == self.epoch,
            "all shards take part in each snapshot"
        );
        other.epoch = self.epoch;
        self.cold.move_to(partition, &mut other.cold);
        self.wheel.move_to(partition, &mut other.wheel);
        self.field_wheel.move_to(partition, &mut other.field_wheel);
        let moved = self.shares.move_to(partition, &mut other.shares);
        let Some(&Share {
            len: len @ 1..,
            expiring,
            ..
        }) = moved
        else {
            return;
        };
        (self.len, other.len) = (self.len - len, other.len + len);
        (self.expiring, other.expiring) = (self.expiring - expiring, other.expiring + expiring);
        self.bytes
            .settled()
            .move_to(partition, other.bytes.settled());
        for run in self.partitioning().runs(partition, 0) {
            self.move_tables(run.start.into(), run.end.into(), other);
        }
        if self.is_empty() {
            self.chunks = Default::default();
        }
    }

    fn move_tables(&mut self, mut slot: usize, end: usize, other: &mut Database) {
        let (own, others) = (self.bytes.settled(), other.bytes.settled());
        while slot < end {
            let (number, place) = split(slot);
            let Some(from) = self.chunks.get_mut(number).filter(|chunk| chunk.keys() > 0) else {
                slot = (number + 1) * chunk::SLOTS;
                continue;
            };
            let to = other.chunks.at(number);
            if place == 0 && slot + chunk::SLOTS <= end {
                assert_eq!(to.keys(), 0, "a slot is in one shard");
                let bytes = from.bytes();
                *to = std::mem::take(from);
                (own.tables, others.tables) = (own.tables - bytes, others.tables + bytes);
                slot += chunk::SLOTS;
            } else {
                own.tables -= from.bytes_with(place);
                others.tables -= to.bytes_with(place);
                from.move_table(place, to);
                own.tables += from.bytes_with(place);
                others.tables += to.bytes_with(place);
                slot += 1;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::keyspace::key::{HashSeed, Key};
    use crate::random::Random;
    use crate::value::NewValue;

    const SEED: HashSeed = HashSeed(7);
    const SHARDS: usize = 3;

    /// The drop of each database also checks its count of bytes.
    #[test]
    fn keys_and_expiries_follow_their_partitions() {
        let steps = if cfg!(miri) { 150 } else { 20_000 };
        for partitioning in [
            Partitioning::even(4),
            Partitioning::even(7),
            Partitioning::striped(5),
        ] {
            let mut shards = [(); SHARDS].map(|()| Database::partitioned(SEED, partitioning));
            let mut holders = vec![0; partitioning.count().into()];
            let (mut random, mut model) = (Random::new(1), BTreeMap::new());
            for step in 0..steps {
                let name = random.below(steps / 4).to_string().into_bytes();
                let (key, partition) = (Key::new(&name, SEED), partitioning.of_key(&name));
                let (from, to) = (
                    holders[partition.index()],
                    random.below(SHARDS as u64) as usize,
                );
                match random.below(50) {
                    0 if from != to => {
                        let [source, target] = shards.get_disjoint_mut([from, to]).unwrap();
                        source.move_partition(partition, target);
                        holders[partition.index()] = to;
                    }
                    1..15 => assert_eq!(shards[from].delete(key), model.remove(&name).is_some()),
                    choice => {
                        let expiry = (choice % 2 == 0).then_some(UnixMillis(1 + step as i64));
                        let existed = shards[from].put(key, NewValue::Int(step as i64), expiry, 0);
                        assert_eq!(existed, model.insert(name, expiry).is_some());
                    }
                }
            }
            for (number, shard) in shards.iter_mut().enumerate() {
                let mut own = model.clone();
                own.retain(|name, _| holders[partitioning.of_key(name).index()] == number);
                assert_eq!(shard.len(), own.len());
                own.retain(|_, expiry| expiry.is_some());
                assert_eq!(shard.expiring_len(), own.len());
                let (end, mut due) = (UnixMillis(steps as i64), Vec::new());
                while shard.has_due(end) {
                    due.extend(shard.take_due(end).map(Vec::from));
                }
                due.sort();
                assert!(due.iter().eq(own.keys()), "{partitioning:?}");
            }
        }
    }
}
