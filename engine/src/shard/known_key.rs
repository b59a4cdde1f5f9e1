//! Keys that were hashed to prefetch their memory, so that their command need not hash them again.

use crate::key::slot::Slot;
use crate::keyspace::key::Key;

/// Most keys of one command whose hashes its shard takes over from the sender.
pub(crate) const MAX_KNOWN_KEYS: usize = 128;

/// Slot and hash of a key. All cores hash with one seed, so these travel with their command.
#[derive(Clone, Copy, Debug)]
#[repr(C, packed(2))]
pub struct KeyHash {
    pub(crate) hash: u64,
    /// The slot.
    pub slot: Slot,
}

impl From<Key<'_>> for KeyHash {
    #[inline]
    fn from(key: Key<'_>) -> Self {
        KeyHash {
            hash: key.hash(),
            slot: key.slot(),
        }
    }
}

/// Slot and hash of a word of a command. The word is recognized by its address, which is cheaper than comparing it.
///
/// Invariant: the word's memory stays unchanged while this value is in use.
#[derive(Clone, Copy, Debug)]
pub struct KnownKey {
    address: usize,
    len: usize,
    pub(crate) key: KeyHash,
}

impl KnownKey {
    /// Matches no word, as none has this address.
    pub(crate) const NONE: KnownKey = KnownKey {
        address: 0,
        len: 0,
        key: KeyHash {
            hash: 0,
            slot: Slot::new(0).expect("it is the first slot"),
        },
    };

    /// Records that `word` has this slot and hash.
    #[inline]
    pub fn new(word: &[u8], key: KeyHash) -> Self {
        KnownKey {
            address: word.as_ptr().addr(),
            len: word.len(),
            key,
        }
    }

    /// Returns the key if `word` is the recorded word itself.
    #[inline]
    pub(crate) fn of<'k>(&self, word: &'k [u8]) -> Option<Key<'k>> {
        let is_same = word.as_ptr().addr() == self.address && word.len() == self.len;
        is_same.then(|| Key::with_hash(word, self.key.slot, self.key.hash))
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
        let known = KnownKey::new(key.bytes(), key.into());
        let again = known.of(&words[..3]).unwrap();
        assert_eq!((again.slot(), again.hash()), (key.slot(), key.hash()));
        assert!(known.of(&words[..2]).is_none(), "a prefix is another key");
        assert!(known.of(&words[3..]).is_none());
    }
}
