//! Scripts on one shard that meet a cold value. Their keys are unknown, so to wait in the order they would have to lock the whole
//! shard. Instead a script is undone, and its core submits it again when the value is in memory. Its client sends nothing meanwhile.
//!
//! Invariant: the values that a script has met stay in memory until its last run. So each run gets further.

use super::{Lack, Needs, Unavailable, Urgency, Waiter, fail, keys_of};
use crate::key::slot::Slot;
use crate::keyspace::Key;
use crate::order::ShardId;
use crate::order::block::{Block, Client, Op, ReplyTo};
use crate::order::core::Core;
use crate::order::lock_table::LockKey;
use crate::order::participant::Participant;
use crate::resp::args::Args;

/// Answer of a script that is to be submitted again. The number of its shard follows, in 2 bytes.
pub(in crate::order) const READ_FIRST: u8 = b'?';
/// Answer of a script that is to run under all locks, where it can wait for each value.
pub(in crate::order) const MANY_VALUES: &[u8] = b"?";
/// Number of times that a script is undone. The work of all runs grows with the square.
const MOST_REPEATS: u32 = 16;

/// The core of a script's client, and the client.
pub(super) type ScriptId = (ShardId, Client);

/// Data that was missing when a script stopped. Its next run may need other data.
#[derive(Default)]
pub(in crate::order) struct Missed {
    /// Cold values.
    values: Vec<(Box<[u8]>, Lack)>,
    /// True if it may unblock a client that needs the locks of other shards.
    pub is_linked: bool,
    /// True if a command has to be refused, which only a run under all locks can do.
    is_excessive: bool,
}

impl Missed {
    pub(in crate::order) fn of(needs: &Needs, args: &Args<'_>) -> Missed {
        Missed {
            is_linked: false,
            is_excessive: needs.iter().any(|need| need.urgency == Urgency::Excessive),
            values: needs
                .iter()
                .map(|need| (args.at(need.at).into(), need.lack.clone()))
                .collect(),
        }
    }

    pub(in crate::order) fn is_empty(&self) -> bool {
        self.values.is_empty() && !self.is_linked
    }
}

/// A script that was undone.
#[derive(Default)]
pub(super) struct Repeated {
    /// Its operation, until its values have arrived.
    block: Block,
    missing: usize,
    has_failed: bool,
    repeats: u32,
    /// Slot of the first value that it has missed.
    slot: Option<Slot>,
    pins: Vec<LockKey>,
}

fn id_of(from: ShardId, op: &Op) -> ScriptId {
    (from, client_of(op))
}

fn client_of(op: &Op) -> Client {
    let ReplyTo::Client(client) = op.reply_to else {
        unreachable!("a script on one shard answers a client")
    };
    client
}

impl Participant {
    /// Fetches the values that a script has missed, and the short ones among those that it declares. `block` has its operation.
    pub(in crate::order) fn fetch_for_script(
        &mut self,
        from: ShardId,
        mut block: Block,
        Missed {
            mut values,
            is_linked,
            is_excessive,
        }: Missed,
    ) {
        let (op, id) = (&block.ops[0], id_of(from, &block.ops[0]));
        let mut script = self.cold.scripts.remove(&id).unwrap_or_default();
        if script.repeats == MOST_REPEATS || is_linked || is_excessive {
            self.cold.unpin(script.pins);
            block.replies.extend_from_slice(MANY_VALUES);
            block.set_answer(0, 0);
            return self.late.push((from, block));
        }
        let args = block.args(op);
        for key in keys_of(op, &args).into_iter().map(|at| args.at(at)) {
            let cold = self
                .shard
                .database(op.db)
                .get(Key::new(key, self.shard.seed()))
                .and_then(|entry| entry.cold());
            values.extend(
                cold.filter(|cold| !cold.extent.is_long())
                    .map(|cold| (key.into(), Lack::Value(cold.extent))),
            );
        }
        (script.missing, script.repeats, script.block) = (values.len(), script.repeats + 1, block);
        for (key, lack) in values {
            script.slot.get_or_insert_with(|| Slot::of(&key));
            self.cold.pin(self.lock_key(&key), &mut script.pins);
            self.await_return(Waiter::Script(id), &key, lack);
        }
        self.cold.scripts.insert(id, script);
    }

    /// Counts a fetch that has ended, and answers the script after the last one.
    pub(super) fn count_for_script(&mut self, id: ScriptId, has_failed: bool) {
        let script = self
            .cold
            .scripts
            .get_mut(&id)
            .expect("a script waits until its last fetch has ended");
        (script.missing, script.has_failed) = (script.missing - 1, script.has_failed || has_failed);
        if script.missing > 0 {
            return;
        }
        let mut block = std::mem::take(&mut script.block);
        if script.has_failed {
            self.unpin_script(id.0, &block.ops[0]);
            fail(&mut block, 0, Unavailable::Unreadable);
        } else {
            block.replies.push(READ_FIRST);
            block
                .replies
                .extend_from_slice(&self.shard.owned_slots().me().0.to_le_bytes());
            block.set_answer(0, 0);
        }
        self.late.push((id.0, block));
    }

    /// Lets the values of a script leave again, unless it waits for further ones.
    pub(in crate::order) fn unpin_script(&mut self, from: ShardId, op: &Op) {
        if !self.cold.scripts.is_empty()
            && self
                .cold
                .scripts
                .get(&id_of(from, op))
                .is_some_and(|script| script.missing == 0)
            && let Some(script) = self.cold.scripts.remove(&id_of(from, op))
        {
            self.cold.unpin(script.pins);
        }
    }
}

impl Core {
    /// True if a script of this core's clients has got its values, and waits for [`Core::repeat_scripts`].
    pub fn has_scripts_to_repeat(&self) -> bool {
        !self.repeats.is_empty()
    }

    /// The slots of the scripts that this shard has undone for cold values, and that will run again.
    pub fn slots_of_waiting_scripts(&self) -> impl Iterator<Item = Slot> {
        self.participant
            .cold
            .scripts
            .values()
            .filter_map(|script| script.slot)
    }

    /// Drops the scripts that wait to be repeated although their client is gone. Returns each one's shard, which has to call
    /// [`Core::forget_script`], and its client.
    pub fn drop_repeats(&mut self, is_gone: impl Fn(Client) -> bool) -> Vec<(ShardId, Client)> {
        let client_of = |block: &Block| client_of(&block.ops[0]);
        self.repeats
            .extract_if(.., |(_, block)| is_gone(client_of(block)))
            .map(|(shard, block)| (shard, client_of(&block)))
            .collect()
    }

    /// Lets the values leave again that this shard keeps for a dropped script of a client of core `from`.
    pub fn forget_script(&mut self, from: ShardId, client: Client) {
        let cold = &mut self.participant.cold;
        if let Some(script) = cold.scripts.remove(&(from, client)) {
            cold.unpin(script.pins);
        }
    }

    /// Submits the scripts again whose values have arrived. They get new positions, so whatever closes a gate has to wait for their end.
    pub fn repeat_scripts(&mut self) {
        for (shard, block) in self.repeats.drain(..) {
            let op = &block.ops[0];
            self.requests.begin();
            self.requests[shard].push_args(op.kind, op.db, op.caller, op.reply_to, &block.args(op));
        }
    }
}
