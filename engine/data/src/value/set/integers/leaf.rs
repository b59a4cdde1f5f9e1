//! A block of a tree, which omits the bits that all of its keys share in the middle.
//!
//! Most keys of a hashtable set differ only in their upper half; see `set::position`. Their differences are multiples of 2^32,
//! which would cost each of them 32 bits more.
//!
//! ```text
//! key     | upper half | shared bits | tail |
//! block                | upper half  | tail |
//! ```

use super::bits::mask;
use super::block::{Block, BlockIter};
use crate::defrag::Mover;
use arrayvec::ArrayVec;

/// Maximum number of keys of a leaf. A write moves half of them, and each leaf costs about 30 bytes.
pub(super) const MAX_KEYS: usize = 256;

/// The keys of a tree from `start` up to the start of the next leaf.
#[derive(Clone)]
pub(super) struct Leaf {
    pub(super) start: i64,
    block: Block,
    /// Number of the lowest bits in which the keys may differ, at most 32.
    tail_bits: u8,
    /// The lower half of each key, with zeros for the tail.
    shared: u32,
}

impl Leaf {
    /// Creates a leaf of strictly increasing keys.
    pub(super) fn of(start: i64, keys: &[i64]) -> Leaf {
        let first = keys.first().map_or(0, |key| *key as u32);
        let differing = keys.iter().fold(0, |all, key| all | (*key as u32 ^ first));
        let tail_bits = 32 - differing.leading_zeros() as u8;
        let mut numbers = ArrayVec::<i64, MAX_KEYS>::new();
        numbers.extend(keys.iter().map(|key| squeezed(*key, tail_bits)));
        Leaf {
            start,
            block: Block::of(&numbers),
            tail_bits,
            shared: first & !mask(tail_bits.into()) as u32,
        }
    }

    /// The number that stands for `key` in the block. None if the key lacks the shared bits.
    #[inline]
    fn number(&self, key: i64) -> Option<i64> {
        let has_shared = u64::from(key as u32 ^ self.shared) >> self.tail_bits == 0;
        has_shared.then(|| squeezed(key, self.tail_bits))
    }

    #[inline]
    pub(super) fn len(&self) -> usize {
        self.block.len()
    }

    /// Heap memory in bytes.
    #[inline]
    pub(super) fn allocated(&self) -> usize {
        self.block.allocated()
    }

    /// Prepares a search.
    #[inline]
    pub(super) fn prefetch(&self) {
        self.block.prefetch_unary_part();
    }

    #[inline]
    pub(super) fn contains(&self, key: i64) -> bool {
        self.number(key)
            .is_some_and(|number| self.block.contains(number))
    }

    /// Adds a key. Returns true if it is new. The leaf must have room for it.
    #[inline]
    pub(super) fn insert(&mut self, key: i64) -> bool {
        match self.number(key) {
            Some(number) => self.block.insert(number),
            None => {
                *self = Leaf::of(self.start, &self.keys_with(key));
                true
            }
        }
    }

    /// All keys and one that is new, in order.
    #[cold]
    pub(super) fn keys_with(&self, key: i64) -> Vec<i64> {
        let mut keys = Vec::with_capacity(self.len() + 1);
        keys.extend(self.iter());
        keys.insert(keys.partition_point(|other| *other < key), key);
        keys
    }

    /// Removes a key. Returns true if it was there.
    #[inline]
    pub(super) fn remove(&mut self, key: i64) -> bool {
        self.number(key)
            .is_some_and(|number| self.block.remove(number))
    }

    /// Iterates over the keys in increasing order.
    #[inline]
    pub(super) fn iter(&self) -> LeafIter<'_> {
        self.keys_of(self.block.iter())
    }

    /// Iterates over the keys from `index` on.
    #[inline]
    pub(super) fn iter_from(&self, index: usize) -> LeafIter<'_> {
        self.keys_of(self.block.iter_from(index))
    }

    /// Number of the keys whose upper half is less than `upper_half`.
    pub(super) fn count_below(&self, upper_half: i32) -> usize {
        let (Ok(index) | Err(index)) = self.block.search(i64::from(upper_half) << self.tail_bits);
        index
    }

    #[inline]
    fn keys_of<'a>(&self, numbers: BlockIter<'a>) -> LeafIter<'a> {
        LeafIter {
            numbers,
            tail_bits: self.tail_bits,
            shared: self.shared,
        }
    }

    /// Moves the block; see [`crate::defrag`].
    pub(super) fn defrag(&mut self, mover: &mut Mover<'_>) {
        self.block.defrag(mover);
    }
}

#[inline]
fn squeezed(key: i64, tail_bits: u8) -> i64 {
    (key >> 32) << tail_bits | key & mask(tail_bits.into()) as i64
}

/// Iterator over the keys of a leaf.
#[derive(Default)]
pub(super) struct LeafIter<'a> {
    numbers: BlockIter<'a>,
    tail_bits: u8,
    shared: u32,
}

impl Iterator for LeafIter<'_> {
    type Item = i64;

    #[inline(always)]
    fn next(&mut self) -> Option<i64> {
        let number = self.numbers.next()?;
        let tail = number & mask(self.tail_bits.into()) as i64;
        Some((number >> self.tail_bits) << 32 | i64::from(self.shared) | tail)
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        self.numbers.size_hint()
    }
}
