//! Turns of commands on slots that are being moved.
//!
//! Such a command runs here only if its keys are here, which only the core of the slot knows. So the commands on an open slot take
//! turns, and core 0 keeps the queue:
//!
//! ```text
//!   client's core:  holds the command ──┐                          ┌─> runs or redirects it ──┐
//!   core 0:                             └─> its turn: EXISTS keys ─┘                          └─> next turn
//! ```
//!
//! Invariants:
//! - A turn ends in the flush that sends its command, so the next EXISTS comes after that command in the global order.
//! - MIGRATE deletes keys in a turn of its own. So no command removes a key between the check and the command that relies on it.
//! - No turn begins while a view is being spread: some cores may not know yet that the slot is open.
//! - A turn never waits for its client. A command that can't run at once, for example in a pause, takes another turn later.

mod on_core;

use std::collections::{BTreeMap, VecDeque};

use cluster::redirect::Presence;
use cluster::slots::Slot;
use engine::order::ShardId;

/// Work that runs in a turn, on a core of type `C`.
type Work<C> = Box<dyn FnOnce(&mut C, Presence) + Send>;

/// Request for a turn.
struct Turn<C> {
    slot: Slot,
    /// Core on which the work runs.
    core: ShardId,
    /// Keys whose presence the work depends on.
    keys: Vec<Box<[u8]>>,
    work: Work<C>,
}

/// The turns of one slot.
struct Queue<C> {
    is_taken: bool,
    waiting: VecDeque<Turn<C>>,
}

/// Turns that concern one core.
pub(super) struct OpenSlots<C> {
    /// On core 0: the slots with a running or a waiting turn.
    queues: BTreeMap<Slot, Queue<C>>,
    /// Turns that this core uses at the end of the tick.
    granted: Vec<(Turn<C>, Presence)>,
    /// During the turn of a command: its keys and their presence.
    presence: Option<(Vec<Box<[u8]>>, Presence)>,
}

impl<C> Default for OpenSlots<C> {
    fn default() -> Self {
        OpenSlots {
            queues: BTreeMap::new(),
            granted: Vec::new(),
            presence: None,
        }
    }
}

impl<C> OpenSlots<C> {
    pub(super) fn has_granted(&self) -> bool {
        !self.granted.is_empty()
    }

    /// Takes the presence of a command's keys, if it is that command's turn.
    pub(super) fn take_presence(&mut self, keys: &[Box<[u8]>]) -> Option<Presence> {
        let checked = self.presence.take().filter(|(checked, _)| checked == keys);
        checked.map(|(_, presence)| presence)
    }

    fn enqueue(&mut self, turn: Turn<C>) {
        let queue = self.queues.entry(turn.slot).or_insert_with(|| Queue {
            is_taken: false,
            waiting: VecDeque::new(),
        });
        queue.waiting.push_back(turn);
    }

    fn end_turn(&mut self, slot: Slot) {
        if let Some(queue) = self.queues.get_mut(&slot) {
            queue.is_taken = false;
        }
    }

    /// Begins the next turn of each slot that has no running one.
    fn begin_turns(&mut self) -> Vec<Turn<C>> {
        let mut turns = Vec::new();
        self.queues.retain(|_, queue| {
            if !queue.is_taken
                && let Some(turn) = queue.waiting.pop_front()
            {
                queue.is_taken = true;
                turns.push(turn);
            }
            queue.is_taken
        });
        turns
    }
}
