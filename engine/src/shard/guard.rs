//! Access to a collection that is about to change.
//!
//! Invariants:
//! - Code that changes the collection calls [`Guard::commit`]. Debug builds check that when the guard is dropped.
//! - No key is left with an empty collection, except for types that allow it. `commit` deletes such a key. A guard that
//!   was created with a new key deletes it again if nothing is committed.
//! - While a script's writes are recorded, the first change copies the whole collection, unless the handler has named
//!   the parts that it changes: see `parts`.

mod parts;

use std::ops::{Deref, DerefMut};
use std::ptr::NonNull;

use super::{DbIndex, Shard};
use crate::effect::event::Event;
use crate::effect::log_form::ShardLog;
use crate::keyspace::key::{HashSeed, Key};
use crate::random::Random;
use crate::time::UnixMillis;
use crate::value::collection::Collection;
use crate::value::hash::Rules;
use data::limits::Limits;

/// Indicates whether a key still exists after a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Survival {
    /// The key still exists.
    Kept,
    /// The last element was removed, and the key with it.
    Gone,
}

/// An existing collection, borrowed for changes.
pub struct Guard<'s, T: Collection> {
    shard: &'s mut Shard,
    db: DbIndex,
    key: Key<'s>,
    due_by: UnixMillis,
    /// Invariant: points into an entry of `shard`, or into its box. `shard` is borrowed, and no method here changes the
    /// keyspace before the last access to the collection.
    value: NonNull<T>,
    state: State,
    saving: Saving,
}

/// What the undo record needs before the collection changes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Saving {
    /// No changes are recorded, or the entry is saved already.
    Nothing,
    /// A copy of the entry.
    Whole,
    /// The parts that the handler names.
    NamedParts,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Untouched,
    /// The key was created for this guard.
    New,
    Changed,
    Settled,
}

impl<'s, T: Collection> Guard<'s, T> {
    /// # Safety
    /// `value` is the collection at `key` in `db` of `shard`.
    pub(super) unsafe fn new(
        shard: &'s mut Shard,
        db: DbIndex,
        key: Key<'s>,
        due_by: UnixMillis,
        value: NonNull<T>,
        is_new: bool,
    ) -> Self {
        let state = if is_new { State::New } else { State::Untouched };
        let saving = match shard.record_for(db, key) {
            Some(_) => Saving::Whole,
            None => Saving::Nothing,
        };
        Guard {
            shard,
            db,
            key,
            due_by,
            value,
            state,
            saving,
        }
    }

    /// Fields that expire up to this time are hidden, see [`ShardContext::due_by`].
    ///
    /// [`ShardContext::due_by`]: super::context::ShardContext::due_by
    pub fn due_by(&self) -> UnixMillis {
        self.due_by
    }

    /// Name of the key.
    pub fn key(&self) -> &'s [u8] {
        self.key.bytes()
    }

    /// Time at which the key expires. Takes a lookup.
    pub fn expiry(&self) -> Option<UnixMillis> {
        self.shard.database(self.db).get(self.key)?.expiry()
    }

    /// The sizes of compact encodings.
    pub fn limits(&self) -> &Limits {
        &self.shard.limits.values
    }

    /// The seed of hashes, for a collection that becomes a hash table.
    pub fn seed(&self) -> HashSeed {
        self.shard.seed
    }

    /// The log entries of the running command.
    pub fn log(&mut self) -> &mut ShardLog {
        &mut self.shard.log
    }

    /// The collection for changes, with parameters and random numbers.
    pub fn parts(&mut self) -> (&mut T, &Limits, &mut Random) {
        self.mark_changed();
        // SAFETY: see the invariant of `value`. Parameters and random numbers are not part of the keyspace.
        let value = unsafe { self.value.as_mut() };
        (value, &self.shard.limits.values, &mut self.shard.random)
    }

    /// The collection for changes, with the rules for those of a hash.
    #[inline]
    pub fn with_hash_rules(&mut self) -> (&mut T, Rules<'_>) {
        self.mark_changed();
        // SAFETY: see the invariant of `value`. Parameters and shapes are not part of any entry.
        let value = unsafe { self.value.as_mut() };
        (value, self.shard.hash_rules(self.due_by))
    }

    /// The collection for changes, with the log entries of the running command.
    pub fn with_log(&mut self) -> (&mut T, &mut ShardLog) {
        self.mark_changed();
        // SAFETY: see the invariant of `value`. The log is not part of the keyspace.
        let value = unsafe { self.value.as_mut() };
        (value, &mut self.shard.log)
    }

    /// Ends the access without recording a write. To be used if only the internal form has changed.
    pub fn leave(self) {
        let mut guard = self;
        if guard.state == State::Changed {
            debug_assert!(guard.keeps_key(), "an unchanged collection is not empty");
            guard.state = State::Settled;
        }
    }

    /// Counts the change as one of `elements` elements instead of one.
    pub fn counts(&mut self, elements: usize) {
        self.shard.count_elements(elements);
    }

    /// Counts in `expired_subkeys` the fields that the write has deleted by an expiry in the past.
    pub fn count_expired_fields(&mut self, fields: usize) {
        self.shard.stats.expired_fields += fields as u64;
    }

    /// Records the write, with a notification.
    #[inline]
    pub fn commit(mut self, event: Event) -> Survival {
        self.record(event)
    }

    /// As [`Guard::commit`], for a write to these fields of a hash.
    #[inline]
    pub fn commit_fields<'a, I: IntoIterator<Item = &'a [u8]>>(
        mut self,
        event: Event,
        names: impl FnOnce() -> I,
    ) -> Survival {
        let survival = self.record(event);
        self.shard.name_fields(names);
        survival
    }

    /// True if [`Guard::commit_fields`] uses the names.
    pub fn reports_fields(&self) -> bool {
        self.shard.reports_fields()
    }

    fn record(&mut self, event: Event) -> Survival {
        if self.state == State::New {
            self.shard.notify(self.db, self.key, Event::NEW);
        }
        let survival = self.settle();
        self.shard.commit(self.db, self.key, event);
        if survival == Survival::Gone {
            self.shard.notify(self.db, self.key, Event::DEL);
        }
        survival
    }

    /// Records a change that does not concern watchers, such as the read position of a stream's group. Clients that are
    /// blocked on the key are informed. Invariant: the key existed before, and the collection is not empty.
    pub fn note(mut self, event: Option<Event>) {
        debug_assert!(self.state != State::New && self.keeps_key());
        self.state = State::Settled;
        self.shard.note(self.db, self.key, event);
    }

    /// Deletes the key if the collection is empty, unless its type allows that.
    fn settle(&mut self) -> Survival {
        self.state = State::Settled;
        if self.keeps_key() {
            // SAFETY: see the invariant of `value`; this is the last access.
            if let Some(at) = unsafe { self.value.as_mut() }.take_alarm() {
                let database = self.shard.database_mut(self.db);
                database.wake_for_fields(self.key, at);
            }
            return Survival::Kept;
        }
        self.shard.remove_now(self.db, self.key);
        Survival::Gone
    }

    fn keep_whole(&mut self) {
        self.shard.keep_whole(self.db, self.key);
        self.saving = Saving::Nothing;
    }

    #[inline]
    fn mark_changed(&mut self) {
        if self.saving == Saving::Whole {
            self.keep_whole();
        }
        if self.state == State::Untouched {
            self.state = State::Changed;
        }
    }
}

impl<T: Collection> Deref for Guard<'_, T> {
    type Target = T;

    #[inline]
    fn deref(&self) -> &T {
        // SAFETY: see the invariant of `value`.
        unsafe { self.value.as_ref() }
    }
}

impl<T: Collection> DerefMut for Guard<'_, T> {
    #[inline]
    fn deref_mut(&mut self) -> &mut T {
        self.mark_changed();
        // SAFETY: see the invariant of `value`; `self` is borrowed exclusively.
        unsafe { self.value.as_mut() }
    }
}

impl<T: Collection> Drop for Guard<'_, T> {
    fn drop(&mut self) {
        debug_assert!(
            self.state != State::Changed || std::thread::panicking(),
            "a change without a commit"
        );
        if self.state == State::New {
            self.shard.remove_now(self.db, self.key);
        }
    }
}
