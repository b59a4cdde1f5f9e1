//! Hash slots as Redis Cluster defines them: CRC16 (XMODEM polynomial) of the key or its hash tag, modulo 16384.

#[cfg(target_arch = "x86_64")]
mod carryless;

/// One of the 16384 hash slots. Invariant: the number is less than [`Slot::COUNT`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Slot(u16);

impl Slot {
    /// Number of slots.
    pub const COUNT: u16 = 16384;

    /// Returns the slot of a key.
    #[inline]
    pub fn of(key: &[u8]) -> Slot {
        #[cfg(target_arch = "x86_64")]
        if std::arch::is_x86_feature_detected!("pclmulqdq") {
            // SAFETY: the processor has this feature.
            return unsafe { Slot::by_multiplication(key) };
        }
        Slot::by_tables(key)
    }

    #[cfg(target_arch = "x86_64")]
    #[target_feature(enable = "pclmulqdq")]
    fn by_multiplication(key: &[u8]) -> Slot {
        match carryless::crc16_of_untagged(key) {
            Some(sum) => Slot(sum % Slot::COUNT),
            None => Slot::by_tables(key),
        }
    }

    #[inline(never)]
    fn by_tables(key: &[u8]) -> Slot {
        let hashed = if has_brace(key) { hash_tag(key) } else { key };
        Slot(crc16(hashed) % Slot::COUNT)
    }

    /// Returns the slot with this number, or None if the number is too high.
    pub const fn new(number: u16) -> Option<Slot> {
        if number < Slot::COUNT {
            Some(Slot(number))
        } else {
            None
        }
    }

    /// Returns the slot's number.
    #[inline]
    pub const fn index(self) -> usize {
        self.0 as usize
    }
}

/// Returns the part of a key that determines its slot: the bytes between the first `{` and the next `}` if there are
/// any, otherwise the whole key.
#[inline]
pub fn hash_tag(key: &[u8]) -> &[u8] {
    let Some(open) = key.iter().position(|&byte| byte == b'{') else {
        return key;
    };
    let tail = &key[open + 1..];
    match tail.iter().position(|&byte| byte == b'}') {
        Some(close) if close > 0 => &tail[..close],
        _ => key,
    }
}

/// True if the key has a `{`. Checks eight bytes at a time, because nearly all keys have none.
#[inline(always)]
fn has_brace(key: &[u8]) -> bool {
    const ONES: u64 = u64::MAX / 255;
    // A byte that equals `{` becomes zero, and the subtraction borrows into its top bit.
    let braces = |word: &[u8; 8]| {
        let differing = u64::from_le_bytes(*word) ^ (ONES * u64::from(b'{'));
        differing.wrapping_sub(ONES) & !differing & ONES << 7
    };
    if key.len() < 8 {
        return key.contains(&b'{');
    }
    let words = key.as_chunks().0;
    let last = &key[key.len() - 8..].as_chunks().0[0];
    braces(&words[0]) | braces(last) != 0
        || key.len() > 16 && words[1..].iter().any(|word| braces(word) != 0)
}

const SLICES: usize = 8;
const POLYNOMIAL: u16 = 0x1021;
/// `TABLES[s][b]` is the contribution of byte `b` to the checksum when `s` more bytes follow it in its group.
static TABLES: [[u16; 256]; SLICES] = tables();

const fn tables() -> [[u16; 256]; SLICES] {
    let mut tables = [[0u16; 256]; SLICES];
    let mut byte = 0;
    while byte < 256 {
        let mut sum = (byte as u16) << 8;
        let mut bit = 0;
        while bit < 8 {
            sum = if sum & 0x8000 != 0 {
                (sum << 1) ^ POLYNOMIAL
            } else {
                sum << 1
            };
            bit += 1;
        }
        tables[0][byte] = sum;
        byte += 1;
    }
    let mut slice = 1;
    while slice < SLICES {
        let mut byte = 0;
        while byte < 256 {
            let before = tables[slice - 1][byte];
            tables[slice][byte] = (before << 8) ^ tables[0][(before >> 8) as usize];
            byte += 1;
        }
        slice += 1;
    }
    tables
}

/// Computes CRC16/XMODEM, eight bytes per step.
#[inline(always)]
fn crc16(bytes: &[u8]) -> u16 {
    let Some(first) = bytes.first_chunk::<SLICES>() else {
        return sum_of_group(bytes);
    };
    // Leading zeros don't change this checksum. So the incomplete group comes first, and needs no branch on its length.
    let (rest, groups) = bytes[1..].as_rchunks::<SLICES>();
    let zeros = SLICES - 1 - rest.len();
    let mut sum = sum_of_group(&(u64::from_le_bytes(*first) << (8 * zeros)).to_le_bytes());
    for group in groups {
        let [high, low] = sum.to_be_bytes();
        sum = TABLES[7][usize::from(group[0] ^ high)]
            ^ TABLES[6][usize::from(group[1] ^ low)]
            ^ sum_of_group(&group[2..]);
    }
    sum
}

/// The checksum of at most [`SLICES`] bytes. Its lookups need not wait for each other.
#[inline(always)]
fn sum_of_group(group: &[u8]) -> u16 {
    let lookups = group.iter().rev().zip(&TABLES);
    lookups.fold(0, |sum, (byte, table)| sum ^ table[usize::from(*byte)])
}

#[cfg(test)]
mod tests {
    use super::*;

    use proptest::prelude::*;

    #[test]
    fn slots_match_redis() {
        // Values from CLUSTER KEYSLOT of redis-server 7.0.15.
        for (key, slot) in [
            (&b"foo"[..], 12182),
            (b"bar", 5061),
            (b"", 0),
            (b"123456789", 12739),
            (b"{user1000}.following", 3443),
            (b"user1000", 3443),
        ] {
            assert_eq!(Slot::of(key).index(), slot, "{key:?}");
        }
    }

    #[test]
    fn only_the_first_tag_determines_the_slot() {
        assert_eq!(hash_tag(b"a{b}c{d}"), b"b");
        assert_eq!(hash_tag(b"foo{}{bar}"), b"foo{}{bar}");
        assert_eq!(hash_tag(b"foo{{bar}}zap"), b"{bar");
        assert_eq!(hash_tag(b"open{tag"), b"open{tag");
        assert_eq!(hash_tag(b"}{x}"), b"x");
    }

    proptest! {
        #[test]
        fn any_brace_is_found(key in proptest::collection::vec(prop_oneof![Just(b'{'), Just(b'z'), Just(b'|'), any::<u8>()], 0..40)) {
            prop_assert_eq!(has_brace(&key), key.contains(&b'{'));
        }
    }

    #[test]
    fn slot_numbers_are_checked() {
        assert_eq!(Slot::new(16383).map(Slot::index), Some(16383));
        assert_eq!(Slot::new(16384), None);
    }

    proptest! {
        #[test]
        fn checksums_match_the_crc16_crate(bytes in proptest::collection::vec(any::<u8>(), 0..100)) {
            prop_assert_eq!(crc16(&bytes), crc16::State::<crc16::XMODEM>::calculate(&bytes));
        }
    }

    #[test]
    fn every_processor_finds_the_same_slots() {
        let mut state = 1_u64;
        let mut byte = || {
            state = state
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1);
            (state >> 56) as u8
        };
        for len in (0..200).cycle().take(20_000) {
            let key: Vec<u8> = (0..len).map(|_| byte()).collect();
            assert_eq!(Slot::of(&key), Slot::by_tables(&key), "{key:?}");
        }
    }
}
