//! Small hash with expiring fields: a [`Packed`] hash, and beside it the expiries of its first fields. So an expiry adds eight bytes,
//! and the names stay shared.
//!
//! Invariant: fields are sorted by expiry, and those without one are last, as in Redis's encoding "listpackex". So the first field
//! expires next, and all expired fields are at the front.

use std::fmt;
use std::slice;

use super::packed::{Added, Packed, Pairs};
use super::{NewExpiry, is_alive};
use crate::defrag::Mover;
use crate::packed::text::Text;
use crate::table::size_class::size_class;
use crate::thin::ThinBytes;
use crate::time::UnixMillis;

/// An expiry as it is stored, low byte first.
type Stored = [u8; 8];

/// Small hash with expiring fields.
pub(super) struct Timed {
    pub(super) packed: Packed,
    /// The expiries in ascending order, followed by unused capacity.
    expiries: ThinBytes,
    /// Number of fields that expire.
    expiring: u16,
    /// Scheduled check for expired fields, see [`super::Hash::alarm`].
    pub(super) alarm: Option<UnixMillis>,
}

#[inline]
fn time_of(stored: &Stored) -> UnixMillis {
    UnixMillis(i64::from_le_bytes(*stored))
}

impl Timed {
    /// Gives the first fields of a hash these expiries, which ascend.
    pub(super) fn new(packed: Packed, expiries: impl Iterator<Item = UnixMillis>) -> Timed {
        let stored = Vec::from_iter(expiries.map(|at| at.0.to_le_bytes()));
        assert!(stored.len() <= packed.len(), "each expiry has a field");
        Timed {
            packed,
            expiries: ThinBytes::new(stored.as_flattened(), 0),
            expiring: stored.len() as u16,
            alarm: None,
        }
    }

    #[inline]
    fn expiries(&self) -> &[Stored] {
        &self.expiries.as_chunks().0[..self.expiring.into()]
    }

    /// The expiry of the field at this position.
    #[inline]
    fn expiry_at(&self, position: usize) -> Option<UnixMillis> {
        self.expiries().get(position).map(time_of)
    }

    #[inline]
    pub(super) fn get(&self, name: &[u8]) -> Option<(Text<'_>, Option<UnixMillis>)> {
        let (position, value) = self.packed.get(name)?;
        Some((value, self.expiry_at(position)))
    }

    /// Sets a field, and counts it in `added` if it is new. A field that has expired at `now` counts as absent.
    pub(super) fn set(
        &mut self,
        name: &[u8],
        value: &[u8],
        expiry: NewExpiry,
        now: UnixMillis,
        added: &mut Added,
    ) {
        let position = self.packed.set(name, value, added);
        let old = self.expiry_at(position);
        let lives = is_alive(old, now);
        added.fields += usize::from(!lives);
        self.set_expiry_at(position, expiry.over(old.filter(|_| lives)));
    }

    /// Sets or clears the expiry of a field. Returns true if the field exists at `now`.
    pub(super) fn set_expiry(
        &mut self,
        name: &[u8],
        expiry: Option<UnixMillis>,
        now: UnixMillis,
    ) -> bool {
        let position = self.position_of(name, now);
        position
            .inspect(|position| self.set_expiry_at(*position, expiry))
            .is_some()
    }

    /// The position of a field that has not expired at `now`.
    fn position_of(&self, name: &[u8], now: UnixMillis) -> Option<usize> {
        let (position, _) = self.packed.get(name)?;
        is_alive(self.expiry_at(position), now).then_some(position)
    }

    /// Changes the expiry of a field, which moves behind all others with that expiry.
    fn set_expiry_at(&mut self, position: usize, expiry: Option<UnixMillis>) {
        let old = self.expiry_at(position);
        if old == expiry {
            return;
        }
        let mut count = usize::from(self.expiring);
        if old.is_some() {
            (self.expiries.as_chunks_mut::<8>().0).copy_within(position + 1..count, position);
            count -= 1;
        }
        let mut destination = self.packed.len() - 1;
        if let Some(expiry) = expiry {
            self.resize(count + 1);
            let all: &mut [Stored] = self.expiries.as_chunks_mut().0;
            destination = all[..count].partition_point(|at| time_of(at) <= expiry);
            all.copy_within(destination..count, destination + 1);
            all[destination] = expiry.0.to_le_bytes();
        } else {
            self.resize(count);
        }
        self.packed.move_field(position, destination);
    }

    /// Sets the number of expiries, and keeps the first ones.
    fn resize(&mut self, count: usize) {
        self.expiring = count.try_into().expect("each expiry has a field");
        self.expiries.resize(count * size_of::<Stored>());
    }

    /// Removes a field that has not expired. Returns true if it did.
    pub(super) fn remove(&mut self, name: &[u8], now: UnixMillis) -> bool {
        let position = self.position_of(name, now);
        position
            .inspect(|position| self.remove_fields(*position, 1))
            .is_some()
    }

    /// Removes `count` fields from `first` on. Invariant: all of them expire, or none.
    fn remove_fields(&mut self, first: usize, count: usize) {
        self.packed.remove_fields(first, count);
        let expiring = usize::from(self.expiring);
        if first < expiring {
            (self.expiries.as_chunks_mut::<8>().0).copy_within(first + count..expiring, first);
            self.resize(expiring - count);
        }
    }

    /// Earliest expiry of all fields.
    #[inline]
    pub(super) fn next_expiry(&self) -> Option<UnixMillis> {
        self.expiry_at(0)
    }

    /// Number of fields that have expired at `now`.
    pub(super) fn due(&self, now: UnixMillis) -> usize {
        let expiries = self.expiries().iter();
        expiries.take_while(|at| time_of(at) <= now).count()
    }

    /// Removes up to `most` expired fields and passes their names to `gone`. Returns how many it removed.
    pub(super) fn expire_some(
        &mut self,
        now: UnixMillis,
        most: usize,
        gone: &mut dyn FnMut(&[u8]),
    ) -> usize {
        let due = self.due(now).min(most);
        for (name, _) in self.packed.iter().take(due) {
            name.with_bytes(&mut *gone);
        }
        if due > 0 {
            self.remove_fields(0, due);
        }
        due
    }

    /// Iterates over all fields in their order, including expired ones.
    #[inline]
    pub(super) fn iter(&self) -> Triples<'_> {
        Triples {
            pairs: self.packed.iter(),
            expiries: self.expiries().iter(),
        }
    }

    /// Memory in bytes, with the box around it.
    #[inline]
    pub(super) fn allocated(&self) -> usize {
        size_class(size_of::<Timed>()) + self.packed.allocated() + self.expiries.len()
    }

    /// Moves the bytes; see [`crate::defrag`].
    pub(super) fn defrag(&mut self, mover: &mut Mover<'_>) {
        self.packed.defrag(mover);
        self.expiries.defrag(mover);
    }
}

impl Clone for Timed {
    fn clone(&self) -> Timed {
        Timed {
            packed: self.packed.clone(),
            expiries: ThinBytes::new(&self.expiries, 0),
            ..*self
        }
    }
}

impl fmt::Debug for Timed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

/// Iterator over name, value and expiry of each field of a small hash.
pub(super) struct Triples<'a> {
    pairs: Pairs<'a>,
    expiries: slice::Iter<'a, Stored>,
}

impl<'a> Triples<'a> {
    /// Iterates over a hash without expiries.
    #[inline]
    pub(super) fn of(packed: &'a Packed) -> Triples<'a> {
        Triples {
            pairs: packed.iter(),
            expiries: [].iter(),
        }
    }
}

impl<'a> Iterator for Triples<'a> {
    type Item = (Text<'a>, Text<'a>, Option<UnixMillis>);

    #[inline(always)]
    fn next(&mut self) -> Option<Self::Item> {
        let (name, value) = self.pairs.next()?;
        Some((name, value, self.expiries.next().map(time_of)))
    }

    #[inline]
    fn size_hint(&self) -> (usize, Option<usize>) {
        self.pairs.size_hint()
    }
}
