//! Blocked commands that move an element to a key of another shard (BLMOVE). Every core knows them, so a command that
//! writes to the source key also locks the target key.
//!
//! ```text
//!   block    found nothing ──> Link to all cores ──> all have answered ──> second try, under locks, then into the queue
//!   write    locks of its keys, and of the linked targets ──> its parts
//!              ──> Turn: which client is first? ──> that command's read, decide, apply ──> Turn .. ──> unlock
//! ```
//!
//! Invariants:
//! - Every core knows of a link before the linked command looks at its keys for the last time. So a later write to the
//!   source key locks the target key, too.
//! - No other command runs between a write and the commands that it unblocks, as all of them run under the write's
//!   locks.
//! - Shards serve clients one shard at a time, each until no client is ready there. Otherwise one shard could serve the
//!   first client at a key while another shard serves a command that changes this key, ahead of the second client.
//! - An outdated link costs unneeded locks, but never an element.
//!
//! Some writes lock no linked targets: those that don't name the key (SWAPDB, a script), and those of blocked clients
//! that are served on one shard (BLMOVE between lists of the same shard). Commands that they unblock run as
//! transactions of their own, see [`super::waits`].

use hashbrown::HashMap;

use super::block::{Block, OpKind, ReplyTo};
use super::core::Core;
use super::hops::TURN;
use super::lock_table::{Holder, LockKey};
use super::participant::Participant;
use super::plan::{Plan, placed_keys};
use super::serving::Asker;
use super::stamp::ShardId;
use super::transaction::{Stage, Transaction, Unit};
use crate::command::args::{Args, OwnedArgs};
use crate::command::execute::key_positions;
use crate::command::flags::Flags;
use crate::command::spec::Command;
use crate::command::table::{CommandId, table};
use crate::shard::DbIndex;
use crate::shard::context::Caller;
use crate::shard::waiting::{KeyName, Turn, WaiterId};
use crate::time::UnixMillis;

/// The shard and the lock of a key.
pub(super) type PlacedLock = (ShardId, LockKey);

/// A command that is blocked on its first key and will write to its second key.
struct Link {
    waiter: WaiterId,
    command: CommandId,
    db: DbIndex,
    caller: Caller,
    args: OwnedArgs,
    source: PlacedLock,
    target: PlacedLock,
}

/// The blocked commands that connect keys of different shards.
#[derive(Default)]
pub(super) struct Links {
    by_source: HashMap<LockKey, Vec<Link>, foldhash::fast::RandomState>,
}

/// The additional locks of a write, for the blocked commands that it may unblock.
#[derive(Default)]
pub(super) struct Linked {
    /// The locks of the written keys and of all linked targets.
    pub locks: Vec<PlacedLock>,
    /// Shards with changed source keys that were not yet asked for unblocked clients, in the order of the changes.
    pub sources: Vec<ShardId>,
}

impl Linked {
    pub(super) fn is_empty(&self) -> bool {
        self.sources.is_empty()
    }

    fn look_at(&mut self, shard: ShardId) {
        if !self.sources.contains(&shard) {
            self.sources.push(shard);
        }
    }
}

impl Links {
    /// True if no linked command is blocked. Writes check only this in the common case.
    #[inline]
    pub(super) fn is_empty(&self) -> bool {
        self.by_source.is_empty()
    }

    fn add(&mut self, link: Link) {
        debug_assert!(
            self.get(link.waiter).is_none(),
            "a waiter is announced once"
        );
        self.by_source.entry(link.source.1).or_default().push(link);
    }

    pub(super) fn remove(&mut self, waiter: WaiterId) {
        self.by_source.retain(|_, links| {
            links.retain(|link| link.waiter != waiter);
            !links.is_empty()
        });
    }

    fn get(&self, waiter: WaiterId) -> Option<&Link> {
        let mut links = self.by_source.values().flatten();
        links.find(|link| link.waiter == waiter)
    }

    /// Finds all keys that may change as a consequence of writing to `keys`: a write unblocks a command, which changes
    /// its target, which may unblock the next command.
    fn behind(&self, keys: Vec<PlacedLock>) -> Linked {
        let written = keys.len();
        let mut linked = Linked {
            locks: keys,
            sources: Vec::new(),
        };
        let mut at = 0;
        while let Some((shard, key)) = linked.locks.get(at).copied() {
            for link in self.by_source.get(&key).into_iter().flatten() {
                if at < written {
                    linked.look_at(shard);
                }
                if !linked.locks.contains(&link.target) {
                    linked.locks.push(link.target);
                }
            }
            at += 1;
        }
        linked
    }
}

impl Core {
    pub(super) fn placed_lock(&self, key: &[u8]) -> PlacedLock {
        (self.placement().of_key(key), self.participant.lock_key(key))
    }

    /// Adds the keys of a command to `keys`, if it writes.
    fn written(&self, row: &Command, args: &Args<'_>, keys: &mut Vec<PlacedLock>) {
        if row.flags.contains(Flags::WRITE) {
            let written = key_positions(row.keys, args).into_iter();
            keys.extend(written.map(|at| self.placed_lock(args.at(at))));
        }
    }

    /// True if a command may unblock another one that needs a lock on another shard.
    #[inline]
    pub(super) fn is_linked(&self, row: &Command, args: &Args<'_>) -> bool {
        let links = &self.participant.links;
        if links.is_empty() {
            return false;
        }
        let mut keys = Vec::new();
        self.written(row, args, &mut keys);
        keys.iter()
            .any(|(_, key)| links.by_source.contains_key(key))
    }

    /// Returns the additional locks that a transaction needs.
    pub(super) fn links_behind(&self, transaction: &Transaction) -> Linked {
        let links = &self.participant.links;
        let mut keys = Vec::new();
        if !links.is_empty() {
            for unit in &transaction.units {
                if let Some(row) = unit.row() {
                    self.written(row, &unit.args.as_args(), &mut keys);
                }
            }
        }
        links.behind(keys)
    }

    /// Serves the commands that a transaction has unblocked, one after the other, under its locks. Returns the
    /// transaction when none is left.
    pub(super) fn serve_linked(
        &mut self,
        mut transaction: Box<Transaction>,
    ) -> Option<Box<Transaction>> {
        let goes_on = match transaction.stage {
            Stage::Turns if transaction.ready.is_some() => self.serve_ready(&mut transaction),
            Stage::Turns => {
                transaction.linked.sources.remove(0);
                self.ask_who_is_ready(&mut transaction)
            }
            _ => self.reply_to_served(&mut transaction) && self.ask_who_is_ready(&mut transaction),
        };
        if goes_on {
            self.transactions.insert(transaction.id, transaction);
            return None;
        }
        transaction.units.truncate(transaction.own);
        Some(transaction)
    }

    /// Asks the next shard for the client to serve. Returns false if no shard is left.
    ///
    /// The request counts as a unit of the transaction. So the changes that the shard makes while it serves clients are
    /// logged after earlier units and before later ones.
    fn ask_who_is_ready(&mut self, transaction: &mut Transaction) -> bool {
        let Some(shard) = transaction.linked.sources.first().copied() else {
            return false;
        };
        let reply_to = ReplyTo::Transaction {
            id: transaction.id,
            unit: transaction.number(transaction.units.len()),
            part: TURN,
        };
        let turn = Unit::session(DbIndex(0), self.me());
        transaction.units.push(turn);
        self.requests.begin();
        let (kind, words) = (OpKind::ServeBlocked(transaction.id), std::iter::empty());
        let block = &mut self.requests[shard];
        block.push(kind, DbIndex(0), transaction.caller, reply_to, words);
        debug_assert_eq!(transaction.remaining, 0, "one turn after the other");
        transaction.remaining = 1;
        transaction.stage = Stage::Turns;
        true
    }

    /// Begins to serve the client that a shard has named. Its command changes the target key.
    fn serve_ready(&mut self, transaction: &mut Transaction) -> bool {
        let waiter = transaction.ready.take();
        let Some(link) = waiter.and_then(|waiter| self.participant.links.get(waiter)) else {
            return false;
        };
        debug_assert!(
            transaction.linked.locks.contains(&link.target),
            "a command is registered on all cores before it blocks"
        );
        let (shard, target) = link.target;
        if self.participant.links.by_source.contains_key(&target) {
            transaction.linked.look_at(shard);
        }
        let row = table().row(link.command);
        let plan = Plan::Steps(placed_keys(row, &link.args.as_args(), &self.placement));
        let shards = self.placement.shards();
        let mut unit = Unit::new(link.command, link.db, link.args.clone(), plan, shards);
        unit.caller = Some(link.caller);
        let index = transaction.units.len();
        transaction.serving = waiter;
        transaction.units.push(unit);
        transaction.stage = Stage::Running {
            next: index + 1,
            gathering: true,
        };
        self.requests.begin();
        self.send_gathers(transaction, index, None);
        true
    }

    /// Sends the reply to the client that was served. Returns false if the client stays blocked; the reply is empty
    /// then.
    fn reply_to_served(&mut self, transaction: &mut Transaction) -> bool {
        let (Some(waiter), Some(unit)) = (transaction.serving.take(), transaction.units.last())
        else {
            return true;
        };
        let Plan::Steps(keys) = &unit.plan else {
            return false;
        };
        let (kind, reply) = (OpKind::Served(waiter), unit.reply.as_slice());
        let (caller, words) = (transaction.caller, std::iter::once(reply));
        self.requests[keys[0].1].push(kind, unit.db, caller, ReplyTo::Nobody, words);
        unit.waits.is_none()
    }
}

impl Participant {
    /// Registers a command that is about to block on one key and needs another one.
    pub(super) fn learn(&mut self, asker: Asker, args: &Args<'_>) {
        let keys = key_positions(table().row(asker.command).keys, args);
        let placed = |at: usize| {
            let key = args.at(at);
            (self.shard.owned_slots().owner(key), self.lock_key(key))
        };
        if let [source, target] = keys[..] {
            let link = Link {
                waiter: asker.id,
                command: asker.command,
                db: asker.db,
                caller: asker.caller,
                args: OwnedArgs::copy(args),
                source: placed(source),
                target: placed(target),
            };
            self.links.add(link);
        }
    }

    /// Serves the clients that are blocked on keys that `holder` has changed. Stops at the first one that needs a key
    /// of another shard, and returns it. All changed keys are marked for another check, beginning with that client's
    /// key: in the next turn, and when the holder releases its locks.
    pub(super) fn turn(&mut self, holder: Holder, now: UnixMillis) -> Option<WaiterId> {
        let (mut looked_at, mut others, mut first) = (Vec::new(), Vec::new(), None);
        while first.is_none() && self.shard.waiting.has_touched() {
            for name in self.shard.waiting.take_touched() {
                if !self.locks.is_held_by(self.lock_key(&name.key), holder) {
                    others.push(name);
                    continue;
                }
                if first.is_none() {
                    first = self.serve_up_to_linked(&name, holder, now);
                    if first.is_some() {
                        self.shard.waiting.touch(name.db, &name.key);
                    }
                }
                looked_at.push(name);
            }
        }
        let waiting = &mut self.shard.waiting;
        let again = looked_at.iter();
        again.for_each(|name| waiting.touch(name.db, &name.key));
        others.into_iter().for_each(|name| waiting.put_off(name));
        first
    }

    fn serve_up_to_linked(
        &mut self,
        name: &KeyName,
        holder: Holder,
        now: UnixMillis,
    ) -> Option<WaiterId> {
        let (now, mut from) = (self.time_of_service(name, now), 0);
        self.shard.fetch_blocking(name.db, &name.key, now).ok()?;
        while let Some((arrival, id, _)) = self.next_ready(name, from, now) {
            from = arrival + 1;
            let waiter = self.shard.waiting.get_mut(id)?;
            if waiter.is_distant() {
                if waiter.is_notified {
                    return None;
                }
                if waiter.is_barred {
                    self.serve_here(id, &name.key, now);
                    continue;
                }
                waiter.turn = Turn::Begun;
                return Some(id);
            }
            // A client that waits on several shards needs a reservation, which is impossible while the key is locked.
            if !waiter.is_local && waiter.kind.takes() {
                return None;
            }
            if !waiter.kind.needs_one_key() && self.needs_held_key(id, Some(holder)) {
                return None;
            }
            self.serve_here(id, &name.key, now);
        }
        None
    }

    /// Ends the serving of a client by a transaction. `reply` is empty if the client stays blocked.
    pub(super) fn end_turn(&mut self, id: WaiterId, reply: Vec<u8>, now: UnixMillis) {
        let Some(waiter) = self.shard.waiting.get_mut(id) else {
            debug_assert!(false, "only blocked clients are served");
            return;
        };
        let (command, turn) = (waiter.command, std::mem::take(&mut waiter.turn));
        let (kind, reply) = match turn {
            _ if !reply.is_empty() => {
                self.look_again(id, true);
                let waiter = id;
                (OpKind::TryBlocking { command, waiter }, reply)
            }
            Turn::Last => {
                self.leave(id, true, now);
                let (waiter, is_settled) = (id, true);
                (OpKind::Leave { waiter, is_settled }, b":1\r\n".to_vec())
            }
            Turn::Ahead | Turn::Begun => return,
        };
        let block = Block::of_answer(kind, ReplyTo::Waiter(id), reply, 0);
        self.late.push((id.home(), block));
    }
}
