//! Holds the output of a core until the writes that it may report are safe. `held_output.rs` has the state and its
//! invariants.

use super::{Away, Tick};
use crate::aof::orders::Order;
use crate::core::ServerCore;
use crate::core::output::Output;
use crate::log::journaling;
use crate::log::progress::Reach;
use runtime::net::ConnId;
use std::time::Instant;

impl ServerCore {
    /// Passes all socket operations that may happen now to `act`. Invariant: messages of this tick to other cores are already
    /// sent. See [`ServerCore::collect_output`].
    pub fn take_output(&mut self, mut act: impl FnMut(Output)) {
        self.note_applied();
        if self.log.held.ticks.is_empty() && !journaling::is_on(&self.engine.shard_ref().log) {
            self.log.held.exempt.clear();
            return self.collect_confirmed(act);
        }
        let (waits, state) = (self.waits_for_disk(), &self.process.append_only);
        let reach = match waits {
            true => state.progress.reach(),
            false => Reach::default(),
        };
        let horizon = self.log.journaling.needed();
        let mut exempt = std::mem::take(&mut self.log.held.exempt);
        exempt.retain(|_| self.process.busy.origin().is_some());
        if self.log.held.ticks.is_empty()
            && reach.is_safe()
            && self.log.journaling.may_release(horizon, state)
        {
            return self.collect_confirmed(act);
        }
        let mut outputs = Vec::new();
        self.collect_confirmed(|output| match exempt.contains(&output.conn()) {
            true => act(output),
            false => outputs.push(output),
        });
        if !outputs.is_empty() {
            let told = reach.told;
            self.log.held.ticks.push_back(Tick {
                told,
                horizon,
                outputs,
            });
        }
        let (log, state) = (&mut self.log, &self.process.append_only);
        let mut clients = 0;
        let is_ready = |tick: &&Tick| {
            (!waits || reach.holds(tick.told)) && log.journaling.may_release(tick.horizon, state)
        };
        let ready = log.held.ticks.iter().take_while(is_ready).count();
        for output in log.held.ticks.drain(..ready).flat_map(|tick| tick.outputs) {
            clients += u32::from(matches!(output, Output::Send(..)));
            act(output);
        }
        if log.held.ticks.is_empty() {
            log.journaling.stop_waiting(state);
        }
        if waits {
            self.await_sync(clients);
        }
    }

    /// Requests the sync for which the oldest held output waits. `clients` is the number of replies that have just left.
    fn await_sync(&mut self, clients: u32) {
        let awaited = self.log.held.ticks.front().and_then(|tick| tick.told);
        let progress = &self.process.append_only.progress;
        if clients > 0 {
            let until = progress
                .patience()
                .map(|patience| self.clock.moment + patience);
            self.log.held.away = Away { clients, until };
        }
        if progress.await_disk(self.me(), awaited) {
            self.process.append_only.order(Order::Look);
        }
    }

    /// Records that a client has sent data, and so is no longer waited for.
    #[inline]
    pub fn note_heard(&mut self) {
        let away = &mut self.log.held.away;
        away.clients = away.clients.saturating_sub(1);
    }

    /// Number of released clients that the next sync waits for, and the end of that wait. None for fewer than two clients.
    pub fn awaited_clients(&self, now: Instant) -> Option<(u32, Instant)> {
        let Away { clients, until } = self.log.held.away;
        let until = until.filter(|until| *until > now)?;
        (clients > 1).then_some((clients, until))
    }

    /// True if output waits for a sync.
    pub fn awaits_disk(&self) -> bool {
        !self.log.held.ticks.is_empty() && self.waits_for_disk()
    }

    /// True if output of `conn` waits for the journal or for a sync.
    pub(crate) fn holds_for_disk(&self, conn: ConnId) -> bool {
        self.log.held.holds(conn)
    }

    /// True if held output can leave now. Otherwise the core is woken when it can.
    pub fn has_news_of_disk(&self) -> bool {
        let state = &self.process.append_only;
        self.log.held.ticks.front().is_some_and(|tick| {
            (!self.waits_for_disk() || state.progress.reach().holds(tick.told))
                && self.log.journaling.is_due_or_wait(tick.horizon, state)
        })
    }
}
