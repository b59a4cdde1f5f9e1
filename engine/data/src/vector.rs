//! Loops over bytes with vector instructions (SIMD). Each is compiled for all instruction sets of
//! the target, from SSE2 to AVX-512 or NEON, and the processor's best one is chosen at run time.
//!
//! Only code that is inlined into `dispatch!` gets that instruction set. So the functions with a
//! `Simd` argument are always inlined, and use loops instead of closures.

use fearless_simd::prelude::*;
use fearless_simd::{Level, dispatch, u8x64, u64x8};

/// An instruction set that this processor has.
#[derive(Clone, Copy, Debug)]
pub struct Vectors(Level);

impl Vectors {
    /// The instruction set with the widest vectors.
    #[inline]
    pub fn best() -> Vectors {
        Vectors(Level::new())
    }

    /// Number of bits that are set.
    pub fn count_ones(self, bytes: &[u8]) -> usize {
        dispatch!(self.0, simd => count_ones(simd, bytes))
    }

    /// Index of the first byte that differs from `usual`.
    pub fn first_other_than(self, bytes: &[u8], usual: u8) -> Option<usize> {
        dispatch!(self.0, simd => first_other_than(simd, bytes, usual))
    }

    /// Replaces each byte of `result` by `join` of it and the same byte of `other`, up to the end of
    /// the shorter slice.
    pub fn combine(self, result: &mut [u8], other: &[u8], join: impl Fn(u8, u8) -> u8) {
        dispatch!(self.0, _ => combine(result, other, &join))
    }

    /// Number of bytes that equal `wanted`.
    pub(crate) fn count_equal(self, bytes: &[u8], wanted: u8) -> usize {
        dispatch!(self.0, simd => count_equal(simd, bytes, wanted))
    }

    /// Raises each of `numbers` to the same one of the 6-bit numbers in `packed`. Invariant:
    /// `packed` has 48 bytes for each 64 numbers.
    pub(crate) fn raise_to_sextets(self, numbers: &mut [u8], packed: &[u8]) {
        dispatch!(self.0, simd => raise_to_sextets(simd, numbers, packed))
    }

    /// Stores the low 6 bits of each number, in the form of [`Vectors::raise_to_sextets`].
    pub(crate) fn pack_sextets(self, numbers: &[u8], packed: &mut [u8]) {
        dispatch!(self.0, simd => pack_sextets(simd, numbers, packed))
    }

    /// False only if `text` occurs nowhere in `bytes`. Gives up and returns true if either is too
    /// short for vectors, or if many places resemble the text.
    pub(crate) fn may_contain(self, bytes: &[u8], text: &[u8]) -> bool {
        dispatch!(self.0, simd => may_contain(simd, bytes, text))
    }

    /// True if JSON has to escape one of the bytes.
    pub(crate) fn has_json_special(self, bytes: &[u8]) -> bool {
        dispatch!(self.0, _ => has_json_special(bytes))
    }
}

#[inline(always)]
fn count_ones<S: Simd>(simd: S, bytes: &[u8]) -> usize {
    let (lines, rest) = bytes.as_chunks::<64>();
    let mut sums = u64x8::splat(simd, 0);
    for line in lines {
        sums += u8x64::from_slice(simd, line)
            .bitcast::<u64x8<S>>()
            .count_ones();
    }
    let mut count = sums.reduce_sum() as usize;
    for byte in rest {
        count += byte.count_ones() as usize;
    }
    count
}

#[inline(always)]
fn first_other_than<S: Simd>(simd: S, bytes: &[u8], usual: u8) -> Option<usize> {
    let mut start = 0;
    for line in bytes.as_chunks::<64>().0 {
        if u8x64::from_slice(simd, line).simd_eq(usual).any_false() {
            break;
        }
        start += line.len();
    }
    Some(start + bytes[start..].iter().position(|byte| *byte != usual)?)
}

#[inline(always)]
fn combine(result: &mut [u8], other: &[u8], join: impl Fn(u8, u8) -> u8) {
    for (byte, other) in result.iter_mut().zip(other) {
        *byte = join(*byte, *other);
    }
}

#[inline(always)]
fn count_equal<S: Simd>(simd: S, bytes: &[u8], wanted: u8) -> usize {
    let (lines, rest) = bytes.as_chunks::<64>();
    let mut count = rest.iter().filter(|byte| **byte == wanted).count();
    // Each lane counts in one byte. A lane that matches has the value -1.
    for lines in lines.chunks(u8::MAX.into()) {
        let mut counts = u8x64::splat(simd, 0);
        for line in lines {
            counts -= u8x64::from_slice(simd, line)
                .simd_eq(wanted)
                .to_vector()
                .cast_unsigned();
        }
        for lane in counts.to_array() {
            count += usize::from(lane);
        }
    }
    count
}

#[inline(always)]
fn raise_to_sextets<S: Simd>(simd: S, numbers: &mut [u8], packed: &[u8]) {
    let lanes = S::u8s::LEN;
    // Gives each three bytes, which hold four numbers, a word of their own.
    let to_words = S::u8s::from_fn(simd, |at| (at / 4 * 3 + at % 4) as u8);
    for (index, numbers) in numbers.chunks_exact_mut(lanes).enumerate() {
        let rest = &packed[index * (lanes / 4 * 3)..];
        let bytes = match rest.get(..lanes) {
            Some(bytes) => S::u8s::from_slice(simd, bytes),
            None => S::u8s::from_fn(simd, |at| rest.get(at).copied().unwrap_or(0)),
        };
        let words: S::u32s = bytes.swizzle_dyn(to_words).bitcast();
        let halves = (words & 0xfff) | ((words << 4) & 0x0fff_0000);
        let spread = (halves & 0x003f_003f) | ((halves << 2) & 0x3f00_3f00);
        S::u8s::from_slice(simd, numbers)
            .max(spread.to_bytes())
            .store_slice(numbers);
    }
}

#[inline(always)]
fn pack_sextets<S: Simd>(simd: S, numbers: &[u8], packed: &mut [u8]) {
    let (lanes, packed_len) = (S::u8s::LEN, S::u8s::LEN / 4 * 3);
    // Drops the highest byte of each word.
    let from_words = S::u8s::from_fn(simd, |at| ((at / 3 * 4 + at % 3) % lanes) as u8);
    for (numbers, packed) in numbers
        .chunks_exact(lanes)
        .zip(packed.chunks_exact_mut(packed_len))
    {
        let spread: S::u32s = S::u8s::from_slice(simd, numbers).bitcast();
        let halves = (spread & 0x003f_003f) | ((spread & 0x3f00_3f00) >> 2);
        let words = (halves & 0xfff) | ((halves & 0x0fff_0000) >> 4);
        packed.copy_from_slice(&words.to_bytes().swizzle_dyn(from_words).as_slice()[..packed_len]);
    }
}

#[inline(always)]
fn may_contain<S: Simd>(simd: S, bytes: &[u8], text: &[u8]) -> bool {
    /// Limits the time for texts that differ only in their middle.
    const MAX_COMPARISONS: usize = 16;
    let lanes = S::u8s::LEN;
    let Some(last_start) = bytes.len().checked_sub(text.len() + lanes - 1) else {
        return true;
    };
    if text.len() < 2 {
        return true;
    }
    let (mut start, mut comparisons) = (0, 0);
    loop {
        // Names and IDs tend to differ at their end.
        let mut differences = S::u8s::splat(simd, 0);
        for at in [0, text.len() - 2, text.len() - 1] {
            differences |= S::u8s::from_slice(simd, &bytes[start + at..][..lanes]) ^ text[at];
        }
        let mut candidates = differences.simd_eq(0).to_bitmask();
        while candidates != 0 {
            comparisons += 1;
            if comparisons > MAX_COMPARISONS
                || bytes[start + candidates.trailing_zeros() as usize..].starts_with(text)
            {
                return true;
            }
            candidates &= candidates - 1;
        }
        if start == last_start {
            return false;
        }
        start = (start + lanes).min(last_start);
    }
}

#[inline(always)]
fn has_json_special(bytes: &[u8]) -> bool {
    // Without an early exit the compiler checks many bytes at once.
    let mut has_any = false;
    for &byte in bytes {
        has_any |= (byte < b' ') | (byte == b'"') | (byte == b'\\');
    }
    has_any
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::collection::vec;
    use proptest::prelude::*;

    /// All instruction sets of this processor.
    fn all() -> impl Iterator<Item = Vectors> {
        let levels = [
            Some(Level::baseline()),
            #[cfg(target_arch = "x86_64")]
            Level::new().as_sse4_2().map(Simd::level),
            #[cfg(target_arch = "x86_64")]
            Level::new().as_avx2().map(Simd::level),
            Some(Level::new()),
        ];
        levels.into_iter().flatten().map(Vectors)
    }

    #[test]
    fn counts_of_lanes_do_not_overflow() {
        all().for_each(|vectors| assert_eq!(vectors.count_equal(&[7; 40_001], 7), 40_001));
    }

    proptest! {
        #![proptest_config(crate::cases::cases(64))]

        #[test]
        fn counts_agree_with_plain_loops(bytes in vec(any::<u8>(), 0..500), wanted: u8) {
            for vectors in all() {
                prop_assert_eq!(vectors.count_ones(&bytes), bytes.iter().map(|it| it.count_ones() as usize).sum::<usize>());
                prop_assert_eq!(vectors.count_equal(&bytes, wanted), bytes.iter().filter(|it| **it == wanted).count());
            }
        }

        #[test]
        fn a_single_odd_byte_is_found(before in 0..300_usize, odd in 0..b'b', after in 0..100_usize) {
            let bytes = [vec![b'a'; before], vec![odd], vec![b'a'; after]].concat();
            for vectors in all() {
                prop_assert_eq!(vectors.first_other_than(&bytes, b'a'), (odd != b'a').then_some(before));
                prop_assert_eq!(vectors.first_other_than(&bytes[..before], b'a'), None);
                prop_assert_eq!(vectors.has_json_special(&bytes), matches!(odd, ..32 | b'"' | b'\\'));
            }
        }

        #[test]
        fn combining_ends_with_the_shorter_slice(first in vec(any::<u8>(), 0..300), other in vec(any::<u8>(), 0..300)) {
            let expected: Vec<u8> = first.iter().enumerate().map(|(at, byte)| byte ^ other.get(at).unwrap_or(&0)).collect();
            for vectors in all() {
                let mut result = first.clone();
                vectors.combine(&mut result, &other, |byte, other| byte ^ other);
                prop_assert_eq!(&result, &expected);
            }
        }

        #[test]
        fn sextets_agree_with_single_bits(packed in vec(any::<u8>(), 96), before in vec(0..64_u8, 128)) {
            let bit = |at: usize| packed[at / 8] >> (at % 8) & 1;
            let numbers: Vec<u8> = (0..128).map(|index| (0..6).map(|at| bit(6 * index + at) << at).sum()).collect();
            for vectors in all() {
                let (mut raised, mut repacked) = (before.clone(), vec![0; 96]);
                vectors.raise_to_sextets(&mut raised, &packed);
                prop_assert!((0..128).all(|at| raised[at] == before[at].max(numbers[at])));
                vectors.pack_sextets(&numbers, &mut repacked);
                prop_assert_eq!(&repacked, &packed);
            }
        }

        #[test]
        fn no_occurrence_is_overlooked(bytes in vec(0..20_u8, 80..200), len in 1..9_usize) {
            for vectors in all() {
                prop_assert!(bytes.windows(len).all(|text| vectors.may_contain(&bytes, text)));
                prop_assert!(!vectors.may_contain(&bytes, &[bytes[0], 99, bytes[2], bytes[3]]));
            }
        }
    }
}
