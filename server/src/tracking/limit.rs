//! Limit for the number of tracked keys on all shards together (`tracking-table-max-keys`).

use super::core_state::CoreTracking;
use crate::core::context::CoreContext;

/// Maximum number of keys that a shard drops from its table in one tick.
const MOST: usize = 1000;

/// A core's part in the total.
#[derive(Default)]
pub struct Share {
    /// Number of this shard's keys that are included in the total.
    published: usize,
    /// True if the limit is still exceeded after dropping `MOST` keys.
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
        share.publish(context);
        let limit = context.settings.memory.tracking_table_max_keys;
        share.is_over = false;
        if keys == 0 || limit == 0 {
            return;
        }
        let excess = shared.claim_excess(limit as usize, keys.min(MOST));
        if excess > 0 {
            share.published -= excess;
            share.is_over = excess == MOST;
            context.engine.shard().tracking.forget_some(excess);
        }
    }
}
