//! A Bloom filter of the elements of a list's node. Without it LREM, LINSERT and LPOS would expand each node that they pass.
//!
//! It takes a byte for each element. An element sets four bits in one word, and a search expands about one node in thirty in vain.
//! The hash needs no secret, as a collision costs only that expansion.

use std::hash::BuildHasher;

use foldhash::quality::FixedState;

use crate::packed::element::{Element, Wanted};
use crate::packed::listpack::Listpack;

/// Bytes of a word.
const WORD: usize = 8;

/// The index of an element's word, and its bits. Invariant: the element is normalized.
fn place_of(element: Element<'_>, words: usize) -> (usize, u64) {
    let hash = FixedState::default().hash_one(element);
    let bits = (0..4).fold(0, |bits, part| bits | 1 << (hash >> (6 * part) & 63));
    ((((hash >> 32) * words as u64) >> 32) as usize, bits)
}

/// The filter of these elements.
pub(super) fn of(pack: &Listpack) -> Vec<u8> {
    let mut words = vec![[0; WORD]; pack.len().div_ceil(WORD)];
    for element in pack {
        let (index, bits) = place_of(element.normalized(), words.len());
        words[index] = (u64::from_le_bytes(words[index]) | bits).to_le_bytes();
    }
    words.into_flattened()
}

/// True if the filter shows that no element equals `wanted`.
pub(super) fn lacks(filter: &[u8], wanted: &Wanted<'_>) -> bool {
    let words = filter.as_chunks::<WORD>().0;
    let (index, bits) = place_of(Element::from(wanted.bytes()), words.len());
    let word = words.get(index);
    word.is_some_and(|word| u64::from_le_bytes(*word) & bits != bits)
}
