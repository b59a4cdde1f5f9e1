//! Hash function of all tables.

/// Random seed that makes a server's hashes unpredictable to clients. All databases and cores of a server share one
/// seed, so that SCAN cursors are valid on every core and slots can move between cores.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HashSeed(pub u64);

/// Key to look up, with its hash computed once.
#[derive(Clone, Copy, Debug)]
pub struct Probe<'a> {
    bytes: &'a [u8],
    hash: u64,
}

impl<'a> Probe<'a> {
    /// Computes the hash of `bytes`.
    #[inline]
    pub fn new(bytes: &'a [u8], seed: HashSeed) -> Probe<'a> {
        Probe {
            bytes,
            hash: hash(bytes, seed),
        }
    }

    /// Takes a hash that was computed before. Invariant: it is that of `bytes`, with the seed of the table.
    #[inline]
    pub fn with_hash(bytes: &'a [u8], hash: u64) -> Probe<'a> {
        Probe { bytes, hash }
    }

    /// Returns the key.
    #[inline]
    pub fn bytes(self) -> &'a [u8] {
        self.bytes
    }

    /// True if the key is `other`. Keys of usual lengths need no call of `memcmp`, around which registers would be saved.
    #[inline(always)]
    pub(super) fn equals(self, other: &[u8]) -> bool {
        let key = self.bytes;
        key.len() == other.len()
            && match key.len() {
                8..=16 => have_equal_ends::<8>(key, other),
                17..=32 => have_equal_ends::<16>(key, other),
                _ => key == other,
            }
    }

    /// Returns the hash. Its top 32 bits determine the position in scan order.
    #[inline]
    pub fn hash(self) -> u64 {
        self.hash
    }
}

#[inline(always)]
fn have_equal_ends<const N: usize>(one: &[u8], other: &[u8]) -> bool {
    let last = one.len() - N;
    one[..N] == other[..N] && one[last..][..N] == other[last..][..N]
}

const ODD: [u64; 3] = [
    0x9E37_79B9_7F4A_7C15,
    0xD6E8_FEB8_6659_FD93,
    0xCA5A_8263_95FC_9B6B,
];

/// Hashes a key by multiplying 64-bit words and folding the 128-bit products to 64 bits, like wyhash and foldhash.
///
/// The crate foldhash would be unsafe here: unless it builds a table of seeds at run time, only one factor of each
/// product is secret. A client could send the public constant as half of a 16-byte key and make the product zero under
/// any seed. In this function both factors depend on the seed.
#[inline]
pub fn hash(bytes: &[u8], seed: HashSeed) -> u64 {
    let left = fold(seed.0 ^ ODD[0], ODD[1]);
    let right = fold(seed.0 ^ ODD[1], ODD[2]);
    let state = if bytes.len() <= 16 {
        let (first, last) = ends(bytes);
        fold(first ^ left, last ^ right)
    } else {
        fold_blocks(bytes, left, right)
    };
    // The length is mixed in last, where no byte of the key can cancel it out.
    fold(state ^ left ^ bytes.len() as u64, ODD[0])
}

/// Hashes more than 16 bytes.
#[inline]
fn fold_blocks(bytes: &[u8], left: u64, right: u64) -> u64 {
    let mut state = right;
    let mut rest = bytes;
    while let Some((block, tail)) = rest.split_first_chunk::<16>()
        && !tail.is_empty()
    {
        let (first, last) = ends(block);
        state = fold(first ^ left, last ^ state);
        rest = tail;
    }
    let (first, last) = ends(&bytes[bytes.len() - 16..]);
    fold(first ^ left ^ right, last ^ state)
}

/// Reads at most 16 bytes as two words, which overlap if there are fewer. Together with the length they determine the
/// bytes.
#[inline(always)]
fn ends(bytes: &[u8]) -> (u64, u64) {
    if let (Some(first), Some(last)) = (bytes.first_chunk::<8>(), bytes.last_chunk::<8>()) {
        (u64::from_le_bytes(*first), u64::from_le_bytes(*last))
    } else if let (Some(first), Some(last)) = (bytes.first_chunk::<4>(), bytes.last_chunk::<4>()) {
        (
            u32::from_le_bytes(*first).into(),
            u32::from_le_bytes(*last).into(),
        )
    } else if let (Some(&first), Some(&last)) = (bytes.first(), bytes.last()) {
        let middle = bytes[bytes.len() / 2];
        (first.into(), u64::from(last) << 8 | u64::from(middle))
    } else {
        (0, 0)
    }
}

#[inline]
fn fold(left: u64, right: u64) -> u64 {
    let product = u128::from(left) * u128::from(right);
    product as u64 ^ (product >> 64) as u64
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::HashSet;

    #[test]
    fn keys_that_differ_in_length_or_one_byte_have_different_hashes() {
        let mut seen = HashSet::new();
        for length in 0..80 {
            let mut bytes = vec![0u8; length];
            assert!(seen.insert(hash(&bytes, HashSeed(7))));
            for at in 0..length {
                bytes[at] = 1;
                assert!(seen.insert(hash(&bytes, HashSeed(7))), "{length} {at}");
                bytes[at] = 0;
            }
        }
    }

    #[test]
    #[cfg_attr(miri, ignore = "takes Miri minutes")]
    fn every_byte_of_the_hash_is_evenly_distributed() {
        for shift in (0..64).step_by(8) {
            let mut counts = [0u32; 256];
            for number in 0..65536 {
                let text = format!("key:{number:012}");
                counts[(hash(text.as_bytes(), HashSeed(1)) >> shift) as usize & 255] += 1;
            }
            assert!(
                counts.iter().all(|count| (170..350).contains(count)),
                "{shift}"
            );
        }
    }

    #[test]
    fn the_seed_changes_the_hash() {
        assert_ne!(hash(b"key", HashSeed(1)), hash(b"key", HashSeed(2)));
    }
}
