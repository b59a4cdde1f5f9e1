//! The time of background work that deletes keys. Removing a document from an index may take a thousand times as long as deleting its
//! key, and happens later.

use std::time::Duration;

use engine::budget::Budget;
use runtime::clock::Instant;

use crate::core::context::CoreContext;

/// Times a slice of expiry or eviction.
pub(crate) struct SliceTimer {
    began: Instant,
    earlier_work: usize,
}

impl SliceTimer {
    pub(crate) fn start(context: &CoreContext) -> SliceTimer {
        SliceTimer {
            began: Instant::now(),
            earlier_work: context.engine.shard_ref().heavy_work,
        }
    }

    fn added_work(&self, context: &CoreContext) -> usize {
        context
            .engine
            .shard_ref()
            .heavy_work
            .saturating_sub(self.earlier_work)
    }

    /// The time so far, with the time that the indexes are going to need.
    pub(crate) fn spent(&self, context: &CoreContext) -> Duration {
        self.began.elapsed() + Duration::from_nanos(self.added_work(context) as u64)
    }

    /// Lets congested indexes make up for the slice. Their writers would otherwise wait until the last key has gone.
    pub(crate) fn finish(self, context: &mut CoreContext) {
        let work = self.added_work(context);
        let engine = &mut context.engine;
        engine.shard().heavy_work -= work;
        if work > 0 && context.process.ledger.indexes.has_congestion() {
            engine
                .shard_ref()
                .update_indexes(engine.logged_horizon(), &mut Budget::new(work));
        }
    }
}
