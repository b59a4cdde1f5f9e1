//! The tokens of memcached's compare-and-swap. Entries have no room for one, so a key gets it when a client asks, and any change
//! of the key removes it.
//!
//! Invariant: no token is given twice, not even after a restart. So a forgotten token fails a comparison, and never passes one.

use std::collections::HashMap;

use crate::time::UnixMillis;

/// Number of keys in a generation. A token lasts until at least this many others were given after its last use.
const GENERATION: usize = 32 << 10;

/// The state of a key since its last change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Token {
    /// The number that clients compare.
    pub number: u64,
    /// True if a client has invalidated the value.
    pub is_stale: bool,
    /// True if a client was chosen to compute the value again.
    pub is_won: bool,
}

type Generation = HashMap<Box<[u8]>, Token, foldhash::fast::RandomState>;

/// The tokens of one partition, for keys of database 0.
#[derive(Default)]
pub struct Tokens {
    young: Generation,
    old: Generation,
    last: u64,
}

impl Tokens {
    /// The token of a key.
    pub fn get(&self, key: &[u8]) -> Option<Token> {
        self.young.get(key).or_else(|| self.old.get(key)).copied()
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
        if let Some(known) = self.young.get_mut(key) {
            *known = token;
            return;
        }
        if self.young.len() == GENERATION {
            self.old = std::mem::take(&mut self.young);
        }
        self.young.insert(key.into(), token);
    }

    pub(super) fn remove(&mut self, key: &[u8]) {
        self.young.remove(key);
        self.old.remove(key);
    }

    pub(super) fn clear(&mut self) {
        (self.young, self.old) = Default::default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_recent_tokens_are_kept() {
        let mut tokens = Tokens::default();
        for key in 0..=2 * GENERATION {
            let token = tokens.fresh(UnixMillis(0));
            tokens.set(&key.to_le_bytes(), token);
        }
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
