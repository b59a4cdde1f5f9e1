//! The tokens of memcached's compare-and-swap. Entries have no room for one, so a key gets it when a client asks, and any change
//! of the key removes it.
//!
//! Invariant: no token is given twice, not even after a restart. So a forgotten token fails a comparison, and never passes one.
//! Keys are known by a hash of 64 bits. If two had the same, a change of either would end the token of both.

use hashbrown::HashMap;

use crate::time::UnixMillis;
use std::hash::BuildHasher;

/// A token lasts until at least this many others were given after its last use.
const LASTING: usize = 32 << 10;
/// Number of generations. The oldest is dropped when the youngest is full.
const GENERATIONS: usize = 4;
/// Number of keys in a generation.
const GENERATION: usize = LASTING.div_ceil(GENERATIONS - 1);
/// Bytes of a place in a generation's table.
const PLACE: usize = size_of::<(u64, Token)>() + 1;
/// Most bytes of one partition's tokens. Removals may double a table once.
pub const MAX_TOKEN_BYTES: usize = GENERATIONS * 2 * GENERATION.next_power_of_two() * PLACE;

/// The state of a key since its last change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Token {
    /// The number that clients compare.
    pub number: u64,
    /// True if a client was chosen to compute the value again.
    pub is_won: bool,
}

type Generation = HashMap<u64, Token, foldhash::fast::RandomState>;

/// The tokens of one partition, for keys of database 0.
#[derive(Default)]
pub struct Tokens {
    /// The youngest comes first.
    generations: [Generation; GENERATIONS],
    hasher: foldhash::quality::RandomState,
    last: u64,
}

impl Tokens {
    /// The token of a key.
    pub fn get(&self, key: &[u8]) -> Option<Token> {
        let key = self.hasher.hash_one(key);
        self.generations
            .iter()
            .find_map(|tokens| tokens.get(&key))
            .copied()
    }

    /// A token that no key has had. The numbers follow the clock, and stay below 2^53 for clients that hold them as floats.
    pub fn fresh(&mut self, now: UnixMillis) -> Token {
        self.last = (self.last + 1).max(now.0.unsigned_abs() << 11);
        Token {
            number: self.last,
            ..Token::default()
        }
    }

    /// Gives a key this token.
    pub fn set(&mut self, key: &[u8], token: Token) {
        self.generations[0].insert(self.hasher.hash_one(key), token);
        if self.generations[0].len() == GENERATION {
            self.generations.rotate_right(1);
            self.generations[0].clear();
        }
    }

    pub(super) fn bytes(&self) -> usize {
        // `capacity` would fall with removals, although the table stays.
        let places = |tokens: &Generation| tokens.allocation_size() / PLACE;
        self.generations.iter().map(places).sum::<usize>() * PLACE
    }

    pub(super) fn remove(&mut self, key: &[u8]) {
        let key = self.hasher.hash_one(key);
        for tokens in &mut self.generations {
            tokens.remove(&key);
        }
    }

    pub(super) fn clear(&mut self) {
        self.generations = Default::default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tables_count_in_full_after_removals() {
        let mut tokens = Tokens::default();
        let keys = Vec::from_iter((1..GENERATIONS * GENERATION).map(usize::to_le_bytes));
        keys.iter()
            .for_each(|key| tokens.set(key, Token::default()));
        let before = tokens.bytes();
        keys.iter().for_each(|key| tokens.remove(key));
        assert_eq!(tokens.bytes(), before);
    }

    #[test]
    fn only_recent_tokens_are_kept() {
        let mut tokens = Tokens::default();
        for key in 0..=GENERATIONS * GENERATION {
            let token = tokens.fresh(UnixMillis(0));
            tokens.set(&key.to_le_bytes(), token);
        }
        assert!((LASTING * PLACE..=MAX_TOKEN_BYTES).contains(&tokens.bytes()));
        let number = |key: usize| {
            tokens
                .get(&key.to_le_bytes())
                .map(|token| token.number as usize)
        };
        assert_eq!(
            [GENERATION - 1, GENERATION].map(number),
            [None, Some(GENERATION + 1)]
        );
    }
}
