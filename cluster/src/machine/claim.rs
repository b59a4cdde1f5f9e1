//! Claim of this node to slots, under its config epoch.
//!
//! Invariant: other nodes and clients only learn of claims that are durable. Otherwise a node could lose a claim in a crash
//! after others have acted on it. Slots that are given up need not be durable.

use super::Machine;
use super::election::Election;
use crate::nodes::{NodeId, NodeKey};
use crate::slots::SlotSet;

/// Claim of a primary. A replica claims nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Claim {
    pub(super) config_epoch: u64,
    pub(super) slots: SlotSet,
}

impl Claim {
    /// True if `other` contains the whole claim.
    pub(super) fn is_within(&self, other: &Claim) -> bool {
        self.config_epoch <= other.config_epoch && self.slots.is_subset(&other.slots)
    }
}

/// What a header says about its sender.
pub(super) struct Announced {
    pub(super) primary: Option<NodeId>,
    pub(super) config_epoch: u64,
    pub(super) slots: SlotSet,
}

impl Machine {
    /// Current claim, which may not be durable yet.
    pub(super) fn claim(&self) -> Claim {
        Claim {
            config_epoch: self.me().config_epoch,
            slots: self.owners.slots_of(NodeKey::ME).clone(),
        }
    }

    /// True if the current claim is durable.
    pub(super) fn is_claim_durable(&self) -> bool {
        let slots = self.owners.slots_of(NodeKey::ME);
        self.me().config_epoch <= self.durable.config_epoch && slots.is_subset(&self.durable.slots)
    }

    /// The durable part of the current claim.
    pub(super) fn durable_claim(&self) -> Claim {
        let slots = self.owners.slots_of(NodeKey::ME);
        Claim {
            config_epoch: self.me().config_epoch.min(self.durable.config_epoch),
            slots: slots.intersection(&self.durable.slots),
        }
    }

    /// What other nodes may know about this one. A replica announces the claim of its primary.
    pub(super) fn announced(&self) -> Announced {
        let primary = match self.election {
            // Elected, but the claim is not durable yet.
            Election::Claiming { from, .. } => Some(from),
            _ => self.me().primary(),
        };
        if self.me().is_primary() && primary.is_none() {
            let Claim {
                config_epoch,
                slots,
            } = self.durable_claim();
            return Announced {
                primary: None,
                config_epoch,
                slots,
            };
        }
        match primary.and_then(|key| self.table.get(key).map(|node| (key, node))) {
            Some((key, node)) => Announced {
                primary: Some(node.id),
                config_epoch: node.config_epoch,
                slots: self.owners.claimed_by(key),
            },
            // A replica whose primary was removed from the table.
            None => Announced {
                primary: None,
                config_epoch: 0,
                slots: SlotSet::default(),
            },
        }
    }
}
