//! Probation of an elected node: it serves for only one node timeout, unless enough primaries acknowledge its claim.
//!
//! The winner and its predecessor each count themselves as a primary. With five primaries, each of them could therefore find a
//! majority with two of the other four. So the claim must reach enough of those that the predecessor has no majority left.

use std::collections::BTreeSet;

use engine::time::SteadyMillis;

use super::Machine;
use crate::nodes::NodeKey;

/// A claim that too few primaries have acknowledged.
#[derive(Debug)]
pub(super) struct Probation {
    since: SteadyMillis,
    predecessor: NodeKey,
    /// Nodes that have replied to a PING with the claim.
    informed: BTreeSet<NodeKey>,
}

impl Machine {
    /// Sends the claim, which has just become durable, to all whose acknowledgement counts.
    pub(super) fn begin_probation(&mut self, predecessor: NodeKey) {
        if self.owners.len() < 2 {
            return;
        }
        self.probation = Some(Probation {
            since: self.now.steady,
            predecessor,
            informed: BTreeSet::new(),
        });
        for key in self.table.other_keys() {
            if self.awaits_acknowledgement_of(key) {
                self.ping_in_new_role(key);
            }
        }
    }

    /// Start of the probation, if there is one.
    pub(super) fn probation_start(&self) -> Option<SteadyMillis> {
        self.probation.as_ref().map(|probation| probation.since)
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
