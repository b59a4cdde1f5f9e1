//! Searches for one text in a listpack, and for many.

use std::hash::BuildHasher;

use foldhash::fast::FixedState;
use hashbrown::HashTable;

use super::{Cursor, Iter, Listpack};
use crate::packed::element::{self, Element, Wanted};
use crate::vector::Vectors;

/// Number of searches from which hashing all elements once is cheaper than comparing them each time.
const MANY_SEARCHES: usize = 8;

/// Number of elements up to which a plain search is as fast as any other.
const FEW_ELEMENTS: u16 = 16;

/// The number of searches to prepare in each of several values. None are prepared for very many
/// values, whose hash tables would take far more memory than the request.
pub fn searches_to_prepare(searches: usize, values: usize) -> usize {
    const MAX_INDEXED_VALUES: usize = 64;
    if values <= MAX_INDEXED_VALUES {
        searches
    } else {
        0
    }
}

impl Listpack {
    /// Finds the first element whose text is `bytes`. Skips `skip` elements after each one that it compares; with 1, it
    /// searches only the fields of alternating fields and values.
    pub fn find(&self, bytes: &[u8], skip: usize) -> Option<Cursor> {
        let (wanted, mut rest) = (Wanted::new(bytes), self.iter());
        if self.is_known_to_lack(&wanted) {
            return None;
        }
        loop {
            let cursor = rest.cursor()?;
            let (is_wanted, span) = element::compare(&rest.bytes[rest.front..], &wanted)
                .expect("a cursor points to an element");
            if is_wanted {
                return Some(cursor);
            }
            rest.front += span;
            rest.advance(skip);
        }
    }

    /// True if a quick look at all bytes proves that no element is the wanted one. Vectors check a
    /// cache line in the time in which a search finds the start of the next element.
    #[inline(always)]
    pub fn is_known_to_lack(&self, wanted: &Wanted<'_>) -> bool {
        const CACHE_LINE_BYTES: usize = 64;
        let has_many_short = self.counted() > FEW_ELEMENTS
            && self.size() <= usize::from(self.counted()) * CACHE_LINE_BYTES;
        has_many_short
            && !wanted.is_int()
            && !Vectors::best().may_contain(self.bytes(), wanted.bytes())
    }

    /// Prepares this number of searches with the `skip` of [`Listpack::find`]. Invariant: the
    /// compared elements are distinct.
    pub fn finder(&self, searches: usize, skip: usize) -> Finder<'_> {
        let is_indexed = searches >= MANY_SEARCHES && self.counted() > FEW_ELEMENTS;
        let passed = is_indexed.then(|| HashTable::with_capacity(self.len() / (skip + 1)));
        Finder {
            pack: self,
            skip,
            rest: self.iter(),
            passed,
        }
    }
}

/// Finds many texts in one pass: each search continues where the last one has ended, and enters the
/// elements that it passes into a hash table.
pub struct Finder<'a> {
    pack: &'a Listpack,
    skip: usize,
    rest: Iter<'a>,
    /// None if plain searches are faster.
    passed: Option<HashTable<Cursor>>,
}

impl<'a> Finder<'a> {
    /// Returns the elements that follow the one with this text.
    pub fn after(&mut self, bytes: &[u8]) -> Option<Iter<'a>> {
        let mut following = self.pack.iter_from(self.find(bytes)?);
        following.advance(1);
        Some(following)
    }

    fn find(&mut self, bytes: &[u8]) -> Option<Cursor> {
        let Some(passed) = &mut self.passed else {
            return self.pack.find(bytes, self.skip);
        };
        // The hash needs no secret: collisions can only make this as slow as a plain search.
        let hash_of = |element: Element<'_>| FixedState::default().hash_one(element);
        let element_at = |cursor: &Cursor| self.pack.get(*cursor).normalized();
        let wanted = Element::from(bytes);
        let wanted_hash = hash_of(wanted);
        if let Some(cursor) = passed.find(wanted_hash, |cursor| element_at(cursor) == wanted) {
            return Some(*cursor);
        }
        loop {
            let (cursor, element) = (self.rest.cursor()?, self.rest.next()?.normalized());
            self.rest.advance(self.skip);
            let hash = hash_of(element);
            passed.insert_unique(hash, cursor, |cursor| hash_of(element_at(cursor)));
            if hash == wanted_hash && element == wanted {
                return Some(cursor);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::collection::{btree_set, vec};
    use proptest::prelude::*;

    const TEXT: &str = "[ab1-3]{0,3}";

    proptest! {
        #![proptest_config(crate::cases::cases(64))]

        #[test]
        fn all_searches_agree(texts in btree_set(TEXT, 0..80), wanted in vec(TEXT, 0..30), skip in 0..3_usize, as_text: bool) {
            let mut pack = Listpack::new();
            for text in texts.iter().map(String::as_bytes) {
                pack.push_back(if as_text { Element::Bytes(text) } else { text.into() });
            }
            let mut finder = pack.finder(wanted.len(), skip);
            for text in &wanted {
                let index = texts.iter().position(|own| own == text).filter(|index| index % (skip + 1) == 0);
                let expected = index.and_then(|index| pack.seek(index));
                prop_assert_eq!(pack.find(text.as_bytes(), skip), expected);
                prop_assert_eq!(finder.find(text.as_bytes()), expected);
            }
        }
    }
}
