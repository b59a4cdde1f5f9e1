//! Probation of an elected node: until enough primaries acknowledge its claim, it has no vote, and serves for one node timeout only.
//!
//! The winner and its predecessor each count themselves as a primary. With five primaries, each of them could therefore find a
//! majority with two of the other four. So the claim must reach enough of those that the predecessor has no majority left.

use std::collections::BTreeSet;

use engine::time::SteadyMillis;

use super::Machine;
use super::election::Election;
use crate::nodes::NodeKey;

/// A claim that too few primaries have acknowledged.
#[derive(Clone, Debug)]
pub(super) struct Probation {
    since: SteadyMillis,
    predecessor: NodeKey,
    /// Nodes that have replied to a PING with the claim.
    informed: BTreeSet<NodeKey>,
}

impl Machine {
    /// Sends the claim, which has just become durable, to all whose acknowledgement counts.
    pub(super) fn begin_probation(&mut self, predecessor: NodeKey) {
        self.probation = Some(Probation {
            since: self.now.steady,
            predecessor,
            informed: BTreeSet::new(),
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
        since.map_or(SteadyMillis::NEVER, |since| self.extended(since))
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
        }
    }
}
