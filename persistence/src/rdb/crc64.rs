//! Checksum of the RDB format: CRC-64 with the polynomial 0xad93d23594c935a9, reflected, initial value 0, no final inversion.

use crc::{CRC_64_REDIS, Crc, Table};

/// Processes 16 bytes in a step.
static CRC: Crc<u64, Table<16>> = Crc::<u64, Table<16>>::new(&CRC_64_REDIS);

/// Continues the checksum `crc` with `bytes`. Start with 0.
pub fn crc64(crc: u64, bytes: &[u8]) -> u64 {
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
        fn checksums_can_be_computed_in_parts(bytes in prop::collection::vec(any::<u8>(), 0..100), at in 0..100_usize) {
            let (head, tail) = bytes.split_at(at.min(bytes.len()));
            prop_assert_eq!(crc64(crc64(0, head), tail), crc64(0, &bytes));
        }
    }
}
