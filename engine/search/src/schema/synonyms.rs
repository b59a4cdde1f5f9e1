//! The synonyms of an index, by word and by group. Clones share their nodes.
//!
//! A query looks for all synonyms of its words, so they need nothing in the index. But a word that joins a group with
//! SKIPINITIALSCAN is **late**: documents that are indexed afterwards get a term for that, and queries look for this term
//! instead of the word. Lateness is not stored, as a load indexes all documents anew.

use std::num::NonZeroUsize;
use std::sync::Arc;

use rpds::{ListSync, RedBlackTreeMapSync};

use super::word_lists::{COLLECTION_BYTES, entry_bytes};
use super::{WordList, WordLists};
use crate::text::SYNONYM_MARK;

/// A late member of a group, by its number among the members of all groups.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct LateSynonym(NonZeroUsize);

impl LateSynonym {
    /// The term of the documents to which it applies.
    pub(crate) fn term(self) -> Vec<u8> {
        [&[SYNONYM_MARK][..], &self.0.get().to_le_bytes()].concat()
    }
}

/// A member of a group. Of several with one word, the least applies to the most documents.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Synonym<'a> {
    pub word: &'a [u8],
    pub late: Option<LateSynonym>,
}

type ByName<T> = RedBlackTreeMapSync<Arc<[u8]>, T>;

/// Groups of words with the same meaning. A word may be in several groups.
#[derive(Clone, Debug, Default)]
pub struct Synonyms {
    /// The words of each group. Comes first, as its comparison notices a change at once.
    members: WordLists,
    /// The groups of each word, the latest first.
    groups: ByName<ListSync<Box<[u8]>>>,
    /// By word and group.
    late: ByName<ByName<LateSynonym>>,
    last_late: Option<LateSynonym>,
    /// The late synonyms up to this one apply to all documents by now. Their terms are still added, for running queries.
    last_caught_up: Option<LateSynonym>,
    /// Memory of `groups` and `late`.
    bytes: usize,
}

/// Compares what is stored. A node that has restarted must still agree with the others.
impl PartialEq for Synonyms {
    fn eq(&self, other: &Synonyms) -> bool {
        self.members == other.members && self.groups == other.groups
    }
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
            if groups.is_empty() {
                self.bytes += entry_bytes(word) + COLLECTION_BYTES;
            }
            self.bytes += entry_bytes(group);
            groups.push_front_mut(group.into());
            self.groups.insert_mut(word.into(), groups);
        }
    }

    /// The same, but only for documents that are indexed from now on.
    pub(super) fn add_late(&mut self, group: &[u8], word: &[u8]) {
        if self.members.contains(group, word) {
            return;
        }
        let late = LateSynonym(NonZeroUsize::MIN.saturating_add(self.members.word_count()));
        self.add(group, word);
        let mut groups = self.late.get(word).cloned().unwrap_or_default();
        if groups.is_empty() {
            self.bytes += entry_bytes(word) + COLLECTION_BYTES;
        }
        self.bytes += entry_bytes(group) + COLLECTION_BYTES;
        groups.insert_mut(group.into(), late);
        self.late.insert_mut(word.into(), groups);
        self.last_late = Some(late);
    }

    /// Lets all synonyms apply to all documents, as a scan does in Redis.
    pub(super) fn catch_up(&mut self) {
        self.last_caught_up = self.last_late;
    }

    pub(crate) fn last_late(&self) -> Option<LateSynonym> {
        self.last_late
    }

    /// One for each group that this word has joined late.
    pub(crate) fn late_ones_of(&self, word: &[u8]) -> impl Iterator<Item = LateSynonym> {
        self.late
            .get(word)
            .into_iter()
            .flat_map(ByName::values)
            .copied()
    }

    /// Memory in bytes.
    pub(super) fn bytes(&self) -> usize {
        self.members.bytes() + self.bytes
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

    /// The members of all groups that have `word`.
    pub(crate) fn of_word<'a>(&'a self, word: &[u8]) -> impl Iterator<Item = Synonym<'a>> {
        self.groups
            .get(word)
            .into_iter()
            .flatten()
            .flat_map(move |group| {
                let words = self.members.get(group).into_iter().flat_map(WordList::iter);
                words.map(move |word| {
                    let late = self.late.get(word).and_then(|groups| groups.get(&**group));
                    Synonym {
                        word,
                        late: late
                            .copied()
                            .filter(|late| Some(*late) > self.last_caught_up),
                    }
                })
            })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words_like<'a>(synonyms: &'a Synonyms, word: &[u8]) -> Vec<&'a [u8]> {
        let words = synonyms.of_word(word).map(|synonym| synonym.word);
        Vec::from_iter(std::collections::BTreeSet::from_iter(words))
    }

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
        assert_eq!(words_like(&synonyms, b"a"), [b"a", b"b"]);
        assert_eq!(words_like(&synonyms, b"b"), [b"a", b"b", b"c"]);
        assert_eq!(synonyms.groups_of(b"b"), [b"2", b"1"]);
        assert!(words_like(&synonyms, b"x").is_empty());
    }

    #[test]
    fn a_change_copies_no_other_word_and_leaves_the_original() {
        let old = sample();
        let mut new = old.clone();
        new.add(b"1", b"c");
        assert!(new.groups.ptr_eq(&old.groups));
        new.add(b"1", b"d");
        assert!(std::ptr::eq(
            words_like(&new, b"c")[0],
            words_like(&old, b"c")[0]
        ));
        assert_ne!(new, old);
        assert_eq!(old, sample());
    }
}
