//! Access to a string that is about to change.
//!
//! Invariant: code that changes the bytes calls [`StringGuard::commit`]; debug builds check that when the guard is
//! dropped.

use super::undo_record::Former;
use super::{DbIndex, Shard};
use crate::effect::event::Event;
use crate::keyspace::entry::{Entry, EntryHandle, EntryMut};
use crate::keyspace::key::Key;
use crate::value::string::StringRef;
use crate::value::{NewValue, ValueRef};
use std::ops::Range;

/// Maximum length in bytes of a string that the undo record copies whole, whichever part of it changes.
const SHORT: usize = 256;

/// An existing string, borrowed for changes.
pub struct StringGuard<'s> {
    shard: &'s mut Shard,
    db: DbIndex,
    key: Key<'s>,
    /// Invariant: the location of the string in `shard`, which is borrowed. No key is added or removed before its last use.
    handle: EntryHandle,
    changed: bool,
}

impl<'s> StringGuard<'s> {
    /// Returns `None` if the value is no string.
    ///
    /// # Safety
    /// `handle` is that of `key` in `db` of `shard`, and no key has come or gone since it was taken.
    #[inline]
    pub(super) unsafe fn new(
        shard: &'s mut Shard,
        db: DbIndex,
        key: Key<'s>,
        handle: EntryHandle,
    ) -> Option<Self> {
        let guard = StringGuard {
            shard,
            db,
            key,
            handle,
            changed: false,
        };
        matches!(guard.entry().value(), ValueRef::String(_)).then_some(guard)
    }

    #[inline]
    fn entry(&self) -> Entry<'_> {
        // SAFETY: see the invariant of `handle`; `self` is borrowed, and the entry is only read.
        unsafe { self.handle.entry() }
    }

    #[inline]
    fn entry_mut(&mut self) -> EntryMut<'_> {
        self.changed = true;
        // SAFETY: see the invariant of `handle`; `self` is borrowed exclusively.
        unsafe { self.handle.entry_mut() }
    }

    /// The string.
    #[inline(always)]
    pub fn get(&self) -> StringRef<'_> {
        match self.entry().value() {
            ValueRef::String(string) => string,
            _ => unreachable!("the value of a string guard is a string"),
        }
    }

    /// The bytes of the string, for any change. The encoding becomes `raw`.
    pub fn bytes_mut(&mut self) -> &mut Vec<u8> {
        self.bytes_mut_in(0..usize::MAX)
    }

    /// As [`StringGuard::bytes_mut`], if only the bytes of this range change or bytes are appended. A running snapshot
    /// then has to copy less of a long string.
    #[inline]
    pub fn bytes_mut_in(&mut self, some: Range<usize>) -> &mut Vec<u8> {
        if self.shard.is_recording() {
            self.keep_bytes(some.clone());
        }
        self.entry_mut().into_bytes_mut(some)
    }

    /// A range of the bytes for changes. Zeros are appended if the string is too short for it.
    #[inline]
    pub fn part_mut(&mut self, part: Range<usize>) -> &mut [u8] {
        if self.shard.is_recording() {
            self.keep_bytes(part.clone());
        }
        self.entry_mut().into_part_mut(part)
    }

    /// Saves the length and the bytes of this range in the undo record.
    fn keep_bytes(&mut self, some: Range<usize>) {
        let (db, key, len) = (self.db, self.key, self.get().len());
        let some = some.start.min(len)..some.end.min(len);
        if len <= SHORT || some.len() == len {
            return self.shard.keep_whole(db, key);
        }
        // SAFETY: see the invariant of `handle`. The record is not part of the keyspace.
        let value = unsafe { self.handle.entry() }.value();
        if let (Some(record), ValueRef::String(string)) = (self.shard.record_for(db, key), value) {
            let at = some.start;
            let old = string.with_bytes(|bytes| record.store(&bytes[some]));
            record.push(db, key, Former::Bytes { len, at, old });
        }
    }

    /// Replaces the string by a number and records the write, with a notification. Expiry and access clock stay.
    #[inline]
    pub fn commit_int(mut self, number: i64, event: Event) {
        self.shard.keep_whole(self.db, self.key);
        if !self.entry_mut().overwrite_int(number) {
            // A running snapshot may still need the old text, so it is overwritten as by SET. `handle` is not used again.
            let (value, access) = (NewValue::Int(number), self.entry().access());
            let database = self.shard.database_mut(self.db);
            database.put_with(self.key, value, |expiry| expiry, |_| access);
        }
        self.commit(event);
    }

    /// Ends the access without recording a write. The bytes must be unchanged; the encoding may differ.
    pub fn leave(mut self) {
        self.changed = false;
    }

    /// Records the write without a notification.
    pub fn commit_without_event(mut self) {
        self.changed = false;
        self.shard.commit_without_event(self.db, self.key);
    }

    /// Counts the change as one of `elements` elements instead of one.
    #[inline]
    pub fn counts(&mut self, elements: usize) {
        self.shard.count_elements(elements);
    }

    /// Records the write, with a notification.
    #[inline]
    pub fn commit(mut self, event: Event) {
        self.changed = false;
        self.shard.commit(self.db, self.key, event);
    }
}

impl Drop for StringGuard<'_> {
    fn drop(&mut self) {
        debug_assert!(
            !self.changed || std::thread::panicking(),
            "a change without a commit"
        );
    }
}
