//! The order of the integers in a set with the encoding "hashtable".
//!
//! A cursor of SSCAN has 32 bits for a position. It must stay valid however the set changes, and also if the set is replaced, so the
//! position of a member follows from that member alone. The order of values won't do: millions of 64-bit ids may share their upper
//! 32 bits, and one call would have to return them all. A hash won't do either, as it makes the differences of dense ids large.
//!
//! So the position of an integer is its lower half, displaced by a hash of its upper half. Neighbors stay neighbors, and few integers
//! share a position. A tree stores this key, from which the integer follows:
//!
//! ```text
//! | position, less 2^31 | upper half of the integer, plus BIAS |
//! ```

/// 2^32 divided by the golden ratio. Its multiples are spread evenly.
const DISPLACEMENT: u32 = 0x9e37_79b9;
/// With this addend the upper halves of small negative and positive integers differ only in their lowest bits, which is all that a leaf
/// then stores of them.
const BIAS: u32 = 0x5555_5555;

/// One more than the greatest position.
pub(super) const END: u64 = 1 << 32;

/// The key of an integer.
#[inline]
pub(super) fn key_of(number: i64) -> i64 {
    let upper = (number >> 32) as u32;
    let position = (number as u32).wrapping_add(upper.wrapping_mul(DISPLACEMENT));
    i64::from(upper_half_at(position)) << 32 | i64::from(upper.wrapping_add(BIAS))
}

/// The integer of a key.
#[inline]
pub(super) fn number_of(key: i64) -> i64 {
    let upper = (key as u32).wrapping_sub(BIAS);
    let lower = (position_of(key) as u32).wrapping_sub(upper.wrapping_mul(DISPLACEMENT));
    i64::from(upper) << 32 | i64::from(lower)
}

/// The position of a key, which is less than [`END`].
#[inline]
pub(super) fn position_of(key: i64) -> u64 {
    (key ^ i64::MIN) as u64 >> 32
}

/// The upper half of the keys at a position.
#[inline]
pub(super) fn upper_half_at(position: u32) -> i32 {
    position as i32 ^ i32::MIN
}
