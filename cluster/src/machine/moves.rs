//! Open slots through failovers.
//!
//! Each Darter announces its open slots to the others. An elected replica opens those of its predecessor, and the node at the
//! other end of a move continues it with the successor. So ASK finds each key, and an operator can finish the move.

use super::{Level, Machine, SlotChange};
use crate::nodes::{Node, NodeKey};
use crate::slots::{Direction, Move, Moves, Slot, SlotSet};
use data::ordered::OrderedMap;

impl Machine {
    /// Records the open slots that a node has announced.
    pub(super) fn take_moves(&mut self, sender: NodeKey, moves: &Moves) {
        // Messages on the two links to a node can overtake each other.
        if moves.version >= self.table[sender].moves.version {
            self.view_is_old |=
                self.me().primary() == Some(sender) && moves.all != self.table[sender].moves.all;
            self.table[sender].moves = moves.clone();
        }
    }

    /// Records a change of the primary's open slots. Valkey replicates these instead of announcing them.
    pub(super) fn note_move_of_primary(&mut self, slot: Slot, change: SlotChange) {
        let Some(primary) = self.me().primary() else {
            return;
        };
        let (moves, slots) = (
            &mut self.table[primary].moves.all,
            SlotSet::from_iter([slot]),
        );
        moves.retain_mut(|moved| {
            moved.slots = moved.slots.difference(&slots);
            !moved.slots.is_empty()
        });
        let (direction, peer) = match change {
            SlotChange::Migrating(peer) => (Direction::Migrating, peer),
            SlotChange::Importing(peer) => (Direction::Importing, peer),
            SlotChange::Stable | SlotChange::Node(_) => return,
        };
        match moves
            .iter_mut()
            .find(|moved| (moved.direction, moved.peer) == (direction, peer))
        {
            Some(moved) => moved.slots.extend([slot]),
            None => moves.push(Move {
                direction,
                peer,
                slots,
            }),
        }
    }

    /// Forgets what [`Machine::note_move_of_primary`] has recorded about nodes whose stream does not arrive any more.
    fn forget_replicated_moves(&mut self) {
        let primary = self.me().primary();
        let is_stale = |(key, node): &(NodeKey, &Node)| {
            !node.moves.all.is_empty() && node.contact.delays_elections && Some(*key) != primary
        };
        let stale: Vec<NodeKey> = self
            .table
            .others()
            .filter(is_stale)
            .map(|(key, _)| key)
            .collect();
        stale
            .into_iter()
            .for_each(|key| self.table[key].moves.all.clear());
    }

    /// Slots that a node moves in one direction.
    fn moved_by(&self, key: NodeKey, direction: Direction) -> SlotSet {
        let moves = match key {
            NodeKey::ME => &self.moves,
            _ => &self.table[key].moves,
        };
        let moves = moves.all.iter().filter(|it| it.direction == direction);
        moves.flat_map(|it| it.slots.iter()).collect()
    }

    /// Slots that this replica's primary is moving away, key by key or atomically.
    pub(super) fn leaving_slots(&self, primary: NodeKey) -> SlotSet {
        let mut slots = self.moved_by(primary, Direction::Migrating);
        if let Some(job) = self.job_of_primary()
            && job.source == self.table[primary].id
        {
            slots = slots.union(&job.slots);
        }
        slots.intersection(self.owners.slots_of(primary))
    }

    /// Slots in which a primary may have keys: its own, and those that it imports.
    pub(super) fn held_by(&self, key: NodeKey) -> SlotSet {
        let imported = self.moved_by(key, Direction::Importing);
        self.owners.slots_of(key).union(&imported)
    }

    /// True if a primary owns or imports slots, so that it needs a successor when it fails.
    pub(super) fn holds_data(&self, key: NodeKey) -> bool {
        self.owners.has_slots(key) || !self.moved_by(key, Direction::Importing).is_empty()
    }

    /// Opens the slots that the predecessor of this elected node had open.
    pub(super) fn inherit_moves(&mut self, predecessor: NodeKey) {
        let node = &self.table[predecessor];
        let mut moves = node.moves.all.clone();
        // Redis announces no moves, but a Darter at their other end does.
        if node.contact.delays_elections {
            for (_, other) in self.table.others() {
                let shared = other.moves.all.iter().filter(|it| it.peer == node.id);
                moves.extend(shared.map(|it| Move {
                    direction: it.direction.reversed(),
                    peer: other.id,
                    slots: it.slots.clone(),
                }));
            }
        }
        for moved in moves {
            let Some(peer) = self.table.find(&moved.peer) else {
                continue;
            };
            let (open, slots) = match moved.direction {
                Direction::Migrating => (&mut self.open.migrating, moved.slots),
                Direction::Importing => (
                    &mut self.open.importing,
                    moved.slots.difference(self.owners.slots_of(NodeKey::ME)),
                ),
            };
            open.extend(slots.iter().map(|slot| (slot, peer)));
        }
    }

    /// Records that `successor` has replaced the primaries among `losers` that have no slots left.
    pub(super) fn note_successor(&mut self, successor: NodeKey, losers: &[NodeKey]) {
        for loser in losers {
            let node = &self.table[successor];
            let is_related =
                node.predecessor == Some(*loser) || node.group == self.table[*loser].group;
            if is_related && !self.owners.has_slots(*loser) {
                self.table[*loser].successor = Some(successor);
            }
        }
    }

    /// Handles the election of a replica whose primary had no slots yet, but imported some. No claim shows such a failover.
    pub(super) fn note_importing_successor(&mut self, sender: NodeKey) {
        let node = &self.table[sender];
        let Some(former) = node
            .predecessor
            .filter(|key| self.table.get(*key).is_some())
        else {
            return;
        };
        let is_replaced = node.config_epoch > self.table[former].config_epoch
            && !self.owners.has_slots(former)
            && self.holds_data(sender);
        if !is_replaced {
            return;
        }
        self.table[sender].predecessor = None;
        self.table[former].successor = Some(sender);
        self.touch();
        if self.me().primary().unwrap_or(NodeKey::ME) == former && self.holds_data(former) {
            let line = format!(
                "{} imports the slots now: this node becomes its replica",
                self.label(sender)
            );
            self.log_about(sender, Level::Notice, line);
            self.follow(sender);
        }
    }

    /// Slots that `claimant` was moving to `target` when it was elected. Its election may have overtaken the end of the move.
    pub(super) fn still_moved_to(&self, claimant: NodeKey, target: NodeKey) -> SlotSet {
        let source = &self.table[claimant];
        let source = match source.predecessor.and_then(|key| self.table.get(key)) {
            Some(predecessor) if source.moves.all.is_empty() => predecessor,
            _ => source,
        };
        let id = self.table[target].id;
        let moves = source.moves.all.iter();
        let moves = moves.filter(|it| it.direction == Direction::Migrating && it.peer == id);
        moves.flat_map(|it| it.slots.iter()).collect()
    }

    /// The primary that has the data of a node now.
    fn current_primary(&self, mut key: NodeKey) -> NodeKey {
        // The limit ends circles, which outdated knowledge can contain.
        for _ in 0..self.table.len() {
            let node = &self.table[key];
            let successor = node.successor.filter(|_| !self.owners.has_slots(key));
            match node.primary().or(successor) {
                Some(next) if next != NodeKey::ME && self.table.get(next).is_some() => key = next,
                _ => break,
            }
        }
        key
    }

    /// Continues moves with the successors of their other ends, and announces changes of the open slots.
    pub(super) fn update_moves(&mut self) {
        self.forget_replicated_moves();
        let mut open = std::mem::take(&mut self.open);
        let mut grouped = OrderedMap::<_, SlotSet>::new();
        let mut list = |direction, slots: &mut OrderedMap<Slot, NodeKey>| {
            for (slot, peer) in slots {
                *peer = self.current_primary(*peer);
                let entry = grouped.entry((direction, self.table[*peer].id));
                entry.or_default().insert(*slot);
            }
        };
        list(Direction::Migrating, &mut open.migrating);
        list(Direction::Importing, &mut open.importing);
        self.open = open;
        let all = grouped.into_iter().map(|((direction, peer), slots)| Move {
            direction,
            peer,
            slots,
        });
        let all: Vec<Move> = all.collect();
        if all != self.moves.all {
            let version = self.moves.version + 1;
            self.moves = Moves { version, all };
            self.touch();
            self.announce_to(|node| !node.contact.delays_elections);
        }
    }
}
