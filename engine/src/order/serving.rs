//! Serves the clients that are blocked on a shard's keys. This happens whenever a unit of work has ended on the shard:
//! a command, a whole EXEC block, or a transaction that releases its locks.

use super::block::{Block, OpKind, ReplyTo};
use super::lock_table::{Candidates, Holder, LockKey, Scope};
use super::participant::Participant;
use super::stamp::ShardId;
use super::waits::REFUSED;
use crate::command::args::{Args, OwnedArgs};
use crate::command::execute::{Attempt, Positions, attempt, key_positions};
use crate::command::spec::{Command, Run};
use crate::command::table::{CommandId, table};
use crate::command::waits::{BlockingKind, Waits};
use crate::keyspace::key::Key;
use crate::shard::DbIndex;
use crate::shard::context::{Caller, ShardContext};
use crate::shard::waiting::{KeyName, Reservation, Turn, Waiter, WaiterId};
use crate::time::UnixMillis;
use crate::value::ValueRef;

/// A blocking command on a shard.
#[derive(Clone, Copy)]
pub(super) struct Asker {
    pub id: WaiterId,
    pub command: CommandId,
    pub db: DbIndex,
    pub caller: Caller,
}

/// A reply that is held back until all consequences of the command have happened.
///
/// Redis answers a command after serving the clients that it unblocked, and the clients that these unblocked in turn.
/// Serving may take several hops (a BLMOVE between shards). The reply waits for that, so that the next command of the
/// same client sees the result. This can't deadlock: the reply to a served client waits only for clients that were
/// still queued when the served command released its locks, and those are later in the global order.
pub(super) struct Held {
    to: ShardId,
    block: Block,
    until: Vec<WaiterId>,
}

/// Result of serving the clients at a key.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Look {
    /// No client is left that can be served now.
    Done,
    /// A key that is needed is locked. It has to be checked again after the next unit of work.
    Later,
}

/// The table row's description of how a command blocks; `None` if it never does.
pub(super) fn waits_of(command: CommandId) -> Option<&'static Waits> {
    match table().row(command).run {
        Run::Blocking(waits) => Some(waits),
        _ => None,
    }
}

/// The indices of the keys on which a command blocks.
pub(super) fn waited_keys(command: &Command, waits: &Waits, args: &Args<'_>) -> Positions {
    let mut keys = key_positions(command.keys, args);
    if waits.kind == BlockingKind::Move {
        keys.truncate(1);
    }
    keys
}

impl Participant {
    /// Serves the clients that are blocked on changed keys, and the clients that are unblocked by serving those.
    pub fn serve_touched(&mut self, now: UnixMillis) {
        let mut later = Vec::new();
        while self.shard.waiting.has_touched() {
            for name in self.shard.waiting.take_touched() {
                if self.serve_key(&name, now) == Look::Later {
                    later.push(name);
                }
            }
        }
        for name in later {
            self.shard.waiting.put_off(name);
        }
    }

    /// Runs a blocking command with all its keys on this shard. Returns true if it is answered, and false if the
    /// client is blocked now.
    pub(super) fn try_here(
        &mut self,
        asker: Asker,
        args: &Args<'_>,
        now: UnixMillis,
        out: &mut Vec<u8>,
    ) -> bool {
        let Some(waits) = waits_of(asker.command) else {
            unreachable!("only blocking commands are tried")
        };
        let row = table().row(asker.command);
        let mut context = ShardContext::new(&mut self.shard, asker.db, now, asker.caller);
        match attempt(&mut context, row, waits, args, |_| true, out) {
            Attempt::Answered => true,
            Attempt::Waits(words) => {
                self.wait(asker, words, true);
                false
            }
        }
    }

    /// Puts a blocked client into the queues of those of its keys that are on this shard.
    pub(super) fn wait(&mut self, asker: Asker, words: OwnedArgs, is_local: bool) {
        let Some(waits) = waits_of(asker.command) else {
            unreachable!("only blocking commands block")
        };
        let args = words.as_args();
        let mut keys = waited_keys(table().row(asker.command), waits, &args);
        keys.retain(|key| self.shard.owned_slots().holds(args.at(*key)));
        // A key that is named twice counts at its first place.
        keys.sort_unstable_by_key(|key| (args.at(*key), *key));
        keys.dedup_by_key(|key| args.at(*key));
        keys.sort_unstable();
        debug_assert!(!keys.is_empty(), "a command is blocked on at least one key");
        self.shard.waiting.add(Waiter {
            id: asker.id,
            command: asker.command,
            kind: waits.kind,
            ready: waits.ready,
            is_timed: (waits.is_timed)(&args),
            db: asker.db,
            caller: asker.caller,
            args: words,
            keys: keys.into_vec(),
            is_local,
            is_notified: false,
            reserved: Vec::new(),
            turn: Turn::Ahead,
            is_barred: false,
            since: (self.message_position(), self.shard.waiting.next_arrival()),
        });
    }

    /// Serves a client from the keys that are reserved for it, as its home core has decided. Leaves `out` empty if the
    /// client stays blocked, since a key may have expired in the meantime.
    pub(super) fn serve_reserved(&mut self, id: WaiterId, now: UnixMillis, out: &mut Vec<u8>) {
        let Some(waiter) = self.shard.waiting.get_mut(id) else {
            debug_assert!(false, "only blocked clients are served");
            return;
        };
        debug_assert!(
            !waiter.reserved.is_empty(),
            "a client is served with a reserved key"
        );
        waiter.is_notified = false;
        let reserved = std::mem::take(&mut waiter.reserved);
        self.attempt_at_reserved(id, &reserved, now, out);
        self.look_again(id, !out.is_empty());
        self.end(reserved.iter().map(|reservation| reservation.holder), now);
        // The client that pushed the elements has its reply already, and no other client could see the reserved key.
        self.notified.clear();
    }

    /// Runs a client's command on the first of its reserved keys that still has an element. The log position is that of
    /// the key.
    fn attempt_at_reserved(
        &mut self,
        id: WaiterId,
        reserved: &[Reservation],
        now: UnixMillis,
        out: &mut Vec<u8>,
    ) {
        let mut keys: Vec<usize> = reserved.iter().map(|reservation| reservation.key).collect();
        keys.sort_unstable();
        for open in keys {
            let Some(waiter) = self.shard.waiting.get(id).filter(|_| out.is_empty()) else {
                return;
            };
            let lock = self.lock_key(waiter.args.as_args().at(open));
            self.set_position_after(self.service_position(lock));
            self.attempt_for(id, |key| key == open, now, out);
        }
    }

    /// The home core ran the client's command again and found nothing. Serves the clients that are queued after it.
    pub(super) fn missed(&mut self, id: WaiterId, now: UnixMillis) {
        if let Some(waiter) = self.shard.waiting.get_mut(id) {
            waiter.is_notified = false;
            self.look_again(id, false);
        }
        self.serve_touched(now);
        self.hold_on(id, true);
    }

    /// All consequences of serving a client have happened.
    pub(super) fn settled(&mut self, id: WaiterId) {
        self.hold_on(id, true);
    }

    /// Holds back a block of replies until these clients are served, or can't be served.
    pub(super) fn hold(&mut self, to: ShardId, block: Block, until: Vec<WaiterId>) {
        debug_assert!(
            !until.is_empty(),
            "an answer is held back for a blocked client"
        );
        self.held.push(Held { to, block, until });
    }

    /// Makes the replies that wait for the client `id` wait for the clients that were notified since, too. With
    /// `is_settled` they no longer wait for `id` itself.
    fn hold_on(&mut self, id: WaiterId, is_settled: bool) {
        let notified = std::mem::take(&mut self.notified);
        for held in self.held.iter_mut().filter(|held| held.until.contains(&id)) {
            held.until.retain(|other| *other != id || !is_settled);
            held.until.extend(&notified);
        }
        let ready = self.held.extract_if(.., |held| held.until.is_empty());
        self.late.extend(ready.map(|held| (held.to, held.block)));
    }

    /// Removes a blocked client. Returns true if it was blocked here.
    pub(super) fn leave(&mut self, id: WaiterId, is_settled: bool, now: UnixMillis) -> bool {
        let waiter = match self.shard.waiting.get_mut(id) {
            Some(waiter) if waiter.turn != Turn::Ahead => {
                waiter.turn = Turn::Last;
                return false;
            }
            _ => self.shard.waiting.remove(id),
        };
        let Some(waiter) = waiter else {
            return false;
        };
        if waiter.is_notified {
            self.shard.waiting.touch_keys_of(&waiter);
        }
        self.end(
            waiter.reserved.iter().map(|reservation| reservation.holder),
            now,
        );
        self.hold_on(id, is_settled);
        true
    }

    /// Marks all keys of a client as changed, so that the clients queued after it are served. With `has_gone`, removes
    /// the client first.
    pub(super) fn look_again(&mut self, id: WaiterId, has_gone: bool) {
        let waiting = &mut self.shard.waiting;
        let waiter = match has_gone {
            true => waiting.remove(id),
            false => None,
        };
        let names: Vec<KeyName> = match (&waiter, waiting.get(id)) {
            (Some(waiter), _) => waiter.names(),
            (None, Some(waiter)) => waiter.names(),
            (None, None) => Vec::new(),
        };
        names
            .iter()
            .for_each(|name| waiting.touch(name.db, &name.key));
    }

    fn serve_key(&mut self, name: &KeyName, now: UnixMillis) -> Look {
        if self.locks.is_held(self.lock_key(&name.key)) {
            return Look::Later;
        }
        let now = self.time_of_service(name, now);
        // Only SWAPDB or a load brings a cold value to a key with blocked clients.
        if self.shard.fetch_blocking(name.db, &name.key, now).is_err() {
            return Look::Done;
        }
        if self.value_at(name, now).is_none() {
            self.delete_if_expired(name, now);
        }
        let mut from = 0;
        while let Some((arrival, id, key)) = self.next_ready(name, from, now) {
            from = arrival + 1;
            let Some(waiter) = self.shard.waiting.get(id) else {
                return Look::Done;
            };
            let kind = waiter.kind;
            if !waiter.is_local && kind.takes() {
                self.notify_home(id, key, kind, &name.key);
                return Look::Done;
            } else if !kind.needs_one_key() && self.needs_held_key(id, None) {
                return Look::Later;
            } else {
                self.set_position_after(self.service_position(self.lock_key(&name.key)));
                self.serve_here(id, &name.key, now);
            }
        }
        Look::Done
    }

    /// The time at which the clients at a key are served. `now` is that at which the unit of work began, and the key may have
    /// expired while it ran. The time 0 of a replay stays.
    pub(super) fn time_of_service(&self, name: &KeyName, now: UnixMillis) -> UnixMillis {
        let key = Key::new(&name.key, self.shard.seed());
        let entry = self.shard.database(name.db).get(key);
        match entry.is_some_and(|entry| entry.expiry().is_some()) && now != UnixMillis::default() {
            true => now.max((self.shard.wall_clock)()),
            false => now,
        }
    }

    /// Deletes an expired key, so that later commands of this tick, whose time is older, don't add elements to it.
    fn delete_if_expired(&mut self, name: &KeyName, now: UnixMillis) {
        let changes = self.shard.changes;
        ShardContext::new(&mut self.shard, name.db, now, Caller::default()).exists(&name.key);
        if self.shard.changes != changes {
            self.set_position_after(self.service_position(self.lock_key(&name.key)));
            self.shard.log.nothing();
            self.record(changes, name.db, &OwnedArgs::default().as_args());
        }
    }

    /// The first client in a key's queue that arrived at `from` or later and can be served by the key's current value.
    /// Returns its arrival number, its id, and the index of the key among its words.
    pub(super) fn next_ready(
        &self,
        name: &KeyName,
        mut from: u64,
        now: UnixMillis,
    ) -> Option<(u64, WaiterId, usize)> {
        let is_missing = self.value_at(name, now).is_none();
        loop {
            let (arrival, id) = self.shard.waiting.next_at(name, from, is_missing)?;
            if let Some(key) = self.ready_key(name, id, now) {
                return Some((arrival, id, key));
            }
            from = arrival + 1;
        }
    }

    /// The value of a key, unless it has expired.
    fn value_at(&self, name: &KeyName, now: UnixMillis) -> Option<ValueRef<'_>> {
        let key = Key::new(&name.key, self.shard.seed());
        let entry = self.shard.database(name.db).get(key)?;
        let is_alive = entry.expiry().is_none_or(|at| at > now);
        entry.hot_value().filter(|_| is_alive)
    }

    /// The index of the key `name` among the client's words, if the key's value can serve the client.
    fn ready_key(&self, name: &KeyName, id: WaiterId, now: UnixMillis) -> Option<usize> {
        let waiter = self.shard.waiting.get(id)?;
        let args = waiter.args.as_args();
        let mut keys = waiter.keys.iter().copied();
        let key = keys.find(|key| args.at(*key) == &*name.key)?;
        (waiter.ready)(&args, key, self.value_at(name, now), now).then_some(key)
    }

    /// True if a holder other than `holder` has locked or requested a key that the client's command needs. A command
    /// that changes several keys must have the same place in the order on all of them, so all have to be unlocked or
    /// locked by `holder`.
    pub(super) fn needs_held_key(&self, id: WaiterId, holder: Option<Holder>) -> bool {
        let Some(waiter) = self.shard.waiting.get(id) else {
            return false;
        };
        let args = waiter.args.as_args();
        let keys = key_positions(table().row(waiter.command).keys, &args);
        let mut locks = keys.iter().map(|key| self.lock_key(args.at(*key)));
        match holder {
            Some(holder) => !locks.all(|lock| self.locks.is_held_by(lock, holder)),
            None => !self.locks.is_free(&Scope::of(locks)),
        }
    }

    /// Reports to the client's home core that a key is ready. If the client needs only one key, this key is reserved
    /// for it.
    fn notify_home(&mut self, id: WaiterId, key: usize, kind: BlockingKind, name: &[u8]) {
        let holder = Holder(self.next_passing);
        let lock = self.lock_key(name);
        let place = self.service_position(lock);
        let Some(waiter) = self.shard.waiting.get_mut(id) else {
            return;
        };
        if kind.needs_one_key() {
            waiter.reserved.push(Reservation { key, holder });
            self.next_passing += 1;
            self.locks.reserve(holder, lock, place);
        }
        if waiter.is_distant() && !self.notified.contains(&id) {
            self.notified.push(id);
        }
        if !std::mem::replace(&mut waiter.is_notified, true) {
            let here = self.shard.owned_slots().me();
            let block = Block::of_answer(OpKind::Ready(here), ReplyTo::Waiter(id), Vec::new(), 0);
            self.late.push((id.home(), block));
        }
    }

    /// Serves a client on this shard after a change of the key `name`, if the values suffice. The log position is
    /// already set.
    ///
    /// A command that needs only one key uses this one alone: at its other changed keys, other clients may be queued
    /// ahead of it.
    pub(super) fn serve_here(&mut self, id: WaiterId, name: &[u8], now: UnixMillis) {
        let mut reply = Vec::new();
        let Some(waiter) = self.shard.waiting.get(id) else {
            return;
        };
        let (command, needs_one_key) = (waiter.command, waiter.kind.needs_one_key());
        let args = waiter.args.as_args();
        let open: Vec<usize> = key_positions(table().row(command).keys, &args)
            .into_iter()
            .filter(|key| !needs_one_key || args.at(*key) == name)
            .collect();
        debug_assert!(open.is_sorted());
        self.attempt_for(id, |key| open.binary_search(&key).is_ok(), now, &mut reply);
        if !reply.is_empty() {
            self.shard.waiting.remove(id);
            let kind = OpKind::TryBlocking {
                command,
                waiter: id,
            };
            let took = self.shard.meter.took();
            let block = Block::of_answer(kind, ReplyTo::Waiter(id), reply, took);
            self.late.push((id.home(), block));
        }
    }

    /// True if one of the keys for which `is_open` is true can serve a blocked client.
    fn is_ready_at(&self, id: WaiterId, is_open: impl Fn(usize) -> bool, now: UnixMillis) -> bool {
        let Some(waiter) = self.shard.waiting.get(id) else {
            return false;
        };
        let args = waiter.args.as_args();
        waiter.keys.iter().zip(waiter.names()).any(|(key, name)| {
            is_open(*key) && (waiter.ready)(&args, *key, self.value_at(&name, now), now)
        })
    }

    /// Runs a blocked client's command on those of its keys for which `is_open` is true. The client keeps its place in
    /// the queue if it stays blocked.
    fn attempt_for(
        &mut self,
        id: WaiterId,
        is_open: impl Fn(usize) -> bool,
        now: UnixMillis,
        out: &mut Vec<u8>,
    ) {
        if self.shard.waiting.get(id).is_some_and(|it| it.is_barred) {
            if self.is_ready_at(id, is_open, now) {
                out.extend_from_slice(REFUSED);
            }
            return;
        }
        let Some(waiter) = self.shard.waiting.get_mut(id) else {
            return;
        };
        let (command, db, caller) = (waiter.command, waiter.db, waiter.caller);
        let row = table().row(command);
        let Run::Blocking(waits) = row.run else {
            return;
        };
        let words = std::mem::take(&mut waiter.args);
        let changes = self.shard.changes;
        // The meter is still timing the command that unblocked this one.
        let began = self.shard.meter.now();
        let mut context = ShardContext::new(&mut self.shard, db, now, caller);
        let mut fetch = |at| {
            let (shard, args) = (context.shard(), words.as_args());
            shard.fetch_blocking(db, args.at(at), now)?;
            shard.fetch_pieces_blocking(row, db, &args, at)
        };
        match key_positions(row.keys, &words.as_args())
            .into_iter()
            .try_for_each(&mut fetch)
        {
            Ok(()) => drop(attempt(
                &mut context,
                row,
                waits,
                &words.as_args(),
                is_open,
                out,
            )),
            Err(error) => drop(super::core::answer_error(&error, out)),
        }
        self.record(changes, db, &words.as_args());
        let took = self.shard.meter.now().wrapping_sub(began);
        self.shard.meter.record(command, took);
        if let Some(waiter) = self.shard.waiting.get_mut(id) {
            waiter.args = words;
        }
    }

    /// Ends the unit of work of these holders: serves the clients that it unblocked, and only then grants the locks to
    /// others.
    pub(super) fn end(&mut self, holders: impl Iterator<Item = Holder>, now: UnixMillis) {
        let mut next = Candidates::default();
        holders.for_each(|holder| self.locks.withdraw(holder, &mut next));
        self.serve_touched(now);
        let notified = std::mem::take(&mut self.notified);
        let mut granted = Vec::new();
        self.locks.grant_among(next, &mut granted);
        let mut at = 0;
        while let Some(holder) = granted.get(at).copied() {
            at += 1;
            let (from, block, keeps) = self.run_parked(holder, now);
            if !keeps {
                let mut next = Candidates::default();
                self.locks.withdraw(holder, &mut next);
                self.serve_touched(now);
                self.locks.grant_among(next, &mut granted);
            }
            match std::mem::take(&mut self.notified) {
                notified if notified.is_empty() => self.late.push((from, block)),
                notified => self.hold(from, block, notified),
            }
        }
        self.notified = notified;
    }

    /// The lock of a key. It is the same in all databases, so MOVE and COPY need no special treatment.
    pub fn lock_key(&self, key: &[u8]) -> LockKey {
        LockKey(Key::new(key, self.shard.seed()).hash())
    }
}
