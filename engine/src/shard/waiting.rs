//! The queues of clients that are blocked on keys of this shard, and the keys that have changed since the queues were
//! last checked.
//!
//! ```text
//!   queues    (db, key) -> arrival -> waiter        in order of arrival
//!   waiters   waiter -> its command, its keys here
//!   touched   (db, key) ..                          changed; checked when the unit of work has ended
//! ```
//!
//! Invariants:
//! - A waiter has one arrival number, under which it is in the queue of each of its keys here. There are no empty
//!   queues.
//! - The queue of a touched key is marked as touched, unless it was removed since.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::hash::{Hash, Hasher};

use crate::time::UnixMillis;
use hashbrown::{Equivalent, HashMap};

use super::caller::Caller;
use crate::command::args::{Args, OwnedArgs};
use crate::command::blocking_kind::BlockingKind;
use crate::command::id::CommandId;
use crate::effect::log_form::EntryPosition;
use crate::effect::log_position::LogPosition;
use crate::key::placement::ShardId;
use crate::keyspace::DbIndex;
use crate::value::ValueRef;

/// The id of a blocked command. The top 16 bits are the number of its home core, which owns the client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct WaiterId(pub u64);

impl WaiterId {
    /// The home core.
    pub fn home(self) -> ShardId {
        ShardId((self.0 >> 48) as u16)
    }
}

/// Offset added to [`Touched::command`] for a key that an unblocked client writes, as BLMOVE does. It sorts that key
/// after all keys that the transaction itself has written, on any shard.
const GENERATION: u32 = 1 << 24;

/// A key that has changed.
pub struct Touched {
    /// The key.
    pub name: KeyName,
    /// Number of the command that has changed it first, within its transaction.
    pub command: u32,
}

impl Touched {
    fn at(name: &KeyName, position: EntryPosition) -> Touched {
        let command = match position {
            EntryPosition::Unit(_, command) | EntryPosition::Within(_, command) => command,
            EntryPosition::Behind(_, rank) => rank.saturating_add(GENERATION),
            EntryPosition::Unknown => 0,
        };
        let name = name.clone();
        Touched { name, command }
    }
}

/// Indicates whether a transaction is serving a blocked client under its own locks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Turn {
    /// No transaction does.
    #[default]
    Ahead,
    /// A transaction does.
    Begun,
    /// A transaction does, and the client has to be unblocked if that fails.
    Last,
}

/// A command that is blocked on keys of this shard.
pub struct Waiter {
    /// Its id.
    pub id: WaiterId,
    /// The command.
    pub command: CommandId,
    /// Kind of blocking command.
    pub kind: BlockingKind,
    /// Decides if a key can serve the command, see [`Waits::ready`](crate::command::waits::Waits::ready).
    pub ready: fn(&Args<'_>, usize, Option<ValueRef<'_>>, UnixMillis) -> bool,
    /// True if the passing of time alone can make a key ready.
    pub is_timed: bool,
    /// Its database.
    pub db: DbIndex,
    /// Properties of the client.
    pub caller: Caller,
    /// Its words.
    pub args: OwnedArgs,
    /// Indices of the keys on this shard, without duplicates.
    pub keys: Vec<usize>,
    /// True if all its keys are on this shard, which can serve it without a transaction.
    pub is_local: bool,
    /// True if the home core was notified that a key is ready, and has not handled that yet.
    pub is_notified: bool,
    /// Progress of a transaction that serves it.
    pub turn: Turn,
    /// Its client may not run the command any more: it is refused as soon as a key is ready for it.
    pub is_barred: bool,
    /// Its place among the waiters of all shards: the position at which it has blocked, and its number of arrival there.
    pub since: (LogPosition, u64),
}

impl Waiter {
    /// The key of this shard to which it moves an element.
    fn target(&self) -> Option<KeyName> {
        (self.is_local && self.kind == BlockingKind::Move).then(|| KeyName {
            db: self.db,
            key: self.args.as_args().at(2).into(),
        })
    }

    /// The keys on which it is blocked here.
    pub fn names(&self) -> Vec<KeyName> {
        let args = self.args.as_args();
        let name = |key: &usize| KeyName {
            db: self.db,
            key: args.at(*key).into(),
        };
        self.keys.iter().map(name).collect()
    }
}

/// A key and its database.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct KeyName {
    /// The database.
    pub db: DbIndex,
    /// The key.
    pub key: Box<[u8]>,
}

/// A borrowed [`KeyName`].
struct KeyRef<'k>(DbIndex, &'k [u8]);

impl Hash for KeyRef<'_> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.0.hash(state);
        self.1.hash(state);
    }
}

impl Equivalent<KeyName> for KeyRef<'_> {
    fn equivalent(&self, name: &KeyName) -> bool {
        self.0 == name.db && *self.1 == *name.key
    }
}

type Arrival = u64;
type Map<K, V> = HashMap<K, V, foldhash::fast::RandomState>;

#[derive(Default)]
struct Queue {
    waiters: BTreeMap<Arrival, WaiterId>,
    is_touched: bool,
    /// Number of waiters that have to be served even if the key is missing, because they report an error.
    woken_by_deletion: usize,
}

/// Clients that are blocked on keys of this shard, queued by key.
#[derive(Default)]
pub struct WaitTable {
    queues: Map<KeyName, Queue>,
    waiters: Map<WaiterId, (Arrival, Waiter)>,
    /// Keys to which waiters will move an element, with the number of these waiters.
    targets: Map<KeyName, usize>,
    touched: VecDeque<Touched>,
    /// Number of waiters that are not [local](Waiter::is_local).
    distant: usize,
    /// Waiters for which [`Waiter::is_timed`] is true.
    timed: BTreeSet<WaiterId>,
    next: Arrival,
}

impl WaitTable {
    /// True if no client is blocked. Writes check only this in the common case.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.queues.is_empty()
    }

    /// True if keys have changed since the last check. The end of a unit of work checks only this in the common case.
    #[inline]
    pub fn has_touched(&self) -> bool {
        !self.touched.is_empty()
    }

    /// True if a client is blocked that can be served only together with other shards.
    pub fn has_distant(&self) -> bool {
        self.distant > 0
    }

    /// Number of keys with blocked clients, and of those among them where a client has to be served if the key is
    /// missing.
    pub fn keys(&self) -> (usize, usize) {
        let woken = self
            .queues
            .values()
            .filter(|queue| queue.woken_by_deletion > 0);
        (self.queues.len(), woken.count())
    }

    /// Number of blocked clients.
    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        self.waiters.len()
    }

    /// True if a blocked client needs the value of this key in order to be served.
    pub(crate) fn needs(&self, db: DbIndex, key: &[u8]) -> bool {
        !self.is_empty()
            && (self.queues.contains_key(&KeyRef(db, key))
                || self.targets.contains_key(&KeyRef(db, key)))
    }

    /// Records a change of a key by the command at `position`.
    #[cold]
    pub fn touch(&mut self, db: DbIndex, key: &[u8], position: EntryPosition) {
        if let Some((name, queue)) = self.queues.get_key_value_mut(&KeyRef(db, key))
            && !queue.is_touched
        {
            queue.is_touched = true;
            self.touched.push_back(Touched::at(name, position));
        }
    }

    /// Schedules a check of the keys that the passing of time may have made ready.
    pub fn touch_timed(&mut self) {
        let waiters = self.timed.iter().filter_map(|id| self.get(*id));
        let names: Vec<KeyName> = waiters.flat_map(Waiter::names).collect();
        for name in names {
            self.touch(name.db, &name.key, EntryPosition::Unknown);
        }
    }

    /// Records a change of all keys of a database.
    pub fn touch_all(&mut self, db: DbIndex, position: EntryPosition) {
        for (name, queue) in &mut self.queues {
            if name.db == db && !queue.is_touched {
                queue.is_touched = true;
                self.touched.push_back(Touched::at(name, position));
            }
        }
    }

    /// Number of changed keys.
    pub fn touched_len(&self) -> usize {
        self.touched.len()
    }

    /// A changed key, by its index in the order of the first changes.
    pub fn touched(&self, index: usize) -> Option<&Touched> {
        self.touched.get(index)
    }

    /// Removes a key from the changed ones, as it has served all clients that it can.
    pub fn check_off(&mut self, index: usize) {
        let touched = self.touched.remove(index);
        if let Some(queue) = touched.and_then(|touched| self.queues.get_mut(&touched.name)) {
            queue.is_touched = false;
        }
    }

    /// Adds a waiter at the end of its queues.
    pub fn add(&mut self, waiter: Waiter) {
        let arrival = self.next;
        self.next += 1;
        for name in waiter.names() {
            let queue = self.queues.entry(name).or_default();
            let twice = queue.waiters.insert(arrival, waiter.id);
            debug_assert!(twice.is_none(), "keys are listed without duplicates");
            queue.woken_by_deletion += usize::from(waiter.kind.wakes_on_deletion());
        }
        if waiter.is_timed {
            self.timed.insert(waiter.id);
        }
        if let Some(target) = waiter.target() {
            *self.targets.entry(target).or_default() += 1;
        }
        self.distant += usize::from(!waiter.is_local);
        let twice = self.waiters.insert(waiter.id, (arrival, waiter));
        debug_assert!(twice.is_none(), "a blocked command has one entry");
    }

    /// Removes a waiter from all queues.
    pub fn remove(&mut self, id: WaiterId) -> Option<Waiter> {
        let (arrival, waiter) = self.waiters.remove(&id)?;
        if waiter.is_timed {
            self.timed.remove(&id);
        }
        if let Some(target) = waiter.target()
            && let Some(count @ 2..) = self.targets.remove(&target)
        {
            self.targets.insert(target, count - 1);
        }
        self.distant -= usize::from(!waiter.is_local);
        for name in waiter.names() {
            let Some(queue) = self.queues.get_mut(&name) else {
                debug_assert!(false, "a blocked client is in the queues of its keys");
                continue;
            };
            let was_there = queue.waiters.remove(&arrival).is_some();
            debug_assert!(was_there, "a blocked client is in the queues of its keys");
            queue.woken_by_deletion -= usize::from(waiter.kind.wakes_on_deletion());
            if queue.waiters.is_empty() {
                debug_assert_eq!(queue.woken_by_deletion, 0, "the queue is empty");
                self.queues.remove(&name);
            }
        }
        debug_assert!(self.distant <= self.waiters.len());
        Some(waiter)
    }

    /// The number of arrival that the next waiter gets.
    pub(crate) fn next_arrival(&self) -> u64 {
        self.next
    }

    /// Removes all waiters.
    pub(crate) fn take_all(&mut self) -> impl Iterator<Item = Waiter> + use<> {
        let emptied = WaitTable {
            next: self.next,
            ..WaitTable::default()
        };
        std::mem::replace(self, emptied)
            .waiters
            .into_values()
            .map(|(_, waiter)| waiter)
    }

    /// The first waiter at a key that arrived at `from` or later. With `if_missing`, the queue counts only if it has a
    /// waiter that must be served when the key is missing.
    pub fn next_at(&self, name: &KeyName, from: u64, if_missing: bool) -> Option<(u64, WaiterId)> {
        let queue = self.queues.get(name)?;
        if if_missing && queue.woken_by_deletion == 0 {
            return None;
        }
        let (arrival, id) = queue.waiters.range(from..).next()?;
        Some((*arrival, *id))
    }

    /// Returns a waiter.
    pub fn get(&self, id: WaiterId) -> Option<&Waiter> {
        self.waiters.get(&id).map(|(_, waiter)| waiter)
    }

    /// Returns a waiter for changes. Its keys must stay the same.
    pub fn get_mut(&mut self, id: WaiterId) -> Option<&mut Waiter> {
        self.waiters.get_mut(&id).map(|(_, waiter)| waiter)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn waiter(id: u64, kind: BlockingKind, keys: &[&str]) -> Waiter {
        Waiter {
            id: WaiterId(id),
            command: CommandId::from_index(1),
            kind,
            ready: |_, _, _, _| true,
            is_timed: false,
            db: DbIndex(0),
            caller: Caller::default(),
            args: keys.iter().map(|key| key.as_bytes()).collect(),
            keys: (0..keys.len()).collect(),
            is_local: false,
            is_notified: false,
            turn: Turn::Ahead,
            is_barred: false,
            since: Default::default(),
        }
    }

    fn name(key: &str) -> KeyName {
        KeyName {
            db: DbIndex(0),
            key: key.as_bytes().into(),
        }
    }

    fn line(table: &WaitTable, key: &str, if_missing: bool) -> Vec<u64> {
        let (mut from, mut ids) = (0, Vec::new());
        while let Some((arrival, id)) = table.next_at(&name(key), from, if_missing) {
            from = arrival + 1;
            ids.push(id.0);
        }
        ids
    }

    #[test]
    fn waiters_queue_in_order_of_arrival_at_each_key() {
        let mut table = WaitTable::default();
        table.add(waiter(7, BlockingKind::Pop, &["a", "b"]));
        table.add(waiter(3, BlockingKind::Move, &["b"]));
        table.add(waiter(5, BlockingKind::GroupRead, &["a", "c"]));
        assert_eq!(
            (line(&table, "a", false), line(&table, "b", false)),
            (vec![7, 5], vec![7, 3])
        );
        assert_eq!(
            line(&table, "b", true),
            [0_u64; 0],
            "no waiter is served by a missing key"
        );
        assert_eq!(line(&table, "a", true), [7, 5]);
        assert!(table.has_distant() && table.len() == 3);
        assert!(table.remove(WaiterId(7)).is_some() && table.remove(WaiterId(7)).is_none());
        assert_eq!(
            (line(&table, "a", false), line(&table, "b", false)),
            (vec![5], vec![3])
        );
        table.remove(WaiterId(3));
        table.remove(WaiterId(5));
        assert!(table.is_empty() && !table.has_distant());
    }

    #[test]
    fn only_keys_with_waiters_are_touched_and_only_once() {
        let mut table = WaitTable::default();
        table.add(waiter(1, BlockingKind::Pop, &["a", "b"]));
        let at = |command| EntryPosition::Unit(LogPosition::default(), command);
        table.touch(DbIndex(0), b"x", at(0));
        table.touch(DbIndex(1), b"a", at(1));
        table.touch_all(DbIndex(1), at(2));
        assert!(!table.has_touched());
        table.touch(DbIndex(0), b"b", at(3));
        table.touch(DbIndex(0), b"b", at(4));
        table.touch_all(DbIndex(0), at(5));
        for (key, command) in [("b", 3), ("a", 5)] {
            let first = table.touched(0).expect("a key has changed");
            assert_eq!((&first.name, first.command), (&name(key), command));
            table.check_off(0);
        }
        assert!(!table.has_touched());
        table.touch(DbIndex(0), b"b", at(6));
        assert_eq!(table.touched_len(), 1);
    }
}
