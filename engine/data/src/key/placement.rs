//! Assignment of [partitions](super::partition) to cores. The partitions that a core holds are its
//! shard.

use std::sync::Arc;

use super::partition::{Partition, Partitioning};
use super::slot::Slot;

/// A core and its shard. They count from 0 without gaps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ShardId(pub u16);

impl ShardId {
    /// The shard as an index into what exists once per shard.
    pub fn index(self) -> usize {
        usize::from(self.0)
    }

    /// The first `count` shards.
    pub fn first(count: u16) -> impl ExactSizeIterator<Item = Self> + Clone {
        (0..count).map(Self)
    }
}

/// Assignment of partitions to shards. All active cores have the same.
///
/// Invariant: the cores that hold partitions are those with the lowest numbers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Placement {
    partitioning: Partitioning,
    /// By partition.
    holders: Arc<[ShardId]>,
    shards: u16,
    shared: u16,
}

impl Placement {
    /// Gives each of `shards` shards a partition with one range of slots.
    pub fn even(shards: u16) -> Self {
        Placement::new(Partitioning::even(shards), shards, &[])
    }

    /// Deals the partitions to the first `shared` cores, except for the `isolated` ones, which each
    /// get one of the following cores. Core 0 has further duties, so it never gets more than another.
    ///
    /// # Panics
    /// If a core would get no partition.
    pub fn new(partitioning: Partitioning, shared: u16, isolated: &[Partition]) -> Self {
        let dealt = usize::from(partitioning.count()) - isolated.len();
        assert!(
            (1..=dealt).contains(&shared.into()),
            "each core gets a partition"
        );
        let mut rank = 0;
        let holder = |partition| match isolated.iter().position(|it| *it == partition) {
            Some(place) => ShardId(shared + place as u16),
            None => {
                rank += 1;
                ShardId(((rank * usize::from(shared) - 1) / dealt) as u16)
            }
        };
        Placement {
            partitioning,
            holders: partitioning.all().map(holder).collect(),
            shards: shared + isolated.len() as u16,
            shared,
        }
    }

    /// The partitions.
    #[inline]
    pub fn partitioning(&self) -> Partitioning {
        self.partitioning
    }

    /// Returns the shard that has a partition.
    #[inline]
    pub fn holder(&self, partition: Partition) -> ShardId {
        self.holders[partition.index()]
    }

    /// Returns the shard that owns a slot.
    #[inline]
    pub fn of_slot(&self, slot: Slot) -> ShardId {
        match self.shards {
            1 => ShardId(0),
            _ => self.holder(self.partitioning.of_slot(slot)),
        }
    }

    /// Returns the shard that owns a key.
    #[inline]
    pub fn of_key(&self, key: &[u8]) -> ShardId {
        match self.shards {
            1 => ShardId(0),
            _ => self.of_slot(Slot::of(key)),
        }
    }

    /// Number of cores that hold partitions.
    #[inline]
    pub fn shards(&self) -> u16 {
        self.shards
    }

    /// Number of cores that hold the partitions which are not isolated.
    pub fn shared(&self) -> u16 {
        self.shared
    }

    /// True if `core` holds a partition.
    #[inline]
    pub fn is_holder(&self, core: ShardId) -> bool {
        core.0 < self.shards
    }

    /// The shard on which `core` runs commands without keys: its own, if it holds a partition.
    #[inline]
    pub fn nearest(&self, core: ShardId) -> ShardId {
        if self.is_holder(core) {
            core
        } else {
            ShardId(0)
        }
    }

    /// The partitions of a shard, in ascending order.
    pub fn partitions_of(&self, shard: ShardId) -> impl Iterator<Item = Partition> {
        self.partitioning
            .all()
            .filter(move |it| self.holder(*it) == shard)
    }

    /// The partitions after `from` at which a scan enters another shard.
    pub fn borders_after(&self, from: Partition) -> impl Iterator<Item = Partition> {
        let later = (from.0 + 1..self.partitioning.count()).map(Partition);
        later.filter(|it| self.holder(*it) != self.holder(Partition(it.0 - 1)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn holders(count: u16, shared: u16, isolated: &[u16]) -> Vec<u16> {
        let isolated: Vec<_> = isolated.iter().copied().map(Partition).collect();
        let placement = Placement::new(Partitioning::even(count), shared, &isolated);
        placement.holders.iter().map(|shard| shard.0).collect()
    }

    #[test]
    fn cores_get_equal_shares_and_core_0_the_least() {
        for (count, shared) in (1..40).flat_map(|count| (1..=count).map(move |it| (count, it))) {
            let holders = holders(count, shared, &[]);
            let shares: Vec<_> = holders.chunk_by(|a, b| a == b).map(<[_]>::len).collect();
            assert_eq!(
                (shares.len(), holders.last()),
                (shared.into(), Some(&(shared - 1)))
            );
            assert!(
                shares
                    .iter()
                    .all(|it| [shares[0], shares[0] + 1].contains(it))
            );
        }
    }

    #[test]
    fn an_isolated_partition_has_a_core_of_its_own() {
        assert_eq!(holders(2, 1, &[0]), [1, 0]);
        assert_eq!(holders(6, 2, &[4, 1]), [0, 3, 0, 1, 2, 1]);
    }
}
