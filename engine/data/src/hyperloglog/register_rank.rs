//! Register and rank of an element. They follow from its MurmurHash64A (Austin Appleby, public domain) with the seed of
//! Redis, so that sketches of both are compatible.
//!
//! ```text
//!   hash   | 50 bits: rank = 1 + zeros below the lowest set bit, 51 if none is set | 14 bits: register |
//! ```

use super::REGISTERS;
use sketches::murmur;

const SEED: u64 = 0xadc8_3b19;
const INDEX_BITS: u32 = REGISTERS.trailing_zeros();

/// Register of an element, and the minimum rank that the element gives it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RegisterRank {
    /// Index of the register.
    pub index: usize,
    /// Rank, from 1 to 51.
    pub rank: u8,
}

impl RegisterRank {
    /// Computes register and rank of `element`.
    #[inline]
    pub fn of(element: &[u8]) -> RegisterRank {
        let hash = murmur(element, SEED);
        // The additional bit limits the rank if all other bits are 0.
        let rest = (hash >> INDEX_BITS) | 1 << (u64::BITS - INDEX_BITS);
        RegisterRank {
            index: hash as usize & (REGISTERS - 1),
            rank: rest.trailing_zeros() as u8 + 1,
        }
    }
}
