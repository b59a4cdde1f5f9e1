//! A transaction serves the clients that it has unblocked under its own locks, if one of them may need several shards. It
//! has their locks through [`super::links`].
//!
//! ```text
//!   writes on one shard    locks, commands, that shard's turn ──> unlock
//!   writes on several      locks, commands, each shard names its first changed key ──> turn of the earliest ──> ..
//!   a turn stops at a client that needs another shard ──> its read, decide, apply ──> next turn
//! ```
//!
//! Invariants:
//! - No other command runs between a write and the commands that it unblocks.
//! - One shard at a time has its turn, so keys serve their clients in the order of their changes on all shards.
//! - Whoever serves a client has requested the locks of all its keys, and removes it from all queues before the unlock.
//! - A key that has not changed is ready for no client. So the last shard with changed keys needs no other one, except
//!   for a move.

use std::sync::Arc;

use super::block::{Block, OpKind, ReplyTo};
use super::core::Core;
use super::hops::TURN;
use super::links::{PlacedLock, Set, filled_keys};
use super::lock_table::{Holder, LockKey};
use super::participant::Participant;
use super::plan::{Plan, placed_keys};
use super::serving::{Asker, waited_shards};
use super::stamp::ShardId;
use super::transaction::{Stage, Transaction, Unit};
use crate::command::args::OwnedArgs;
use crate::command::payload::Payload;
use crate::command::table::table;
use crate::command::waits::BlockingKind;
use crate::effect::log_form::EntryPosition;
use crate::shard::DbIndex;
use crate::shard::waiting::{KeyName, Turn, WaiterId};
use crate::time::UnixMillis;

/// Limit on the changed keys whose blocked clients a shard serves in one turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Extent {
    /// It only names its first changed key.
    Nothing,
    /// It serves at the keys that were changed by the commands up to this number.
    Until(u32),
    /// It serves at all changed keys, as no other shard has any.
    All,
}

/// A blocked client that has to be removed from the queues of these shards once it is served.
#[derive(Debug)]
struct Queued {
    id: WaiterId,
    shards: Vec<ShardId>,
}

/// A blocked command that the coordinator has to run.
#[derive(Debug)]
struct Due {
    asker: Asker,
    args: OwnedArgs,
}

/// A shard's turn: the request of the coordinator, and later the answer.
#[derive(Debug)]
pub struct ShardTurn {
    shard: ShardId,
    extent: Extent,
    /// See [`Linked::filled`].
    filled: Option<Arc<Set<LockKey>>>,
    /// See [`Linked::passed`].
    passed: Vec<WaiterId>,

    served: Vec<Queued>,
    /// The command at which the turn has stopped.
    due: Option<Due>,
    /// Number of the command that has changed the first of the remaining keys.
    next: Option<u32>,
}

/// A shard that may have changed keys with blocked clients.
struct Source {
    shard: ShardId,
    /// See [`ShardTurn::next`]. `None` before the shard has been asked.
    next: Option<u32>,
}

/// A client whose command is the transaction's last unit.
struct Serving {
    id: WaiterId,
    /// The shard whose turn has stopped at it.
    shard: ShardId,
}

/// A transaction's state for the blocked commands that it may unblock.
#[derive(Default)]
pub(super) struct Linked {
    /// The locks of the written keys, and of all keys of those commands.
    pub locks: Vec<PlacedLock>,
    /// The keys for whose clients all locks are held. `None` stands for all keys in a turn.
    filled: Option<Arc<Set<LockKey>>>,
    sources: Vec<Source>,
    answers: Vec<ShardTurn>,
    serving: Option<Serving>,
    /// Clients whose commands have found nothing although a key seemed ready.
    passed: Vec<WaiterId>,
}

impl Linked {
    pub(super) fn of(locks: Vec<PlacedLock>, filled: Option<Set<LockKey>>) -> Linked {
        Linked {
            locks,
            filled: filled.map(Arc::new),
            ..Linked::default()
        }
    }

    /// True if no shard is left to take a turn.
    pub(super) fn is_empty(&self) -> bool {
        self.sources.is_empty()
    }

    /// True if the locks include those of linked keys.
    pub(super) fn has_links(&self) -> bool {
        self.filled.is_some()
    }

    /// Lets these shards take turns.
    pub(super) fn look_at(&mut self, shards: impl Iterator<Item = ShardId>) {
        shards.for_each(|shard| self.add_source(shard, None));
    }

    fn add_source(&mut self, shard: ShardId, next: Option<u32>) {
        if self.sources.iter().all(|source| source.shard != shard) {
            self.sources.push(Source { shard, next });
        }
    }

    /// Keeps the answer of a shard until the hop is complete.
    pub(super) fn take_answer(&mut self, payload: Payload) {
        if let Payload::Turn(turn) = payload {
            self.answers.push(*turn);
        }
    }

    /// The turn of `shard` in the next hop, if it has one.
    fn extent_of(&self, shard: ShardId) -> Option<Extent> {
        let own = self.sources.iter().find(|source| source.shard == shard)?;
        let first = self.sources.iter().min_by_key(|source| source.next)?;
        match own.next {
            _ if self.sources.len() == 1 => Some(Extent::All),
            None => Some(Extent::Nothing),
            Some(command) => (first.shard == shard).then_some(Extent::Until(command)),
        }
    }
}

impl Transaction {
    /// Begins a hop of turns. It counts as a unit, so its changes are logged after earlier units and before later ones.
    pub(super) fn begin_turns(&mut self, here: ShardId) {
        self.units.push(Unit::session(DbIndex(0), here));
        self.stage = Stage::Turns;
    }

    /// True if it has locks only for the sake of blocked clients. Then its commands and the first turns travel with the
    /// requests for the locks, unless keys are watched.
    pub(super) fn locks_only_for_turns(&self, clock: fn() -> UnixMillis) -> bool {
        !self.linked.is_empty()
            && !self.units.iter().any(|unit| unit.plan.has_hops())
            && !self.may_outlast_its_elements(clock())
    }
}

impl Core {
    /// Continues to serve the commands that a transaction has unblocked. Returns the transaction when none is left, unless
    /// that completes its release.
    pub(super) fn serve_linked(
        &mut self,
        mut transaction: Box<Transaction>,
    ) -> Option<Box<Transaction>> {
        self.reply_to_served(&mut transaction);
        for turn in std::mem::take(&mut transaction.linked.answers) {
            self.take_turn(&mut transaction, turn);
        }
        if transaction.linked.is_empty() {
            transaction.units.truncate(transaction.own);
            if !transaction.is_exclusive {
                return Some(transaction);
            }
            self.unlock(transaction, true);
            return None;
        }
        if transaction.linked.serving.is_none() {
            transaction.begin_turns(self.me());
            self.requests.begin();
            for shard in transaction.locked.clone() {
                self.send_turn(&mut transaction, shard);
            }
        }
        debug_assert!(transaction.remaining > 0, "a shard with a turn is locked");
        self.transactions.insert(transaction.id, transaction);
        None
    }

    /// As [`Core::unlock`], for a script or another exclusive transaction. It serves the clients that it has unblocked first.
    pub(super) fn serve_and_unlock(&mut self, mut transaction: Box<Transaction>, settles: bool) {
        let has_locks = transaction.holds_all() || transaction.linked.has_links();
        if !transaction.meets_waiters || !has_locks || transaction.ran == 0 {
            return self.unlock(transaction, settles);
        }
        transaction
            .linked
            .look_at(transaction.locked.iter().copied());
        transaction.own = 0;
        self.serve_linked(transaction);
    }

    /// Sends `shard` its turn of this hop, if it has one.
    pub(super) fn send_turn(&mut self, transaction: &mut Transaction, shard: ShardId) {
        let Some(extent) = transaction.linked.extent_of(shard) else {
            return;
        };
        let reply_to = ReplyTo::Transaction {
            id: transaction.id,
            unit: transaction.number(transaction.units.len() - 1),
            part: TURN,
        };
        let (kind, words) = (OpKind::ServeBlocked(transaction.id), std::iter::empty());
        let block = &mut self.requests[shard];
        block.push(kind, DbIndex(0), transaction.caller, reply_to, words);
        block.attach(Payload::Turn(Box::new(ShardTurn {
            shard,
            extent,
            filled: transaction.linked.filled.clone(),
            passed: transaction.linked.passed.clone(),
            served: Vec::new(),
            due: None,
            next: None,
        })));
        transaction.remaining += 1;
    }

    fn take_turn(&mut self, transaction: &mut Transaction, turn: ShardTurn) {
        for queued in turn.served {
            self.dequeue(queued, turn.shard);
        }
        transaction.linked.sources.retain_mut(|source| {
            if source.shard == turn.shard {
                source.next = turn.next;
            }
            source.shard != turn.shard || turn.next.is_some()
        });
        if let Some(due) = turn.due {
            self.run_due(transaction, due, turn.shard);
        }
    }

    /// Removes a client from the queues of all shards but the one that has served it.
    fn dequeue(&mut self, mut queued: Queued, served_by: ShardId) {
        queued.shards.retain(|shard| *shard != served_by);
        self.send_to_shards(&queued.shards, OpKind::Leave(queued.id), ReplyTo::Nobody);
    }

    /// Begins the command at which the turn of `shard` has stopped.
    fn run_due(&mut self, transaction: &mut Transaction, due: Due, shard: ShardId) {
        let (Due { asker, args }, index) = (due, transaction.units.len());
        let row = table().row(asker.command);
        for target in filled_keys(row, &args.as_args()) {
            let owner = self.placement.of_key(args.as_args().at(target));
            let number = transaction.number(index);
            transaction.linked.add_source(owner, Some(number));
        }
        let plan = Plan::Steps(placed_keys(row, &args.as_args(), &self.placement));
        let mut unit = Unit::new(asker.command, asker.db, args, plan, self.placement.shards());
        unit.caller = Some(asker.caller);
        transaction.units.push(unit);
        let id = asker.id;
        transaction.linked.serving = Some(Serving { id, shard });
        transaction.stage = Stage::Running {
            next: index + 1,
            gathering: true,
        };
        self.requests.begin();
        self.send_gathers(transaction, index, None);
    }

    /// Sends the reply of the command that has just run for a blocked client. It is empty if the client stays blocked.
    fn reply_to_served(&mut self, transaction: &mut Transaction) {
        let serving = transaction.linked.serving.take();
        let (Some(Serving { id, shard }), Some(unit)) = (serving, transaction.units.last_mut())
        else {
            return;
        };
        let (kind, reply) = (OpKind::Served(id), std::mem::take(&mut unit.reply));
        let (caller, words) = (transaction.caller, std::iter::once(reply.as_slice()));
        self.requests[shard].push(kind, unit.db, caller, ReplyTo::Nobody, words);
        match unit.command.filter(|_| !reply.is_empty()) {
            Some(command) => {
                let shards = waited_shards(command, &unit.args.as_args(), &self.placement);
                self.dequeue(Queued { id, shards }, shard);
            }
            None => transaction.linked.passed.push(id),
        }
    }
}

impl Participant {
    /// Serves clients at the keys that `holder` has changed, as far as `turn` allows, and notes the result there.
    pub(super) fn turn(&mut self, holder: Holder, turn: &mut ShardTurn, now: UnixMillis) {
        // The holder's own commands have ended, so its writes stay.
        self.end_script(holder, true);
        // Under all locks a snapshot may just have begun, which lacks what follows. All shards take such a turn.
        if turn.filled.is_none()
            && let Some(place) = self.locks.step_behind(holder)
            && let EntryPosition::Within(_, command) = self.shard.log.position
        {
            self.shard.log.position = EntryPosition::Within(place, command);
        }
        let mut at = 0;
        while let Some(touched) = self.shard.waiting.touched(at) {
            let lock = self.lock_key(&touched.name.key);
            if turn
                .filled
                .as_ref()
                .is_some_and(|filled| !filled.contains(&lock))
            {
                at += 1;
                continue;
            }
            debug_assert!(self.locks.is_held_by(lock, holder), "a turn has its locks");
            let (name, command) = (touched.name.clone(), touched.command);
            if turn.extent == Extent::Nothing {
                // A client that is served at another key must not find an expired element here.
                self.prepare_key(&name, now);
                turn.next.get_or_insert(command);
                at += 1;
                continue;
            }
            let is_later = matches!(turn.extent, Extent::Until(last) if command > last);
            if !is_later {
                turn.due = self.serve_in_turn(&name, turn, now);
            }
            if is_later || turn.due.is_some() {
                turn.next = Some(command);
                return;
            }
            self.shard.waiting.check_off(at);
        }
    }

    /// Serves the clients at a key up to the first one that needs another shard, and returns its command.
    fn serve_in_turn(
        &mut self,
        name: &KeyName,
        turn: &mut ShardTurn,
        now: UnixMillis,
    ) -> Option<Due> {
        let (now, mut from) = (self.prepare_key(name, now)?, 0);
        while let Some(id) = self.next_ready(name, &mut from, now) {
            if turn.passed.contains(&id) {
                continue;
            }
            let waiter = self.shard.waiting.get_mut(id)?;
            let needs_others = turn.extent != Extent::All || waiter.kind == BlockingKind::Move;
            if needs_others && !waiter.is_local && !waiter.is_barred {
                waiter.turn = Turn::Begun;
                let asker = Asker {
                    id,
                    command: waiter.command,
                    db: waiter.db,
                    caller: waiter.caller,
                };
                let args = waiter.args.clone();
                return Some(Due { asker, args });
            }
            if let Some(served) = self.serve_here(id, now).filter(|served| !served.is_local) {
                let placement = self.shard.owned_slots().placement();
                let shards = waited_shards(served.command, &served.args.as_args(), placement);
                turn.served.push(Queued { id, shards });
            }
        }
        None
    }

    /// Ends the serving of a client by a coordinator. `reply` is empty if the client stays blocked.
    pub(super) fn end_turn(&mut self, id: WaiterId, reply: Vec<u8>) {
        let Some(waiter) = self.shard.waiting.get_mut(id) else {
            debug_assert!(false, "only blocked clients are served");
            return;
        };
        let (kind, reply) = match std::mem::take(&mut waiter.turn) {
            _ if !reply.is_empty() => (OpKind::Served(id), reply),
            Turn::Last => (OpKind::Leave(id), b":1\r\n".to_vec()),
            Turn::Ahead | Turn::Begun => return,
        };
        self.leave(id);
        let block = Block::of_answer(kind, ReplyTo::Waiter(id), reply, 0);
        self.late.push((id.home(), block));
    }
}
