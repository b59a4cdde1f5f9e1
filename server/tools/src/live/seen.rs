//! Recognizes the keys or elements that a scan returns twice.

use std::collections::HashSet;
use std::hash::{BuildHasher, Hash, RandomState};

/// Stores 128 bits of hash for each item, so a long item costs no more memory than a short one.
#[derive(Default)]
pub(crate) struct Seen {
    hashers: [RandomState; 2],
    hashes: HashSet<[u64; 2]>,
}

impl Seen {
    /// Returns false if the item was inserted before.
    pub(crate) fn insert(&mut self, item: &impl Hash) -> bool {
        self.hashes
            .insert(self.hashers.each_ref().map(|hasher| hasher.hash_one(item)))
    }
}
