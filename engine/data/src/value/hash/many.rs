//! Reads and changes many fields of a hash at once.
//!
//! In a listpack each field would take a search, and each new expiry a move of the other bytes. So
//! for many fields it is unpacked, changed, and packed again, with the same result.

use foldhash::{HashMap, HashMapExt};

use super::timed::{Timed, as_expiry};
use super::{Form, Hash, NewExpiry, Rules, is_alive};
use crate::packed::element::Element;
use crate::packed::listpack::{Listpack, MANY_SEARCHES};
use crate::thin::ThinBox;
use crate::time::UnixMillis;
use crate::value::collection::Collection;

/// The value and the expiry of a field, if it exists.
pub type Found<'a> = Option<(Element<'a>, Option<UnixMillis>)>;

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

impl Hash {
    /// As [`Hash::get_timed`], prepared for this number of names.
    pub fn lookup<'a>(
        &'a self,
        searches: usize,
        now: UnixMillis,
    ) -> impl FnMut(&[u8]) -> Found<'a> {
        let is_timed = matches!(self.form, Form::Timed(_));
        let mut finder = self
            .listpack()
            .map(|pack| pack.finder(searches, 1 + usize::from(is_timed)));
        move |name| {
            let Some(finder) = &mut finder else {
                return self.get_timed(name, now);
            };
            let mut parts = finder.after(name)?;
            let value = parts.next()?;
            let expiry = if is_timed {
                as_expiry(parts.next()?)
            } else {
                None
            };
            is_alive(expiry, now).then_some((value, expiry))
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
        let is_worth_unpacking =
            self.is_worth_unpacking(pairs.len()) && self.has_room_for(pairs.clone(), rules);
        let Some(pack) = self.listpack().filter(|_| is_worth_unpacking) else {
            return pairs
                .filter(|(name, value)| self.set(name, value, expiry, rules))
                .count();
        };
        let mut unpacked = Unpacked::new(pack, matches!(self.form, Form::Timed(_)), pairs.len());
        let added = pairs
            .filter(|(name, value)| unpacked.set(name, value, expiry, rules.now))
            .count();
        self.form = unpacked.pack(self.alarm());
        if added > 0 {
            self.expect(self.len(), rules);
        }
        added
    }

    /// Shows each of the named fields to `decide`, and applies its answer if the field exists.
    pub fn change_all<'n>(
        &mut self,
        names: impl ExactSizeIterator<Item = &'n [u8]>,
        now: UnixMillis,
        mut decide: impl FnMut(&'n [u8], Found<'_>) -> Fate,
    ) {
        let Some(pack) = self
            .listpack()
            .filter(|_| self.is_worth_unpacking(names.len()))
        else {
            return names.for_each(|name| match decide(name, self.get_timed(name, now)) {
                Fate::Stays => {}
                Fate::Removed => _ = self.remove(name, now),
                Fate::Expires(expiry) => _ = self.set_expiry(name, expiry, now),
            });
        };
        let (mut unpacked, mut has_changed) = (
            Unpacked::new(pack, matches!(self.form, Form::Timed(_)), 0),
            false,
        );
        for name in names {
            has_changed |= unpacked.change(name, now, |found| decide(name, found));
        }
        if has_changed {
            self.form = unpacked.pack(self.alarm());
        }
    }

    #[inline]
    fn is_worth_unpacking(&self, names: usize) -> bool {
        match self.form {
            // Setting an expiry takes several searches, and setting a value one.
            Form::Timed(_) => names >= MANY_SEARCHES / 2,
            Form::Packed(_) => names >= MANY_SEARCHES + self.len() / 16,
            Form::Table(_) => false,
        }
    }

    /// True if neither the number nor the sizes of these fields alone require a table.
    fn has_room_for<'n>(
        &self,
        pairs: impl ExactSizeIterator<Item = (&'n [u8], &'n [u8])>,
        rules: &Rules<'_>,
    ) -> bool {
        let count = pairs.len();
        let longest = pairs
            .map(|(name, value)| name.len().max(value.len()))
            .max()
            .unwrap_or(0);
        count as u64 <= rules.limits.hash_max_listpack_entries
            && longest as u64 <= rules.limits.hash_max_listpack_value
            && self.listpack().is_some_and(|pack| {
                pack.would_fit(count * (2 * longest + super::FIELD_FRAME_BYTES))
            })
    }
}

/// The fields of a small hash.
struct Unpacked<'a> {
    fields: Vec<Field<'a>>,
    /// Indices into `fields`.
    by_name: HashMap<Element<'a>, usize>,
    is_timed: bool,
    /// The highest [`Field::turn`].
    turn: usize,
}

struct Field<'a> {
    name: Element<'a>,
    value: Element<'a>,
    expiry: Option<UnixMillis>,
    /// Orders fields with equal expiries: a new or changed one goes after the others.
    turn: usize,
    is_removed: bool,
}

impl<'a> Unpacked<'a> {
    fn new(pack: &'a Listpack, is_timed: bool, more: usize) -> Self {
        let capacity = (pack.len() / (2 + usize::from(is_timed))).max(more);
        let (mut fields, mut by_name) = (
            Vec::with_capacity(capacity),
            HashMap::with_capacity(capacity),
        );
        let mut elements = pack.iter();
        while let (Some(name), Some(value)) = (elements.next(), elements.next()) {
            let expiry = if is_timed {
                elements.next().and_then(as_expiry)
            } else {
                None
            };
            by_name.insert(name.normalized(), fields.len());
            fields.push(Field {
                name,
                value,
                expiry,
                turn: fields.len(),
                is_removed: false,
            });
        }
        Unpacked {
            turn: fields.len(),
            fields,
            by_name,
            is_timed,
        }
    }

    /// Returns true if the field is new. Invariant: no field was removed.
    fn set(&mut self, name: &'a [u8], value: &'a [u8], expiry: NewExpiry, now: UnixMillis) -> bool {
        let (name, value, len) = (Element::from(name), Element::from(value), self.fields.len());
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
            .get(&Element::from(name))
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

    fn pack(mut self, alarm: Option<UnixMillis>) -> Form {
        self.fields.retain(|field| !field.is_removed);
        if !self.is_timed {
            return Form::Packed(Listpack::of(
                self.fields
                    .iter()
                    .flat_map(|field| [field.name, field.value]),
            ));
        }
        self.fields
            .sort_unstable_by_key(|field| (field.expiry.map_or(i64::MAX, |at| at.0), field.turn));
        let parts = |field: &Field<'a>| {
            [
                field.name,
                field.value,
                Element::Int(field.expiry.map_or(0, |at| at.0)),
            ]
        };
        Form::Timed(ThinBox::new(Timed {
            pack: Listpack::of(self.fields.iter().flat_map(parts)),
            alarm,
        }))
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
        fn many_fields_at_once_give_the_same_bytes(steps in vec((0..7_usize, 1..4_i64, vec((TEXT, TEXT), 0..24)), 1..12)) {
            let limits = Limits { hash_max_listpack_entries: 30, ..Limits::default() };
            let (mut together, mut singly) = (Hash::default(), Hash::default());
            for (now, (kind, ttl, pairs)) in (1..).map(UnixMillis).zip(steps) {
                let rules = &mut Rules { now, limits: &limits, seed: HashSeed(1) };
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
