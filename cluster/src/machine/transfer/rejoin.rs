//! A target that has failed before any node knew its claim may return just as its replica is elected without the moved slots. So may
//! a source that takes the slots back. Its group then has two primaries and lacks a replica. So the node moves these slots on to its
//! successor, and follows it.

use engine::time::SteadyMillis;

use super::Machine;
use crate::machine::Level;
use crate::nodes::NodeKey;
use crate::slots::SlotSet;

/// Slots that this node has to pass on.
#[derive(Clone, Debug)]
pub(super) struct Rejoin {
    slots: SlotSet,
    next_attempt: SteadyMillis,
}

impl Machine {
    /// Handles the loss of slots to `claimant`, if that has replaced this node in all but those of its last move.
    pub(in crate::machine) fn note_partial_successor(&mut self, claimant: NodeKey) {
        let running = self.transfers.running.as_ref().map(|it| &it.report);
        let last = running.or(self.transfers.finished.back());
        let slots = self.owners.slots_of(NodeKey::ME).clone();
        if self.successor_in_group() == Some(claimant)
            && last.is_some_and(|it| slots.is_subset(&it.job.slots))
        {
            let line = format!(
                "{} has replaced this node during a move, and gets the moved slots, too",
                self.label(claimant)
            );
            self.log_about(claimant, Level::Notice, line);
            self.transfers.rejoin = Some(Rejoin {
                slots,
                next_attempt: self.now.steady,
            });
        }
    }

    /// Queues the move, and again after a failure. Any other change of this node's slots ends that.
    pub(super) fn step_rejoin(&mut self) {
        let Some(mut rejoin) = self.transfers.rejoin.take() else {
            return;
        };
        let is_unchanged = *self.owners.slots_of(NodeKey::ME) == rejoin.slots;
        let Some(successor) = self.successor_in_group().filter(|_| is_unchanged) else {
            return;
        };
        let is_idle = self.transfers.running.is_none() && self.transfers.queued.is_empty();
        if is_idle && self.service.is_ok() && self.now.steady >= rejoin.next_attempt {
            rejoin.next_attempt =
                SteadyMillis(self.now.steady.0 + self.settings.handshake_timeout());
            if let Err(why) =
                self.queue_exports(vec![(rejoin.slots.clone(), self.table[successor].id)])
            {
                return self.log_about(
                    successor,
                    Level::Warning,
                    format!("This node stays a primary: {why}"),
                );
            }
        }
        self.transfers.rejoin = Some(rejoin);
    }
}
