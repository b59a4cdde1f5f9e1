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

use super::core_state::{CoreCluster, node};
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::core::own_units::own_command;
use crate::sessions::Hold;
use cluster::redirect::Presence;
use cluster::slots::Slot;
use engine::order::ShardId;
use engine::ordered::OrderedMap;
use engine::resp::elements::integer;
use engine::shard::DbIndex;
use runtime::net::ConnId;
use std::collections::VecDeque;

/// Work that runs in a turn.
type Work = Box<dyn FnOnce(&mut ServerCore, Presence) + Send>;

/// Request for a turn.
struct Turn {
    slot: Slot,
    /// Core on which the work runs.
    core: ShardId,
    /// Keys whose presence the work depends on.
    keys: Vec<Box<[u8]>>,
    work: Work,
}

/// The turns of one slot.
struct Queue {
    is_taken: bool,
    waiting: VecDeque<Turn>,
}

/// Turns that concern one core.
#[derive(Default)]
pub(super) struct OpenSlots {
    /// On core 0: the slots with a running or a waiting turn.
    queues: OrderedMap<Slot, Queue>,
    /// Turns that this core uses at the end of the tick.
    granted: Vec<(Turn, Presence)>,
    /// During the turn of a command: its keys and their presence.
    presence: Option<(Vec<Box<[u8]>>, Presence)>,
}

impl OpenSlots {
    pub(super) fn has_granted(&self) -> bool {
        !self.granted.is_empty()
    }

    /// Takes the presence of a command's keys, if it is that command's turn.
    pub(super) fn take_presence(&mut self, keys: &[Box<[u8]>]) -> Option<Presence> {
        let checked = self.presence.take().filter(|(checked, _)| checked == keys);
        checked.map(|(_, presence)| presence)
    }

    fn enqueue(&mut self, turn: Turn) {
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
    fn begin_turns(&mut self) -> Vec<Turn> {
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

impl CoreCluster {
    /// On core 0: begins the turns that need not wait.
    pub(super) fn grant_turns(&mut self, context: &mut CoreContext) {
        if self.spreading > 0 {
            return;
        }
        for turn in self.open_slots.begin_turns() {
            if turn.keys.is_empty() {
                grant_turn(context, turn, Presence::All);
                continue;
            }
            let keys: Vec<&[u8]> = turn.keys.iter().map(|key| &**key).collect();
            let exists = own_command("exists", DbIndex(0), &keys);
            context.run_as_one(vec![exists], None, |core, replies| {
                let found = replies.and_then(|replies| integer(replies.first()?));
                let presence = match found.unwrap_or(0) as usize {
                    0 => Presence::Absent,
                    found if found < turn.keys.len() => Presence::Partial,
                    _ => Presence::All,
                };
                grant_turn(&mut core.context, turn, presence);
            });
        }
    }
}

/// Finds out whether `keys` are here, and then runs the command that `conn` holds back.
pub(super) fn find_presence(
    context: &mut CoreContext,
    conn: ConnId,
    slot: Slot,
    keys: Vec<Box<[u8]>>,
) {
    let checked = keys.clone();
    let work = move |core: &mut ServerCore, presence| {
        node(&mut core.cluster).open_slots.presence = Some((checked, presence));
        core.release_at_once(conn, Hold::OpenSlot);
        node(&mut core.cluster).open_slots.presence = None;
    };
    request_turn(context, slot, keys, Box::new(work));
}

/// Runs `work` in a turn of its own if `slot` is being moved, and at once otherwise.
pub(crate) fn between_commands_on(
    core: &mut ServerCore,
    slot: Option<Slot>,
    work: impl FnOnce(&mut ServerCore) + Send + 'static,
) {
    let view = core.cluster.as_ref().map(|cluster| &cluster.view);
    let is_open = |slot: &Slot| view.is_some_and(|view| view.is_open(*slot));
    match slot.filter(is_open) {
        Some(slot) => request_turn(
            &mut core.context,
            slot,
            Vec::new(),
            Box::new(|core, _| work(core)),
        ),
        None => work(core),
    }
}

fn request_turn(context: &mut CoreContext, slot: Slot, keys: Vec<Box<[u8]>>, work: Work) {
    let core = context.me();
    let turn = Turn {
        slot,
        core,
        keys,
        work,
    };
    context.tell_one(ShardId(0), |core| {
        node(&mut core.cluster).open_slots.enqueue(turn);
        node(&mut core.cluster).grant_turns(&mut core.context);
    });
}

fn grant_turn(context: &mut CoreContext, turn: Turn, presence: Presence) {
    context.tell_one(turn.core, move |core| {
        node(&mut core.cluster)
            .open_slots
            .granted
            .push((turn, presence));
    });
}

/// Runs the work of the turns that this core was granted. Clients' commands can't run earlier in a tick, between messages.
pub(super) fn use_turns(core: &mut ServerCore) {
    for (turn, presence) in std::mem::take(&mut node(&mut core.cluster).open_slots.granted) {
        (turn.work)(core, presence);
        let slot = turn.slot;
        core.context.tell_one(ShardId(0), move |core| {
            node(&mut core.cluster).open_slots.end_turn(slot);
            node(&mut core.cluster).grant_turns(&mut core.context);
        });
    }
}
