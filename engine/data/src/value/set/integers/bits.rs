//! A string of bits in whole words. Bit 0 is the lowest bit of the first byte.
//!
//! The functions are always inlined, so that they get the instructions that their caller has chosen; see [`crate::vector`].

use fearless_simd::prelude::*;
use fearless_simd::{u8x32, u64x4};

/// 64 bits, little-endian.
pub(super) type Word = [u8; 8];

/// Number of words that are shifted together.
const LANES: usize = 4;

/// The lowest `width` bits, of which there are fewer than 64.
#[inline(always)]
pub(super) fn mask(width: usize) -> u64 {
    !(u64::MAX << width)
}

/// The word at `index`. It is zero beyond the end.
#[inline(always)]
pub(super) fn word(words: &[Word], index: usize) -> u64 {
    words.get(index).map_or(0, |word| u64::from_le_bytes(*word))
}

#[inline(always)]
fn set_word(words: &mut [Word], index: usize, value: u64) {
    words[index] = value.to_le_bytes();
}

/// The 64 bits from `at` on.
#[inline(always)]
pub(super) fn read(words: &[Word], at: usize) -> u64 {
    let pair = u128::from(word(words, at / 64 + 1)) << 64 | u128::from(word(words, at / 64));
    (pair >> (at % 64)) as u64
}

/// Sets those bits from `at` on that are set in `value`.
#[inline(always)]
pub(super) fn set(words: &mut [Word], at: usize, value: u64) {
    let (index, pair) = (at / 64, u128::from(value) << (at % 64));
    set_word(words, index, word(words, index) | pair as u64);
    if let carried @ 1.. = (pair >> 64) as u64 {
        set_word(words, index + 1, word(words, index + 1) | carried);
    }
}

/// Replaces the `width` bits from `at` on by the lowest bits of `value`. `width` is from 1 to 64.
pub(super) fn replace(words: &mut [Word], at: usize, width: usize, value: u64) {
    let changed = (read(words, at) ^ value) & u64::MAX >> (64 - width);
    let (index, pair) = (at / 64, u128::from(changed) << (at % 64));
    set_word(words, index, word(words, index) ^ pair as u64);
    if let carried @ 1.. = (pair >> 64) as u64 {
        set_word(words, index + 1, word(words, index + 1) ^ carried);
    }
}

/// Number of ones in a row from `at` on.
#[inline(always)]
pub(super) fn ones_from(words: &[Word], at: usize) -> usize {
    let mut count = 0;
    loop {
        let ones = read(words, at + count).trailing_ones() as usize;
        count += ones;
        if ones < 64 {
            return count;
        }
    }
}

/// Position of the bit that equals `BIT` and has `rank` such bits before it, counted from `from`. That bit must exist.
#[inline(always)]
pub(super) fn select<const BIT: bool>(words: &[Word], from: usize, mut rank: usize) -> usize {
    let inversion = if BIT { 0 } else { u64::MAX };
    let mut index = from / 64;
    let mut matching = (u64::from_le_bytes(words[index]) ^ inversion) & !mask(from % 64);
    while let Some(rest) = rank.checked_sub(matching.count_ones() as usize) {
        (rank, index) = (rest, index + 1);
        matching = u64::from_le_bytes(words[index]) ^ inversion;
    }
    index * 64 + select_in_word(matching, rank as u64)
}

/// For each rank and byte, the position of the one with that rank.
static SELECT_IN_BYTE: [[u8; 256]; 8] = {
    let mut table = [[0; 256]; 8];
    let mut byte = 0;
    while byte < 256 {
        let (mut rest, mut rank) = (byte as u8, 0);
        while rest != 0 {
            table[rank][byte] = rest.trailing_zeros() as u8;
            (rest, rank) = (rest & (rest - 1), rank + 1);
        }
        byte += 1;
    }
    table
};

/// Position of the one that has `rank` ones below it. Counts the ones of all bytes at once, to need no branch.
#[inline(always)]
fn select_in_word(word: u64, rank: u64) -> usize {
    const EACH_BYTE: u64 = u64::MAX / 0xff;
    const TOP_BITS: u64 = 0x80 * EACH_BYTE;
    let pairs = word - ((word >> 1) & (0x55 * EACH_BYTE));
    let nibbles = (pairs & (0x33 * EACH_BYTE)) + ((pairs >> 2) & (0x33 * EACH_BYTE));
    let counts = (nibbles + (nibbles >> 4)) & (0x0f * EACH_BYTE);
    let running_sums = counts.wrapping_mul(EACH_BYTE);
    let exceeding = ((running_sums | TOP_BITS) - (rank + 1) * EACH_BYTE) & TOP_BITS;
    let byte_at = exceeding.trailing_zeros() & 56;
    let ones_below = (running_sums << 8) >> byte_at;
    let rank_in_byte = rank.wrapping_sub(ones_below) & 7;
    let byte = (word >> byte_at) & 0xff;
    byte_at as usize + usize::from(SELECT_IN_BYTE[rank_in_byte as usize][byte as usize])
}

/// Inserts `width` zeros at `at`, and drops the last bits of `words`. `width` is from 1 to 63.
#[inline(always)]
pub(super) fn open<S: Simd>(simd: S, words: &mut [Word], at: usize, width: usize) {
    let words = &mut words[at / 64..];
    let staying = word(words, 0) & mask(at % 64);
    let first = word(words, 0) ^ staying;
    let (up, down) = (width as u32, 64 - width as u32);
    let mut end = words.len();
    // The first word stays out of the vectors, as only a part of it moves.
    while end >= LANES + 2 {
        let window = &mut words[end - LANES - 1..end];
        let shifted = load(simd, &window[1..]) << up | load(simd, &window[..LANES]) >> down;
        store(shifted, &mut window[1..]);
        end -= LANES;
    }
    let mut carried = first >> down;
    for word in &mut words[1..end] {
        let old = u64::from_le_bytes(*word);
        *word = (old << up | carried).to_le_bytes();
        carried = old >> down;
    }
    set_word(words, 0, first << up | staying);
}

/// Removes `width` bits at `at`, and appends zeros. `width` is from 1 to 63.
#[inline(always)]
pub(super) fn close<S: Simd>(simd: S, words: &mut [Word], at: usize, width: usize) {
    let words = &mut words[at / 64..];
    let (first, staying) = (word(words, 0), mask(at % 64));
    let (down, up) = (width as u32, 64 - width as u32);
    let shifted = first >> down | word(words, 1) << up;
    set_word(words, 0, first & staying | shifted & !staying);
    let mut rest = &mut words[1..];
    while rest.len() > LANES {
        let shifted = load(simd, &rest[..LANES]) >> down | load(simd, &rest[1..=LANES]) << up;
        store(shifted, &mut rest[..LANES]);
        rest = &mut rest[LANES..];
    }
    let mut carried = 0;
    for word in rest.iter_mut().rev() {
        let old = u64::from_le_bytes(*word);
        *word = (old >> down | carried).to_le_bytes();
        carried = old << up;
    }
}

#[inline(always)]
fn load<S: Simd>(simd: S, words: &[Word]) -> u64x4<S> {
    u8x32::from_slice(simd, words.as_flattened()).bitcast()
}

#[inline(always)]
fn store<S: Simd>(vector: u64x4<S>, words: &mut [Word]) {
    vector
        .bitcast::<u8x32<S>>()
        .store_slice(words.as_flattened_mut());
}

const _: () = assert!(
    cfg!(target_endian = "little"),
    "vectors read words in the processor's byte order"
);
