//! A core becomes active, or is parked; see [`crate::balance`]. Both happen on the thread of core 0.

use super::{ServerCore, modules};

impl ServerCore {
    /// True if this core has clients or work of its own, so that it can't be parked.
    pub(crate) fn is_needed(&self) -> bool {
        let (context, shard) = (&self.context, self.context.engine.shard_ref());
        !context.connections.is_empty()
            || !context.tasks.background.is_empty()
            || context.tasks.snapshot.is_some()
            || context.engine.open_waits() > 0
            || shard.retired() > 0
            || shard.owes_turn()
            || self.defrag.is_in_round(context)
            || modules::is_needed(self)
            // Such work may send messages, which a parked core must not.
            || modules::has_work(self)
    }

    /// Takes over from core 0 what this core has missed while it was parked.
    pub(crate) fn activate(&mut self, first: &ServerCore) {
        self.adopt_from(first);
        self.cron = Default::default();
        self.cron.paused = first.cron.paused;
        self.checks = Default::default();
        self.defrag.skip_round(&self.context);
        modules::activate(self, first);
    }

    /// Leaves this core's counters to core 0.
    pub(crate) fn park(&mut self, first: &mut ServerCore) {
        first
            .context
            .statistics
            .absorb(std::mem::take(&mut self.context.statistics));
        modules::park(self, first);
    }
}
