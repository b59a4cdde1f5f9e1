//! Probation of an elected node: until enough primaries acknowledge its claim, it has no vote, and serves for one node timeout only.
//!
//! The winner and its predecessor each count themselves as a primary. With five primaries, each of them could therefore find a
//! majority with two of the other four. So the claim must reach enough of those that the predecessor has no majority left.

use engine::ordered::OrderedSet;
use engine::time::SteadyMillis;

use super::Machine;
use super::election::{Cause, Election};
use crate::nodes::{NodeId, NodeKey};

/// A claim that too few primaries have acknowledged.
#[derive(Clone, Debug)]
pub(super) struct Probation {
    /// None after a restart, which must not grant the time again.
    since: Option<SteadyMillis>,
    predecessor: NodeKey,
    /// Nodes that have replied to a PING with the claim.
    informed: OrderedSet<NodeKey>,
}

/// True if the winner of an election with this cause begins on probation.
pub(super) fn needs_probation(cause: Cause) -> bool {
    matches!(cause, Cause::Failure | Cause::Operator { .. })
}

impl Machine {
    /// The predecessor that nodes.conf has to name along with the claim.
    pub(super) fn predecessor_in_probation(&self) -> Option<NodeId> {
        let key = match self.election {
            Election::Claiming { from, cause } if needs_probation(cause) => from,
            _ => self.probation.as_ref()?.predecessor,
        };
        Some(self.table.get(key)?.id)
    }

    /// Continues the probation that nodes.conf has recorded.
    pub(super) fn resume_probation(&mut self, predecessor: NodeKey) {
        self.probation = Some(Probation {
            since: None,
            predecessor,
            informed: OrderedSet::new(),
        });
    }

    /// Sends the claim, which has just become durable, to all whose acknowledgement counts.
    pub(super) fn begin_probation(&mut self, predecessor: NodeKey) {
        self.probation = Some(Probation {
            since: Some(self.now.steady),
            predecessor,
            informed: OrderedSet::new(),
        });
        self.review_probation();
        for key in self.table.other_keys() {
            if self.awaits_acknowledgement_of(key) {
                self.ping_in_new_role(key);
            }
        }
    }

    /// Ends a probation that an operator has made pointless, for example with CLUSTER RESET or FORGET.
    pub(super) fn review_probation(&mut self) {
        if !self.is_voter() || self.owners.len() < 2 {
            self.probation = None;
        }
    }

    /// Time after which this node neither serves nor counts in the majority of others, unless its probation ends.
    pub(super) fn probation_end(&self) -> SteadyMillis {
        let since = self.probation.as_ref().map(|probation| probation.since);
        since.map_or(SteadyMillis::NEVER, |since| {
            since.map_or(SteadyMillis(0), |it| self.extended(it))
        })
    }

    /// True if this node's predecessor may still be counted as a voter instead of it.
    pub(super) fn is_on_probation(&self) -> bool {
        self.probation.is_some() || matches!(self.election, Election::Claiming { .. })
    }

    /// True if a reply of this node would help to end the probation.
    pub(super) fn awaits_acknowledgement_of(&self, key: NodeKey) -> bool {
        self.probation.as_ref().is_some_and(|probation| {
            let counts = key == probation.predecessor || self.owners.has_slots(key);
            counts && !probation.informed.contains(&key)
        })
    }

    /// Handles the reply to a PING with the claim. That of the predecessor is enough: it has stepped down, or has sent a newer claim.
    pub(super) fn take_acknowledgement(&mut self, sender: NodeKey) {
        let primaries = self.owners.len();
        let needed = (primaries + 1 - self.majority()).min(primaries.saturating_sub(1));
        let Some(probation) = &mut self.probation else {
            return;
        };
        probation.informed.insert(sender);
        let informed = probation.informed.iter();
        let informed = informed.filter(|key| self.owners.has_slots(**key)).count();
        if informed >= needed || sender == probation.predecessor {
            self.probation = None;
            self.saves.request_now(self.now.steady);
        }
    }
}
