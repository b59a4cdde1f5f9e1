//! Creation of hashes from complete contents: a file, a payload or a single command.

use smallvec::SmallVec;

use super::field_table::FieldTable;
use super::name_hashes::NameHashes;
use super::packed::Packed;
use super::timed::Timed;
use super::{Form, Hash, Rules, Shapes};
use crate::packed::listpack::{self, Listpack};
use crate::packed::text::Text;
use crate::table::hash::HashSeed;
use crate::thin::ThinBox;
use crate::time::UnixMillis;

impl Hash {
    /// Prepares for adding `fields` fields. Converts the hash to a table if they are too many for a listpack, even if
    /// some have the same name.
    #[inline]
    pub fn expect(&mut self, fields: usize, rules: &Rules<'_>) {
        if fields as u64 > rules.limits.hash_max_listpack_entries && !self.is_table() {
            self.grow(rules.seed);
        }
    }

    /// Creates a hash from a listpack of alternating names and values. Returns None if the listpack is invalid or a
    /// name occurs twice.
    pub fn from_listpack(pack: Listpack, rules: &mut Rules<'_>) -> Option<Hash> {
        Hash::from_elements(&pack, false, rules)
    }

    /// Creates a hash from a listpack of names, values and expiries, which ascend. Fields without an expiry have 0, and come last.
    /// Returns None if it is invalid.
    pub fn from_timed_listpack(pack: Listpack, rules: &mut Rules<'_>) -> Option<Hash> {
        let mut last = 1;
        for expiry in pack.iter().skip(2).step_by(3) {
            let at = expiry.as_int().filter(|at| *at >= 0)?;
            // No time is as late as the place of a field without an expiry.
            let place = if at == 0 { u64::MAX } else { at as u64 };
            if place < last {
                return None;
            }
            last = place;
        }
        Hash::from_elements(&pack, true, rules)
    }

    fn from_elements(pack: &Listpack, is_timed: bool, rules: &mut Rules<'_>) -> Option<Hash> {
        let width = 2 + usize::from(is_timed);
        if !pack.len().is_multiple_of(width) {
            return None;
        }
        let (fields, bytes) = (pack.len() / width, pack.bytes().len());
        let pairs = ListpackPairs {
            elements: pack.iter(),
            left: fields,
            is_timed,
        };
        let times = pack
            .iter()
            .skip(2)
            .step_by(3)
            .take(if is_timed { fields } else { 0 });
        let mut expiries = times.map_while(|at| at.as_int().filter(|at| *at != 0).map(UnixMillis));
        if fields as u64 <= rules.limits.hash_max_listpack_entries
            && Packed::can_hold(fields, bytes)
        {
            // Packing passes the names several times, and each pass would decode the listpack again.
            let pairs = SmallVec::<_, 16>::from_iter(pairs);
            let packed = pack_distinct(pairs.iter().copied(), bytes, rules)?;
            let form = if is_timed {
                Form::Timed(ThinBox::new(Timed::new(packed, expiries)))
            } else {
                Form::Packed(packed)
            };
            return Some(Hash { form });
        }
        if !pack.is_distinct(width) {
            return None;
        }
        let mut table = FieldTable::new(rules.seed);
        for (name, value) in pairs {
            name.with_bytes(|name| {
                value.with_bytes(|value| table.add(name, value, expiries.next()))
            });
        }
        let form = Form::Table(ThinBox::new(table));
        Some(Hash { form })
    }

    /// Seed of its table, if it has one. Cursors of HSCAN depend on it.
    pub fn table_seed(&self) -> Option<HashSeed> {
        match &self.form {
            Form::Table(table) => Some(table.seed()),
            _ => None,
        }
    }

    /// True if any field has an expiry, even a past one.
    pub fn has_expiries(&self) -> bool {
        self.next_expiry().is_some()
    }
}

/// Packs the pairs, with shared names if other hashes have them. Returns None if a name occurs twice. Invariant: as for
/// [`Packed::of`].
#[inline]
pub(super) fn pack_distinct<'t>(
    pairs: impl ExactSizeIterator<Item = (Text<'t>, Text<'t>)> + Clone,
    bytes: usize,
    rules: &mut Rules<'_>,
) -> Option<Packed> {
    let names = pairs.clone().map(|(name, _)| name);
    if let expected @ Some(_) = rules.shapes.as_deref_mut().and_then(Shapes::take_expected) {
        let (packed, is_distinct) = Packed::of(pairs, bytes, expected);
        let prove = || NameHashes::of(names.clone(), rules.seed).prove_distinct(names.clone());
        return (is_distinct || prove()).then_some(packed);
    }
    let hashes = NameHashes::of(names.clone(), rules.seed);
    let shapes = rules.shapes.as_deref_mut();
    let found = shapes.and_then(|shapes| shapes.find(names.clone(), &hashes, rules.seed));
    let (packed, is_distinct) = Packed::of(pairs, bytes, found);
    (is_distinct || hashes.prove_distinct(names)).then_some(packed)
}

/// Iterator over the names and values of a listpack.
#[derive(Clone)]
struct ListpackPairs<'a> {
    elements: listpack::Iter<'a>,
    left: usize,
    /// True if an expiry follows each value.
    is_timed: bool,
}

impl<'a> Iterator for ListpackPairs<'a> {
    type Item = (Text<'a>, Text<'a>);

    #[inline(always)]
    fn next(&mut self) -> Option<Self::Item> {
        self.left = self.left.checked_sub(1)?;
        let pair = (self.elements.next()?.into(), self.elements.next()?.into());
        if self.is_timed {
            self.elements.next();
        }
        Some(pair)
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.left, Some(self.left))
    }
}

impl ExactSizeIterator for ListpackPairs<'_> {}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::Limits;
    use crate::value::collection::Collection;

    fn pack(words: &[&str]) -> Listpack {
        let mut pack = Listpack::new();
        words
            .iter()
            .for_each(|word| pack.push_back(word.as_bytes()));
        pack
    }

    #[test]
    fn only_valid_listpacks_become_hashes() {
        let limits = Limits {
            hash_max_listpack_entries: 2,
            ..Limits::default()
        };
        let mut rules = Rules {
            now: UnixMillis(0),
            limits: &limits,
            seed: HashSeed(1),
            shapes: None,
        };
        let mut encoding = |words: &[&str]| {
            let hash = Hash::from_listpack(pack(words), &mut rules)?;
            Some((hash.encoding().name(), hash.len()))
        };
        assert_eq!(encoding(&["a", "1", "b", "a"]), Some(("listpack", 2)));
        assert_eq!(
            encoding(&["a", "1", "b", "2", "c", "3"]),
            Some(("hashtable", 3))
        );
        assert_eq!(encoding(&["a", "1", "a", "2"]), None);
        assert_eq!(encoding(&["a", "1", "b"]), None);
        let mut timed = |words: &[&str]| {
            let hash = Hash::from_timed_listpack(pack(words), &mut rules)?;
            Some((hash.encoding().name(), hash.next_expiry()))
        };
        let first = Some(UnixMillis(5));
        assert_eq!(
            timed(&["a", "1", "5", "b", "2", "0"]),
            Some(("listpackex", first))
        );
        assert_eq!(timed(&["a", "1", "0", "b", "2", "5"]), None);
        assert_eq!(timed(&["a", "1", "x"]), None);
        assert_eq!(timed(&["a", "1", "-5"]), None);
    }
}
