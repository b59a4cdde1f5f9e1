//! Owner of each slot, as this node knows it.
//!
//! Invariants:
//! - A slot has at most one owner, and the set of a node contains exactly the slots that it owns.
//! - Only slots with an owner can be unclaimed.

use super::{Slot, SlotSet};
use crate::nodes::NodeKey;
use data::ordered::OrderedMap;

/// Owner of each slot.
#[derive(Clone, Debug)]
pub struct Owners {
    by_slot: Vec<Option<NodeKey>>,
    sets: OrderedMap<NodeKey, SlotSet>,
    /// Number of slots that have an owner.
    assigned: usize,
    /// Slots whose owner no longer claims them, while no other node does.
    unclaimed: SlotSet,
    none: SlotSet,
}

impl Default for Owners {
    fn default() -> Self {
        Owners {
            by_slot: vec![None; usize::from(Slot::COUNT)],
            sets: OrderedMap::new(),
            assigned: 0,
            unclaimed: SlotSet::default(),
            none: SlotSet::default(),
        }
    }
}

impl Owners {
    /// Owner of a slot.
    pub fn owner(&self, slot: Slot) -> Option<NodeKey> {
        self.by_slot[slot.index()]
    }

    /// Slots of a node.
    pub fn slots_of(&self, node: NodeKey) -> &SlotSet {
        self.sets.get(&node).unwrap_or(&self.none)
    }

    /// True if the node owns a slot.
    pub fn has_slots(&self, node: NodeKey) -> bool {
        self.sets.contains_key(&node)
    }

    /// Number of nodes that own slots.
    pub fn len(&self) -> usize {
        self.sets.len()
    }

    /// True if no slot has an owner.
    pub fn is_empty(&self) -> bool {
        self.sets.is_empty()
    }

    /// Nodes that own slots, with their slots.
    pub fn iter(&self) -> impl Iterator<Item = (NodeKey, &SlotSet)> {
        self.sets.iter().map(|(node, slots)| (*node, slots))
    }

    /// Number of slots that have an owner.
    pub fn assigned(&self) -> usize {
        self.assigned
    }

    /// Gives slots to a node, which claims them.
    pub fn assign(&mut self, slots: &SlotSet, node: NodeKey) {
        if slots.is_empty() {
            return;
        }
        self.release(slots);
        self.mark(slots, Some(node));
        self.assigned += slots.len();
        self.sets.insert(node, self.slots_of(node).union(slots));
    }

    /// Takes slots from their owners.
    pub fn release(&mut self, slots: &SlotSet) {
        self.mark(slots, None);
        self.sets.retain(|_, owned| {
            *owned = owned.difference(slots);
            !owned.is_empty()
        });
        self.assigned = self.sets.values().map(SlotSet::len).sum();
        self.unclaimed = self.unclaimed.difference(slots);
    }

    /// Takes all slots from a node.
    pub fn release_all(&mut self, node: NodeKey) {
        if let Some(slots) = self.sets.get(&node).cloned() {
            self.release(&slots);
        }
    }

    /// Those of `slots` whose owners are not `keepers`, or that have none.
    pub fn apart_from(&self, slots: &SlotSet, keepers: impl Fn(NodeKey) -> bool) -> SlotSet {
        let kept = self.iter().filter(|(node, _)| keepers(*node));
        kept.fold(slots.clone(), |rest, (_, owned)| rest.difference(owned))
    }

    fn mark(&mut self, slots: &SlotSet, owner: Option<NodeKey>) {
        for (first, last) in slots.ranges() {
            self.by_slot[first.index()..=last.index()].fill(owner);
        }
    }

    /// Slots of a node that it still claims.
    pub fn claimed_by(&self, node: NodeKey) -> SlotSet {
        self.slots_of(node).difference(&self.unclaimed)
    }

    /// Slots that their owners no longer claim.
    pub fn unclaimed(&self) -> &SlotSet {
        &self.unclaimed
    }

    /// Records which slots their owner claims. Others keep it as their owner until another node claims them, so that clients
    /// are redirected instead of refused.
    pub fn set_claimed(&mut self, node: NodeKey, claimed: &SlotSet) {
        let Some(owned) = self.sets.get(&node) else {
            return;
        };
        let of_others = self.unclaimed.difference(owned);
        self.unclaimed = of_others.union(&owned.difference(claimed));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn slot(number: u16) -> Slot {
        Slot::new(number).unwrap()
    }

    #[test]
    fn a_slot_has_one_owner() {
        let mut owners = Owners::default();
        let (a, b) = (NodeKey(1), NodeKey(2));
        owners.assign(&SlotSet::from_iter([slot(5)]), a);
        owners.assign(&SlotSet::from_iter([slot(6)]), a);
        owners.assign(&SlotSet::from_iter([slot(5)]), b);
        assert_eq!(owners.owner(slot(5)), Some(b));
        assert_eq!(owners.slots_of(a), &SlotSet::range(slot(6), slot(6)));
        assert_eq!((owners.len(), owners.assigned()), (2, 2));
        owners.release_all(a);
        assert!(!owners.has_slots(a) && owners.owner(slot(6)).is_none());
    }

    #[test]
    fn an_unclaimed_slot_keeps_its_owner_until_it_is_assigned() {
        let mut owners = Owners::default();
        let (a, b) = (NodeKey(1), NodeKey(2));
        owners.assign(&SlotSet::range(slot(5), slot(7)), a);
        owners.set_claimed(a, &SlotSet::range(slot(5), slot(6)));
        assert!(owners.unclaimed().contains(slot(7)) && !owners.unclaimed().contains(slot(6)));
        assert_eq!(owners.owner(slot(7)), Some(a));
        assert_eq!(owners.claimed_by(a).len(), 2);
        owners.assign(&SlotSet::from_iter([slot(7)]), b);
        assert!(!owners.unclaimed().contains(slot(7)));
        owners.set_claimed(a, &SlotSet::default());
        owners.set_claimed(a, &SlotSet::all());
        assert!(!owners.unclaimed().contains(slot(5)));
    }
}
