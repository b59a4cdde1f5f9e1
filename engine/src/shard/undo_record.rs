//! The undo record: what a script's commands have overwritten on this shard, in the order of their changes.
//!
//! A small value is saved whole at its first change, and later changes of its key need no step. Of a large value only
//! the parts that change are saved, so a step costs about as much as its command. A deleted value moves here, and
//! so do the elements of a trim.
//!
//! | Change | Saved by |
//! |---|---|
//! | of a collection in place | its guard, see [`super::guard`] |
//! | of a string in place | [`super::string_guard::StringGuard`] |
//! | deletion, also by expiry | `Shard::remove_now` |
//! | of an expiry | [`super::context::ShardContext::set_expiry`] |
//! | of the access bits | `UndoRecord::keep_access` |
//! | expiry of fields | `Shard::keep_due_fields` |
//! | a value replaces another one, or moves | [`Shard::keep_for_command`] before the command, so that SET pays nothing |
//!
//! Invariant: reversing the steps from the last to the first restores elements, their order, encodings, the nodes of
//! lists and streams, expiries, and access bits. Spare capacity may differ.

mod commands;
mod former;
mod observers;

use std::ops::Range;

use foldhash::fast::RandomState;
use hashbrown::{HashSet, HashTable};

use super::parcel::Parcel;
use super::tiering::tier_of;
use super::{DbIndex, Shard};
use crate::keyspace::database::Database;
use crate::keyspace::key::Key;
use crate::time::UnixMillis;
use crate::value::hash::Hash;
use crate::value::stream::id::StreamId;
use crate::value::string::StringValue;
use crate::value::{Value, ValueRef};
pub(crate) use commands::CopyLimit;
pub use commands::is_too_large;
pub(super) use former::Former;

/// Maximum memory for parts of values, in bytes. Unlike whole values they add up if a script changes one again and
/// again.
pub const MAX_PART_BYTES: usize = 64 << 20;
/// Size from which one removal does not count for [`MAX_PART_BYTES`].
const LARGE_REMOVAL_BYTES: usize = 4 << 20;
/// A record is reused if it has room for at most this many steps.
const REUSED_STEPS: usize = 128;
/// A record is reused if it has room for at most this many bytes of keys and elements.
const REUSED_BYTES: usize = 16 << 10;

/// The steps that undo a script's writes on one shard.
#[derive(Default)]
pub struct UndoRecord {
    steps: Vec<Step>,
    /// Keys and elements, to which the steps refer.
    bytes: Vec<u8>,
    /// Hash and index of the steps that restore a whole entry.
    whole: HashTable<(u64, usize)>,
    uses: Vec<observers::HeldUse>,
    /// Memory of all other steps and of `uses`, without `bytes`.
    part_bytes: usize,
    /// Memory of the steps that restore a whole entry, with their copies, and of large removals.
    whole_bytes: usize,
    /// The writes that have joined `uses` since the record is full.
    late_writes: HashSet<observers::LateWrite, RandomState>,
    /// Hashes of the changed keys, if no lock keeps their values from going cold.
    pinned: Option<HashSet<u64, RandomState>>,
}

struct Step {
    db: DbIndex,
    key: Range<usize>,
    former: Former,
}

impl UndoRecord {
    /// A record that answers [`UndoRecord::pins`].
    pub(crate) fn with_pins() -> Box<Self> {
        Box::new(UndoRecord {
            pinned: Some(HashSet::default()),
            ..UndoRecord::default()
        })
    }

    /// True if the value of `key` has to stay in memory for a rollback.
    pub(crate) fn pins(&self, key: Key<'_>) -> bool {
        self.pinned
            .as_ref()
            .is_some_and(|pinned| pinned.contains(&key.hash()))
    }

    /// Its memory in bytes, without deleted values, which took as much before.
    pub(crate) fn used_bytes(&self) -> usize {
        self.whole_bytes + self.part_bytes + self.bytes.len()
    }

    /// The saved state of each undo step, in printable form. Tests check with it that all kinds of steps occur.
    pub fn steps(&self) -> impl Iterator<Item = impl std::fmt::Debug> {
        self.steps.iter().map(|step| &step.former)
    }

    /// The keys whose whole values it holds, with these values.
    pub fn whole_values(&self) -> impl Iterator<Item = (&[u8], &Parcel)> {
        self.steps.iter().filter_map(|step| match &step.former {
            Former::Entry(Some(parcel)) => Some((&self.bytes[step.key.clone()], parcel)),
            _ => None,
        })
    }

    /// True if the entry of `key` is saved whole.
    pub(super) fn has_whole(&self, db: DbIndex, key: Key<'_>) -> bool {
        let is_it = |(_, at): &(u64, usize)| {
            let step = &self.steps[*at];
            step.db == db && self.bytes[step.key.clone()] == *key.bytes()
        };
        self.whole.find(key.hash(), is_it).is_some()
    }

    /// Copies bytes for a step.
    pub(super) fn store(&mut self, bytes: &[u8]) -> Range<usize> {
        let start = self.bytes.len();
        self.bytes.extend_from_slice(bytes);
        start..self.bytes.len()
    }

    /// Adds a step. Invariant: if it restores a part of the entry of `key`, that is not saved whole.
    pub(super) fn push(&mut self, db: DbIndex, key: Key<'_>, former: Former) {
        if let Some(pinned) = &mut self.pinned
            && !matches!(former, Former::Access(_))
        {
            pinned.insert(key.hash());
        }
        match former {
            Former::Entry(_) | Former::Cold(..) => {
                let place = (key.hash(), self.steps.len());
                self.whole_bytes += size_of::<Step>() + size_of_val(&place);
                self.whole
                    .insert_unique(key.hash(), place, |(hash, _)| *hash);
            }
            _ => self.part_bytes += size_of::<Step>() + former.copied_bytes(),
        }
        let key = self.store(key.bytes());
        self.steps.push(Step { db, key, former });
    }

    /// Copies the entry of `key`, unless it is saved already.
    fn keep_whole(&mut self, database: &Database, db: DbIndex, key: Key<'_>) {
        if !self.has_whole(db, key) {
            let entry = database.get(key);
            let copy = entry.map(Parcel::copy);
            self.whole_bytes += match copy.as_ref().map(|parcel| &parcel.value) {
                Some(Value::String(StringValue::Int(_))) => 0,
                Some(Value::String(StringValue::Embedded(bytes))) => bytes.len(),
                _ => entry.map_or(0, |entry| entry.allocated()),
            };
            self.push(db, key, Former::Entry(copy));
        }
    }

    /// Saves a field of a hash table, even if it has expired.
    pub(super) fn keep_field(&mut self, db: DbIndex, key: Key<'_>, hash: &Hash, name: &[u8]) {
        let old = hash.get_timed(name, former::EVER);
        let old = old.map(|(value, at)| (value.with_bytes(|value| self.store(value)), at));
        let name = self.store(name);
        self.push(db, key, Former::Field(name, old));
    }

    /// Saves the access bits of `key`, which are about to change. Nothing stops a script that only reads, so a full record
    /// omits them.
    #[inline(never)]
    pub(super) fn keep_access(&mut self, db: DbIndex, key: Key<'_>, bits: u32) {
        if !self.is_full() && !self.has_whole(db, key) {
            self.push(db, key, Former::Access(bits));
        }
    }

    /// Ends a removal that began with this result of [`UndoRecord::part_bytes`]. A large one takes the memory that its value
    /// has freed. It must not fill the record, as the next change would then copy the rest of the value.
    pub(super) fn end_removal(&mut self, bytes_before: usize) {
        let bytes = self.part_bytes - bytes_before;
        if bytes >= LARGE_REMOVAL_BYTES {
            self.part_bytes -= bytes;
            self.whole_bytes += bytes;
        }
    }

    pub(super) fn part_bytes(&self) -> usize {
        self.part_bytes
    }

    /// True if the last step has saved a stream's node with this first id.
    pub(super) fn ends_with_node(&self, first: StreamId) -> bool {
        self.steps
            .last()
            .is_some_and(|step| matches!(step.former, Former::Node(id, _) if id == first))
    }

    fn is_full(&self) -> bool {
        self.part_bytes > 0 && self.part_bytes + self.bytes.len() > MAX_PART_BYTES
    }
}

impl Shard {
    /// Records all changes from now on, after those in `record`.
    #[inline]
    pub fn begin_recording(&mut self, record: Option<Box<UndoRecord>>) {
        assert!(self.undo.is_none(), "one script runs at a time");
        self.undo = Some(
            record
                .or_else(|| self.spare_undo.take())
                .unwrap_or_default(),
        );
    }

    /// True between [`Shard::begin_recording`] and [`Shard::end_recording`].
    pub(crate) fn is_recording(&self) -> bool {
        self.undo.is_some()
    }

    /// Returns the record; later changes are not part of it.
    pub fn end_recording(&mut self) -> Option<Box<UndoRecord>> {
        self.undo.take()
    }

    /// The record, if changes of `key` need steps.
    #[inline]
    pub(super) fn record_for(&mut self, db: DbIndex, key: Key<'_>) -> Option<&mut UndoRecord> {
        let record = self.undo.as_deref_mut();
        record.filter(|record| !record.has_whole(db, key))
    }

    /// Copies the entry of `key` if changes are recorded.
    #[inline]
    pub(super) fn keep_whole(&mut self, db: DbIndex, key: Key<'_>) {
        if self.undo.is_some()
            && !self.keep_cold(db, key)
            && let Some(record) = &mut self.undo
        {
            record.keep_whole(&self.databases[db.0 as usize], db, key);
        }
    }

    /// Saves the entry of `key` if its value is cold, by a further reference to it. Returns true if it is cold.
    fn keep_cold(&mut self, db: DbIndex, key: Key<'_>) -> bool {
        let database = self.database(db);
        if database.cold_len() > 0
            && let Some(entry) = database.get(key)
            && let Some(cold) = entry.cold()
        {
            let former = Former::Cold(cold, entry.expiry(), entry.access());
            if let Some(record) = self.record_for(db, key) {
                record.push(db, key, former);
                tier_of(&mut self.tier).retain(cold.extent);
            }
            return true;
        }
        false
    }

    /// Saves the expiry of `key` if changes are recorded.
    pub(super) fn keep_expiry(&mut self, db: DbIndex, key: Key<'_>) {
        if self.record_for(db, key).is_some()
            && let Some(record) = &mut self.undo
            && let Some(entry) = self.databases[db.0 as usize].get(key)
        {
            record.push(db, key, Former::Expiry(entry.expiry()));
        }
    }

    /// Saves the first `most` fields of a hash that have expired at `now`, if changes are recorded.
    pub(super) fn keep_due_fields(
        &mut self,
        db: DbIndex,
        key: Key<'_>,
        now: UnixMillis,
        most: usize,
    ) {
        let record = self.undo.as_deref_mut();
        let Some(record) = record.filter(|record| !record.has_whole(db, key)) else {
            return;
        };
        let database = &self.databases[db.0 as usize];
        match database.get(key).and_then(|entry| entry.hot_value()) {
            Some(ValueRef::Hash(hash)) if hash.is_table() => {
                hash.for_each_due(now, most, &mut |name| {
                    record.keep_field(db, key, hash, name)
                });
            }
            _ => record.keep_whole(database, db, key),
        }
    }

    /// Deletes `key` by moving its entry into the record. Returns true if the key existed.
    pub(super) fn remove_into_record(&mut self, db: DbIndex, key: Key<'_>) -> bool {
        if self.keep_cold(db, key) {
            return self.remove_now(db, key);
        }
        let Some(removed) = self.database_mut(db).remove(key) else {
            return false;
        };
        if let Some(record) = &mut self.undo {
            record.push(db, key, Former::Entry(Some(Parcel::from(removed))));
        }
        true
    }

    /// Restores all keys that have changed since `record` began.
    pub fn roll_back(&mut self, mut record: Box<UndoRecord>) {
        assert!(self.undo.is_none(), "a rollback is not recorded");
        while let Some(Step { db, key, former }) = record.steps.pop() {
            let key = Key::new(&record.bytes[key], self.seed);
            let was_written = !matches!(former, Former::Access(_));
            former.restore(self, db, key, &record.bytes);
            if was_written {
                self.index_key(db, key, super::indexes::Cause::Undo);
            }
        }
        self.discard_record(record);
    }

    /// Frees the saved values, large ones in slices.
    pub fn discard_record(&mut self, mut record: Box<UndoRecord>) {
        for step in record.steps.drain(..) {
            if let Former::Cold(cold, ..) = step.former {
                tier_of(&mut self.tier).release(cold.extent);
            } else if let Former::Entry(Some(parcel)) = step.former
                && parcel.value.as_ref().is_large()
            {
                self.retire_saved_value(parcel.value);
            }
        }
        let steps = record.steps.capacity().max(record.uses.capacity());
        if steps <= REUSED_STEPS
            && record.bytes.capacity() <= REUSED_BYTES
            && record.pinned.is_none()
            && record.late_writes.is_empty()
        {
            record.bytes.clear();
            record.whole.clear();
            record.uses.clear();
            record.part_bytes = 0;
            record.whole_bytes = 0;
            self.spare_undo = Some(record);
        }
    }
}
