//! View of the cluster for the cores: what they need to serve a command or to redirect a client. The state machine makes a new
//! one when something in it changes.

use engine::ordered::OrderedMap;
use engine::table::hash::{HashSeed, hash};

use crate::nodes::{ClientEndpoint, Endpoint, HostName, NodeId};
use crate::slots::{Slot, SlotSet};

/// A node to which clients can be redirected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target {
    /// Its id.
    pub id: NodeId,
    /// Address and ports.
    pub endpoint: Endpoint,
    /// Host name, if it announces one.
    pub host_name: Option<HostName>,
    /// Address and ports for clients, where they differ.
    pub for_clients: ClientEndpoint,
}

/// View of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct View {
    /// Id of this node; None before the first view.
    pub me: Option<NodeId>,
    /// The cluster serves commands.
    pub is_ok: bool,
    /// Id of the primary whose data this node copies; None on a primary.
    pub replica_of: Option<NodeId>,
    /// Slots that this node serves as their owner.
    pub mine: SlotSet,
    /// Slots whose clients wait for the next view: this node's claim to them is being saved, or they are `paused`.
    pub claiming: SlotSet,
    /// The part of `claiming` that this node owns, but is handing over or taking over.
    pub paused: SlotSet,
    /// Slots whose keys are here only because of an atomic move. Clients must not see them.
    pub hidden: SlotSet,
    /// Slots of this node's primary, which it may serve to readers. Empty on a primary.
    pub copied: SlotSet,
    /// The part of `copied` that the primary is moving away, so that keys may be missing or old.
    pub leaving: SlotSet,
    /// Slots whose keys are being moved to another node.
    pub migrating: OrderedMap<Slot, Target>,
    /// Slots whose keys are being moved to this node.
    pub importing: OrderedMap<Slot, Target>,
    /// All nodes that have not failed, with true for the primaries.
    pub members: Vec<(Target, bool)>,
    /// Owners with slots.
    targets: Vec<Target>,
    /// For each slot the index of its owner in `targets`, or [`UNOWNED`].
    owners: Vec<u16>,
}

const UNOWNED: u16 = u16::MAX;

impl View {
    /// A view without any owner, in which the cluster has failed.
    pub fn unserved() -> Self {
        View {
            me: None,
            is_ok: false,
            replica_of: None,
            mine: SlotSet::default(),
            claiming: SlotSet::default(),
            paused: SlotSet::default(),
            hidden: SlotSet::default(),
            copied: SlotSet::default(),
            leaving: SlotSet::default(),
            migrating: OrderedMap::new(),
            importing: OrderedMap::new(),
            members: Vec::new(),
            targets: Vec::new(),
            owners: vec![UNOWNED; usize::from(Slot::COUNT)],
        }
    }

    /// True if this node is not the only primary, or not the owner of all served slots.
    pub fn has_other_primaries(&self) -> bool {
        let primaries = self.members.iter().filter(|(_, is_primary)| *is_primary);
        primaries.count() > 1 || self.mine.len() < self.owned()
    }

    /// True if a node with slots has failed.
    pub fn has_failed_owner(&self) -> bool {
        self.targets
            .iter()
            .any(|owner| self.members.iter().all(|it| it.0.id != owner.id))
    }

    /// True if a node owns any slot.
    pub fn has_slots(&self, node: NodeId) -> bool {
        self.targets.iter().any(|owner| owner.id == node)
    }

    /// Equal on nodes that know the same owners of slots.
    pub fn digest_of_owners(&self) -> u64 {
        let digests = self
            .targets
            .iter()
            .map(|owner| hash(owner.id.as_bytes(), HashSeed(0)));
        digests.fold(0, u64::wrapping_add)
    }

    /// Adds an owner with its slots.
    pub fn add_owner(&mut self, target: Target, slots: &SlotSet) {
        // More owners than slots are impossible, so the index is never `UNOWNED`.
        let index = self.targets.len() as u16;
        self.targets.push(target);
        for (first, last) in slots.ranges() {
            self.owners[first.index()..=last.index()].fill(index);
        }
    }

    /// True if the slot is being moved by hand, from or to this node.
    #[inline]
    pub fn is_open(&self, slot: Slot) -> bool {
        self.migrating.contains_key(&slot) || self.importing.contains_key(&slot)
    }

    /// True if subscribers of a slot's channels may stay on this node.
    pub fn is_served(&self, slot: Slot) -> bool {
        self.mine.contains(slot) || self.copied.contains(slot) || self.claiming.contains(slot)
    }

    /// Number of the slots that have an owner.
    pub fn owned(&self) -> usize {
        self.owners.iter().filter(|it| **it != UNOWNED).count()
    }

    /// True if this node has the same slots, in the same states, in both views.
    pub fn has_same_slots(&self, other: &View) -> bool {
        (&self.mine, &self.claiming, &self.migrating, &self.importing)
            == (
                &other.mine,
                &other.claiming,
                &other.migrating,
                &other.importing,
            )
    }

    /// Owner of a slot.
    pub fn owner(&self, slot: Slot) -> Option<&Target> {
        self.targets.get(usize::from(self.owners[slot.index()]))
    }
}

#[cfg(test)]
mod tests {
    use engine::random::Random;

    use super::*;

    #[test]
    fn a_slot_names_its_owner() {
        let mut view = View::unserved();
        let target = |seed| Target {
            id: NodeId::draw(&mut Random::new(seed)),
            endpoint: Endpoint::default(),
            host_name: None,
            for_clients: Default::default(),
        };
        let slot = |number| Slot::new(number).unwrap();
        view.add_owner(target(1), &SlotSet::range(slot(0), slot(9)));
        view.add_owner(target(2), &SlotSet::range(slot(10), slot(10)));
        assert_eq!(view.owner(slot(9)), Some(&target(1)));
        assert_eq!(view.owner(slot(10)), Some(&target(2)));
        assert_eq!(view.owner(slot(11)), None);
    }
}
