//! Holds the output of a core until the writes that it may report are durable. `held_output.rs` has the state and its
//! invariants.

use super::Away;
use crate::aof::orders::Order;
use crate::core::ServerCore;
use crate::core::output::Output;
use runtime::net::ConnId;
use std::time::Instant;

impl ServerCore {
    /// Passes all socket operations that may happen now to `act`. Invariant: messages of this tick to other cores are already
    /// sent. See [`ServerCore::collect_output`].
    pub fn take_output(&mut self, mut act: impl FnMut(Output)) {
        self.note_applied();
        let waits = self.waits_for_disk();
        if self.log.held.ticks.is_empty() && !waits {
            return self.collect_confirmed(act);
        }
        let reach = self.process.append_only.progress.reach();
        if self.log.held.ticks.is_empty() && reach.is_safe() {
            return self.collect_confirmed(act);
        }
        let mut outputs = Vec::new();
        self.collect_confirmed(|output| outputs.push(output));
        if !outputs.is_empty() {
            self.log.held.ticks.push_back((reach.told, outputs));
        }
        let ready = self.log.held.take_ready(|told| !waits || reach.holds(told));
        let mut clients = 0;
        ready.for_each(|output| {
            clients += u32::from(matches!(output, Output::Send(..)));
            act(output);
        });
        let first = self.log.held.ticks.front();
        let awaited = first.and_then(|(told, _)| *told);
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
        !self.log.held.ticks.is_empty()
    }

    /// True if output of `conn` waits for a sync.
    pub(crate) fn holds_for_disk(&self, conn: ConnId) -> bool {
        let mut held = self.log.held.ticks.iter().flat_map(|(_, outputs)| outputs);
        held.any(|output| output.conn() == conn)
    }

    /// True if output that waited for a sync can leave now.
    pub fn has_news_of_disk(&self) -> bool {
        let first = self.log.held.ticks.front();
        let reach = || self.process.append_only.progress.reach();
        first.is_some_and(|(told, _)| reach().holds(*told))
    }
}
