//! Dense encoding of HyperLogLog registers: 6 bits each, starting with the lowest bits of the first byte:
//!
//! ```text
//!   byte     0          1          2
//!         |bbaaaaaa| |ccccbbbb| |ddddddcc| ..
//! ```
//!
//! Eight registers take 48 bits. They are converted to and from bytes eight at a time, with shifts that a compiler
//! turns into vector code.

use super::{REGISTERS, RegisterRank, Registers};

/// Size of all registers in bytes.
pub(super) const SIZE: usize = REGISTERS * BITS / 8;

const BITS: usize = 6;
const MASK: u16 = (1 << BITS) - 1;

/// Raises a register to the given rank. Returns true if it was lower. Invariant: `bytes` has [`SIZE`] bytes.
#[inline]
pub(super) fn raise(bytes: &mut [u8], register: RegisterRank) -> bool {
    debug_assert_eq!(bytes.len(), SIZE, "size of the dense registers");
    let (byte, shift) = (register.index * BITS / 8, register.index * BITS % 8);
    // The last register ends with the last byte, so the value of a second byte does not matter for it.
    let high = bytes.get(byte + 1).copied().unwrap_or(0);
    let pair = u16::from_le_bytes([bytes[byte], high]);
    if (pair >> shift & MASK) as u8 >= register.rank {
        return false;
    }
    let [low, high] = (pair & !(MASK << shift) | u16::from(register.rank) << shift).to_le_bytes();
    bytes[byte] = low;
    if let Some(second) = bytes.get_mut(byte + 1) {
        *second = high;
    }
    true
}

/// Raises each of `registers` to the value in `bytes`, if that is higher.
pub(super) fn merge_into(bytes: &[u8], registers: &mut Registers) {
    let (packed, _) = bytes.as_chunks::<6>();
    let (unpacked, _) = registers.ranks_mut().as_chunks_mut::<8>();
    for (six, eight) in packed.iter().zip(unpacked) {
        let [a, b, c, d, e, f] = *six;
        let spread = spread(u64::from_le_bytes([a, b, c, d, e, f, 0, 0])).to_le_bytes();
        for (rank, other) in eight.iter_mut().zip(spread) {
            *rank = (*rank).max(other);
        }
    }
}

/// Encodes `registers` into `bytes`.
pub(super) fn pack(registers: &Registers, bytes: &mut [u8]) {
    let (packed, _) = bytes.as_chunks_mut::<6>();
    let (unpacked, _) = registers.ranks().as_chunks::<8>();
    for (six, eight) in packed.iter_mut().zip(unpacked) {
        let [a, b, c, d, e, f, ..] = gather(u64::from_le_bytes(*eight)).to_le_bytes();
        *six = [a, b, c, d, e, f];
    }
}

/// Moves eight values of 6 bits to a byte each, by dividing the word into halves, quarters and eighths.
#[inline]
fn spread(bits: u64) -> u64 {
    let halves = bits & 0x00ff_ffff | (bits & 0xffff_ff00_0000) << 8;
    let quarters = halves & 0x0000_0fff_0000_0fff | (halves & 0x00ff_f000_00ff_f000) << 4;
    quarters & 0x003f_003f_003f_003f | (quarters & 0x0fc0_0fc0_0fc0_0fc0) << 2
}

/// Inverse of [`spread`].
#[inline]
fn gather(bytes: u64) -> u64 {
    let quarters = bytes & 0x003f_003f_003f_003f | (bytes & 0x3f00_3f00_3f00_3f00) >> 2;
    let halves = quarters & 0x0000_0fff_0000_0fff | (quarters & 0x0fff_0000_0fff_0000) >> 4;
    halves & 0x00ff_ffff | (halves & 0x00ff_ffff_0000_0000) >> 8
}
