//! CRC16 by carry-less multiplication. It takes a quarter of the instructions of the tables for each further eight bytes, and no
//! room in the cache.

use super::POLYNOMIAL;
use std::arch::x86_64::{
    __m128i, _mm_clmulepi64_si128 as multiply, _mm_cmpeq_epi8, _mm_cvtsi64_si128,
    _mm_cvtsi128_si32, _mm_movemask_epi8, _mm_or_si128, _mm_set_epi64x, _mm_set1_epi8,
    _mm_srli_si128, _mm_xor_si128 as add,
};

/// A power of x, divided by the polynomial.
struct Division {
    /// Its low 64 bits.
    quotient: i64,
    remainder: i64,
}

const fn divide(exponent: u32) -> Division {
    let (mut quotient, mut remainder, mut done) = (0, 1, 0);
    while done < exponent {
        let carry = remainder >> 15;
        quotient = quotient << 1 | carry;
        remainder = (remainder << 1 & 0xffff) ^ (carry * POLYNOMIAL as i64);
        done += 1;
    }
    Division {
        quotient,
        remainder,
    }
}

/// The checksum of a key. None if it has fewer than eight bytes, or a `{`.
#[inline]
#[target_feature(enable = "pclmulqdq")]
pub(super) fn crc16_of_untagged(key: &[u8]) -> Option<u16> {
    let first = u64::from_be_bytes(*key.first_chunk()?);
    // Leading zeros don't change the checksum, so the incomplete word comes first.
    let (rest, words) = key[1..].as_rchunks::<8>();
    let load = |word: u64| -> __m128i { _mm_cvtsi64_si128(word.cast_signed()) };
    let brace = _mm_set1_epi8(b'{'.cast_signed());
    let shifts = _mm_set_epi64x(
        const { divide(128).remainder },
        const { divide(64).remainder },
    );
    // It has at most 80 bits, and the same remainder as the bytes so far.
    let mut sum = load(first >> (8 * (7 - rest.len())));
    let mut braces = _mm_cmpeq_epi8(sum, brace);
    for word in words {
        let word = load(u64::from_be_bytes(*word));
        braces = _mm_or_si128(braces, _mm_cmpeq_epi8(word, brace));
        sum = add(
            add(multiply::<0x00>(sum, shifts), word),
            multiply::<0x11>(sum, shifts),
        );
    }
    let sum = add(sum, multiply::<0x01>(sum, shifts));
    // Barrett's reduction of the low half times x^16.
    let factors = _mm_set_epi64x(POLYNOMIAL.into(), const { divide(80).quotient });
    let quotient = add(sum, _mm_srli_si128::<8>(multiply::<0x00>(sum, factors)));
    let checksum = _mm_cvtsi128_si32(multiply::<0x10>(quotient, factors)) as u16;
    (_mm_movemask_epi8(braces) == 0).then_some(checksum)
}
