//! A shard's part in a [reassignment](crate::order::reassignment) of partitions.

use std::mem::take;

use super::Shard;
use super::own_expiries::OwnExpiries;
use super::owned_slots::OwnedSlots;
use super::tracking::TrackTable;
use super::waiting::WaitTable;
use super::watch::WatchTable;
use crate::key::partition::Partition;

impl Shard {
    /// Sets the slots of this shard. Only a new shard can get another partitioning.
    pub fn set_owned_slots(&mut self, owned_slots: OwnedSlots) {
        let partitioning = owned_slots.placement().partitioning();
        self.reading.is_spread = owned_slots.placement().shards() > 1;
        let former = std::mem::replace(&mut self.owned_slots, owned_slots);
        if partitioning != former.placement().partitioning() {
            assert!(self.databases.filled().next().is_none());
            self.databases = self.empty_databases();
            self.waiting = WaitTable::new(partitioning);
            self.watch = WatchTable::new(partitioning);
            self.tracking = TrackTable::new(partitioning);
            self.own_expiries = OwnExpiries::new(partitioning);
        }
    }

    /// True if partitions can come and go. A snapshot and the jobs of a tier belong to their core.
    pub fn may_move_partitions(&self) -> bool {
        !self.is_walking() && self.is_tier_at_rest()
    }

    /// Moves the keys of a partition to `other`, with all state about them.
    pub(crate) fn move_partition(&mut self, partition: Partition, other: &mut Shard) {
        if !self.stage.is_empty() && other.stage.is_empty() {
            other.stage = other.empty_databases();
        }
        for (own, others) in [
            (&mut self.databases, &mut other.databases),
            (&mut self.stage, &mut other.stage),
        ] {
            for db in 0..own.len() {
                own[db].move_partition(partition, &mut others[db]);
            }
        }
        self.move_tier_file(partition, other);
        self.indexes.move_partition(partition, &mut other.indexes);
        self.waiting.move_partition(partition, &mut other.waiting);
        other.refills.merge(&self.refills);
        self.watch.move_partition(partition, &mut other.watch);
        self.tracking.move_readers(partition, &mut other.tracking);
        self.own_expiries
            .move_to(partition, &mut other.own_expiries);
        // A parked core would keep them.
        self.compression.free_buffers();
        other.forgive_overdraft();
        self.eviction.publish_dead_keys(false);
    }

    /// Takes over the state that is the same on all shards from that of core 0, and leaves it the
    /// counters. So a core misses nothing while it is parked, and is missing from no sum.
    pub(crate) fn align_with(&mut self, first: &mut Shard) {
        // All fields are named, so that the author of a new one has to decide.
        let Shard {
            limits,
            log,
            tracking,
            keep_expired_until,
            own_expiries,
            hidden,
            host,
            active_expire,
            stats,
            meter,
            changes,
            more_elements,
            changes_at_flush,
            tier,
            is_relieved,
            spares_cold,
            // These follow the partitions.
            databases: _,
            stage: _,
            indexes: _,
            watch: _,
            waiting: _,
            refills: _,
            owned_slots: _,
            // These are the core's own.
            seed: _,
            shapes: _,
            related_keys: _,
            shared_reply: _,
            left_out: _,
            replies: _,
            heavy_work: _,
            wall_clock: _,
            reading: _,
            lifetime_start: _,
            has_hung_up: _,
            command_time: _,
            random: _,
            notices: _,
            subscribers: _,
            warnings: _,
            eviction: _,
            compression: _,
            garbage: _,
            set_aside: _,
            walker: _,
            flushes: _,
            expiry: _,
            undo: _,
            spare_undo: _,
        } = self;
        limits.clone_from(&first.limits);
        log.copy_readers(&first.log);
        tracking.copy_prefixes(&first.tracking);
        own_expiries.keep(first.own_expiries.is_kept());
        host.slots.clone_from(&first.host.slots);
        hidden.slots.clone_from(&first.hidden.slots);
        *is_relieved = first.is_relieved;
        *spares_cold = first.spares_cold;
        if let (Some(own), Some(first)) = (tier, &mut first.tier) {
            own.policy = first.policy;
            first.counts.add(take(&mut own.counts));
        }
        (*keep_expired_until, *active_expire) = (first.keep_expired_until, first.active_expire);

        first.hidden.was_flushed |= take(&mut hidden.was_flushed);
        first.stats.add(take(stats));
        meter.move_times_to(&mut first.meter);
        first.changes += take(changes);
        first.more_elements += take(more_elements);
        first.changes_at_flush = first.changes_at_flush.wrapping_add(take(changes_at_flush));
        self.set_protection(&first.eviction.protection.clone().unwrap_or_default());
    }
}
