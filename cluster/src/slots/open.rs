//! Slots that an operator moves by hand, with CLUSTER SETSLOT and MIGRATE.

use super::{Slot, SlotSet};
use crate::nodes::{NodeId, NodeKey};
use data::ordered::OrderedMap;

/// Direction in which a node moves slots.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Direction {
    /// To another node.
    Migrating,
    /// From another node.
    Importing,
}

impl Direction {
    /// Direction of the same move at its other end.
    pub fn reversed(self) -> Direction {
        match self {
            Direction::Migrating => Direction::Importing,
            Direction::Importing => Direction::Migrating,
        }
    }
}

/// Slots that are being moved between two nodes, as one of them sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Move {
    /// Direction.
    pub direction: Direction,
    /// The other node.
    pub peer: NodeId,
    /// The slots.
    pub slots: SlotSet,
}

/// Open slots of a node, as it announces them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Moves {
    /// Number of changes since the node's start.
    pub version: u64,
    /// The moves.
    pub all: Vec<Move>,
}

/// Open slots of this node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OpenSlots {
    /// Slots of this node whose keys are being moved to another node.
    pub migrating: OrderedMap<Slot, NodeKey>,
    /// Slots of other nodes whose keys are being moved to this node.
    pub importing: OrderedMap<Slot, NodeKey>,
}

impl OpenSlots {
    /// Closes a slot.
    pub fn close(&mut self, slot: Slot) {
        self.migrating.remove(&slot);
        self.importing.remove(&slot);
    }

    /// Closes all slots.
    pub fn close_all(&mut self) {
        self.migrating.clear();
        self.importing.clear();
    }

    /// Closes the slots that are moved to or from a node.
    pub fn forget(&mut self, node: NodeKey) {
        self.migrating.retain(|_, target| *target != node);
        self.importing.retain(|_, source| *source != node);
    }
}
