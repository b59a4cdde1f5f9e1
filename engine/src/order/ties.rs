//! The keys of a shard that a blocked command needs together with other keys. [`super::lock_table`] lets them share one lock.

use super::lock_table::{LockKey, LockKeys};
use crate::key::partition::{ByPartition, Partition};
use crate::key::placement::Placement;
use crate::split_map::SplitMap;

/// The keys on this shard of a blocking command with several keys.
pub(super) struct Tie {
    pub keys: LockKeys,
    /// True if the shard serves the command without a transaction under any placement.
    pub is_local: bool,
}

/// The numbers of ties that have a key.
#[derive(Default)]
struct Mentions {
    all: usize,
    local: usize,
}

/// The tied keys of a shard.
#[derive(Default)]
pub(super) struct Ties {
    keys: ByPartition<SplitMap<LockKey, Mentions>>,
    /// True if one shard has all keys, and so serves every command without a transaction.
    is_only_shard: bool,
}

impl Ties {
    pub(super) fn follow(&mut self, placement: &Placement) {
        self.is_only_shard = placement.shards() == 1;
        if self.keys.partitioning() != placement.partitioning() {
            self.keys = ByPartition::new(placement.partitioning());
        }
    }

    pub(super) fn move_partition(&mut self, partition: Partition, other: &mut Ties) {
        self.keys.move_to(partition, &mut other.keys);
    }

    pub(super) fn add(&mut self, tie: &Tie) {
        for key in &tie.keys {
            let mentions = self
                .keys
                .at_slot(key.slot())
                .get_or_insert_with(*key, Mentions::default);
            mentions.all += 1;
            if tie.is_local {
                mentions.local += 1;
            }
        }
    }

    pub(super) fn remove(&mut self, tie: &Tie) {
        for key in &tie.keys {
            let keys = self.keys.at_slot(key.slot());
            let mentions = keys.get_mut(key).expect("the key is tied");
            mentions.all -= 1;
            if tie.is_local {
                mentions.local -= 1;
            }
            if mentions.all == 0 {
                keys.remove(key);
            }
        }
    }

    #[inline]
    fn mentions(&self, key: LockKey) -> Option<&Mentions> {
        let partition = key.partition(self.keys.partitioning());
        self.keys.get(partition)?.get(&key)
    }

    /// True if any command has tied `key`.
    pub(super) fn contains(&self, key: LockKey) -> bool {
        self.mentions(key).is_some()
    }

    /// True if a command that this shard serves without a transaction has tied `key`.
    #[inline]
    pub(super) fn contains_local(&self, key: LockKey) -> bool {
        self.mentions(key)
            .is_some_and(|mentions| mentions.local > 0 || self.is_only_shard)
    }
}
