//! Methods of [`ServerCore`] for `open_slots.rs`, which has the state and its invariants.

use cluster::redirect::Presence;
use cluster::slots::Slot;
use engine::order::ShardId;
use engine::resp::elements::integer;
use engine::shard::DbIndex;
use runtime::net::ConnId;

use super::{Turn, Work};
use crate::core::ServerCore;
use crate::core::own_units::own_command;
use crate::sessions::Hold;

impl ServerCore {
    /// Finds out whether `keys` are here, and then runs the command that `conn` holds back.
    pub(in crate::cluster) fn find_presence(
        &mut self,
        conn: ConnId,
        slot: Slot,
        keys: Vec<Box<[u8]>>,
    ) {
        let checked = keys.clone();
        let work = move |core: &mut ServerCore, presence| {
            core.cluster().open_slots.presence = Some((checked, presence));
            core.release_at_once(conn, Hold::OpenSlot);
            core.cluster().open_slots.presence = None;
        };
        self.request_turn(slot, keys, Box::new(work));
    }

    /// Runs `work` in a turn of its own if `slot` is being moved, and at once otherwise.
    pub(crate) fn between_commands_on(
        &mut self,
        slot: Option<Slot>,
        work: impl FnOnce(&mut ServerCore) + Send + 'static,
    ) {
        let view = self.tasks.cluster.as_ref().map(|cluster| &cluster.view);
        let is_open = |slot: &Slot| {
            view.is_some_and(|view| {
                view.migrating.contains_key(slot) || view.importing.contains_key(slot)
            })
        };
        match slot.filter(is_open) {
            Some(slot) => self.request_turn(slot, Vec::new(), Box::new(|core, _| work(core))),
            None => work(self),
        }
    }

    fn request_turn(&mut self, slot: Slot, keys: Vec<Box<[u8]>>, work: Work<ServerCore>) {
        let core = self.me();
        let turn = Turn {
            slot,
            core,
            keys,
            work,
        };
        self.tell_one(ShardId(0), |core| {
            core.cluster().open_slots.enqueue(turn);
            core.grant_turns();
        });
    }

    /// On core 0: begins the turns that need not wait.
    pub(in crate::cluster) fn grant_turns(&mut self) {
        if self.cluster().spreading > 0 {
            return;
        }
        for turn in self.cluster().open_slots.begin_turns() {
            if turn.keys.is_empty() {
                self.grant(turn, Presence::All);
                continue;
            }
            let keys: Vec<&[u8]> = turn.keys.iter().map(|key| &**key).collect();
            let exists = own_command("exists", DbIndex(0), &keys);
            self.run_as_one(vec![exists], None, |core, replies| {
                let found = replies.and_then(|replies| integer(replies.first()?));
                let presence = match found.unwrap_or(0) as usize {
                    0 => Presence::Absent,
                    found if found < turn.keys.len() => Presence::Partial,
                    _ => Presence::All,
                };
                core.grant(turn, presence);
            });
        }
    }

    fn grant(&mut self, turn: Turn<ServerCore>, presence: Presence) {
        self.tell_one(turn.core, move |core| {
            core.cluster().open_slots.granted.push((turn, presence));
        });
    }

    /// Runs the work of the turns that this core was granted. Clients' commands can't run earlier in a tick, between messages.
    pub(in crate::cluster) fn use_turns(&mut self) {
        for (turn, presence) in std::mem::take(&mut self.cluster().open_slots.granted) {
            (turn.work)(self, presence);
            let slot = turn.slot;
            self.tell_one(ShardId(0), move |core| {
                core.cluster().open_slots.end_turn(slot);
                core.grant_turns();
            });
        }
    }
}
