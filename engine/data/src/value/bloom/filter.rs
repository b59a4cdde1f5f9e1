//! A Bloom filter of a fixed size.

use std::ops::Range;

use sketches::murmur;

// RedisBloom's values of ln(2) and its square have 15 digits. More would change the size of some filters.
#[expect(clippy::approx_constant)]
const LN_2: f64 = 0.693_147_180_559_945;
const LN_2_SQUARED: f64 = 0.480_453_013_918_201;
/// Number of hash functions for the smallest error rate that a floating-point number can hold.
const MOST_HASHES: u64 = 1075;

/// The two hashes of an item, from which all its bits follow.
#[derive(Clone, Copy)]
pub(super) struct Hashes(u64, u64);

impl Hashes {
    pub(super) fn of(item: &[u8]) -> Hashes {
        let first = murmur(item, 0xc6a4_a793_5bd1_e995);
        Hashes(first, murmur(item, first))
    }
}

/// The place of a bit among the cells of a chain.
#[derive(Clone, Copy, Default)]
pub(super) struct Bit {
    pub cell: usize,
    pub mask: u8,
}

/// Everything about a filter except its bitmap.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Shape {
    /// Number of items at which the filter is full.
    pub capacity: u64,
    /// Rate of false positives of the full filter.
    pub error: f64,
    /// Number of bits that an item sets.
    pub hashes: u64,
    /// Bits of the bitmap for each item of the capacity.
    pub bits_per_item: f64,
    /// Size of the bitmap in bits.
    pub bits: u64,
    /// Number of added items.
    pub items: u64,
}

impl Shape {
    pub(super) fn new(capacity: u64, error: f64) -> Shape {
        let bits_per_item = -error.ln() / LN_2_SQUARED;
        let needed = (capacity as f64 * bits_per_item) as u64;
        let bits = needed.max(1).div_ceil(64).saturating_mul(64);
        let hashes = (bits_per_item * LN_2).ceil() as u64;
        Shape {
            capacity,
            error,
            hashes,
            bits_per_item,
            bits,
            items: 0,
        }
    }

    /// Size of the bitmap in bytes.
    pub fn bytes(&self) -> usize {
        (self.bits / 8) as usize
    }

    pub(super) fn is_valid(&self) -> bool {
        (1..=MOST_HASHES).contains(&self.hashes)
            && self.error > 0.0
            && self.error < 1.0
            && self.bits > 0
            && self.bits.is_multiple_of(8)
            && (1..=self.bits.saturating_mul(64)).contains(&self.capacity)
    }
}

/// A filter of a chain. Invariant: its shape is valid.
#[derive(Clone, Copy, Debug)]
pub struct Filter {
    pub(super) shape: Shape,
    /// Bytes of the bitmaps of all older filters.
    pub(super) start: usize,
}

impl Filter {
    /// Sizes and counters.
    pub fn shape(&self) -> Shape {
        self.shape
    }

    /// The place of its bits among the cells of the chain. The lowest bit of each byte comes first.
    pub fn bitmap(&self) -> Range<usize> {
        self.start..self.start + self.shape.bytes()
    }

    /// The bits of an item.
    pub(super) fn places(self, Hashes(first, step): Hashes) -> impl ExactSizeIterator<Item = Bit> {
        (0..self.shape.hashes as usize).map(move |count| {
            let bit = first.wrapping_add(step.wrapping_mul(count as u64)) % self.shape.bits;
            Bit {
                cell: self.start + (bit / 8) as usize,
                mask: 1 << (bit % 8),
            }
        })
    }
}
