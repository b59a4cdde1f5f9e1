//! A Bloom filter over the hashes of a partition's labels. A query asks all partitions, and most of them lack a rare label.
//!
//! The highest bits of a hash choose its word. So a word stands for a range of the sorted postings, and can be computed anew from
//! that range alone. Changes do so for one word after the other, which clears the bits of removed labels without a long rebuild.
//!
//! Invariant: the bits of each label in the index are set.

use std::ops::RangeInclusive;

/// The filter doubles when it has more postings than this for each word, and halves at a quarter of that.
const MAX_POSTINGS_PER_WORD: usize = 8;
/// One word is computed anew for this many changes.
const CHANGES_PER_REFRESH: usize = 2;

#[derive(Debug, Default)]
pub(crate) struct LabelBloom {
    /// None, or a power of two.
    words: Vec<u64>,
    changes: usize,
}

#[inline]
fn bits_of(label: u64) -> u64 {
    1 << (label & 63) | 1 << (label >> 6 & 63) | 1 << (label >> 12 & 63)
}

impl LabelBloom {
    #[inline]
    fn word_of(&self, label: u64) -> usize {
        ((u128::from(label) * self.words.len() as u128) >> 64) as usize
    }

    #[inline]
    pub(crate) fn may_have(&self, label: u64) -> bool {
        let word = self.words.get(self.word_of(label));
        word.is_some_and(|word| !word & bits_of(label) == 0)
    }

    pub(crate) fn insert(&mut self, label: u64) {
        if self.words.is_empty() {
            self.words = vec![0];
        }
        let at = self.word_of(label);
        self.words[at] |= bits_of(label);
    }

    /// Follows a change that has left this number of `postings`. May clear a word, and return the hashes that have to be inserted again.
    #[must_use]
    pub(crate) fn note_change(&mut self, postings: usize) -> Option<RangeInclusive<u64>> {
        let room = self.words.len() * MAX_POSTINGS_PER_WORD;
        if postings == 0 {
            *self = LabelBloom::default();
            return None;
        } else if postings > room {
            self.words = self.words.iter().flat_map(|word| [*word; 2]).collect();
        } else if postings < room / 4 && self.words.len() > 1 {
            self.words = self.words.chunks(2).map(|pair| pair[0] | pair[1]).collect();
        }
        self.changes += 1;
        if !self.changes.is_multiple_of(CHANGES_PER_REFRESH) {
            return None;
        }
        let at = self.changes / CHANGES_PER_REFRESH % self.words.len();
        self.words[at] = 0;
        let low_bits = u64::MAX >> self.words.len().ilog2();
        let first = at as u64 * low_bits.wrapping_add(1);
        Some(first..=first | low_bits)
    }
}
