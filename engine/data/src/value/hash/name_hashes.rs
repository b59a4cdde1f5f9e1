//! The hash of each field name of a small hash. They are computed once, and serve the search for a shape and the check for a name
//! that occurs twice.

use smallvec::SmallVec;

use crate::packed::text::Text;
use crate::table::hash::{HashSeed, hash};

/// The hashes of some names, in the order of the names.
pub(super) struct NameHashes {
    pub(super) all: SmallVec<u64, 64>,
    /// About the bytes that a hash needs for the names.
    pub(super) name_bytes: usize,
}

impl NameHashes {
    #[inline]
    pub(super) fn of<'n>(names: impl Iterator<Item = Text<'n>>, seed: HashSeed) -> NameHashes {
        let mut all = SmallVec::with_capacity(names.size_hint().0);
        let mut name_bytes = 0;
        for name in names {
            name.with_bytes(|name| {
                all.push(hash(name, seed));
                name_bytes += 1 + name.len();
            });
        }
        NameHashes { all, name_bytes }
    }

    /// A number that stands for the set of names, whatever their order.
    #[inline]
    pub(super) fn fingerprint(&self) -> u64 {
        self.all.iter().copied().fold(0, u64::wrapping_add)
    }

    /// True if none of `names`, whose hashes these are, occurs twice.
    pub(super) fn prove_distinct<'n>(&self, names: impl Iterator<Item = Text<'n>> + Clone) -> bool {
        // Each name sets one bit. With at least 64 bits for each, few find theirs set and have to search the earlier hashes.
        let mut seen: SmallVec<u64, 32> = SmallVec::new();
        seen.resize(self.all.len().next_power_of_two(), 0);
        let mask = seen.len() - 1;
        let name_at = |index| names.clone().nth(index);
        self.all.iter().enumerate().all(|(index, hash)| {
            let (word, bit) = (&mut seen[(hash >> 6) as usize & mask], 1 << (hash % 64));
            let is_first = std::mem::replace(word, *word | bit) & bit == 0;
            let earlier = &self.all[..index];
            is_first
                || !earlier.contains(hash)
                || (0..index)
                    .all(|other| earlier[other] != *hash || name_at(other) != name_at(index))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(names: &[String]) -> impl Iterator<Item = Text<'_>> + Clone {
        names.iter().map(|name| Text::Bytes(name.as_bytes()))
    }

    #[test]
    fn a_repeated_name_is_found_at_any_place() {
        for count in [0, 1, 2, 33, 600] {
            let names = Vec::from_iter((0..count).map(|number| format!("name{number}")));
            assert!(NameHashes::of(texts(&names), HashSeed(7)).prove_distinct(texts(&names)));
            for repeated in &names {
                let names = [&names[..], std::slice::from_ref(repeated)].concat();
                assert!(!NameHashes::of(texts(&names), HashSeed(7)).prove_distinct(texts(&names)));
            }
        }
    }

    #[test]
    fn different_names_with_one_hash_are_distinct() {
        let equal = NameHashes {
            all: [5; 3].into_iter().collect(),
            name_bytes: 6,
        };
        assert!(equal.prove_distinct(texts(&["a", "b", "c"].map(String::from))));
        assert!(!equal.prove_distinct(texts(&["a", "b", "b"].map(String::from))));
    }
}
