//! Keys that were hashed to prefetch their memory, so that their command need not hash them again.

use super::DbIndex;
use crate::key::slot::Slot;
use crate::keyspace::key::Key;

/// Slot and hash of a word of a command. The word is recognized by its address, which is cheaper than comparing it.
///
/// Invariant: the word's memory stays unchanged while this value is in use.
#[derive(Clone, Copy, Debug)]
pub struct KnownKey {
    address: usize,
    len: u32,
    pub(crate) hash: u64,
    pub(crate) slot: Slot,
    pub(crate) db: DbIndex,
    /// Index of the command in its block.
    pub(crate) op: u32,
}

impl KnownKey {
    /// Records a key of the command with index `op`.
    #[inline]
    pub fn new(key: Key<'_>, db: DbIndex, op: usize) -> Self {
        KnownKey {
            address: key.bytes().as_ptr().addr(),
            len: key.bytes().len() as u32,
            hash: key.hash(),
            slot: key.slot(),
            db,
            op: op as u32,
        }
    }

    /// Returns the key if `word` is the recorded word itself.
    #[inline]
    pub(crate) fn of<'k>(&self, word: &'k [u8]) -> Option<Key<'k>> {
        let is_same = word.as_ptr().addr() == self.address && word.len() == self.len as usize;
        is_same.then(|| Key::with_hash(word, self.slot, self.hash))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keyspace::key::HashSeed;

    #[test]
    fn only_the_recorded_word_is_recognized() {
        let words = *b"keykey";
        let key = Key::new(&words[..3], HashSeed(1));
        let known = KnownKey::new(key, DbIndex(0), 0);
        let again = known.of(&words[..3]).unwrap();
        assert_eq!((again.slot(), again.hash()), (key.slot(), key.hash()));
        assert!(known.of(&words[..2]).is_none(), "a prefix is another key");
        assert!(known.of(&words[3..]).is_none());
    }
}
