//! Limit for the number of tracked keys on all shards together (`tracking-table-max-keys`), and for their readers.

use super::core_state::CoreTracking;
use crate::core::context::CoreContext;

/// Maximum number of keys that a shard drops from its table in one tick, besides as many as the tick has added.
const MOST: usize = 1000;

/// The total may be wrong by the limit divided by this, while it is at least that far below the limit.
const MARGIN_PARTS: usize = 16;

/// Estimated bytes of a tracked key with one reader, and of each further reader.
const KEY_BYTES: u64 = 128;
const READER_BYTES: u64 = 32;

/// Estimated bytes of `keys` that have this number of readers together.
pub(crate) fn memory_of(keys: u64, readers: u64) -> u64 {
    let further = readers.saturating_sub(keys).saturating_mul(READER_BYTES);
    keys.saturating_mul(KEY_BYTES).saturating_add(further)
}

/// Most bytes of tracked keys and their readers; 0 for no limit.
pub(crate) fn budget(max_keys: u64) -> u64 {
    match max_keys {
        0 => 0,
        _ => memory_of(max_keys, max_readers(max_keys)),
    }
}

/// A small table may well have many clients that all read the same keys.
fn max_readers(max_keys: u64) -> u64 {
    max_keys.saturating_mul(8).max(1_000_000)
}

/// Drops keys if this shard has more than its part of the readers. Returns true if it still has.
fn limit_readers(context: &mut CoreContext) -> bool {
    let (max_keys, shards) = (
        context.settings.memory.tracking_table_max_keys,
        context.engine.placement().shards(),
    );
    let table = &mut context.engine.shard().tracking;
    // The first reader of each key is limited with the keys, which may all be on one shard.
    let allowed = ((max_readers(max_keys) - max_keys) / u64::from(shards)) as usize;
    let further = table.items() - table.keys();
    if max_keys == 0 || further <= allowed {
        return false;
    }
    let per_key = further.div_ceil(table.keys());
    table.forget_some((further - allowed).div_ceil(per_key).min(MOST));
    table.items() - table.keys() > allowed
}

/// A core's part in the total.
#[derive(Default)]
pub(crate) struct Share {
    /// Number of this shard's keys that are included in the total.
    published: usize,
    /// True if the limit is still exceeded after this tick, or keys are left to be checked for closed readers.
    has_more: bool,
}

impl Share {
    /// True if the next tick has to drop or check more keys.
    pub(crate) fn has_more(&self) -> bool {
        self.has_more
    }

    /// Brings this shard's part of the total up to date.
    #[inline]
    pub(super) fn publish(&mut self, context: &CoreContext) {
        let keys = context.engine.shard_ref().tracking.keys();
        if keys != self.published {
            context.process.tracking.update_keys(self.published, keys);
            self.published = keys;
        }
    }
}

impl CoreTracking {
    /// Updates the total and drops keys from this shard's table if the limit is exceeded. Clients that have read such a key get
    /// an invalidation.
    #[inline]
    pub(super) fn limit_tracking(&mut self, context: &mut CoreContext) {
        self.share.has_more = context.engine.shard().tracking.free_some(MOST);
        if context.engine.shard_ref().tracking.has_crowded_keys() {
            super::closed::drop_closed_readers(context);
            self.share.has_more |= context.engine.shard_ref().tracking.has_crowded_keys();
        }
        if context.engine.shard_ref().tracking.keys() > 0 || self.share.published > 0 {
            self.limit_keys(context);
            self.share.has_more |= limit_readers(context);
        }
    }

    fn limit_keys(&mut self, context: &mut CoreContext) {
        let keys = context.engine.shard_ref().tracking.keys();
        let share = &mut self.share;
        let shared = &context.process.tracking;
        let limit = context.settings.memory.tracking_table_max_keys as usize;
        // Far from the limit, all cores would write the total in each tick for nothing.
        let margin = limit / MARGIN_PARTS;
        let unpublished = keys.abs_diff(share.published);
        if unpublished * usize::from(context.process.threads.cores) < margin
            && shared.keys() + margin <= limit
        {
            return;
        }
        let most = MOST + keys.saturating_sub(share.published);
        share.publish(context);
        if limit == 0 {
            return;
        }
        let excess = shared.claim_excess(limit, keys.min(most));
        if excess > 0 {
            share.published -= excess;
            share.has_more |= excess == most;
            context.engine.shard().tracking.forget_some(excess);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::core::testing::{client, context};

    #[test]
    fn closed_readers_leave_without_an_invalidation_for_the_others() {
        let (mut tracking, context) = (CoreTracking::default(), &mut context());
        let mut reader = client(context, 0).origin();
        for number in 0..1000 {
            reader.connection = number;
            context.engine.shard().tracking.remember(b"key", reader);
            tracking.limit_tracking(context);
            if number % 100 > 0 {
                context.process.tracking.closed.write().add(reader);
            }
        }
        let table = &mut context.engine.shard().tracking;
        let readers = table.items();
        assert!(readers <= 30 && !table.has_invalid(), "{readers}");
        for open in (0..1000).step_by(100) {
            reader.connection = open;
            table.remember(b"key", reader);
        }
        assert_eq!(table.items(), readers, "the open ones have stayed");
    }

    #[test]
    fn closed_readers_of_many_keys_leave_over_several_ticks() {
        let (mut tracking, context) = (CoreTracking::default(), &mut context());
        let mut reader = client(context, 0).origin();
        for _ in 0..9 {
            reader.connection += 1;
            context.process.tracking.closed.write().add(reader);
            let table = &mut context.engine.shard().tracking;
            for key in 0..5000_u32 {
                table.remember(&key.to_le_bytes(), reader);
            }
        }
        for left in [4000, 3000, 2000, 1000, 0] {
            tracking.limit_tracking(context);
            assert_eq!(context.engine.shard_ref().tracking.keys(), left);
            assert_eq!(tracking.share.has_more(), left > 0);
        }
    }

    #[test]
    fn a_flushed_table_is_freed_over_several_ticks() {
        let (mut tracking, context) = (CoreTracking::default(), &mut context());
        let reader = client(context, 0).origin();
        let table = &mut context.engine.shard().tracking;
        for key in 0..5000 {
            table.remember(format!("{{tag}}{key}").as_bytes(), reader);
        }
        table.flushed();
        for ticks_left in (0..5).rev() {
            tracking.limit_tracking(context);
            assert_eq!(tracking.share.has_more(), ticks_left > 0);
        }
    }

    #[test]
    fn the_readers_of_few_keys_are_limited_too() {
        let (mut tracking, context) = (CoreTracking::default(), &mut context());
        std::sync::Arc::make_mut(&mut context.settings)
            .memory
            .tracking_table_max_keys = 100_000;
        let mut reader = client(context, 0).origin();
        for _ in 0..22 {
            reader.connection += 1;
            for key in 0..50_000_u32 {
                context
                    .engine
                    .shard()
                    .tracking
                    .remember(&key.to_le_bytes(), reader);
            }
        }
        tracking.limit_tracking(context);
        while tracking.share.has_more() {
            tracking.limit_tracking(context);
        }
        let readers = context.engine.shard_ref().tracking.items();
        assert!((900_000..=1_000_000).contains(&readers), "{readers}");
    }

    #[test]
    fn the_total_is_seldom_written_and_the_limit_is_exact() {
        let mut tracking = CoreTracking::default();
        let context = &mut context();
        std::sync::Arc::make_mut(&mut context.settings)
            .memory
            .tracking_table_max_keys = 1600;
        let reader = client(context, 0).origin();
        let mut totals = Vec::new();
        for key in 0..2000_u32 {
            context
                .engine
                .shard()
                .tracking
                .remember(&key.to_le_bytes(), reader);
            tracking.limit_tracking(context);
            assert_eq!(
                context.engine.shard_ref().tracking.keys(),
                1600.min(key as usize + 1)
            );
            totals.push(context.process.tracking.keys());
        }
        totals.truncate(1000);
        totals.dedup();
        assert_eq!(totals.len(), 11);
        for key in 2000..9000_u32 {
            context
                .engine
                .shard()
                .tracking
                .remember(&key.to_le_bytes(), reader);
        }
        tracking.limit_tracking(context);
        assert_eq!(
            context.engine.shard_ref().tracking.keys(),
            1600,
            "one long tick"
        );
    }
}
