//! Continues the append-only file after the snapshot of a full resync has become its base.
//!
//! Invariant: clients and the primary's stream wait from the end of the load until the shards record their writes.

use super::rewrite::{rewrite_log, switch_log};
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::core::exclusive::NO_CLIENT;
use engine::effect::readers::Reader;
use engine::order::ShardTask;
use engine::shard::Shard;
use engine::shard::context::Caller;
use storage::aof::orders::Order;
use storage::aof::state::Phase;
use storage::snapshot::job::record_from;

/// Makes all shards record their writes for the new increment, then calls `then`. A rewrite follows, as the primary's snapshot
/// may not have the format that this server is to write.
pub(crate) fn resume(context: &mut CoreContext, then: impl FnOnce(&mut ServerCore) + 'static) {
    context.lock_everything(NO_CLIENT, Caller::default(), |core, locks, _| {
        let state = &core.context.process.storage.append_only;
        state.take_log(true);
        let record = record_from(state.next_mark(), Reader::AppendOnlyFile);
        let task = |me| {
            let record = record.clone();
            Some(ShardTask::new(move |shard: &mut Shard, _| {
                record(shard, me)
            }))
        };
        core.context.unlock_everything(locks, task, |core| {
            let was_untouched = core.context.process.storage.append_only.phase() == Phase::Off;
            core.context.process.storage.loading.end();
            match core.context.settings.append_only.appendonly {
                true if was_untouched => {
                    core.context.process.storage.append_only.report().phase = Phase::On;
                    rewrite_log(&mut core.context);
                }
                // CONFIG SET has turned it off and on meanwhile, which has scheduled a first base.
                true => core.context.process.storage.append_only.order(Order::Close),
                false => switch_log(&mut core.context, false),
            }
            then(core);
        });
    });
}
