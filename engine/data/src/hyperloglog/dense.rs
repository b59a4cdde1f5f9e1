//! Dense encoding of HyperLogLog registers: 6 bits each, starting with the lowest bits of the first byte:
//!
//! ```text
//!   byte     0          1          2
//!         |bbaaaaaa| |ccccbbbb| |ddddddcc| ..
//! ```

use super::{REGISTERS, RegisterRank, Registers};
use crate::vector::Vectors;

/// Size of all registers in bytes.
pub(super) const SIZE: usize = REGISTERS * BITS / 8;

const BITS: usize = 6;
const MASK: u16 = (1 << BITS) - 1;

/// The offset of the first byte of a register, the value of that byte and the next one, and the position of the register in this value.
/// Invariant: `bytes` has [`SIZE`] bytes.
#[inline]
fn locate(bytes: &[u8], index: usize) -> (usize, u16, usize) {
    debug_assert_eq!(bytes.len(), SIZE, "size of the dense registers");
    let (byte, shift) = (index * BITS / 8, index * BITS % 8);
    // The last register ends with the last byte, so the value of a second byte does not matter for it.
    let high = bytes.get(byte + 1).copied().unwrap_or(0);
    (byte, u16::from_le_bytes([bytes[byte], high]), shift)
}

/// True if a register has at least the given rank.
#[inline]
pub(super) fn reaches(bytes: &[u8], register: RegisterRank) -> bool {
    let (_, pair, shift) = locate(bytes, register.index);
    (pair >> shift & MASK) as u8 >= register.rank
}

/// Raises a register to the given rank. Returns true if it was lower.
#[inline]
pub(super) fn raise(bytes: &mut [u8], register: RegisterRank) -> bool {
    if reaches(bytes, register) {
        return false;
    }
    let (byte, pair, shift) = locate(bytes, register.index);
    let [low, high] = (pair & !(MASK << shift) | u16::from(register.rank) << shift).to_le_bytes();
    bytes[byte] = low;
    if let Some(second) = bytes.get_mut(byte + 1) {
        *second = high;
    }
    true
}

/// Raises each of `registers` to the value in `bytes`, if that is higher.
pub(super) fn merge_into(bytes: &[u8], registers: &mut Registers) {
    Vectors::best().raise_to_sextets(registers.ranks_mut(), bytes);
}

/// Encodes `registers` into `bytes`.
pub(super) fn pack(registers: &Registers, bytes: &mut [u8]) {
    Vectors::best().pack_sextets(registers.ranks(), bytes);
}
