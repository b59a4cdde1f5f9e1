//! Large hash: a table of fields, and an index of their expiries. Redis's "hashtable" encoding.
//!
//! Invariant: `due` contains expiry and hash of exactly the fields that expire. Two fields with the same expiry and the
//! same hash would share an entry. With a secret 64-bit hash this is practically impossible. If it happened, one of
//! them would be hidden when it expires, but its memory would not be freed.

use super::field::{Field, FieldRef};
use super::{NewExpiry, is_alive};
use crate::defrag::Mover;
use crate::random::Random;
use crate::table::hash::hash;
use crate::table::item::Item;
use crate::table::iter::Iter;
use crate::table::past::PastReads;
use crate::table::{HashSeed, Table};
use crate::time::UnixMillis;
use std::collections::BTreeSet;

/// Table of fields.
#[derive(Clone)]
pub(super) struct FieldTable {
    fields: Table<Field>,
    due: BTreeSet<(UnixMillis, u64)>,
    /// Earliest field expiry at the moment of the point-in-time read, see [`PastReads::begin_past_read`].
    past_expiry: Option<UnixMillis>,
    /// Scheduled check for expired fields, see [`super::Hash::alarm`].
    pub(super) alarm: Option<UnixMillis>,
}

impl FieldTable {
    pub(super) fn new(seed: HashSeed) -> FieldTable {
        FieldTable {
            fields: Table::new(seed),
            due: BTreeSet::new(),
            past_expiry: None,
            alarm: None,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.fields.len()
    }

    #[inline]
    pub(super) fn get(&self, name: &[u8]) -> Option<FieldRef<'_>> {
        self.fields.get(name)
    }

    pub(super) fn seed(&self) -> HashSeed {
        self.fields.seed()
    }

    fn hash(&self, name: &[u8]) -> u64 {
        hash(name, self.fields.seed())
    }

    fn note(&mut self, name: &[u8], old: Option<UnixMillis>, new: Option<UnixMillis>) {
        if old == new {
            return;
        }
        let hash = self.hash(name);
        if let Some(old) = old {
            self.due.remove(&(old, hash));
        }
        if let Some(new) = new {
            self.due.insert((new, hash));
        }
    }

    /// Sets a field. Returns true if it is new. A field that has expired at `now` counts as absent.
    pub(super) fn set(
        &mut self,
        name: &[u8],
        value: &[u8],
        expiry: NewExpiry,
        now: UnixMillis,
    ) -> bool {
        let first = expiry.over(None);
        let make = || Field::new(name, value, first);
        let Some(mut field) = self.fields.get_or_insert(name, make) else {
            self.note(name, None, first);
            return true;
        };
        let (old, before) = (field.get().expiry(), Field::allocated(&field.get()));
        let lives = old.is_none_or(|old| old > now);
        let new = expiry.over(old.filter(|_| lives));
        field.set(value, new);
        let after = Field::allocated(&field.get());
        self.fields.resized(before, after);
        self.note(name, old, new);
        !lives
    }

    /// Sets or clears the expiry of a field. Returns true if the field exists.
    pub(super) fn set_expiry(&mut self, name: &[u8], expiry: Option<UnixMillis>) -> bool {
        let Some(mut field) = self.fields.get_mut(name) else {
            return false;
        };
        let (old, before) = (field.get().expiry(), Field::allocated(&field.get()));
        field.set_expiry(expiry);
        let after = Field::allocated(&field.get());
        self.fields.resized(before, after);
        self.note(name, old, expiry);
        true
    }

    /// Removes a field that has not expired. Returns true if it did.
    pub(super) fn remove(&mut self, name: &[u8], now: UnixMillis) -> bool {
        if self.next_expiry().is_some_and(|at| at <= now) {
            let due = self.get(name).and_then(FieldRef::expiry);
            if !is_alive(due, now) {
                return false;
            }
        }
        let Some(removed) = self.fields.remove(name) else {
            return false;
        };
        self.note(name, removed.look().expiry(), None);
        true
    }

    /// Earliest expiry of all fields.
    pub(super) fn next_expiry(&self) -> Option<UnixMillis> {
        self.due.first().map(|(at, _)| *at)
    }

    /// Number of fields that have expired at `now`.
    pub(super) fn due(&self, now: UnixMillis) -> usize {
        self.due.range(..=(now, u64::MAX)).count()
    }

    /// Removes up to `most` expired fields and passes their names to `gone`. Returns how many it removed.
    pub(super) fn expire_some(
        &mut self,
        now: UnixMillis,
        most: usize,
        gone: &mut dyn FnMut(&[u8]),
    ) -> usize {
        for count in 0..most {
            match self.due.first() {
                Some(&(at, hash)) if at <= now => {
                    self.due.pop_first();
                    self.remove_by_hash(at, hash, gone);
                }
                _ => return count,
            }
        }
        most
    }

    /// Visits the names of the first `most` expired fields.
    pub(super) fn for_each_due(&self, now: UnixMillis, most: usize, visit: &mut dyn FnMut(&[u8])) {
        for (at, hash) in self.due.range(..=(now, u64::MAX)).take(most) {
            self.find_by_hash(*at, *hash, visit);
        }
    }

    fn find_by_hash(&self, at: UnixMillis, wanted: u64, visit: &mut dyn FnMut(&[u8])) {
        self.fields.scan_step(wanted >> 16, &mut |field| {
            if field.expiry() == Some(at) && self.hash(field.name()) == wanted {
                visit(field.name());
            }
        });
    }

    fn remove_by_hash(&mut self, at: UnixMillis, wanted: u64, gone: &mut dyn FnMut(&[u8])) {
        let mut names = Vec::new();
        self.find_by_hash(at, wanted, &mut |name| names.push(name.to_vec()));
        debug_assert_eq!(
            names.len(),
            1,
            "every entry of the expiry index has one field"
        );
        for name in names {
            self.fields.remove(&name);
            gone(&name);
        }
    }

    /// Iterates over all fields in no particular order, including expired ones.
    pub(super) fn iter(&self) -> Iter<'_, Field> {
        self.fields.iter()
    }

    /// Scans the fields, see [`Table::scan_step`].
    pub(super) fn scan_step(&self, cursor: u64, visit: &mut dyn FnMut(FieldRef<'_>)) -> u64 {
        self.fields.scan_step(cursor, visit)
    }

    pub(super) fn past_expiry(&self) -> Option<UnixMillis> {
        self.past_expiry
    }

    /// Continues the point-in-time read, see [`Table::read_past`].
    pub(super) fn read_past(&mut self, reader: &mut dyn FnMut(FieldRef<'_>)) -> bool {
        self.fields.read_past(reader)
    }

    pub(super) fn random(&self, random: &mut Random) -> Option<FieldRef<'_>> {
        self.fields.random(random)
    }

    pub(super) fn release_some(&mut self, fields: usize) -> bool {
        for _ in 0..fields {
            self.due.pop_first();
        }
        self.fields.release_some(fields) && self.due.is_empty()
    }

    /// Heap memory in bytes, without `self`.
    pub(super) fn allocated(&self) -> usize {
        // A B-tree node of the expiry index has room for 11 keys of 16 bytes, is about half full, and has a header of
        // 16 bytes.
        self.fields.allocated() + self.due.len() * 32
    }

    /// Adds a field with a new name.
    pub(super) fn add(&mut self, name: &[u8], value: &[u8], expiry: Option<UnixMillis>) {
        self.fields
            .get_or_insert(name, || Field::new(name, value, expiry));
        self.note(name, None, expiry);
    }

    /// Takes a step of defragmentation; see [`crate::defrag`].
    pub(super) fn defrag(&mut self, cursor: u64, mover: &mut Mover<'_>) -> u64 {
        self.fields.defrag(cursor, mover, &mut |_| true)
    }
}

impl PastReads for FieldTable {
    fn begin_past_read(&mut self) {
        if self.past_read_left().is_none() {
            self.past_expiry = self.next_expiry();
            self.fields.begin_past_read();
        }
    }

    fn past_read_left(&self) -> Option<usize> {
        self.fields.past_read_left()
    }

    fn end_past_read(&mut self) {
        self.fields.end_past_read();
    }
}

impl std::fmt::Debug for FieldTable {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_map()
            .entries(self.iter().map(|field| (field.name(), field.value())))
            .finish()
    }
}
