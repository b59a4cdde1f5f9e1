//! A core's part in the [hand-off](storage::replication::primary::hand_off) of writes to the sockets of the replicas.
//!
//! A single core needs none of it: it merges the writes of a tick at once, and sends to its replicas before it replies.

use crate::core::context::CoreContext;
use crate::core::output::Output;
use crate::replication::core_state::CoreReplication;
use crate::replication::members::held::waits_for_replicas;
use engine::order::{CoreSet, LogPosition};

/// State of the hand-off on one core.
#[derive(Debug, Default)]
pub(in crate::replication) struct CoreHandOff {
    /// On core 0: the cores whose replicas have got new bytes since the last merged batch.
    pub(super) fed_cores: CoreSet,
    /// True while a replica of this core has more bytes to take, and its socket accepts them.
    pub(super) is_unfinished: bool,
    /// The position below which the output of this tick has all writes, if other cores wait to hear of that.
    pub(super) due: Option<LogPosition>,
    /// The last such position. Later output of this core follows these writes.
    pub(in crate::replication) queued: LogPosition,
}

impl CoreHandOff {
    #[inline]
    pub(in crate::replication) fn is_due(&self) -> bool {
        self.due.is_some()
    }
}

/// True if replies to writes wait until these are handed off. An unfinished request keeps even a single core from merging later writes.
#[inline]
pub(crate) fn waits_for_hand_off(context: &CoreContext) -> bool {
    let replication = &context.process.replication;
    replication.has_replicas()
        && (context.engine.active().len() > 1 || !context.engine.is_unlocked())
        && !waits_for_replicas(context)
        && !replication.following.is_replica()
}

impl CoreReplication {
    /// On core 0: publishes that the stream has all writes below this position.
    pub(crate) fn note_fed(&mut self, context: &CoreContext, below: LogPosition) {
        let mut senders = std::mem::take(&mut self.hand_off.fed_cores);
        if context.engine.active().len() == 1 {
            senders = CoreSet::default();
        }
        let waiting = context
            .process
            .replication
            .hand_off
            .note_fed(below, &senders);
        // A sender may have taken the news of these bytes before it has come to owe them.
        wake(context, &senders);
        wake(context, &waiting);
    }

    /// The action that has to follow the sends of this tick to the replicas.
    pub(crate) fn take_hand_off(&mut self, context: &CoreContext) -> Option<Output> {
        let below = self.hand_off.due.take()?;
        self.hand_off.queued = below;
        if self.supplied.is_empty() {
            note_sent(context, below);
        }
        Some(Output::HandOff(*self.supplied.first()?, below))
    }
}

/// Publishes that the kernel has the stream of this core's replicas up to a position.
pub(crate) fn note_sent(context: &CoreContext, below: LogPosition) {
    wake(
        context,
        &context
            .process
            .replication
            .hand_off
            .note_sent(context.me(), below),
    );
}

/// Tells these cores that there is news for their replicas or for their held replies.
pub(super) fn wake(context: &CoreContext, cores: &CoreSet) {
    for core in cores.iter() {
        context.process.replication.announce(core);
        // This core looks for news before it sleeps.
        if core != context.me() {
            context.process.threads.wake(core);
        }
    }
}
