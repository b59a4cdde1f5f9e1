//! The synonyms of an index, by word and by group. Clones share their nodes.

use std::sync::Arc;

use data::ordered::ColdSort;
use rpds::{ListSync, RedBlackTreeMapSync};

use super::{WordList, WordLists};

/// Groups of words with the same meaning. A word may be in several groups.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Synonyms {
    /// The words of each group. Comes first, as its comparison notices a change at once.
    members: WordLists,
    /// The groups of each word, the latest first.
    groups: RedBlackTreeMapSync<Arc<[u8]>, ListSync<Box<[u8]>>>,
}

impl Synonyms {
    /// True if there is no group.
    pub fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// Adds a word, which must be in lower case, to a group.
    pub fn add(&mut self, group: &[u8], word: &[u8]) {
        if self.members.insert(group, word) {
            let mut groups = self.groups.get(word).cloned().unwrap_or_default();
            groups.push_front_mut(group.into());
            self.groups.insert_mut(word.into(), groups);
        }
    }

    /// All words in byte order, each with its groups.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&[u8], Vec<&[u8]>)> {
        self.groups
            .keys()
            .map(|word| (&**word, self.groups_of(word)))
    }

    /// The groups of a word, in the order in which it has joined them.
    pub(super) fn groups_of(&self, word: &[u8]) -> Vec<&[u8]> {
        let latest_first = self.groups.get(word).into_iter().flatten();
        let mut groups = Vec::from_iter(latest_first.map(|group| &**group));
        groups.reverse();
        groups
    }

    /// The words of all groups that have `word`, each once.
    pub(crate) fn of_word(&self, word: &[u8]) -> Vec<&[u8]> {
        let groups = self.groups_of(word).into_iter();
        let lists = groups.filter_map(|group| self.members.get(group));
        let mut words = Vec::from_iter(lists.flat_map(WordList::iter));
        words.cold_sort();
        words.dedup();
        words
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample() -> Synonyms {
        let mut synonyms = Synonyms::default();
        for [group, word] in [b"2b", b"2a", b"1b", b"1c", b"3d"] {
            synonyms.add(&[*group], &[*word]);
        }
        synonyms
    }

    #[test]
    fn a_word_has_the_members_of_its_own_groups_as_synonyms() {
        let synonyms = sample();
        assert_eq!(synonyms.of_word(b"a"), [b"a", b"b"]);
        assert_eq!(synonyms.of_word(b"b"), [b"a", b"b", b"c"]);
        assert_eq!(synonyms.groups_of(b"b"), [b"2", b"1"]);
        assert!(synonyms.of_word(b"x").is_empty());
    }

    #[test]
    fn a_change_copies_no_other_word_and_leaves_the_original() {
        let old = sample();
        let mut new = old.clone();
        new.add(b"1", b"c");
        assert!(new.groups.ptr_eq(&old.groups));
        new.add(b"1", b"d");
        assert!(std::ptr::eq(new.of_word(b"c")[0], old.of_word(b"c")[0]));
        assert_ne!(new, old);
        assert_eq!(old, sample());
    }
}
