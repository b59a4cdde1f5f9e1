//! Values that leave memory and return. Neither is a change of the key.

use super::{Database, Discarded, find};
use crate::key::partition::Partition;
use crate::key::slot::Slot;
use crate::keyspace::chunk::Chunk;
use crate::keyspace::cold::{Cold, Extent};
use crate::keyspace::entry::EntryBox;
use crate::keyspace::walk::Walk;
use crate::keyspace::window::Window;
use crate::keyspace::{Entry, EntryMut, Key};
use crate::time::UnixMillis;
use crate::value::{NewValue, Value};

/// A database's state about its cold values. It follows the entries when they leave the database.
#[derive(Default)]
pub(super) struct ColdKeys {
    pub(super) len: usize,
    /// Number of hashes with expiring fields among them.
    pub(super) with_alarm: usize,
    /// By partition, up to the last one that has had a cold value.
    shares: Vec<ColdShare>,
    /// Cursor of the search for values to offload.
    hand: u64,
}

/// A partition's share of [`ColdKeys`].
#[derive(Clone, Copy, Default)]
struct ColdShare {
    len: usize,
    with_alarm: usize,
    /// See [`Database::serial`].
    serial: Option<u32>,
}

impl ColdKeys {
    fn share(&mut self, partition: Partition) -> &mut ColdShare {
        if partition.index() >= self.shares.len() {
            self.shares
                .resize(partition.index() + 1, ColdShare::default());
        }
        &mut self.shares[partition.index()]
    }

    pub(super) fn move_to(&mut self, partition: Partition, other: &mut ColdKeys) {
        // A lap that has missed the new keys would report that too few values can leave.
        other.hand = 0;
        if let Some(share) = self.shares.get_mut(partition.index()).map(std::mem::take) {
            self.len -= share.len;
            self.with_alarm -= share.with_alarm;
            other.len += share.len;
            other.with_alarm += share.with_alarm;
            *other.share(partition) = share;
        }
    }

    fn add(&mut self, cold: Cold) {
        let share = self.share(cold.extent.partition);
        share.len += 1;
        share.with_alarm += usize::from(cold.alarm.is_some());
        self.len += 1;
        self.with_alarm += usize::from(cold.alarm.is_some());
    }

    /// Ends the cold value of an entry.
    #[cold]
    pub(super) fn discard(&mut self, entry: Entry<'_>, discarded: &mut Vec<Discarded>) {
        if let Some(cold) = entry.cold() {
            let share = self.share(cold.extent.partition);
            share.len -= 1;
            share.with_alarm -= usize::from(cold.alarm.is_some());
            self.len -= 1;
            self.with_alarm -= usize::from(cold.alarm.is_some());
            discarded.push(Discarded::Extent(cold.extent));
        }
    }
}

/// The former contents of an entry that has become cold.
pub struct Offloaded(EntryBox);

impl Offloaded {
    /// Returns the value. Invariant: this is called on the thread of the database, whose slabs may hold the entry.
    pub fn into_value(self) -> Value {
        self.0.detach().value
    }
}

fn existing<'a>(chunks: &'a mut Window<Chunk>, key: Key<'_>) -> EntryMut<'a> {
    find(chunks, key).expect("the caller has found the key")
}

impl Database {
    /// Number of keys with a cold value.
    pub fn cold_len(&self) -> usize {
        self.cold.len
    }

    /// The number by which the stored values of a partition name this database. Unlike its index, it survives SWAPDB.
    pub fn serial(&self, partition: Partition) -> Option<u32> {
        self.cold.shares.get(partition.index())?.serial
    }

    /// As [`Database::serial`]. If there is none yet, `new` provides it.
    pub fn serial_or(&mut self, partition: Partition, new: impl FnOnce() -> u32) -> u32 {
        *self.cold.share(partition).serial.get_or_insert_with(new)
    }

    /// Position of the search for values to offload. `None` if it has nothing left to visit.
    pub fn hand(&self) -> Option<u64> {
        Some(self.cold.hand).filter(|hand| *hand != u64::MAX && self.len > self.cold.len)
    }

    /// Visits the next entries of that search.
    pub fn move_hand(&mut self, visit: &mut dyn FnMut(Entry<'_>)) {
        self.cold.hand = match self.scan(self.cold.hand, Slot::COUNT, visit) {
            0 => u64::MAX,
            next => next,
        };
    }

    /// Begins that search anew.
    pub fn rewind_hand(&mut self) {
        self.cold.hand = 0;
    }

    /// True if a running snapshot has yet to save this entry.
    pub fn is_unsaved(&self, entry: Entry<'_>) -> bool {
        entry.epoch() != self.epoch && self.walk.as_ref().is_some_and(|walk| walk.has_sink())
    }

    /// Makes a value cold. Invariant: the key exists, is in memory, and no snapshot saves it in pieces.
    pub fn offload(&mut self, key: Key<'_>, extent: Extent) -> Offloaded {
        let mut entry = self.bytes.lend(key.slot(), existing(&mut self.chunks, key));
        if let Some(walk) = &mut self.walk {
            walk.before_offload(&mut entry, self.epoch);
        }
        let cold = Cold::new(entry.value(), extent);
        self.cold.add(cold);
        Offloaded(entry.set_cold(cold, &self.shares.at_slot(key.slot()).slabs))
    }

    /// The cold value of a key, if it is at `extent`.
    pub fn cold_at(&self, key: Key<'_>, extent: Extent) -> Option<Cold> {
        self.get(key)?.cold().filter(|cold| cold.extent == extent)
    }

    /// Gives an existing key the new extent of its cold value. The caller frees the old one.
    pub fn relocate(&mut self, key: Key<'_>, cold: Cold) {
        self.bytes
            .lend(key.slot(), existing(&mut self.chunks, key))
            .set_cold(cold, &self.shares.at_slot(key.slot()).slabs);
    }

    /// Replaces the cold value of an existing key by the same value in memory.
    pub fn promote(&mut self, key: Key<'_>, mut value: Value, now: UnixMillis) {
        self.for_walk(key, Walk::hand_over);
        let mut entry = self.bytes.lend(key.slot(), existing(&mut self.chunks, key));
        let alarm = entry.entry().cold().and_then(|cold| cold.alarm);
        if let Value::Hash(hash) = &mut value {
            // The wheel still has a position that was not due yet.
            hash.set_alarm(alarm.filter(|at| *at > now));
        }
        self.cold.discard(entry.entry(), &mut self.discarded);
        entry.replace(
            NewValue::Owned(value),
            entry.expiry(),
            entry.mark(),
            &self.shares.at_slot(key.slot()).slabs,
        );
        if alarm.is_some() {
            self.fields_stay_due(key);
        }
    }

    /// As [`Database::put`], for a cold value that this key has had before.
    pub fn put_cold(&mut self, key: Key<'_>, cold: Cold, expiry: Option<UnixMillis>, access: u32) {
        self.put(key, NewValue::Int(0), expiry, access);
        self.relocate(key, cold);
        self.cold.add(cold);
        if let Some(at) = cold.alarm {
            self.wake_for_fields(key, at);
        }
    }
}
