//! Many searches in one tree. The keys of another tree come in increasing order, and decoding up to the next one is faster than a search.

use super::tree::{Tree, TreeIter};

/// A search takes about as long as decoding this many keys.
const DECODED_PER_SEARCH: usize = 12;

/// Tests whether a tree contains keys, which may come in any order.
pub(crate) struct Finder<'a> {
    tree: &'a Tree,
    /// The greatest key that was searched. The tree has no key from it up to `next`.
    searched: i64,
    /// The key that `keys` has returned last, or `i64::MAX` after the end.
    next: i64,
    keys: TreeIter<'a>,
}

impl<'a> Finder<'a> {
    /// Prepares this number of searches. Returns None if they are too few to gain from each other.
    pub(crate) fn new(tree: &'a Tree, searches: usize) -> Option<Finder<'a>> {
        (tree.len() / DECODED_PER_SEARCH < searches && searches > 1).then(|| {
            let mut keys = tree.iter();
            Finder {
                tree,
                searched: i64::MIN,
                next: keys.next().unwrap_or(i64::MAX),
                keys,
            }
        })
    }

    /// True if `key` is in the tree.
    #[inline]
    pub(crate) fn contains(&mut self, key: i64) -> bool {
        if (self.searched..i64::MAX).contains(&key) {
            self.searched = key;
            for _ in 0..4 * DECODED_PER_SEARCH {
                if self.next >= key {
                    return self.next == key;
                }
                self.next = self.keys.next().unwrap_or(i64::MAX);
            }
            self.jump_to(key);
        }
        self.tree.contains(key)
    }

    /// Skips a long run of keys without decoding it.
    #[cold]
    fn jump_to(&mut self, key: i64) {
        self.keys = self.tree.iter_from((key >> 32) as i32);
        self.next = self.keys.next().unwrap_or(i64::MAX);
    }
}
