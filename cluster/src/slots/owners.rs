//! Owner of each slot, as this node knows it.
//!
//! Invariants:
//! - A slot has at most one owner, and the set of a node contains exactly the slots that it owns.
//! - Only slots with an owner can be unclaimed.

use std::collections::BTreeMap;

use super::{Slot, SlotSet};
use crate::nodes::NodeKey;

/// Owner of each slot.
#[derive(Clone, Debug)]
pub struct Owners {
    by_slot: Vec<Option<NodeKey>>,
    sets: BTreeMap<NodeKey, SlotSet>,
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
            sets: BTreeMap::new(),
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

    /// Makes `node` the owner of a slot, instead of another one if there is any.
    pub fn assign(&mut self, slot: Slot, node: NodeKey) {
        if self.owner(slot) != Some(node) {
            self.release(slot);
            self.by_slot[slot.index()] = Some(node);
            self.assigned += 1;
            self.sets.entry(node).or_default().insert(slot);
        }
        self.unclaimed.remove(slot);
    }

    /// Removes the owner of a slot.
    pub fn release(&mut self, slot: Slot) -> Option<NodeKey> {
        let owner = self.by_slot[slot.index()].take()?;
        self.assigned -= 1;
        if let Some(set) = self.sets.get_mut(&owner) {
            set.remove(slot);
            if set.is_empty() {
                self.sets.remove(&owner);
            }
        }
        self.unclaimed.remove(slot);
        Some(owner)
    }

    /// Removes a node from all its slots.
    pub fn release_all(&mut self, node: NodeKey) {
        for slot in self.slots_of(node).clone().iter() {
            self.release(slot);
        }
    }

    /// Slots of a node that it still claims.
    pub fn claimed_by(&self, node: NodeKey) -> SlotSet {
        self.slots_of(node).difference(&self.unclaimed)
    }

    /// True if the owner no longer claims the slot.
    pub fn is_unclaimed(&self, slot: Slot) -> bool {
        self.unclaimed.contains(slot)
    }

    /// Records which slots their owner claims. Others keep it as their owner until another node claims them, so that clients
    /// are redirected instead of refused.
    pub fn set_claimed(&mut self, node: NodeKey, claimed: &SlotSet) {
        let Some(owned) = self.sets.get(&node) else {
            return;
        };
        self.unclaimed = self.unclaimed.difference(owned);
        self.unclaimed.extend(owned.difference(claimed).iter());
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
        owners.assign(slot(5), a);
        owners.assign(slot(6), a);
        owners.assign(slot(5), b);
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
        (5..8).for_each(|number| owners.assign(slot(number), a));
        owners.set_claimed(a, &SlotSet::range(slot(5), slot(6)));
        assert!(owners.is_unclaimed(slot(7)) && !owners.is_unclaimed(slot(6)));
        assert_eq!(owners.owner(slot(7)), Some(a));
        assert_eq!(owners.claimed_by(a).len(), 2);
        owners.assign(slot(7), b);
        assert!(!owners.is_unclaimed(slot(7)));
        owners.set_claimed(a, &SlotSet::default());
        owners.set_claimed(a, &SlotSet::all());
        assert!(!owners.is_unclaimed(slot(5)));
    }
}
