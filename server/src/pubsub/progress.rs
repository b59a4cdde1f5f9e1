//! Finds the position before which a core has received all messages for its subscribers.
//!
//! While any core is [listening](super::listening), all cores count their unfinished work in a shared horizon: each tick and loan
//! before it takes its time, and each block before it gets its timestamp. So a core without such work can only publish in the
//! future, and need not be asked or woken. A core with work reports the position of its oldest request.
//!
//! Invariants:
//! - A core reports after the flush that has sent the messages of its finished work.
//! - A reading of the horizon counts only once the mail that was sent before it has been taken.

use super::core_state::CorePubsub;
use super::delivery::{deliver_due, publish_and_deliver};
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use engine::order::block::Block;
use engine::order::{LogPosition, Stamp};
use runtime::mesh::{Clock, MonotonicClock};
use std::sync::atomic::{Ordering, fence};
use storage::log::horizon::Report;

/// One core's part in the horizon of messages.
#[derive(Debug, Default)]
pub(crate) struct Progress {
    /// Number of counted ticks, loans and blocks that have begun here.
    begun: u64,
    /// Their number at the last report that had finished all.
    finished: u64,
    /// Number of unfinished blocks for which queries wait.
    holding_queries: usize,
    /// The last reading of the horizon.
    read: Stamp,
    /// The time up to which the messages of all other cores are in the queue.
    received: Stamp,
}

/// True if the messages of several cores have to be merged.
#[inline]
pub(crate) fn is_counted(context: &CoreContext) -> bool {
    context.process.pubsub.has_listeners() && context.engine.active().len() > 1
}

impl Progress {
    /// Holds all later messages back until this core's next report. A tick or loan begins with this, before its time is read.
    #[inline]
    pub(crate) fn begin_work(&mut self, context: &CoreContext) {
        if is_counted(context) {
            context.process.pubsub.horizon.count_block(context.me());
            self.begun += 1;
            // The clock must not be read before other cores can see the count.
            fence(Ordering::SeqCst);
        }
    }

    /// Counts a block that is about to run.
    #[inline]
    pub(crate) fn note_received(&mut self, block: &mut Block) {
        self.begun += u64::from(std::mem::take(&mut block.holds_messages));
        self.holding_queries += usize::from(std::mem::take(&mut block.holds_queries));
    }

    /// Tells other cores how far this one has got, and wakes those that have waited for it. To be called after each flush.
    #[inline]
    pub(crate) fn report(&mut self, context: &CoreContext) {
        if self.begun == self.finished {
            return;
        }
        let CoreContext {
            engine, process, ..
        } = context;
        debug_assert!(!engine.shard_ref().has_notices(), "all messages were sent");
        if context.outgoing.is_flush_blocked {
            return;
        }
        if engine.is_unlocked() {
            self.finished = self.begun;
            if self.holding_queries > 0 {
                process
                    .ledger
                    .indexes
                    .note_finished_writes(std::mem::take(&mut self.holding_queries));
            }
        }
        let report = Report {
            needed: Stamp::default(),
            complete: engine.logged_horizon(),
            finished: Some(self.finished),
        };
        let horizon = &process.pubsub.horizon;
        horizon.report(engine.me(), report);
        horizon.wake_waiting(engine.me(), |core| {
            if core != engine.me() {
                process.threads.wake(core);
            }
        });
    }

    /// The position before which no further message can arrive.
    pub(super) fn complete_below(&self, context: &CoreContext) -> LogPosition {
        let own = context.engine.logged_below();
        match context.engine.active().len() {
            1 => own,
            _ => own.min(LogPosition::after_all_local(self.received)),
        }
    }
}

/// Delivers the messages that all cores have passed, once in each tick. `has_mail` tells whether mail has arrived since its start.
#[inline]
pub(crate) fn deliver_complete(core: &mut ServerCore, has_mail: impl FnOnce() -> bool) {
    publish_and_deliver(core);
    if core.pubsub.queue.is_empty() {
        return;
    }
    let progress = &mut core.pubsub.progress;
    let horizon = &core.context.process.pubsub.horizon;
    horizon.stop_waiting(core.context.me());
    // With a coarse clock, an idle core could still take the present reading as its time.
    let past = Stamp(MonotonicClock.now().0.saturating_sub(1));
    progress.received = progress.read;
    progress.read = progress
        .read
        .max(horizon.passed_by_others(core.context.me(), past));
    if !has_mail() {
        progress.received = progress.read;
    }
    deliver_due(core);
}

impl CorePubsub {
    /// True if the next tick can deliver something. Otherwise the core is woken when that may have changed.
    #[inline]
    pub(crate) fn has_due_messages(&self, context: &CoreContext) -> bool {
        self.queue.first().is_some_and(|first| {
            let horizon = &context.process.pubsub.horizon;
            !context.engine.is_locked_at(first)
                && (first.horizon() <= self.progress.read
                    || horizon.is_reached_or_wait(first.horizon(), context.me()))
        })
    }
}
