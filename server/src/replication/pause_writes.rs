//! Pauses writes on all cores until replicas have received everything, for FAILOVER and a graceful shutdown.

use super::core_state::CoreReplication;
use super::primary::feed::GET_ACK;
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::core::exclusive::NO_CLIENT;
use crate::log::shipping::complete_log;
use crate::sessions::admitted::{Stopped, close_gate};
use crate::sessions::pause::{Paused, Reason};
use engine::order::ShardId;
use engine::shard::context::Caller;
use engine::time::SteadyMillis;
use replication::primary::LogStatus;
use runtime::waiting::Waiting;

impl CoreReplication {
    /// On core 0: requests acknowledgements from all replicas (REPLCONF GETACK). Does nothing on a replica, whose stream must
    /// not differ from that of its primary.
    pub(crate) fn request_acknowledgements(&mut self, context: &mut CoreContext) {
        if !context.process.replication.following.is_replica() {
            self.feed(context, GET_ACK, LogStatus::NoData);
        }
    }
}

/// Pauses writes for `reason`. `then` runs as soon as no core starts new ones. `complete` runs on core 0 when the stream
/// holds all writes that were in progress.
pub(crate) fn pause_writes(
    context: &mut CoreContext,
    reason: Reason,
    waiting: Waiting,
    then: impl FnOnce(&mut ServerCore, Waiting) + 'static,
    complete: impl Fn(&mut ServerCore) + Clone + Send + 'static,
) {
    let pause = move |core: &mut ServerCore| {
        core.sessions.begin_pause(
            &mut core.context,
            reason,
            SteadyMillis::NEVER,
            Paused::Writes,
        )
    };
    context.ask_each(pause, move |core, _| {
        then(core, waiting);
        close_gate(
            &mut core.context,
            Stopped::Writes,
            |_| (),
            |core| complete_stream(&mut core.context, complete),
        );
    });
}

fn complete_stream(context: &mut CoreContext, complete: impl Fn(&mut ServerCore) + Send + 'static) {
    context.lock_everything(NO_CLIENT, Caller::default(), |core, locks, _| {
        complete_log(&mut core.context, move |core| {
            core.context.unlock_everything(
                locks,
                |_| None,
                |core| core.context.tell_one(ShardId(0), complete),
            );
        });
    });
}

/// Ends the pause for `reason`. Another reason may still pause writes.
pub(crate) fn resume_writes(context: &mut CoreContext, reason: Reason) {
    let go = move |core: &mut ServerCore| core.end_pause(reason);
    context.tell_all(go);
}
