//! The tier's part in a [reassignment](crate::order::reassignment): a partition takes its file along.

use std::mem::take;

use crate::key::partition::Partition;
use crate::shard::Shard;

impl Shard {
    /// True if the tier has long work during which no partition can move.
    pub fn is_tier_occupied(&self) -> bool {
        self.tier.as_ref().is_some_and(|tier| {
            // The cold entries of an emptied database return their room to this shard's store.
            let frees_extents = self.garbage.has_entries();
            frees_extents
                || tier.is_failing() && (tier.running_jobs > 0 || tier.store.has_incoming())
        })
    }

    /// True if no read or write of this shard's files is under way. Its result would return to this core.
    pub(in crate::shard) fn is_tier_at_rest(&self) -> bool {
        self.tier.as_ref().is_none_or(|tier| {
            tier.running_jobs == 0
                && !tier.has_work()
                && tier.fetches.is_empty()
                && !tier.store.has_incoming()
                && !self.is_tier_occupied()
        })
    }

    pub(in crate::shard) fn move_tier_file(&mut self, partition: Partition, other: &mut Shard) {
        let (Some(own), Some(others)) = (&mut self.tier, &mut other.tier) else {
            return;
        };
        own.store.move_partition(partition, &mut others.store);
        own.passes.move_partition(partition, &mut others.passes);
        // The other shard begins a new lap.
        others.hand.movable = 0;
        if self.databases.filled().next().is_none() {
            // This core may be parked, and would then not keep these figures up to date.
            self.eviction.share_threshold(None);
            own.hand.item = Vec::new();
            if own.loaded_bytes() > 0 {
                others.inherited.push(take(&mut own.loaded));
                others.inherited.append(&mut own.inherited);
            }
        }
    }
}
