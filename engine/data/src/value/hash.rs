//! A hash: fields with values, some of which expire.
//!
//! There are three forms. A small hash is one allocation, without the names that it shares with other hashes (`packed`). After a
//! field was given an expiry it has the expiries beside that (`timed`). Large hashes are tables (`field_table`). A hash gets the
//! encoding "hashtable" by the rules of `hash-max-listpack-entries` and `hash-max-listpack-value`, and keeps it. But it stays small with
//! a few long values, as a table would take several times its memory.
//!
//! Invariant: a read at the time `now` returns no field whose expiry is at or before `now`. Expired fields stay in
//! memory until [`Hash::expire_some`] removes them. Meanwhile they are hidden, and setting such a field counts as
//! adding a new one.

mod candidates;
mod expiries;
mod field;
mod field_table;
mod leaves;
mod many;
#[cfg(test)]
mod model;
mod name_hashes;
mod packed;
mod past;
mod shape;
mod shapes;
mod shared_names;
#[cfg(test)]
mod sharing_tests;
mod similar;
mod stored;
mod timed;

use super::collection::Collection;
use crate::defrag::Mover;
use crate::limits::Limits;
use crate::packed::element::Element;
use crate::packed::listpack::{Listpack, has_room_for_ambiguous, is_ambiguous};
use crate::packed::text::Text;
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
use packed::{Added, Packed};
pub use shapes::Shapes;
pub use shared_names::{SharedNames, Sharing};
use timed::{Timed, Triples};

/// True if a hash with the encoding "hashtable" stays packed with this number of fields and bytes. The allocator's rounding of the one
/// block then costs less than a table, and a search or a copy is still brief.
#[inline]
fn suits_wide(fields: usize, bytes: usize) -> bool {
    const MAX_FIELDS: usize = 128;
    const MAX_BYTES: usize = 1536;
    const MORE_BYTES_PER_FIELD: usize = 48;
    fields <= MAX_FIELDS && bytes <= MAX_BYTES + MORE_BYTES_PER_FIELD * fields
}

/// Hash value.
#[derive(Clone, Debug, Default)]
pub struct Hash {
    form: Form,
}

#[derive(Clone, Debug)]
enum Form {
    Packed(Packed),
    Timed(ThinBox<Timed>),
    Table(ThinBox<FieldTable>),
}

impl Default for Form {
    fn default() -> Form {
        Form::Packed(Packed::new())
    }
}

/// Time, limits, seed and shapes for a change of a hash.
pub struct Rules<'a> {
    /// Current time. Fields with an expiry at or before it do not exist any more.
    pub now: UnixMillis,
    /// Limits that determine when a small hash becomes a table.
    pub limits: &'a Limits,
    /// The server's seed, so that a scan survives the replacement of the hash.
    pub seed: HashSeed,
    /// The shapes of the shard that holds the hash. Without them, a hash stores its new names itself.
    pub shapes: Option<&'a mut Shapes>,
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
    pub fn get(&self, name: &[u8], now: UnixMillis) -> Option<Text<'_>> {
        match &self.form {
            Form::Packed(packed) => packed.get(name).map(|(_, value)| value),
            _ => self.get_timed(name, now).map(|(value, _)| value),
        }
    }

    /// Returns the value of a field and its expiry, if it has one.
    pub fn get_timed(&self, name: &[u8], now: UnixMillis) -> Found<'_> {
        let found = match &self.form {
            Form::Packed(packed) => packed.get(name).map(|(_, value)| (value, None)),
            Form::Timed(timed) => timed.get(name),
            Form::Table(table) => {
                let field = table.get(name);
                field.map(|field| (Text::Bytes(field.value()), field.expiry()))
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
        self.set_singly([(name, value)].into_iter(), expiry, rules) == 1
    }

    /// Sets one field after the other. Returns the number of new ones.
    #[inline(always)]
    fn set_singly<'n>(
        &mut self,
        pairs: impl Iterator<Item = (&'n [u8], &'n [u8])>,
        expiry: NewExpiry,
        rules: &mut Rules<'_>,
    ) -> usize {
        let mut added = Added::default();
        for (name, value) in pairs {
            self.set_field(name, value, expiry, rules, &mut added);
        }
        if let (Some(packed), Some(shapes)) = (self.packed_mut(), &mut rules.shapes) {
            packed.share_added(added, shapes, rules.seed);
        }
        added.fields
    }

    #[inline]
    fn set_field(
        &mut self,
        name: &[u8],
        value: &[u8],
        expiry: NewExpiry,
        rules: &Rules<'_>,
        added: &mut Added,
    ) {
        self.prepare(name, value, expiry, rules);
        let former = added.fields;
        match &mut self.form {
            Form::Packed(packed) => _ = packed.set(name, value, added),
            Form::Timed(timed) => timed.set(name, value, expiry, rules.now, added),
            Form::Table(table) => {
                added.fields += usize::from(table.set(name, value, expiry, rules.now));
                return;
            }
        }
        let is_too_wide =
            |packed: &Packed| packed.is_wide() && !suits_wide(packed.len(), packed.bytes().len());
        if self.packed().is_some_and(is_too_wide) {
            self.grow(rules.seed);
        } else if added.fields > former {
            self.expect(self.len(), rules);
        }
    }

    /// Converts the hash to the form that a change requires.
    #[inline]
    fn prepare(&mut self, name: &[u8], value: &[u8], expiry: NewExpiry, rules: &Rules<'_>) {
        let Some(packed) = self.packed_mut() else {
            return;
        };
        let bytes = name.len() + value.len();
        let fits = if name.len().max(value.len()) as u64 > rules.limits.hash_max_listpack_value {
            packed.set_wide(true);
            suits_wide(packed.len() + 1, bytes)
        } else {
            Packed::can_hold(packed.len() + 1, packed.bytes().len() + bytes)
        };
        if !fits {
            self.grow(rules.seed);
        } else if matches!(expiry, NewExpiry::At(_)) {
            self.make_timed();
        }
    }

    /// The names and values, unless the hash is a table.
    #[inline(always)]
    fn packed(&self) -> Option<&Packed> {
        match &self.form {
            Form::Packed(packed) => Some(packed),
            Form::Timed(timed) => Some(&timed.packed),
            Form::Table(_) => None,
        }
    }

    /// As [`Hash::packed`], for changes that keep the order of the fields.
    #[inline(always)]
    fn packed_mut(&mut self) -> Option<&mut Packed> {
        match &mut self.form {
            Form::Packed(packed) => Some(packed),
            Form::Timed(timed) => Some(&mut timed.packed),
            Form::Table(_) => None,
        }
    }

    /// Sets or clears the expiry of a field. Returns true if the field exists.
    pub fn set_expiry(&mut self, name: &[u8], expiry: Option<UnixMillis>, now: UnixMillis) -> bool {
        if !matches!(self.form, Form::Timed(_)) && self.get(name, now).is_none() {
            return false;
        }
        if expiry.is_some() {
            self.make_timed();
        }
        match &mut self.form {
            Form::Packed(_) => true,
            Form::Timed(timed) => timed.set_expiry(name, expiry, now),
            Form::Table(table) => table.set_expiry(name, expiry),
        }
    }

    /// Removes a field. Returns true if it existed. An expired field is left for [`Hash::expire_some`].
    pub fn remove(&mut self, name: &[u8], now: UnixMillis) -> bool {
        match &mut self.form {
            Form::Packed(packed) => packed.remove(name),
            Form::Timed(timed) => timed.remove(name, now),
            Form::Table(table) => table.remove(name, now),
        }
    }

    /// Iterates over the fields that exist at `now`, in no particular order.
    pub fn iter(&self, now: UnixMillis) -> Fields<'_> {
        Fields {
            walk: self.walk(),
            now,
        }
    }

    /// Iterates over all fields with their expiries, including expired fields.
    #[inline]
    fn walk(&self) -> Walk<'_> {
        match &self.form {
            Form::Packed(packed) => Walk::Small(Triples::of(packed)),
            Form::Timed(timed) => Walk::Small(timed.iter()),
            Form::Table(table) => Walk::Table(table.iter()),
        }
    }

    /// Visits all fields with their expiries, including expired fields.
    pub fn for_each_timed(
        &self,
        visit: &mut dyn FnMut(Element<'_>, Element<'_>, Option<UnixMillis>),
    ) {
        for (name, value, expiry) in self.walk() {
            name.with_element(|name| value.with_element(|value| visit(name, value, expiry)));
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
            self.for_each_timed(&mut |name, value, expiry| {
                if is_alive(expiry, now) {
                    visit(name, value);
                }
            });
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
    pub fn random(&self, now: UnixMillis, random: &mut Random) -> Option<(Text<'_>, Text<'_>)> {
        const TRIES: usize = 100;
        if let Form::Table(table) = &self.form {
            let mut tries = (0..TRIES).map_while(|_| table.random(random));
            let alive = tries.find(|field| is_alive(field.expiry(), now));
            if alive.is_some() {
                return alive.map(|field| (Text::Bytes(field.name()), Text::Bytes(field.value())));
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

    /// Returns the listpack that Redis would have. It contains triples if the encoding is "listpackex", else pairs.
    pub fn listpack(&self) -> Option<Listpack> {
        /// The most bytes that an integer takes in a listpack.
        const EXPIRY_BYTES: usize = 10;
        let packed = self.packed().filter(|packed| !packed.is_wide())?;
        let is_timed = matches!(self.form, Form::Timed(_));
        let expiry_bytes = usize::from(is_timed) * packed.len() * EXPIRY_BYTES;
        let mut pack = Listpack::with_capacity(packed.listpack_bytes() + expiry_bytes);
        for (name, value, expiry) in self.walk() {
            // A shape has the names that are integers as their digits.
            name.with_element(|name| pack.push_back(name.normalized()));
            value.with_element(|value| pack.push_back(value));
            if is_timed {
                pack.push_back(expiry.map_or(0, |at| at.0));
            }
        }
        Some(pack)
    }

    /// True if the hash has a [listpack](Hash::listpack) that [is ambiguous](Listpack::is_ambiguous).
    pub fn is_ambiguous(&self) -> bool {
        self.packed().is_some_and(|packed| {
            has_room_for_ambiguous(packed.bytes().len())
                && (packed.iter())
                    .any(|(name, value)| is_ambiguous(name.len()) || is_ambiguous(value.len()))
        })
    }

    /// The bytes in which names and values are stored, unless the hash is a table. They show whether compression would pay.
    pub fn packed_bytes(&self) -> Option<&[u8]> {
        self.packed().map(Packed::bytes)
    }

    /// The hash's part of the memory of the names that it shares, in bytes. It changes with other hashes, so
    /// [`Collection::allocated`] leaves it out.
    pub fn shared_bytes(&self) -> usize {
        self.packed().map_or(0, Packed::share_of_shape)
    }

    /// Lets a hash that was made without [`Rules::shapes`] share its names.
    pub fn share_names(&mut self, shapes: &mut Shapes, seed: HashSeed) {
        if let Some(packed) = self.packed_mut().filter(|packed| packed.has_own_names()) {
            packed.share(shapes, seed);
        }
    }

    /// Converts a small hash to the form that can hold expiries.
    fn make_timed(&mut self) {
        if let Form::Packed(packed) = &mut self.form {
            let packed = std::mem::replace(packed, Packed::new());
            self.form = Form::Timed(ThinBox::new(Timed::new(packed, [].into_iter())));
        }
    }

    /// Converts the hash to a table.
    #[cold]
    fn grow(&mut self, seed: HashSeed) {
        if self.is_table() {
            return;
        }
        let mut table = FieldTable::new(seed);
        table.set_alarm(self.alarm());
        self.for_each_timed(&mut |name, value, expiry| {
            name.with_bytes(|name| value.with_bytes(|value| table.add(name, value, expiry)));
        });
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
            Form::Packed(packed) => packed.len(),
            Form::Timed(timed) => timed.packed.len(),
            Form::Table(table) => table.len(),
        }
    }

    fn encoding(&self) -> Encoding {
        match &self.form {
            _ if self.packed().is_some_and(Packed::is_wide) => Encoding::Hashtable,
            Form::Packed(_) => Encoding::Listpack,
            Form::Timed(_) => Encoding::ListpackEx,
            Form::Table(_) => Encoding::Hashtable,
        }
    }

    fn allocated(&self) -> usize {
        match &self.form {
            Form::Packed(packed) => packed.allocated(),
            Form::Timed(timed) => timed.allocated(),
            Form::Table(table) => size_class(size_of::<FieldTable>()) + table.allocated(),
        }
    }

    #[inline]
    fn first_address(&self) -> *const u8 {
        match &self.form {
            Form::Packed(packed) => packed.address(),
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
            Form::Packed(packed) => {
                packed.defrag(mover);
                0
            }
            Form::Timed(timed) => {
                timed.defrag_box(mover);
                timed.defrag(mover);
                0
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

impl<'a> Iterator for Fields<'a> {
    type Item = (Text<'a>, Text<'a>);

    #[inline(always)]
    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let (name, value, expiry) = self.walk.next()?;
            if is_alive(expiry, self.now) {
                return Some((name, value));
            }
        }
    }
}

enum Walk<'a> {
    Small(Triples<'a>),
    Table(iter::Iter<'a, Field>),
}

impl<'a> Iterator for Walk<'a> {
    type Item = (Text<'a>, Text<'a>, Option<UnixMillis>);

    #[inline(always)]
    fn next(&mut self) -> Option<Self::Item> {
        match self {
            Walk::Small(triples) => triples.next(),
            Walk::Table(fields) => fields.next().map(|field| {
                let (name, value) = (Text::Bytes(field.name()), Text::Bytes(field.value()));
                (name, value, field.expiry())
            }),
        }
    }
}

/// Latest expiry of a field that Redis accepts, in milliseconds since 1970.
pub const LATEST_EXPIRY: i64 = (1 << 46) - 1;
