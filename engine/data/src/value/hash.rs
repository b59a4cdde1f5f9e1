//! A hash: fields with values, some of which expire.
//!
//! There are three forms. Small hashes are listpacks of pairs (`packed`) or, after a field was given an expiry, of
//! triples (`timed`). Large ones are tables (`field_table`). A hash becomes large by the rules of
//! `hash-max-listpack-entries` and `hash-max-listpack-value`, and never becomes small again.
//!
//! Invariant: a read at the time `now` returns no field whose expiry is at or before `now`. Expired fields stay in
//! memory until [`Hash::expire_some`] removes them. Meanwhile they are hidden, and setting such a field counts as
//! adding a new one.

mod expiries;
mod field;
mod field_table;
mod many;
#[cfg(test)]
mod model;
mod packed;
mod past;
mod stored;
mod timed;

use super::collection::Collection;
use crate::defrag::Mover;
use crate::limits::Limits;
use crate::packed::element::Element;
use crate::packed::listpack::Listpack;
use crate::random::Random;
use crate::table::HashSeed;
use crate::table::iter;
use crate::table::past::PastReads;
use crate::table::size_class::size_class;
use crate::thin::ThinBox;
use crate::time::UnixMillis;
use crate::value::Encoding;
use field::{Field, FieldRef};
use field_table::FieldTable;
pub use many::{Fate, Found};
use packed::Pairs;
use timed::{Timed, Triples};

/// A packed field has up to three elements, and each takes at most ten bytes more than its text.
const FIELD_FRAME_BYTES: usize = 30;

/// Hash value.
#[derive(Clone, Debug, Default)]
pub struct Hash {
    form: Form,
}

#[derive(Clone, Debug)]
enum Form {
    Packed(Listpack),
    Timed(ThinBox<Timed>),
    Table(ThinBox<FieldTable>),
}

impl Default for Form {
    fn default() -> Form {
        Form::Packed(Listpack::new())
    }
}

/// Time, limits and seed for a change of a hash.
pub struct Rules<'a> {
    /// Current time. Fields with an expiry at or before it do not exist any more.
    pub now: UnixMillis,
    /// Limits that determine when a small hash becomes a table.
    pub limits: &'a Limits,
    /// The server's seed, so that a scan survives the replacement of the hash.
    pub seed: HashSeed,
}

/// Effect of setting a field's value on the field's expiry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NewExpiry {
    /// Removes the expiry of the field.
    Clear,
    /// Keeps the expiry of the field, if there is one.
    Keep,
    /// Sets the expiry of the field to this time.
    At(UnixMillis),
}

impl NewExpiry {
    #[inline]
    fn over(self, old: Option<UnixMillis>) -> Option<UnixMillis> {
        match self {
            NewExpiry::Clear => None,
            NewExpiry::Keep => old,
            NewExpiry::At(at) => Some(at),
        }
    }
}

impl Hash {
    /// Number of fields that exist at `now`. Takes time in proportion to the fields that have expired since the last call.
    pub fn live_len(&self, now: UnixMillis) -> usize {
        self.len() - self.due(now)
    }

    /// Number of expired fields.
    pub fn due(&self, now: UnixMillis) -> usize {
        match &self.form {
            Form::Packed(_) => 0,
            Form::Timed(timed) => timed.due(now),
            Form::Table(table) => table.due(now),
        }
    }

    /// Returns the value of a field.
    #[inline]
    pub fn get(&self, name: &[u8], now: UnixMillis) -> Option<Element<'_>> {
        match &self.form {
            Form::Packed(pack) => packed::get(pack, name),
            _ => self.get_timed(name, now).map(|(value, _)| value),
        }
    }

    /// Returns the value of a field and its expiry, if it has one.
    pub fn get_timed(
        &self,
        name: &[u8],
        now: UnixMillis,
    ) -> Option<(Element<'_>, Option<UnixMillis>)> {
        let found = match &self.form {
            Form::Packed(pack) => packed::get(pack, name).map(|value| (value, None)),
            Form::Timed(timed) => timed.get(name),
            Form::Table(table) => {
                let field = table.get(name);
                field.map(|field| (Element::Bytes(field.value()), field.expiry()))
            }
        };
        found.filter(|(_, expiry)| is_alive(*expiry, now))
    }

    /// Sets a field. Returns true if it is new.
    #[inline]
    pub fn set(
        &mut self,
        name: &[u8],
        value: &[u8],
        expiry: NewExpiry,
        rules: &mut Rules<'_>,
    ) -> bool {
        self.prepare(name, value, expiry, rules);
        let is_new = match &mut self.form {
            Form::Packed(pack) => packed::set(pack, name, value),
            Form::Timed(timed) => timed.set(name, value, expiry, rules.now),
            Form::Table(table) => table.set(name, value, expiry, rules.now),
        };
        if is_new && self.len() as u64 > rules.limits.hash_max_listpack_entries {
            self.grow(rules);
        }
        is_new
    }

    /// Converts the hash to the form that a change requires.
    #[inline]
    fn prepare(&mut self, name: &[u8], value: &[u8], expiry: NewExpiry, rules: &mut Rules<'_>) {
        let pack = match &self.form {
            Form::Packed(pack) => pack,
            Form::Timed(timed) => &timed.pack,
            Form::Table(_) => return,
        };
        let longest = name.len().max(value.len()) as u64;

        let fits = pack.would_fit(name.len() + value.len() + FIELD_FRAME_BYTES);
        if longest > rules.limits.hash_max_listpack_value || !fits {
            self.grow(rules);
        } else if matches!(expiry, NewExpiry::At(_)) {
            self.make_timed();
        }
    }

    /// Sets or clears the expiry of a field. Returns true if the field exists.
    pub fn set_expiry(&mut self, name: &[u8], expiry: Option<UnixMillis>, now: UnixMillis) -> bool {
        if self.get(name, now).is_none() {
            return false;
        }
        if expiry.is_some() {
            self.make_timed();
        }
        match &mut self.form {
            Form::Packed(_) => true,
            Form::Timed(timed) => timed.set_expiry(name, expiry),
            Form::Table(table) => table.set_expiry(name, expiry),
        }
    }

    /// Removes a field. Returns true if it existed. An expired field is left for [`Hash::expire_some`].
    pub fn remove(&mut self, name: &[u8], now: UnixMillis) -> bool {
        match &mut self.form {
            Form::Packed(pack) => packed::remove(pack, name),
            Form::Timed(timed) => timed.remove(name, now),
            Form::Table(table) => table.remove(name, now),
        }
    }

    /// Iterates over the fields that exist at `now`, in no particular order.
    pub fn iter(&self, now: UnixMillis) -> Fields<'_> {
        let walk = match &self.form {
            Form::Packed(pack) => Walk::Packed(Pairs(pack.iter())),
            Form::Timed(timed) => Walk::Timed(timed.iter()),
            Form::Table(table) => Walk::Table(table.iter()),
        };
        Fields { walk, now }
    }

    /// Visits all fields with their expiries, including expired fields.
    pub fn for_each_timed(
        &self,
        visit: &mut dyn FnMut(Element<'_>, Element<'_>, Option<UnixMillis>),
    ) {
        match &self.form {
            Form::Packed(pack) => {
                Pairs(pack.iter()).for_each(|(name, value)| visit(name, value, None))
            }
            Form::Timed(timed) => timed
                .iter()
                .for_each(|(name, value, expiry)| visit(name, value, expiry)),
            Form::Table(table) => table.iter().for_each(|field| {
                let (name, value) = pair(field);
                visit(name, value, field.expiry());
            }),
        }
    }

    /// Visits some fields and returns the next cursor: all fields of a small hash, or about `count` fields of a
    /// table. A scan starts and ends with cursor 0. A field that exists during the whole scan is visited at least once.
    pub fn scan(
        &self,
        cursor: u64,
        count: u64,
        now: UnixMillis,
        visit: &mut dyn FnMut(Element<'_>, Element<'_>),
    ) -> u64 {
        let Form::Table(table) = &self.form else {
            self.iter(now).for_each(|(name, value)| visit(name, value));
            return 0;
        };
        table.scan(cursor, count, |field| {
            if is_alive(field.expiry(), now) {
                let (name, value) = pair(field);
                visit(name, value);
            }
        })
    }

    /// True if the hash is a table. [`Hash::random`] is only fast for tables.
    pub fn is_table(&self) -> bool {
        matches!(self.form, Form::Table(_))
    }

    /// Returns a random field. All fields are equally likely.
    pub fn random(
        &self,
        now: UnixMillis,
        random: &mut Random,
    ) -> Option<(Element<'_>, Element<'_>)> {
        const TRIES: usize = 100;
        if let Form::Table(table) = &self.form {
            let mut tries = (0..TRIES).map_while(|_| table.random(random));
            let alive = tries.find(|field| is_alive(field.expiry(), now));
            if alive.is_some() {
                return alive.map(pair);
            }
        }
        let live = self.live_len(now) as u64;
        (live > 0).then(|| self.iter(now).nth(random.below(live) as usize))?
    }

    /// Earliest expiry of all fields, if any field has one.
    #[inline]
    pub fn next_expiry(&self) -> Option<UnixMillis> {
        match &self.form {
            Form::Packed(_) => None,
            Form::Timed(timed) => timed.next_expiry(),
            Form::Table(table) => table.next_expiry(),
        }
    }

    /// Removes up to `most` expired fields and passes their names to `gone`. Returns how many it removed. If that is
    /// `most`, there may be more.
    pub fn expire_some(
        &mut self,
        now: UnixMillis,
        most: usize,
        gone: &mut dyn FnMut(&[u8]),
    ) -> usize {
        match &mut self.form {
            Form::Packed(_) => 0,
            Form::Timed(timed) => timed.expire_some(now, most, gone),
            Form::Table(table) => table.expire_some(now, most, gone),
        }
    }

    /// Visits the names of the fields that [`Hash::expire_some`] would remove from a table. Visits none of a small hash.
    pub fn for_each_due(&self, now: UnixMillis, most: usize, visit: &mut dyn FnMut(&[u8])) {
        if let Form::Table(table) = &self.form {
            table.for_each_due(now, most, visit);
        }
    }

    /// True if there are expired fields for [`Hash::expire_some`] to remove.
    #[inline]
    pub fn has_due(&self, now: UnixMillis) -> bool {
        self.next_expiry().is_some_and(|at| at <= now)
    }

    /// Earliest time at which the database has scheduled a check for expired fields of this hash. Managed by the
    /// database.
    pub(crate) fn alarm(&self) -> Option<UnixMillis> {
        match &self.form {
            Form::Packed(_) => None,
            Form::Timed(timed) => timed.alarm,
            Form::Table(table) => table.alarm(),
        }
    }

    pub(crate) fn set_alarm(&mut self, alarm: Option<UnixMillis>) {
        match &mut self.form {
            Form::Packed(_) => {}
            Form::Timed(timed) => timed.alarm = alarm,
            Form::Table(table) => table.set_alarm(alarm),
        }
    }

    /// Returns the listpack of a small hash. It contains triples if the encoding is "listpackex", else pairs.
    pub fn listpack(&self) -> Option<&Listpack> {
        match &self.form {
            Form::Packed(pack) => Some(pack),
            Form::Timed(timed) => Some(&timed.pack),
            Form::Table(_) => None,
        }
    }

    fn make_timed(&mut self) {
        if let Form::Packed(pack) = &self.form {
            self.form = Form::Timed(ThinBox::new(Timed::from_pairs(pack)));
        }
    }

    /// Converts the hash to a table.
    #[cold]
    fn grow(&mut self, rules: &mut Rules<'_>) {
        let mut table = FieldTable::new(rules.seed);
        match &self.form {
            Form::Packed(pack) => Pairs(pack.iter()).for_each(|(name, value)| {
                name.with_bytes(|name| value.with_bytes(|value| table.add(name, value, None)));
            }),
            Form::Timed(timed) => {
                table.set_alarm(timed.alarm);
                timed.iter().for_each(|(name, value, expiry)| {
                    name.with_bytes(|name| {
                        value.with_bytes(|value| table.add(name, value, expiry));
                    });
                });
            }
            Form::Table(_) => return,
        }
        self.form = Form::Table(ThinBox::new(table));
    }
}

impl Collection for Hash {
    #[inline]
    fn take_alarm(&mut self) -> Option<UnixMillis> {
        let next = self.next_expiry()?;
        if self.alarm().is_some_and(|alarm| alarm <= next) {
            return None;
        }
        self.set_alarm(Some(next));
        Some(next)
    }

    /// Number of fields, including expired ones.
    #[inline(always)]
    fn len(&self) -> usize {
        match &self.form {
            Form::Packed(pack) => pack.len() / 2,
            Form::Timed(timed) => timed.len(),
            Form::Table(table) => table.len(),
        }
    }

    fn is_empty(&self) -> bool {
        match &self.form {
            Form::Packed(pack) => pack.is_empty(),
            _ => self.len() == 0,
        }
    }

    fn encoding(&self) -> Encoding {
        match &self.form {
            Form::Packed(_) => Encoding::Listpack,
            Form::Timed(_) => Encoding::ListpackEx,
            Form::Table(_) => Encoding::Hashtable,
        }
    }

    fn allocated(&self) -> usize {
        match &self.form {
            Form::Packed(pack) => pack.allocated(),
            Form::Timed(timed) => size_class(size_of::<Timed>()) + timed.pack.allocated(),
            Form::Table(table) => size_class(size_of::<FieldTable>()) + table.allocated(),
        }
    }

    #[inline]
    fn first_address(&self) -> *const u8 {
        match &self.form {
            Form::Packed(pack) => pack.address(),
            Form::Timed(timed) => timed.pointer().cast(),
            Form::Table(table) => table.pointer().cast(),
        }
    }

    fn release_some(&mut self, elements: usize) -> bool {
        match &mut self.form {
            Form::Table(table) => table.release_some(elements),
            _ => true,
        }
    }

    fn defrag(&mut self, cursor: u64, mover: &mut Mover<'_>) -> u64 {
        match &mut self.form {
            Form::Packed(pack) => pack.defrag(mover),
            Form::Timed(timed) => {
                timed.defrag_box(mover);
                timed.pack.defrag(mover)
            }
            Form::Table(table) => {
                if cursor == 0 {
                    table.defrag_box(mover);
                }
                table.defrag(cursor, mover)
            }
        }
    }

    fn past_reads(&self) -> Option<&dyn PastReads> {
        match &self.form {
            Form::Table(table) => Some(&**table),
            _ => None,
        }
    }

    fn past_reads_mut(&mut self) -> Option<&mut dyn PastReads> {
        match &mut self.form {
            Form::Table(table) => Some(&mut **table),
            _ => None,
        }
    }
}

#[inline]
fn is_alive(expiry: Option<UnixMillis>, now: UnixMillis) -> bool {
    expiry.is_none_or(|at| at > now)
}

fn pair(field: FieldRef<'_>) -> (Element<'_>, Element<'_>) {
    (Element::Bytes(field.name()), Element::Bytes(field.value()))
}

/// Iterator over the fields of a hash.
pub struct Fields<'a> {
    walk: Walk<'a>,
    now: UnixMillis,
}

enum Walk<'a> {
    Packed(Pairs<'a>),
    Timed(Triples<'a>),
    Table(iter::Iter<'a, Field>),
}

impl<'a> Iterator for Fields<'a> {
    type Item = (Element<'a>, Element<'a>);

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        let now = self.now;
        match &mut self.walk {
            Walk::Packed(pairs) => pairs.next(),
            Walk::Timed(triples) => triples
                .find(|(.., expiry)| is_alive(*expiry, now))
                .map(|(name, value, _)| (name, value)),
            Walk::Table(fields) => fields.find(|field| is_alive(field.expiry(), now)).map(pair),
        }
    }
}

/// Latest expiry of a field that Redis accepts, in milliseconds since 1970.
pub const LATEST_EXPIRY: i64 = (1 << 46) - 1;
