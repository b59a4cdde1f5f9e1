//! Holds the output of a tick until the writes that it may report are safe: in the journal, and with
//! `appendfsync always` durable. Later ticks run meanwhile, so one sync serves many ticks.
//!
//! If the next sync waits for the clients that the last one released (group commit), the core sleeps until all of them have
//! sent their next command.
//!
//! Invariant: the output of a connection leaves in the order in which it was held, and before its later output.

use super::core_state::CoreLog;
use super::journaling;
use super::shipping::waits_for_disk;
use super::unlogged::refuse_writers;
use crate::core::context::CoreContext;
use crate::core::output::Output;
use engine::order::{LogPosition, Stamp};
use runtime::clock::Instant;
use runtime::net::ConnId;
use std::collections::VecDeque;
use storage::aof::orders::Order;
use storage::log::progress::Reach;

/// Output that waits.
#[derive(Default)]
pub struct Held {
    ticks: VecDeque<Tick>,
    /// Clients that are answered in this tick during a slow script. Their replies report no data, unless it ends meanwhile.
    exempt: Vec<ConnId>,
    away: Away,
    /// True if the file had failed at the end of the last tick. Writes are refused then.
    has_file_failed: bool,
}

/// The condition for which the output of the current tick waits.
pub(crate) struct DiskWait {
    /// Progress of the file, if replies wait for a sync.
    sync: Option<Reach>,
    horizon: Stamp,
    exempt: Vec<ConnId>,
}

/// The output of one tick.
struct Tick {
    /// Highest log position among the writes that must be durable first.
    shipped: Option<LogPosition>,
    /// Horizon that the journal must have first.
    horizon: Stamp,
    outputs: Vec<Output>,
    /// The connections among them whose output answers a write.
    writers: Vec<ConnId>,
}

/// Clients that the last sync released, and that have not sent anything since.
#[derive(Clone, Copy, Default)]
struct Away {
    clients: u32,
    /// End of the time for which the next sync waits for them.
    until: Option<Instant>,
}

impl Held {
    /// Lets the output that `conn` gets in this tick leave at once, unless it has held output.
    pub(super) fn exempt(&mut self, conn: ConnId) {
        if !self.holds(conn) {
            self.exempt.push(conn);
        }
    }

    pub(super) fn has_output(&self) -> bool {
        !self.ticks.is_empty()
    }

    fn holds(&self, conn: ConnId) -> bool {
        let mut held = self.ticks.iter().flat_map(|tick| &tick.outputs);
        held.any(|output| output.conn() == conn)
    }
}

impl CoreLog {
    /// False while the file refuses writes. A command that may write and runs all the same, such as a script, only reads.
    #[inline]
    pub(crate) fn may_log_writes(&self) -> bool {
        !self.held.has_file_failed
    }

    /// Returns None if the output of this tick can leave at once. Otherwise it has to pass [`Self::hold_until`].
    #[inline]
    pub(crate) fn disk_wait(&mut self, context: &CoreContext) -> Option<DiskWait> {
        if self.held.ticks.is_empty() && !journaling::is_on(&context.engine.shard_ref().log) {
            self.held.exempt.clear();
            return None;
        }
        let state = &context.process.storage.append_only;
        self.held.has_file_failed = state.has_failed();
        let sync = waits_for_disk(context).then(|| state.progress.reach());
        let horizon = self.journaling.needed();
        let mut exempt = std::mem::take(&mut self.held.exempt);
        exempt.retain(|_| context.process.scripting.busy.origin().is_some());
        let is_safe = self.held.ticks.is_empty()
            && sync.is_none_or(|reach| reach.is_safe())
            && self.journaling.may_release(horizon, state)
            && (!state.has_failed() || state.journal.covers(horizon));
        (!is_safe).then_some(DiskWait {
            sync,
            horizon,
            exempt,
        })
    }

    /// Holds the output of this tick, and passes all output that is safe by now to `act`. `writers` get replies to
    /// writes in this tick. Returns the connections that are closed, as the disk has refused their writes.
    pub(crate) fn hold_until(
        &mut self,
        context: &CoreContext,
        wait: DiskWait,
        mut outputs: Vec<Output>,
        mut writers: Vec<ConnId>,
        mut act: impl FnMut(Output),
    ) -> Vec<ConnId> {
        writers.retain(|conn| !wait.exempt.contains(conn));
        let exempt = outputs.extract_if(.., |output| wait.exempt.contains(&output.conn()));
        exempt.for_each(&mut act);
        if !outputs.is_empty() {
            self.held.ticks.push_back(Tick {
                shipped: wait.sync.and_then(|reach| reach.shipped),
                horizon: wait.horizon,
                outputs,
                writers,
            });
        }
        let state = &context.process.storage.append_only;
        let is_ready = |tick: &&Tick| {
            wait.sync.is_none_or(|reach| reach.holds(tick.shipped))
                && self.journaling.may_release(tick.horizon, state)
        };
        let ready = self.held.ticks.iter().take_while(is_ready).count();
        let mut clients = 0;
        let mut refused = Vec::new();
        for mut tick in self.held.ticks.drain(..ready) {
            if !tick.writers.is_empty() && state.has_failed() && !state.journal.covers(tick.horizon)
            {
                refuse_writers(context, &tick.writers, &mut tick.outputs);
                refused.append(&mut tick.writers);
            }
            for output in tick.outputs {
                clients += u32::from(matches!(output, Output::Send(..)));
                act(output);
            }
        }
        if self.held.ticks.is_empty() {
            self.journaling.stop_waiting(state);
        }
        if wait.sync.is_some() {
            self.await_sync(context, clients);
        }
        refused
    }

    /// Requests the sync for which the oldest held output waits. `clients` is the number of replies that have just left.
    fn await_sync(&mut self, context: &CoreContext, clients: u32) {
        let awaited = self.held.ticks.front().and_then(|tick| tick.shipped);
        let progress = &context.process.storage.append_only.progress;
        if clients > 0 {
            let until = progress
                .commit_delay()
                .map(|commit_delay| context.clock.moment + commit_delay);
            self.held.away = Away { clients, until };
        }
        if progress.await_disk(context.me(), awaited) {
            context.process.storage.append_only.order(Order::Look);
        }
    }

    /// Records that a client has sent data, and so is no longer waited for.
    #[inline]
    pub(crate) fn note_received(&mut self) {
        let away = &mut self.held.away;
        away.clients = away.clients.saturating_sub(1);
    }

    /// Number of released clients that the next sync waits for, and the end of that wait. None for fewer than two clients.
    pub(crate) fn awaited_clients(&self, now: Instant) -> Option<(u32, Instant)> {
        let Away { clients, until } = self.held.away;
        let until = until.filter(|until| *until > now)?;
        (clients > 1).then_some((clients, until))
    }

    /// True if output waits for a sync.
    pub(crate) fn awaits_disk(&self, context: &CoreContext) -> bool {
        !self.held.ticks.is_empty() && waits_for_disk(context)
    }

    /// The connections whose output waits for the journal or for a sync, some of them repeatedly.
    pub(crate) fn held_for_disk(&self) -> impl Iterator<Item = ConnId> {
        let held = self.held.ticks.iter().flat_map(|tick| &tick.outputs);
        held.map(|output| output.conn())
    }

    /// True if output of `conn` waits for the journal or for a sync.
    pub(crate) fn holds_for_disk(&self, conn: ConnId) -> bool {
        self.held.holds(conn)
    }

    /// True if held output can leave now. Otherwise the core is woken when it can.
    pub(crate) fn has_output_to_release(&self, context: &CoreContext) -> bool {
        let state = &context.process.storage.append_only;
        self.held.ticks.front().is_some_and(|tick| {
            (!waits_for_disk(context) || state.progress.reach().holds(tick.shipped))
                && self.journaling.is_due_or_wait(tick.horizon, state)
        })
    }
}
