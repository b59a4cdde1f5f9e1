//! Small hash with expiring fields: a listpack of alternating names, values and expiries. Redis's "listpackex"
//! encoding.
//!
//! ```text
//! name | value | expiry (Unix milliseconds, 0 for none) | name | value | expiry | ..
//! ```
//!
//! Invariant: fields are sorted by expiry, and those without one are last. So the first field expires next, and all
//! expired fields are at the front.

use crate::packed::element::Element;
use crate::packed::listpack::{self, Cursor, Listpack};
use crate::packed::text::Text;
use crate::time::UnixMillis;

use super::packed::Packed;
use super::{FIELD_FRAME_BYTES, NewExpiry, is_alive};

/// Small hash with expiring fields.
#[derive(Clone, Debug)]
pub(super) struct Timed {
    pub(super) pack: Listpack,
    /// Scheduled check for expired fields, see [`super::Hash::alarm`].
    pub(super) alarm: Option<UnixMillis>,
}

/// Cursors of the parts of a field.
#[derive(Clone, Copy)]
struct Triple {
    name: Cursor,
    value: Cursor,
    expiry: Cursor,
}

impl Timed {
    /// Converts a hash in which no field has an expiry yet.
    pub(super) fn of(packed: &Packed) -> Timed {
        Timed::of_sorted(packed.iter().map(|(name, value)| (name, value, None)), None)
    }

    /// Packs fields that are sorted by their expiries.
    pub(super) fn of_sorted<'t>(
        fields: impl Iterator<Item = (Text<'t>, Text<'t>, Option<UnixMillis>)> + Clone,
        alarm: Option<UnixMillis>,
    ) -> Timed {
        let bytes = fields
            .clone()
            .map(|(name, value, _)| name.len() + value.len() + FIELD_FRAME_BYTES);
        let mut pack = Listpack::with_capacity(bytes.sum());
        for (name, value, expiry) in fields {
            name.with_element(|name| pack.push_back(name.normalized()));
            value.with_element(|value| pack.push_back(value.normalized()));
            pack.push_back(expiry.map_or(0, |at| at.0));
        }
        // The copy has no spare capacity.
        let pack = pack.clone();
        Timed { pack, alarm }
    }

    pub(super) fn len(&self) -> usize {
        self.pack.len() / 3
    }

    fn triple(&self, name: Cursor) -> Triple {
        let behind = |at| self.pack.next(at).expect("a field has three parts");
        let value = behind(name);
        Triple {
            name,
            value,
            expiry: behind(value),
        }
    }

    fn find(&self, name: &[u8]) -> Option<Triple> {
        self.pack.find(name, 2).map(|at| self.triple(at))
    }

    fn expiry_at(&self, at: Cursor) -> Option<UnixMillis> {
        as_expiry(self.pack.get(at))
    }

    pub(super) fn get(&self, name: &[u8]) -> Option<(Element<'_>, Option<UnixMillis>)> {
        let at = self.find(name)?;
        Some((self.pack.get(at.value), self.expiry_at(at.expiry)))
    }

    /// Sets a field. Returns true if it is new. A field that has expired at `now` counts as absent.
    pub(super) fn set(
        &mut self,
        name: &[u8],
        value: &[u8],
        expiry: NewExpiry,
        now: UnixMillis,
    ) -> bool {
        let Some(at) = self.find(name) else {
            self.insert(name, value.into(), expiry.over(None));
            return true;
        };
        let old = self.expiry_at(at.expiry);
        let lives = old.is_none_or(|old| old > now);
        let new = expiry.over(old.filter(|_| lives));
        if old == new {
            self.pack.replace(at.value, value);
        } else {
            self.pack.remove_range(at.name, 3);
            self.insert(name, value.into(), new);
        }
        !lives
    }

    /// Inserts a new field at the position that its expiry determines.
    fn insert(&mut self, name: &[u8], value: Element<'_>, expiry: Option<UnixMillis>) {
        let number = expiry.map_or(0, |at| at.0);
        match expiry.and_then(|expiry| self.first_behind(expiry)) {
            Some(place) => {
                self.pack.insert_before(place, number);
                self.pack.insert_before(place, value);
                self.pack.insert_before(place, name);
            }
            None => {
                self.pack.push_back(name);
                self.pack.push_back(value);
                self.pack.push_back(number);
            }
        }
    }

    /// Returns the cursor of the first field that expires after `expiry` or never.
    fn first_behind(&self, expiry: UnixMillis) -> Option<Cursor> {
        let mut next = self.pack.first();
        while let Some(name) = next {
            let triple = self.triple(name);
            if self.expiry_at(triple.expiry).is_none_or(|at| at > expiry) {
                return Some(name);
            }
            next = self.pack.next(triple.expiry);
        }
        None
    }

    /// Sets or clears the expiry of a field. Returns true if the field exists.
    pub(super) fn set_expiry(&mut self, name: &[u8], expiry: Option<UnixMillis>) -> bool {
        let Some(at) = self.find(name) else {
            return false;
        };
        if self.expiry_at(at.expiry) != expiry {
            let value = self.pack.get(at.value).to_vec();
            self.pack.remove_range(at.name, 3);
            self.insert(name, value.as_slice().into(), expiry);
        }
        true
    }

    /// Removes a field that has not expired. Returns true if it did.
    pub(super) fn remove(&mut self, name: &[u8], now: UnixMillis) -> bool {
        let found = self.find(name);
        let found = found.filter(|at| is_alive(self.expiry_at(at.expiry), now));
        if let Some(at) = found {
            self.pack.remove_range(at.name, 3);
        }
        found.is_some()
    }

    /// Earliest expiry of all fields.
    pub(super) fn next_expiry(&self) -> Option<UnixMillis> {
        let first = self.triple(self.pack.first()?);
        self.expiry_at(first.expiry)
    }

    /// Number of fields that have expired at `now`.
    pub(super) fn due(&self, now: UnixMillis) -> usize {
        let is_due =
            |(_, _, expiry): &(_, _, Option<UnixMillis>)| expiry.is_some_and(|at| at <= now);
        self.iter().take_while(is_due).count()
    }

    /// Removes up to `most` expired fields and passes their names to `gone`. Returns how many it removed.
    pub(super) fn expire_some(
        &mut self,
        now: UnixMillis,
        most: usize,
        gone: &mut dyn FnMut(&[u8]),
    ) -> usize {
        let due = self.due(now).min(most);
        for (name, ..) in self.iter().take(due) {
            name.with_bytes(&mut *gone);
        }
        if let Some(first) = self.pack.first() {
            self.pack.remove_range(first, due * 3);
        }
        due
    }

    /// Iterates over all fields in listpack order, including expired ones.
    pub(super) fn iter(&self) -> Triples<'_> {
        Triples(self.pack.iter())
    }
}

pub(super) fn as_expiry(element: Element<'_>) -> Option<UnixMillis> {
    element.as_int().filter(|at| *at != 0).map(UnixMillis)
}

/// Iterator over name, value and expiry of each field.
pub(super) struct Triples<'a>(listpack::Iter<'a>);

impl<'a> Iterator for Triples<'a> {
    type Item = (Element<'a>, Element<'a>, Option<UnixMillis>);

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        let (name, value) = (self.0.next()?, self.0.next()?);
        Some((name, value, as_expiry(self.0.next()?)))
    }
}
