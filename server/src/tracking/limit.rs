//! Limit for the number of tracked keys on all shards together (`tracking-table-max-keys`).

use super::core_state::CoreTracking;
use crate::core::context::CoreContext;

/// Maximum number of keys that a shard drops from its table in one tick, besides as many as the tick has added.
const MOST: usize = 1000;

/// The total may be wrong by the limit divided by this, while it is at least that far below the limit.
const MARGIN_PARTS: usize = 16;

/// A core's part in the total.
#[derive(Default)]
pub struct Share {
    /// Number of this shard's keys that are included in the total.
    published: usize,
    /// True if the limit is still exceeded after this tick.
    is_over: bool,
}

impl Share {
    /// True if the next tick has to drop more keys.
    pub(crate) fn has_more(&self) -> bool {
        self.is_over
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
    pub(super) fn limit_tracking(&mut self, context: &mut CoreContext) {
        let keys = context.engine.shard_ref().tracking.keys();
        let share = &mut self.share;
        let shared = &context.process.tracking;
        let limit = context.settings.memory.tracking_table_max_keys as usize;
        share.is_over = false;
        if keys == 0 && share.published == 0 {
            return;
        }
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
            share.is_over = excess == most;
            context.engine.shard().tracking.forget_some(excess);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::core::testing::{client, context};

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
