//! Named sets of words: the dictionaries of FT.DICTADD, and the groups of synonyms.
//!
//! Each change of a catalog begins with a clone, and ends with a comparison. So clones share their
//! nodes, and a change without an effect copies none: equal roots then end the comparison at once.

use std::ops::Bound;
use std::sync::Arc;

use data::table::size_class::size_class;
use rpds::{RedBlackTreeMapSync, RedBlackTreeSetSync};

/// Bytes of a tree's node and of its entry, without the text of the key and without a value.
const NODE_BYTES: usize = 80;
/// Bytes that a list or map adds as the value of an entry, with the counters of a shared key.
pub(super) const COLLECTION_BYTES: usize = 40;

/// Memory of a text in a set, map or list, in bytes.
pub(super) fn entry_bytes(text: &[u8]) -> usize {
    NODE_BYTES + size_class(text.len())
}

/// A set of words in byte order. A clone takes constant time.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct WordList(RedBlackTreeSetSync<Box<[u8]>>);

impl WordList {
    /// True if it has exactly this word.
    pub fn contains(&self, word: &[u8]) -> bool {
        self.0.contains(word)
    }

    /// The first word that is not below `start`.
    pub fn first_from(&self, start: &[u8]) -> Option<&[u8]> {
        self.all_from(start).next()
    }

    /// The words that are not below `start`.
    pub(crate) fn all_from<'a>(&'a self, start: &[u8]) -> impl Iterator<Item = &'a [u8]> {
        let range = (Bound::Included(start), Bound::Unbounded);
        self.0.range::<[u8], _>(range).map(|word| &**word)
    }

    /// All words.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = &[u8]> {
        self.0.iter().map(|word| &**word)
    }
}

/// Lists of words by their names. No list is empty.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct WordLists {
    /// Comes first, so that the comparison after a change need not walk the lists.
    word_count: usize,
    bytes: usize,
    lists: RedBlackTreeMapSync<Arc<[u8]>, WordList>,
}

impl WordLists {
    /// True if there is no list.
    pub fn is_empty(&self) -> bool {
        self.lists.is_empty()
    }

    /// The sum of the lengths of all lists.
    pub fn word_count(&self) -> usize {
        self.word_count
    }

    /// Memory in bytes.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// The list with this name.
    pub fn get(&self, name: &[u8]) -> Option<&WordList> {
        self.lists.get(name)
    }

    /// All lists with their names.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&[u8], &WordList)> {
        self.lists.iter().map(|(name, list)| (&**name, list))
    }

    pub(super) fn contains(&self, name: &[u8], word: &[u8]) -> bool {
        self.get(name).is_some_and(|list| list.contains(word))
    }

    /// Adds a word to a list, which it creates if necessary. Returns true if the word is new there.
    pub fn insert(&mut self, name: &[u8], word: &[u8]) -> bool {
        if self.contains(name, word) {
            return false;
        }
        match self.lists.get_mut(name) {
            Some(list) => list.0.insert_mut(word.into()),
            None => {
                let list = WordList(RedBlackTreeSetSync::from_iter([word.into()]));
                self.lists.insert_mut(name.into(), list);
                self.bytes += entry_bytes(name) + COLLECTION_BYTES;
            }
        }
        self.word_count += 1;
        self.bytes += entry_bytes(word);
        true
    }

    /// Removes a word, and its list if no other word is left.
    pub(super) fn remove(&mut self, name: &[u8], word: &[u8]) {
        if self.contains(name, word)
            && let Some(list) = self.lists.get_mut(name)
        {
            list.0.remove_mut(word);
            self.word_count -= 1;
            self.bytes -= entry_bytes(word);
            if list.0.is_empty() {
                self.lists.remove_mut(name);
                self.bytes -= entry_bytes(name) + COLLECTION_BYTES;
            }
        }
    }

    /// Adds all words of `other`. Lists with a new name share their memory with it.
    pub fn merge(&mut self, other: &WordLists) {
        for (name, list) in other.iter() {
            match self.get(name) {
                Some(own) if own == list => {}
                Some(_) => list.iter().for_each(|word| _ = self.insert(name, word)),
                None => {
                    self.word_count += list.0.size();
                    self.bytes += list.iter().chain([name]).map(entry_bytes).sum::<usize>()
                        + COLLECTION_BYTES;
                    self.lists.insert_mut(name.into(), list.clone());
                }
            }
        }
    }
}
