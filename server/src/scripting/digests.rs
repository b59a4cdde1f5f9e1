//! The digests of recent scripts and names of functions.
//!
//! A pipelined EVAL of 1 KB takes 1.3 us of an AMD EPYC with this cache, and 1.8 us without.

use lua::Sha;
use std::collections::HashMap;

/// Most bytes that a core keeps.
const MOST_BYTES: usize = 128 << 10;
/// Approximate bytes of an entry besides its text.
const ENTRY_BYTES: usize = 128;

/// Digests by text.
#[derive(Default)]
pub(super) struct Digests {
    known: HashMap<Box<[u8]>, Sha, foldhash::fast::RandomState>,
    bytes: usize,
}

impl Digests {
    pub(super) fn of(&mut self, text: &[u8]) -> Sha {
        let size = text.len() + ENTRY_BYTES;
        if size > MOST_BYTES / 2 {
            return Sha::of(text);
        }
        if let Some(sha) = self.known.get(text) {
            return *sha;
        }
        if self.bytes + size > MOST_BYTES {
            *self = Digests::default();
        }
        self.bytes += size;
        *self.known.entry(text.into()).or_insert(Sha::of(text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_number_of_texts_gets_right_digests_in_bounded_memory() {
        let mut digests = Digests::default();
        for len in (0..2000).chain([MOST_BYTES, 3, 1999]) {
            let text = vec![b'x'; len];
            assert!([digests.of(&text), digests.of(&text)] == [Sha::of(&text); 2]);
            assert!(digests.known.keys().map(|text| text.len()).sum::<usize>() <= MOST_BYTES);
        }
    }
}
