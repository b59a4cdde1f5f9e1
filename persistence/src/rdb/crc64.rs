//! Checksum of the RDB format: CRC-64 with the polynomial 0xad93d23594c935a9, reflected, initial value 0, no final inversion.

use crc::{CRC_64_REDIS, Crc, Table};

/// Processes 16 bytes in a step.
static CRC: Crc<u64, Table<16>> = Crc::<u64, Table<16>>::new(&CRC_64_REDIS);

/// Continues the checksum `crc` with `bytes`. Start with 0.
pub fn crc64(crc: u64, bytes: &[u8]) -> u64 {
    #[cfg(target_arch = "x86_64")]
    if let ([first, later @ ..], rest) = bytes.as_chunks()
        && is_x86_feature_detected!("pclmulqdq")
    {
        // SAFETY: the processor has this instruction.
        let folded = unsafe { carryless::fold(crc, first, later) };
        return by_tables(by_tables(0, &folded), rest);
    }
    by_tables(crc, bytes)
}

/// Shortens long input by carry-less multiplication, which is several times as fast as the tables.
#[cfg(target_arch = "x86_64")]
mod carryless {
    use std::arch::x86_64::{
        __m128i, _mm_clmulepi64_si128 as multiply, _mm_cvtsi128_si64, _mm_set_epi64x,
        _mm_srli_si128, _mm_xor_si128 as add,
    };

    /// The remainder of a power of x, with reflected bits.
    const fn power_of_x(exponent: u32) -> i64 {
        let polynomial = crc::CRC_64_REDIS.poly.reverse_bits();
        let mut remainder = 1_u64 << 63;
        let mut done = 0;
        while done < exponent {
            remainder = (remainder >> 1) ^ ((remainder & 1) * polynomial);
            done += 1;
        }
        remainder.cast_signed()
    }

    /// Returns 16 bytes whose checksum equals that of all blocks, continued from `crc`.
    #[target_feature(enable = "pclmulqdq")]
    pub(super) fn fold(crc: u64, first: &[u8; 16], later: &[[u8; 16]]) -> [u8; 16] {
        let load = |block: u128| -> __m128i { _mm_set_epi64x((block >> 64) as i64, block as i64) };
        // They move each half by 128 bits. A product of reflected numbers has one further factor x.
        let shifts = _mm_set_epi64x(const { power_of_x(127) }, const { power_of_x(191) });
        let mut sum = load(u128::from_le_bytes(*first) ^ u128::from(crc));
        for block in later {
            let moved = add(multiply::<0x00>(sum, shifts), multiply::<0x11>(sum, shifts));
            sum = add(moved, load(u128::from_le_bytes(*block)));
        }
        let low = _mm_cvtsi128_si64(sum).cast_unsigned();
        let high = _mm_cvtsi128_si64(_mm_srli_si128::<8>(sum)).cast_unsigned();
        (u128::from(high) << 64 | u128::from(low)).to_le_bytes()
    }
}

fn by_tables(crc: u64, bytes: &[u8]) -> u64 {
    // The crate reflects an initial value, and `crc` is reflected already.
    let mut digest = CRC.digest_with_initial(crc.reverse_bits());
    digest.update(bytes);
    digest.finalize()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn the_check_value_equals_the_reference() {
        assert_eq!(crc64(0, b"123456789"), 0xe9c6_d914_c4b8_d9ca);
        assert_eq!(crc64(0, b""), 0);
    }

    proptest! {
        #[test]
        fn the_checksum_equals_that_of_the_tables(crc: u64, bytes in prop::collection::vec(any::<u8>(), 0..300)) {
            prop_assert_eq!(crc64(crc, &bytes), by_tables(crc, &bytes));
        }

        #[test]
        fn checksums_can_be_computed_in_parts(bytes in prop::collection::vec(any::<u8>(), 0..100), at in 0..100_usize) {
            let (head, tail) = bytes.split_at(at.min(bytes.len()));
            prop_assert_eq!(crc64(crc64(0, head), tail), crc64(0, &bytes));
        }
    }
}
