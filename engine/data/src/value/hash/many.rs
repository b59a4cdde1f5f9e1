//! Reads and changes many fields of a hash at once.
//!
//! In a small hash each field would take a search, and each new expiry a move of the other bytes. So
//! for many fields it is unpacked, changed, and packed again, with the same result.

use foldhash::{HashMap, HashMapExt};

use super::packed::Packed;
use super::stored::pack_distinct;
use super::timed::Timed;
use super::{Form, Hash, NewExpiry, Rules, is_alive, suits_wide};
use crate::packed::text::Text;
use crate::table::ahead::Prefetch;
use crate::thin::ThinBox;
use crate::time::UnixMillis;
use crate::value::collection::Collection;

/// The value and the expiry of a field, if it exists.
pub type Found<'a> = Option<(Text<'a>, Option<UnixMillis>)>;

/// Number of searches in a small hash from which hashing all names once is cheaper.
const MANY_SEARCHES: usize = 16;

/// The change that a command makes to an existing hash field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// The field is unchanged.
    Stays,
    /// The field is removed.
    Removed,
    /// The field gets this expiry, or none.
    Expires(Option<UnixMillis>),
}

impl Prefetch for Hash {
    #[inline]
    fn prefetch(&self, names: &[&[u8]]) {
        if let Form::Table(table) = &self.form {
            table.prefetch(names);
        }
    }
}

impl Hash {
    /// As [`Hash::get_timed`], prepared for this number of names.
    pub fn lookup<'a>(
        &'a self,
        searches: usize,
        now: UnixMillis,
    ) -> impl FnMut(&[u8]) -> Found<'a> {
        let is_indexed = !self.is_table() && searches.min(self.len()) > MANY_SEARCHES;
        let index = is_indexed.then(|| {
            let mut index = HashMap::with_capacity(self.len());
            index.extend(
                self.walk()
                    .map(|(name, value, expiry)| (name, (value, expiry))),
            );
            index
        });
        move |name| match &index {
            Some(index) => found_in(index, name).filter(|(_, expiry)| is_alive(*expiry, now)),
            None => self.get_timed(name, now),
        }
    }

    /// Calls [`Hash::set`] for each pair of name and value. Returns the number of new fields.
    #[inline(always)]
    pub fn set_all<'n>(
        &mut self,
        pairs: impl ExactSizeIterator<Item = (&'n [u8], &'n [u8])> + Clone,
        expiry: NewExpiry,
        rules: &mut Rules<'_>,
    ) -> usize {
        let is_new =
            matches!(&self.form, Form::Packed(packed) if packed.len() == 0 && !packed.is_wide());
        if is_new && pairs.len() > 0 && self.fill(pairs.clone(), expiry.over(None), rules) {
            return pairs.len();
        }
        if !self.is_worth_unpacking(pairs.len()) || !self.has_room_for(pairs.clone(), rules) {
            return self.set_singly(pairs, expiry, rules);
        }
        let mut unpacked = Unpacked::new(self, pairs.len());
        let added = pairs
            .filter(|(name, value)| unpacked.set(name, value, expiry, rules.now))
            .count();
        self.form = unpacked.pack(self);
        if added > 0 {
            if let Some(shapes) = &mut rules.shapes {
                self.share_names(shapes, rules.seed);
            }
            self.expect(self.len(), rules);
        }
        added
    }

    /// Packs the first fields of a hash at once. Returns false, and changes nothing, if they need a table or a name occurs twice.
    fn fill<'n>(
        &mut self,
        pairs: impl ExactSizeIterator<Item = (&'n [u8], &'n [u8])> + Clone,
        expiry: Option<UnixMillis>,
        rules: &mut Rules<'_>,
    ) -> bool {
        let (longest, bytes) = lengths(pairs.clone());
        let is_wide = longest as u64 > rules.limits.hash_max_listpack_value;
        let fits = pairs.len() as u64 <= rules.limits.hash_max_listpack_entries
            && Packed::can_hold(pairs.len(), bytes)
            && (!is_wide || suits_wide(pairs.len(), bytes));
        let pairs = pairs.map(|(name, value)| (Text::Bytes(name), Text::Bytes(value)));
        let Some(mut packed) = fits.then(|| pack_distinct(pairs, bytes, rules)).flatten() else {
            return false;
        };
        packed.set_wide(is_wide);
        self.form = match expiry {
            None => Form::Packed(packed),
            Some(at) => {
                let expiries = std::iter::repeat_n(at, packed.len());
                Form::Timed(ThinBox::new(Timed::new(packed, expiries)))
            }
        };
        true
    }

    /// Shows each of the named fields to `decide`, and applies its answer if the field exists.
    pub fn change_all<'n>(
        &mut self,
        names: impl ExactSizeIterator<Item = &'n [u8]>,
        now: UnixMillis,
        mut decide: impl FnMut(&'n [u8], Found<'_>) -> Fate,
    ) {
        if !self.is_worth_unpacking(names.len()) {
            return names.for_each(|name| match decide(name, self.get_timed(name, now)) {
                Fate::Stays => {}
                Fate::Removed => _ = self.remove(name, now),
                Fate::Expires(expiry) => _ = self.set_expiry(name, expiry, now),
            });
        }
        let mut unpacked = Unpacked::new(self, 0);
        let mut has_changed = false;
        for name in names {
            has_changed |= unpacked.change(name, now, |found| decide(name, found));
        }
        if has_changed {
            self.form = unpacked.pack(self);
        }
    }

    #[inline]
    fn is_worth_unpacking(&self, names: usize) -> bool {
        // A wide hash has few fields.
        (self.packed())
            .is_some_and(|packed| names >= MANY_SEARCHES + packed.len() / 16 && !packed.is_wide())
    }

    /// True if neither the number nor the sizes of these fields alone require a table.
    fn has_room_for<'n>(
        &self,
        pairs: impl ExactSizeIterator<Item = (&'n [u8], &'n [u8])>,
        rules: &Rules<'_>,
    ) -> bool {
        let count = pairs.len();
        let (longest, bytes) = lengths(pairs);
        count as u64 <= rules.limits.hash_max_listpack_entries
            && longest as u64 <= rules.limits.hash_max_listpack_value
            && (self.packed_bytes())
                .is_some_and(|packed| Packed::can_hold(self.len() + count, packed.len() + bytes))
    }
}

/// Looks up a name that lives shorter than the map.
fn found_in<'a: 'n, 'n>(
    index: &HashMap<Text<'n>, (Text<'a>, Option<UnixMillis>)>,
    name: &'n [u8],
) -> Found<'a> {
    index.get(&Text::Bytes(name)).copied()
}

/// Returns the greatest and the total length of names and values.
#[inline]
fn lengths<'n>(pairs: impl Iterator<Item = (&'n [u8], &'n [u8])>) -> (usize, usize) {
    pairs.fold((0, 0), |(longest, total), (name, value)| {
        (
            longest.max(name.len()).max(value.len()),
            total + name.len() + value.len(),
        )
    })
}

/// The fields of a small hash.
struct Unpacked<'a> {
    fields: Vec<Field<'a>>,
    /// Indices into `fields`.
    by_name: HashMap<Text<'a>, usize>,
    is_timed: bool,
    /// The highest [`Field::turn`].
    turn: usize,
}

struct Field<'a> {
    name: Text<'a>,
    value: Text<'a>,
    expiry: Option<UnixMillis>,
    /// Orders fields with equal expiries: a new or changed one goes after the others.
    turn: usize,
    is_removed: bool,
}

impl<'a> Unpacked<'a> {
    /// Prepares for `more` fields to be set. Invariant: the hash is no table.
    fn new(hash: &'a Hash, more: usize) -> Self {
        let capacity = hash.len().max(more);
        let mut unpacked = Unpacked {
            fields: Vec::with_capacity(capacity),
            by_name: HashMap::with_capacity(capacity),
            is_timed: matches!(hash.form, Form::Timed(_)),
            turn: hash.len(),
        };
        for (turn, (name, value, expiry)) in hash.walk().enumerate() {
            unpacked.by_name.insert(name, turn);
            unpacked.fields.push(Field {
                name,
                value,
                expiry,
                turn,
                is_removed: false,
            });
        }
        unpacked
    }

    /// Returns true if the field is new. Invariant: no field was removed.
    fn set(&mut self, name: &'a [u8], value: &'a [u8], expiry: NewExpiry, now: UnixMillis) -> bool {
        let (name, value, len) = (Text::Bytes(name), Text::Bytes(value), self.fields.len());
        let index = *self.by_name.entry(name).or_insert(len);
        if index == len {
            self.turn += 1;
            self.fields.push(Field {
                name,
                value,
                expiry: None,
                turn: self.turn,
                is_removed: false,
            });
        }
        let old = self.fields[index].expiry;
        let has_existed = index < len && is_alive(old, now);
        self.fields[index].value = value;
        self.set_expiry(index, expiry.over(old.filter(|_| has_existed)));
        !has_existed
    }

    /// Returns true if the field has changed.
    fn change(
        &mut self,
        name: &'a [u8],
        now: UnixMillis,
        decide: impl FnOnce(Found<'_>) -> Fate,
    ) -> bool {
        let found = self
            .by_name
            .get(&Text::Bytes(name))
            .map(|index| (*index, &self.fields[*index]));
        let found = found.filter(|(_, field)| !field.is_removed && is_alive(field.expiry, now));
        match (
            decide(found.map(|(_, field)| (field.value, field.expiry))),
            found,
        ) {
            (Fate::Removed, Some((index, _))) => self.fields[index].is_removed = true,
            (Fate::Expires(expiry), Some((index, field))) if expiry != field.expiry => {
                self.set_expiry(index, expiry)
            }
            _ => return false,
        }
        true
    }

    fn set_expiry(&mut self, index: usize, expiry: Option<UnixMillis>) {
        let field = &mut self.fields[index];
        if field.expiry != expiry {
            self.turn += 1;
            (field.expiry, field.turn, self.is_timed) = (expiry, self.turn, true);
        }
    }

    /// Packs the fields with the shape and the alarm of the hash from which they were taken.
    fn pack(mut self, former: &Hash) -> Form {
        self.fields.retain(|field| !field.is_removed);
        if self.is_timed {
            let order = |field: &Field<'_>| (field.expiry.is_none(), field.expiry, field.turn);
            self.fields.sort_unstable_by_key(order);
        }
        let pairs = self.fields.iter().map(|field| (field.name, field.value));
        let packed = former.packed().expect("a table is not unpacked");
        let packed = packed.with_fields(pairs);
        if !self.is_timed {
            return Form::Packed(packed);
        }
        let mut timed = Timed::new(packed, self.fields.iter().map_while(|field| field.expiry));
        timed.alarm = former.alarm();
        Form::Timed(ThinBox::new(timed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::Limits;
    use crate::table::HashSeed;
    use proptest::collection::vec;
    use proptest::prelude::*;

    const TEXT: &str = "[ab1-4]{0,2}";

    proptest! {
        #![proptest_config(crate::cases::cases(128))]

        #[test]
        fn many_fields_at_once_give_the_same_bytes(steps in vec((0..7_usize, 1..4_i64, vec((TEXT, TEXT), 0..40)), 1..12)) {
            let limits = Limits { hash_max_listpack_entries: 30, ..Limits::default() };
            let (mut together, mut singly) = (Hash::default(), Hash::default());
            for (now, (kind, ttl, pairs)) in (1..).map(UnixMillis).zip(steps) {
                let rules = &mut Rules { now, limits: &limits, seed: HashSeed(1), shapes: None };
                let pairs = pairs.iter().map(|(name, value)| (name.as_bytes(), value.as_bytes()));
                let (names, at) = (pairs.clone().map(|(name, _)| name), UnixMillis(now.0 + ttl));
                if let Some(&expiry) = [NewExpiry::Clear, NewExpiry::Keep, NewExpiry::At(at)].get(kind) {
                    let added = pairs.clone().filter(|(name, value)| singly.set(name, value, expiry, rules)).count();
                    prop_assert_eq!(together.set_all(pairs, expiry, rules), added);
                } else {
                    let fate = [Fate::Stays, Fate::Removed, Fate::Expires(None), Fate::Expires(Some(at))][kind - 3];
                    together.change_all(names.clone(), now, |name, found| {
                        assert_eq!(found, singly.get_timed(name, now));
                        singly.change_all([name].into_iter(), now, |_, _| fate);
                        fate
                    });
                }
                prop_assert_eq!((together.encoding().name(), together.listpack()), (singly.encoding().name(), singly.listpack()));
                let mut lookup = together.lookup(names.len(), now);
                for name in names {
                    prop_assert_eq!(lookup(name), singly.get_timed(name, now));
                }
            }
        }
    }
}
