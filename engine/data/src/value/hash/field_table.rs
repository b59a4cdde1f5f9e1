//! Large hash: a table of fields, and an index of their expiries. Redis's "hashtable" encoding.
//!
//! Invariant: `due` contains expiry and hash of exactly the fields that expire. Two fields with the same expiry and the
//! same hash would share an entry. With a secret 64-bit hash this is practically impossible. If it happened, one of
//! them would be hidden when it expires, but its memory would not be freed.

use super::expiries::{Expiries, Expiry};
use super::field::{Field, FieldRef};
use super::{NewExpiry, is_alive};
use crate::defrag::Mover;
use crate::random::Random;
use crate::table::hash::hash;
use crate::table::item::Item;
use crate::table::iter::Iter;
use crate::table::past::PastReads;
use crate::table::size_class::size_class;
use crate::table::{HashSeed, Table};
use crate::time::UnixMillis;

/// Table of fields.
#[derive(Clone)]
pub(super) struct FieldTable {
    fields: Table<Field>,
    /// None until a field gets an expiry.
    times: Option<Box<Times>>,
}

#[derive(Clone, Default)]
struct Times {
    due: Expiries,
    /// Earliest field expiry at the moment of the point-in-time read, see [`PastReads::begin_past_read`].
    past_expiry: Option<UnixMillis>,
    /// Scheduled check for expired fields, see [`super::Hash::alarm`].
    alarm: Option<UnixMillis>,
}

impl FieldTable {
    pub(super) fn new(seed: HashSeed) -> FieldTable {
        FieldTable {
            fields: Table::new(seed),
            times: None,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.fields.len()
    }

    #[inline]
    pub(super) fn get(&self, name: &[u8]) -> Option<FieldRef<'_>> {
        self.fields.get(name)
    }

    pub(super) fn prefetch(&self, names: &[&[u8]]) {
        self.fields
            .prefetch(names.iter().map(|name| self.hash(name)));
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
        let due = &mut self.times.get_or_insert_default().due;
        if let Some(old) = old {
            due.remove((old, hash));
        }
        if let Some(new) = new {
            due.insert((new, hash));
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
        self.times.as_ref()?.due.first().map(|(at, _)| at)
    }

    fn expired(&self, now: UnixMillis) -> impl Iterator<Item = Expiry> {
        self.times
            .iter()
            .flat_map(move |times| times.due.until(now))
    }

    pub(super) fn alarm(&self) -> Option<UnixMillis> {
        self.times.as_ref()?.alarm
    }

    pub(super) fn set_alarm(&mut self, alarm: Option<UnixMillis>) {
        if alarm != self.alarm() {
            self.times.get_or_insert_default().alarm = alarm;
        }
    }

    /// Number of fields that have expired at `now`.
    pub(super) fn due(&self, now: UnixMillis) -> usize {
        self.times
            .as_ref()
            .map_or(0, |times| times.due.count_until(now))
    }

    /// Removes up to `most` expired fields and passes their names to `gone`. Returns how many it removed.
    pub(super) fn expire_some(
        &mut self,
        now: UnixMillis,
        most: usize,
        gone: &mut dyn FnMut(&[u8]),
    ) -> usize {
        for count in 0..most {
            let Some(times) = &mut self.times else {
                return count;
            };
            match times.due.first() {
                Some((at, hash)) if at <= now => {
                    times.due.remove_first();
                    self.remove_by_hash(at, hash, gone);
                }
                _ => return count,
            }
        }
        most
    }

    /// Visits the names of the first `most` expired fields.
    pub(super) fn for_each_due(&self, now: UnixMillis, most: usize, visit: &mut dyn FnMut(&[u8])) {
        for (at, hash) in self.expired(now).take(most) {
            self.find_by_hash(at, hash, visit);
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

    /// Scans the fields, see [`Table::scan`].
    pub(super) fn scan(&self, cursor: u64, count: u64, visit: impl FnMut(FieldRef<'_>)) -> u64 {
        self.fields.scan(cursor, count, visit)
    }

    pub(super) fn past_expiry(&self) -> Option<UnixMillis> {
        self.times.as_ref()?.past_expiry
    }

    /// Continues the point-in-time read, see [`Table::read_past`].
    pub(super) fn read_past(&mut self, reader: &mut dyn FnMut(FieldRef<'_>)) -> bool {
        self.fields.read_past(reader)
    }

    pub(super) fn random(&self, random: &mut Random) -> Option<FieldRef<'_>> {
        self.fields.random(random)
    }

    pub(super) fn release_some(&mut self, fields: usize) -> bool {
        if let Some(times) = &mut self.times {
            (0..fields).for_each(|_| times.due.remove_first());
        }
        self.fields.release_some(fields) && self.next_expiry().is_none()
    }

    /// Heap memory in bytes, without `self`.
    pub(super) fn allocated(&self) -> usize {
        self.fields.allocated()
            + self.times.as_ref().map_or(0, |times| {
                size_class(size_of::<Times>()) + times.due.allocated()
            })
    }

    /// Adds a field with a new name.
    pub(super) fn add(&mut self, name: &[u8], value: &[u8], expiry: Option<UnixMillis>) {
        self.fields
            .get_or_insert(name, || Field::new(name, value, expiry));
        self.note(name, None, expiry);
    }

    /// Takes a step of defragmentation; see [`crate::defrag`].
    pub(super) fn defrag(&mut self, cursor: u64, mover: &mut Mover<'_>) -> u64 {
        if let Some(times) = &mut self.times {
            if cursor == 0 {
                mover.boxed(times);
            }
            times.due.defrag(cursor == 0, mover);
        }
        self.fields.defrag(cursor, mover, &mut |_| true)
    }
}

impl PastReads for FieldTable {
    fn begin_past_read(&mut self) {
        if self.past_read_left().is_none() {
            if let Some(times) = &mut self.times {
                times.past_expiry = times.due.first().map(|(at, _)| at);
            }
            self.fields.begin_past_read();
        }
    }

    fn past_read_left(&self) -> Option<usize> {
        self.fields.past_read_left()
    }

    fn past_bytes(&self) -> usize {
        self.fields.past_bytes()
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
