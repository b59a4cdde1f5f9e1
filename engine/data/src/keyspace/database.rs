//! One numbered database of one shard: its keys and their expiry times.
//!
//! Keys are ordered by (slot, first 48 bits of the hash). Growing and shrinking never change this order. A SCAN cursor
//! is a position in it: `slot << 48 | hash >> 32 << 16`. It is below 2^62, and 0 at the start and at the end.
//!
//! Invariants:
//! - `expiring` is the number of entries with an expiry.
//! - For an entry with mark `Exact`, the wheel has a position at its expiry; for one with mark `Early`, an earlier
//!   position.

mod census;
mod cold;
mod defrag;
mod memory;
mod partitions;
mod prefetch;
mod sample;
mod scan;
mod snapshot;

pub(super) use census::CandidateList;
pub use census::{CensusRule, ProtectedKeys, SPARSEST};
pub use cold::Offloaded;
pub use defrag::Pass;
pub use prefetch::{Lookups, MOST_PREFETCHED};

use super::chunk::{self, Chunk, SlotTable};
use super::cold::Extent;
use super::entry::{Detached, Entry, EntryBox, EntryMut, WheelMark, expiry_len};
use super::expiry_wheel::{Due, KeyId, Step};
use super::field_wheel::{self, FieldWheel};
use super::key::{HashSeed, Key};
use super::retired::Retired;
use super::slabs;
use super::window::Window;

use super::sizes::SizeClass;
use super::walk::Walk;
use super::wheels::Wheels;
use crate::key::partition::{ByPartition, Partitioning};
use crate::key::slot::Slot;
use crate::memory::Allocated;
use crate::table::bare_table::below;
use crate::time::UnixMillis;
use crate::value::collection::Collection;
use crate::value::{NewValue, Value};

const _: () = assert!((Slot::COUNT as usize).is_multiple_of(chunk::SLOTS));
/// Maximum number of positions that one call of `take_due` or `take_due_fields` processes.
const MAX_STEPS: usize = 512;
/// Stale positions are swept when the wheel has more positions than this plus twice the number of keys with an expiry.
const STALE_ALLOWED: usize = 4096;
/// Number of insertions after which a chunk of 128 positions is swept.
const SWEEP_EVERY: u32 = 32;

/// A value of up to this size is freed when it is overwritten, and not in the background. A
/// command that stores its result again and again then reuses memory that is still in the cache.
const MAX_OVERWRITTEN_BYTES: usize = if cfg!(test) { 64 } else { 128 << 10 };

/// Result of [`Database::look`].
pub enum Look<'a> {
    /// There is no entry.
    Missing,
    /// The entry has expired and is still to be deleted.
    Expired,
    /// The entry exists and has not expired.
    Alive(Entry<'a>),
}

/// Remains of a deleted or overwritten key, which the owner of the database frees.
#[derive(Debug)]
pub enum Discarded {
    /// A large value.
    Value(Value),
    /// The room of a cold value.
    Extent(Extent),
}

/// Keys of one numbered database that belong to one shard.
pub struct Database {
    seed: HashSeed,
    chunks: Window<Chunk>,
    /// Invariant: when the entries leave the database, this leaves with them or is dropped.
    shares: ByPartition<partitions::Share>,
    len: usize,
    bytes: memory::ByteCount,
    expiring: usize,
    epoch: bool,
    /// Running snapshot, with the entries that it has not saved yet.
    walk: Option<Box<Walk>>,
    wheel: Wheels,
    since_sweep: u32,
    /// Expiry times of hash fields.
    field_wheel: FieldWheel,
    /// Large and cold values of deleted or overwritten keys, for [`Database::take_discarded`].
    discarded: Vec<Discarded>,
    cold: cold::ColdKeys,
}

impl Database {
    /// Creates an empty database with a single partition.
    pub fn new(seed: HashSeed) -> Database {
        Database::partitioned(seed, Partitioning::default())
    }

    /// Creates an empty database without allocating memory.
    pub fn partitioned(seed: HashSeed, partitioning: Partitioning) -> Database {
        Database {
            seed,
            chunks: Window::default(),
            shares: ByPartition::new(partitioning),
            len: 0,
            bytes: memory::ByteCount::new(seed, partitioning),
            expiring: 0,
            epoch: false,
            walk: None,
            wheel: Wheels::new(partitioning),
            since_sweep: 0,
            field_wheel: FieldWheel::new(partitioning),
            discarded: Vec::new(),
            cold: Default::default(),
        }
    }

    /// Returns the hash seed. Every [`Key`] for this database must be made with it.
    pub fn seed(&self) -> HashSeed {
        self.seed
    }

    /// Number of keys, including expired ones that are still to be deleted.
    #[inline]
    pub fn len(&self) -> usize {
        self.len
    }

    /// True if there are no keys.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// True if there are no keys, and nothing is left for expiry or a snapshot to do.
    pub fn is_vacant(&self) -> bool {
        self.len + self.wheel.len() + self.field_wheel.len() == 0 && self.walk.is_none()
    }

    /// Sets the time of a vacant database. With an outdated time, expiry would have to schedule its first keys twice.
    pub fn catch_up(&mut self, now: UnixMillis) {
        debug_assert!(self.is_vacant());
        self.wheel.step(now);
        self.field_wheel.step(now);
    }

    /// Number of keys with an expiry.
    pub fn expiring_len(&self) -> usize {
        self.expiring
    }

    /// Frees an entry that was removed. A large value is kept for [`Database::take_discarded`].
    fn discard(&mut self, entry: EntryBox) {
        if entry.entry().is_cold() {
            self.cold.discard(entry.entry(), &mut self.discarded);
        } else if entry.entry().has_large_value() {
            self.discarded.push(Discarded::Value(entry.detach().value));
        }
    }

    /// Calls `step` for the buckets from `cursor` on, each with its table and its position there, until it returns true beside
    /// the next position. Returns the next cursor, whose slot is [`Slot::COUNT`] at the end.
    fn step_tables(
        chunks: &mut Window<Chunk>,
        cursor: u64,
        mut step: impl FnMut(&mut SlotTable, u64) -> (Option<u64>, bool),
    ) -> u64 {
        let (mut slot, mut from) = ((cursor >> 48) as usize, cursor << 16);
        let mut visited = false;
        while slot < usize::from(Slot::COUNT) && !visited {
            let (number, place) = split(slot);
            let chunk = chunks.get_mut(number);
            let Some(chunk) = chunk.filter(|chunk| chunk.keys() > 0) else {
                (slot, from) = ((number + 1) * chunk::SLOTS, 0);
                continue;
            };
            let table = chunk.table_mut(place).filter(|table| table.len() > 0);
            let next;
            (next, visited) = table.map_or((None, false), |table| step(table, from));
            (slot, from) = next.map_or((slot + 1, 0), |next| (slot, next));
        }
        (slot as u64) << 48 | from >> 16
    }

    /// Returns the entry of a key.
    #[inline]
    pub fn get(&self, key: Key<'_>) -> Option<Entry<'_>> {
        self.slot(key.slot().index())?.get(key.probe())
    }

    /// Returns the entry of a key for changes of its value in place. If a snapshot is running, first saves the entry or
    /// starts a point-in-time read of its value. A compressed value becomes plain.
    #[inline]
    pub fn get_mut(&mut self, key: Key<'_>) -> Option<EntryMut<'_>> {
        let mut entry = self.get_mut_as_stored(key)?;
        if entry.entry().is_compressed() {
            entry.expand();
        }
        Some(entry)
    }

    /// As [`Database::get_mut`], but the caller has to expand a compressed value.
    #[inline]
    pub fn get_mut_as_stored(&mut self, key: Key<'_>) -> Option<EntryMut<'_>> {
        if self.walk.is_some() {
            self.prepare_change(key);
        }
        self.get_to_resize(key)
    }

    /// Returns the entry of a key for changes that keep its contents and its size, such as of its access clock.
    #[inline(always)]
    pub fn get_to_touch(&mut self, key: Key<'_>) -> Option<EntryMut<'_>> {
        find(&mut self.chunks, key)
    }

    /// Looks a key up for a command that reads it. If the entry has not expired at `now`, replaces its access clock by
    /// the result of `touch`.
    #[inline(always)]
    pub fn look(
        &mut self,
        key: Key<'_>,
        now: UnixMillis,
        touch: impl FnOnce(u32) -> u32,
    ) -> Look<'_> {
        let Some(mut entry) = find_inline(&mut self.chunks, key) else {
            return Look::Missing;
        };
        if entry.expiry().is_some_and(|at| at <= now) {
            return Look::Expired;
        }
        let (old, new) = (entry.access(), touch(entry.access()));
        if old != new {
            entry.set_access(new);
        }
        Look::Alive(entry.into_entry())
    }

    /// Stores a key with value, expiry and access clock (24 bits), replacing an existing entry. Returns true if the key
    /// existed. Reuses the entry's memory if it has the right size.
    pub fn put(
        &mut self,
        key: Key<'_>,
        value: NewValue<'_>,
        expiry: Option<UnixMillis>,
        access: u32,
    ) -> bool {
        self.put_with(key, value, |_| expiry, |_| access)
    }

    /// Like [`Database::put`], but computes expiry and access clock from those of the existing entry, if there is one.
    #[inline(always)]
    pub fn put_with(
        &mut self,
        key: Key<'_>,
        mut value: NewValue<'_>,
        expiry: impl FnOnce(Option<UnixMillis>) -> Option<UnixMillis>,
        access: impl FnOnce(Option<u32>) -> u32,
    ) -> bool {
        let alarm = match &mut value {
            NewValue::Owned(Value::Hash(hash)) => {
                // A recorded alarm belongs to the key that held the hash before.
                hash.set_alarm(None);
                hash.take_alarm()
            }
            _ => None,
        };
        let was_there = self.store(key, value, expiry, access);
        if let Some(at) = alarm {
            self.wake_for_fields(key, at);
        }
        was_there
    }

    #[inline(always)]
    fn store(
        &mut self,
        key: Key<'_>,
        value: NewValue<'_>,
        expiry: impl FnOnce(Option<UnixMillis>) -> Option<UnixMillis>,
        access: impl FnOnce(Option<u32>) -> u32,
    ) -> bool {
        let gone = match self.walk {
            Some(_) => self.prepare_overwrite(key),
            None => None,
        };
        let (chunk, slot) = split(key.slot().index());
        let (chunk, bytes) = (self.chunks.at(chunk), self.bytes.settled());
        if let Some(mut entry) = chunk
            .table_mut(slot)
            .and_then(|table| table.get_mut(key.probe()))
        {
            let old = entry.expiry();
            let (expiry, access) = (expiry(old), access(Some(entry.access())));
            entry.set_access(access);
            // No count changes if the size stays the same, and a lifetime is at most replaced.
            if expiry_len(expiry) == entry.entry().expiry_len() && entry.overwrite_bytes(&value) {
                if let Some(at) = expiry {
                    entry.replace_expiry(
                        at,
                        reschedule(&mut self.wheel, &key, entry.entry(), expiry),
                    );
                    self.count_for_sweep();
                }
                return true;
            }
            let share = self.shares.at_slot(key.slot());
            share.count_expiry(&mut self.expiring, old, expiry);
            let mark = reschedule(&mut self.wheel, &key, entry.entry(), expiry);
            if entry.entry().is_cold() {
                self.cold.discard(entry.entry(), &mut self.discarded);
            } else if entry.entry().has_large_value()
                && entry.value().collection_bytes() > MAX_OVERWRITTEN_BYTES
            {
                bytes.remove(key.slot(), entry.entry());
                self.discarded.push(Discarded::Value(entry.take_value()));
                bytes.add(key.slot(), entry.entry());
            }
            bytes.note_expiry(key.slot(), entry.entry(), expiry);
            let class = SizeClass::of(entry.entry());
            let growth = entry.replace(value, expiry, mark, &share.slabs);
            if growth != 0 {
                let before = entry.entry().own_bytes().wrapping_add_signed(-growth);
                bytes.resize(key.slot(), entry.entry(), before, growth);
            }
            bytes.reclassify(key.slot(), class, SizeClass::of(entry.entry()));
            self.sweep_now_and_then(expiry);
            return true;
        }
        let share = self.shares.at_slot(key.slot());
        let (expiry, access) = match gone {
            Some((old, clock)) => (expiry(old), access(Some(clock))),
            None => (expiry(None), access(None)),
        };
        let mark = match expiry {
            Some(expiry) => {
                share.count_expiry(&mut self.expiring, None, Some(expiry));
                self.wheel.insert(KeyId::of(&key), expiry);
                WheelMark::Exact
            }
            None => WheelMark::Absent,
        };
        if share.len.is_multiple_of(slabs::ADJUSTED_EVERY) {
            share
                .slabs
                .adjust(share.len, bytes.of_partition_with(key.slot()));
        }
        let (epoch, slabs) = (self.epoch, &share.slabs);
        let entry = EntryBox::new(key.bytes(), value, expiry, access, mark, epoch, slabs);
        bytes.add(key.slot(), entry.entry());
        bytes.tables -= chunk.bytes_with(slot);
        let table = chunk.table_for_new_key(slot);
        table.insert(key.hash(), entry, self.seed);
        bytes.tables += chunk.bytes_with(slot);
        share.len += 1;
        self.len += 1;
        debug_assert!(self.expiring <= self.len);
        self.sweep_now_and_then(expiry);
        gone.is_some()
    }

    /// Removes a key and returns its contents. Invariant: its value is not cold.
    pub fn remove(&mut self, key: Key<'_>) -> Option<Detached> {
        if self.is_kept_for_walk(key) {
            // The snapshot keeps the original. A copy takes less time than saving it at once, and shares strings and cold pieces.
            let entry = self.get(key)?;
            let copy = Detached {
                value: entry.share_value(),
                expiry: entry.expiry(),
                access: entry.access(),
            };
            self.delete(key);
            return Some(copy);
        }
        let mut entry = self.take(key)?;
        if let Some(walk) = &mut self.walk {
            entry.edit(|mut entry| walk.last_look(&mut entry, self.epoch));
        }
        Some(entry.detach())
    }

    /// Removes a key and frees its value. A large value is kept for [`Database::take_discarded`]. Returns true if the
    /// key existed.
    pub fn delete(&mut self, key: Key<'_>) -> bool {
        let Some(entry) = self.take(key) else {
            return false;
        };
        let entry = match &mut self.walk {
            Some(walk) => walk.part_with(entry, self.epoch),
            None => Some(entry),
        };
        if let Some(entry) = entry {
            self.discard(entry);
        }
        true
    }

    /// Returns the rest of a deleted or overwritten key, which the caller frees. Must be called after changes and
    /// after snapshot steps.
    #[inline]
    pub fn take_discarded(&mut self) -> Option<Discarded> {
        self.discarded.pop()
    }

    /// Removes an entry from the table. The caller must still pass it to the running snapshot.
    fn take(&mut self, key: Key<'_>) -> Option<EntryBox> {
        let (chunk, slot) = split(key.slot().index());
        let chunk = self.chunks.get_mut(chunk)?;
        let (bytes, former) = (self.bytes.settled(), chunk.bytes_with(slot));
        let entry = chunk.table_mut(slot)?.remove(key.probe(), self.seed)?;
        chunk.key_was_removed(slot);
        bytes.tables = bytes.tables + chunk.bytes_with(slot) - former;
        bytes.remove(key.slot(), entry.entry());
        let share = self.shares.at_slot(key.slot());
        share.len -= 1;
        self.len -= 1;
        if let Some(expiry) = entry.entry().expiry() {
            share.count_expiry(&mut self.expiring, Some(expiry), None);
            if entry.entry().mark() == WheelMark::Exact {
                self.wheel.forget_recent(KeyId::of(&key), expiry);
            }
        }
        debug_assert!(self.expiring <= self.len, "only keys expire");
        Some(entry)
    }

    /// Sets or clears the expiry of a key. Returns true if the key exists.
    pub fn set_expiry(&mut self, key: Key<'_>, expiry: Option<UnixMillis>) -> bool {
        if self.walk.is_some() {
            self.for_walk(key, Walk::pass_or_queue);
        }
        let Some(entry) = find(&mut self.chunks, key) else {
            return false;
        };
        let mut entry = self.bytes.lend(key.slot(), entry);
        self.bytes.note_expiry(key.slot(), entry.entry(), expiry);
        let share = self.shares.at_slot(key.slot());
        share.count_expiry(&mut self.expiring, entry.expiry(), expiry);
        let mark = reschedule(&mut self.wheel, &key, entry.entry(), expiry);
        entry.set_expiry(expiry, mark, &share.slabs);
        debug_assert!(self.expiring <= self.len, "only keys expire");
        self.sweep_now_and_then(expiry);
        true
    }

    /// Returns the next key that expires at or before `now`. The caller deletes it; the key is not returned again
    /// unless its expiry is set again. Returns None if a limited number of steps found nothing. [`Database::has_due`]
    /// indicates whether there may be more.
    pub fn take_due(&mut self, now: UnixMillis) -> Option<Box<[u8]>> {
        for _ in 0..MAX_STEPS {
            match self.wheel.step(now) {
                Step::Done => return None,
                Step::Moved => {}
                Step::Due(due) => {
                    if let Some(key) = self.look_up(due, now) {
                        return Some(key);
                    }
                }
            }
        }
        None
    }

    /// Schedules a due key again that the caller could not delete yet. A snapshot does not regard this as a change.
    pub fn stays_due(&mut self, key: Key<'_>) {
        if let Some(mut entry) = find(&mut self.chunks, key) {
            let expiry = entry.expiry();
            entry.set_mark(reschedule(&mut self.wheel, &key, entry.entry(), expiry));
            self.sweep_now_and_then(expiry);
        }
    }

    /// Adjusts the expiry wheels after the wall clock was set back to `now`.
    pub fn turn_back(&mut self, now: UnixMillis) {
        self.wheel.turn_back(now);
        self.field_wheel.turn_back(now);
    }

    /// True if [`Database::take_due`] has work at `now`: due keys or positions to check.
    pub fn has_due(&self, now: UnixMillis) -> bool {
        self.wheel.has_work(now)
    }

    /// As [`Database::has_due`], for [`Database::take_due_fields`].
    pub fn has_due_fields(&self, now: UnixMillis) -> bool {
        self.field_wheel.has_work(now)
    }

    /// Returns the due key that a position belongs to. Schedules keys again that are not due yet.
    fn look_up(&mut self, due: Due, now: UnixMillis) -> Option<Box<[u8]>> {
        let mut found = None;
        let wheel = &mut self.wheel;
        for_each_scheduled(
            &mut self.chunks,
            self.seed,
            due.key,
            &mut |mut entry, expiry| {
                if expiry <= now {
                    if found.is_none() {
                        entry.set_mark(WheelMark::Absent);
                        found = Some(entry.key().into());
                    }
                } else if entry.mark() == WheelMark::Early || due.is_for(expiry) {
                    wheel.insert(due.key, expiry);
                    entry.set_mark(WheelMark::Exact);
                }
            },
        );
        found
    }

    /// Removes stale positions from time to time. They accumulate if keys with an expiry are deleted and set again
    /// repeatedly.
    #[inline]
    fn sweep_now_and_then(&mut self, expiry: Option<UnixMillis>) {
        if expiry.is_some() {
            self.count_for_sweep();
        }
    }

    #[inline]
    fn count_for_sweep(&mut self) {
        self.since_sweep += 1;
        if self.since_sweep >= SWEEP_EVERY {
            self.sweep();
        }
    }

    fn sweep(&mut self) {
        self.since_sweep = 0;
        if self.wheel.len() <= 2 * self.expiring + STALE_ALLOWED {
            return;
        }
        for due in self.wheel.take_for_sweep(self.expiring) {
            let time = self.wheel.time_of(due.key);
            let wheel = &mut self.wheel;
            for_each_scheduled(
                &mut self.chunks,
                self.seed,
                due.key,
                &mut |mut entry, expiry| {
                    if entry.mark() == WheelMark::Early || due.is_for(expiry) || expiry <= time {
                        wheel.put_back(&due, expiry);
                        entry.set_mark(WheelMark::Exact);
                    }
                },
            );
        }
    }

    /// Schedules a check for expired fields of the hash at `key`.
    pub fn wake_for_fields(&mut self, key: Key<'_>, at: UnixMillis) {
        self.field_wheel.insert(KeyId::of(&key), at);
        for due in self.field_wheel.sweep_now_and_then(self.len) {
            let wheel = &mut self.field_wheel;
            for_each_match(&mut self.chunks, self.seed, due.key, &mut |entry| {
                let _ = wheel.put_back(&due, entry);
            });
        }
    }

    /// True if there are hashes with expiring fields. Removes stale positions while searching. If a limited search
    /// finds only stale ones, the answer is true although there may be no such hash.
    pub fn has_expiring_fields(&mut self) -> bool {
        const MOST_SWEPT: usize = 128;
        if self.cold.with_alarm > 0 {
            return true;
        }
        for _ in 0..MOST_SWEPT * usize::from(self.partitioning().count()) {
            if self.field_wheel.len() == 0 {
                return false;
            }
            let mut found = false;
            for due in self.field_wheel.sweep(self.len) {
                let wheel = &mut self.field_wheel;
                for_each_match(&mut self.chunks, self.seed, due.key, &mut |entry| {
                    found |= wheel.put_back(&due, entry);
                });
            }
            if found {
                return true;
            }
        }
        true
    }

    /// Schedules a hash again whose due fields the caller could not delete yet.
    pub fn fields_stay_due(&mut self, key: Key<'_>) {
        if let Some(at) = self.get(key).and_then(|entry| entry.stored_alarm()) {
            return self.wake_for_fields(key, at);
        }
        let hash = self.get_to_touch(key).and_then(field_wheel::hash);
        if let Some(at) = hash.and_then(Collection::take_alarm) {
            self.wake_for_fields(key, at);
        }
    }

    /// Moves the alarm of a plain hash to its next field expiry, if it is at another time.
    pub fn make_alarm_exact(&mut self, key: Key<'_>) {
        if let Some(hash) = self.get_to_touch(key).and_then(field_wheel::hash)
            && hash.alarm() != hash.next_expiry()
        {
            hash.set_alarm(None);
            self.fields_stay_due(key);
        }
    }

    /// Makes a compressed hash with due fields plain. Its position may have left the wheel, so the caller schedules it again.
    pub fn expand_due_hash(&mut self, key: Key<'_>) {
        if let Some(hash) = self.get_mut(key).and_then(field_wheel::hash) {
            hash.set_alarm(None);
        }
    }

    /// Returns the key of a hash with due fields. The caller deletes these and schedules the hash for its next field
    /// expiry. Returns None if a limited number of steps found nothing.
    pub fn take_due_fields(&mut self, now: UnixMillis) -> Option<Box<[u8]>> {
        for _ in 0..MAX_STEPS {
            let due = match self.field_wheel.step(now) {
                Step::Done => return None,
                Step::Moved => continue,
                Step::Due(due) => due,
            };
            let mut found = None;
            let wheel = &mut self.field_wheel;
            for_each_match(&mut self.chunks, self.seed, due.key, &mut |entry| {
                wheel.look_up(&due, now, entry, &mut found);
            });
            if found.is_some() {
                return found;
            }
        }
        None
    }

    /// Number of keys in a slot.
    pub fn slot_len(&self, slot: Slot) -> usize {
        self.slot(slot.index()).map_or(0, SlotTable::len)
    }

    /// Visits all keys of a slot in no particular order.
    pub fn for_each_in_slot(&self, slot: Slot, visit: &mut dyn FnMut(Entry<'_>)) {
        if let Some(table) = self.slot(slot.index()) {
            table.for_each(visit);
        }
    }

    /// Visits all keys, ordered by slot.
    pub fn for_each(&self, visit: &mut dyn FnMut(Entry<'_>)) {
        for table in self.chunks.values().iter().flat_map(Chunk::tables) {
            table.for_each(visit);
        }
    }

    /// Returns a random key, or None if there are no keys. All keys are equally likely. `random` returns 64 random
    /// bits.
    pub fn random(&self, mut random: impl FnMut() -> u64) -> Option<Entry<'_>> {
        if self.len == 0 {
            return None;
        }
        let mut number = below(random(), self.len);
        let chunk = self
            .chunks
            .values()
            .iter()
            .find(|chunk| skip(&mut number, chunk.keys()))?;
        let table = chunk
            .tables()
            .find(|table| skip(&mut number, table.len()))?;
        table.random(&mut random)
    }

    /// Visits a random key that has an expiry. Some keys are more likely than others. Returns None if none was found.
    pub fn random_expiring(
        &mut self,
        mut random: impl FnMut() -> u64,
        visit: impl FnOnce(Entry<'_>),
    ) -> Option<()> {
        /// Maximum number of wheel positions to try. Stale ones are removed for good, so most calls need only a few.
        const IN_WHEEL: usize = 4096;
        if self.expiring == 0 {
            return None;
        }
        let mut visit = Some(visit);
        for _ in 0..IN_WHEEL {
            let key = self.wheel.take_random(&mut random)?;
            let wheel = &mut self.wheel;
            for_each_scheduled(
                &mut self.chunks,
                self.seed,
                key,
                &mut |mut entry, expiry| {
                    wheel.insert(key, expiry);
                    entry.set_mark(WheelMark::Exact);
                    if let Some(visit) = visit.take() {
                        visit(entry.entry());
                    }
                },
            );
            if visit.is_none() {
                return Some(());
            }
        }
        None
    }

    /// Empties the database and returns its contents. Invariant: no snapshot is running.
    pub fn take_all(&mut self) -> Retired {
        assert!(
            self.walk.is_none(),
            "a database with a running snapshot is emptied by set_aside"
        );
        let bytes = self.allocated();
        let mut count = self.take_count();
        let large_keys = count.settled().large.take_records();
        let lists = count
            .settled()
            .census
            .as_mut()
            .map(|census| census.take_lists());
        let series = count
            .settled()
            .series
            .values_mut()
            .iter_mut()
            .map(std::mem::take)
            .collect();
        self.len = 0;
        self.expiring = 0;
        self.field_wheel = FieldWheel::new(self.partitioning());
        self.shares.take();
        self.cold = Default::default();
        Retired::new(
            std::mem::take(&mut self.chunks).into_values(),
            self.wheel.take(),
            large_keys,
            series,
            bytes,
        )
        .with_lists(lists.unwrap_or_default())
    }

    #[cfg(test)]
    pub(super) fn slot_check(&self, slot: Slot) {
        self.slot(slot.index())
            .into_iter()
            .for_each(SlotTable::check);
    }

    #[cfg(test)]
    pub(super) fn positions(&self) -> usize {
        self.wheel.len()
    }

    #[inline(always)]
    fn slot(&self, slot: usize) -> Option<&SlotTable> {
        let (chunk, slot) = split(slot);
        self.chunks.get(chunk)?.table(slot)
    }
}

#[inline(always)]
fn find<'a>(chunks: &'a mut Window<Chunk>, key: Key<'_>) -> Option<EntryMut<'a>> {
    let (chunk, slot) = split(key.slot().index());
    chunks.get_mut(chunk)?.table_mut(slot)?.get_mut(key.probe())
}

/// As [`find`], for the few lookups that most commands share.
#[inline(always)]
fn find_inline<'a>(chunks: &'a mut Window<Chunk>, key: Key<'_>) -> Option<EntryMut<'a>> {
    let (chunk, slot) = split(key.slot().index());
    chunks
        .get_mut(chunk)?
        .table_mut(slot)?
        .segment_mut(key.hash())
        .get_mut(key.probe())
}

#[inline]
fn split(slot: usize) -> (usize, usize) {
    (slot / chunk::SLOTS, slot % chunk::SLOTS)
}

/// Selects the range that contains `number`: returns true if it is less than `width`, otherwise subtracts `width` from
/// it.
fn skip(number: &mut usize, width: usize) -> bool {
    let within = *number < width;
    if !within {
        *number -= width;
    }
    within
}

/// Updates the wheel for a new expiry of an entry. Returns the mark, which the caller sets with the expiry.
#[inline]
fn reschedule(
    wheel: &mut Wheels,
    key: &Key<'_>,
    entry: Entry<'_>,
    expiry: Option<UnixMillis>,
) -> WheelMark {
    match (entry.mark(), entry.expiry(), expiry) {
        (WheelMark::Exact, Some(old), Some(new)) if new == old => WheelMark::Exact,
        (WheelMark::Exact | WheelMark::Early, Some(old), Some(new)) if new >= old => {
            WheelMark::Early
        }
        (mark, old, None) => {
            if let (WheelMark::Exact, Some(old)) = (mark, old) {
                wheel.forget_recent(KeyId::of(key), old);
            }
            WheelMark::Absent
        }
        (_, _, Some(new)) => {
            wheel.insert(KeyId::of(key), new);
            WheelMark::Exact
        }
    }
}

/// Visits the entries with an expiry that a position may belong to, except those that have no valid position.
fn for_each_scheduled(
    chunks: &mut Window<Chunk>,
    seed: HashSeed,
    key: KeyId,
    visit: &mut dyn FnMut(EntryMut<'_>, UnixMillis),
) {
    for_each_match(chunks, seed, key, &mut |entry| {
        if entry.mark() != WheelMark::Absent
            && let Some(expiry) = entry.expiry()
        {
            visit(entry, expiry);
        }
    });
}

/// Visits the entries that a position may belong to, some of them more than once.
fn for_each_match(
    chunks: &mut Window<Chunk>,
    seed: HashSeed,
    key: KeyId,
    visit: &mut dyn FnMut(EntryMut<'_>),
) {
    let (chunk, slot) = split(key.slot().index());
    let Some(table) = chunks
        .get_mut(chunk)
        .and_then(|chunk| chunk.table_mut(slot))
    else {
        return;
    };
    let (from, to) = key.hashes();
    table.of_tag(from, to, key.tag(), &mut |entry| {
        if key.matches(entry.entry().hash(seed)) {
            visit(entry);
        }
    });
}
