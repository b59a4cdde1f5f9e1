//! LZF, the compression of long strings in the RDB format.
//!
//! ```text
//! 000lllll bytes                    l + 1 literal bytes
//! lllooooo oooooooo                 copy of l + 2 bytes (l below 7) that begin o + 1 bytes before this position
//! 111ooooo llllllll oooooooo        copy of l + 9 bytes that begin o + 1 bytes before this position
//! ```

/// Maximum number of bytes in a literal run.
pub(super) const LONGEST_RUN: usize = 32;
/// Maximum number of bytes in a copy.
const LONGEST_MATCH: usize = 264;
/// Maximum distance of a copy from its source.
pub(super) const REACH: usize = 1 << 13;
/// Minimum length of a copy; shorter ones would not save space.
const SHORTEST_MATCH: usize = 3;
/// Range of the hash table's size, in bits. It depends on the length of the string.
const FEWEST_BITS: u32 = 8;
const MOST_BITS: u32 = 14;

/// Appends the compressed `bytes` to `out` and returns true, if that takes at most `most` bytes. Otherwise leaves `out`
/// unchanged.
pub fn compress(bytes: &[u8], most: usize, out: &mut Vec<u8>) -> bool {
    let start = out.len();
    let end = start + most;
    let bits = usize::BITS - bytes.len().leading_zeros();
    let packed = if bits <= FEWEST_BITS {
        // Short strings are the most frequent: their hash table fits on the stack and needs no allocation.
        pack(bytes, end, &mut [0_u8; 1 << FEWEST_BITS], FEWEST_BITS, out)
    } else if bits <= u32::BITS {
        let bits = bits.min(MOST_BITS);
        pack(bytes, end, &mut vec![0_u32; 1 << bits], bits, out)
    } else {
        false
    };
    if !packed {
        out.truncate(start);
    }
    packed
}

/// Entry of the hash table: a position plus 1, or 0 for none.
trait TableEntry: Copy {
    fn behind(at: usize) -> Self;
    fn count(self) -> usize;
}

impl TableEntry for u8 {
    fn behind(at: usize) -> u8 {
        at as u8 + 1
    }

    fn count(self) -> usize {
        self.into()
    }
}

impl TableEntry for u32 {
    fn behind(at: usize) -> u32 {
        at as u32 + 1
    }

    fn count(self) -> usize {
        self as usize
    }
}

/// `places` is the hash table: for each hash of three bytes, the last position where they occurred.
fn pack<P: TableEntry>(
    bytes: &[u8],
    end: usize,
    places: &mut [P],
    bits: u32,
    out: &mut Vec<u8>,
) -> bool {
    let (mut at, mut plain) = (0, 0);
    while at + SHORTEST_MATCH <= bytes.len() {
        let place = &mut places[hash(&bytes[at..], bits)];
        let found = std::mem::replace(place, P::behind(at)).count();
        let length = match found.checked_sub(1) {
            Some(found) if at - found <= REACH => match_length(bytes, found, at),
            _ => 0,
        };
        if length < SHORTEST_MATCH {
            at += 1;
            continue;
        }
        push_plain(&bytes[plain..at], out);
        push_match(at - (found - 1), length, out);
        if out.len() > end {
            return false;
        }
        at += length;
        plain = at;
    }
    push_plain(&bytes[plain..], out);
    out.len() <= end
}

fn hash(bytes: &[u8], bits: u32) -> usize {
    let word = u32::from_le_bytes([bytes[0], bytes[1], bytes[2], 0]);
    (word.wrapping_mul(0x9e37_79b1) >> (32 - bits)) as usize
}

/// Number of equal bytes at `at` and at the earlier position `found`.
fn match_length(bytes: &[u8], found: usize, at: usize) -> usize {
    debug_assert!(found < at, "a copy refers to earlier bytes: {found} < {at}");
    let most = LONGEST_MATCH.min(bytes.len() - at);
    let (one, other) = (&bytes[at..at + most], &bytes[found..found + most]);
    let (words, rest) = one.as_chunks::<8>();
    let (other_words, other_rest) = other.as_chunks::<8>();
    for (index, (word, other)) in words.iter().zip(other_words).enumerate() {
        let difference = u64::from_le_bytes(*word) ^ u64::from_le_bytes(*other);
        if difference != 0 {
            return index * 8 + difference.trailing_zeros() as usize / 8;
        }
    }
    let pairs = rest.iter().zip(other_rest);
    words.len() * 8 + pairs.take_while(|(one, other)| one == other).count()
}

/// Number of bytes that [`push_plain`] appends for `len` bytes.
pub(super) fn plain_len(len: usize) -> usize {
    len + len.div_ceil(LONGEST_RUN)
}

pub(super) fn push_plain(bytes: &[u8], out: &mut Vec<u8>) {
    for run in bytes.chunks(LONGEST_RUN) {
        out.push(run.len() as u8 - 1);
        out.extend_from_slice(run);
    }
}

fn push_match(distance: usize, length: usize, out: &mut Vec<u8>) {
    let (offset, length) = (distance - 1, length - 2);
    let high = (offset >> 8) as u8;
    if length < 7 {
        out.push((length as u8) << 5 | high);
    } else {
        out.extend_from_slice(&[7 << 5 | high, (length - 7) as u8]);
    }
    out.push(offset as u8);
}

/// Decompresses `packed` into exactly `length` bytes. `None` if the data is damaged or has another length.
pub fn decompress(packed: &[u8], length: usize) -> Option<Vec<u8>> {
    // Refuses impossible lengths before memory is allocated: a copy takes at least two bytes and yields at most 264.
    if length > packed.len().saturating_mul(LONGEST_MATCH) {
        return None;
    }
    let mut out = Vec::with_capacity(length);
    let rest = unpack(packed, length, length, &mut out)?;
    (rest.is_empty() && out.len() == length).then_some(out)
}

/// Expands runs and copies until `out` has at least `enough` bytes, and returns the input after them. `out` holds the bytes to which
/// copies may refer. `None` if the data is damaged, or `out` would exceed `most` bytes.
#[inline]
pub(super) fn unpack<'a>(
    mut rest: &'a [u8],
    enough: usize,
    most: usize,
    out: &mut Vec<u8>,
) -> Option<&'a [u8]> {
    while out.len() < enough {
        let control = *rest.split_off_first()?;
        if usize::from(control) < LONGEST_RUN {
            out.extend_from_slice(rest.split_off(..=usize::from(control))?);
        } else {
            rest = unpack_match(control, rest, most, out)?;
        }
    }
    (out.len() <= most).then_some(rest)
}

/// Expands a copy. Returns the input after it.
fn unpack_match<'a>(
    control: u8,
    rest: &'a [u8],
    most: usize,
    out: &mut Vec<u8>,
) -> Option<&'a [u8]> {
    let (mut length, mut rest) = (usize::from(control >> 5), rest);
    if length == 7 {
        let (more, behind) = rest.split_first()?;
        length += usize::from(*more);
        rest = behind;
    }
    let (low, rest) = rest.split_first()?;
    let distance = (usize::from(control & 0x1f) << 8 | usize::from(*low)) + 1;
    let (mut from, mut left) = (out.len().checked_sub(distance)?, length + 2);
    if out.len() + left > most {
        return None;
    }
    // The source may overlap the output: each round then doubles the number of available bytes.
    while left > 0 {
        let part = left.min(out.len() - from);
        out.extend_from_within(from..from + part);
        from += part;
        left -= part;
    }
    Some(rest)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn round_trip(bytes: &[u8]) -> usize {
        let mut packed = vec![1, 2, 3];
        assert!(compress(bytes, bytes.len() * 2 + 8, &mut packed));
        assert_eq!(
            decompress(&packed[3..], bytes.len()).as_deref(),
            Some(bytes)
        );
        packed.len() - 3
    }

    #[test]
    fn repetitions_are_compressed() {
        assert!(round_trip(&[b'a'; 1000]) < 20);
        assert!(round_trip(&b"abcdefgh".repeat(100)) < 30);
        assert_eq!(round_trip(b""), 0);
        assert_eq!(round_trip(b"ab"), 3);
        round_trip(&[vec![7; 9000], (0..=255).collect(), vec![7; 300]].concat());
    }

    #[test]
    fn incompressible_strings_leave_the_output_unchanged() {
        let mut out = vec![9];
        assert!(!compress(b"abcdefghijklmnopqrstuvwxyz", 22, &mut out));
        assert_eq!(out, [9]);
    }

    #[test]
    fn the_bytes_match_the_format() {
        // A literal 'a', then a copy of 20 bytes with distance 1.
        assert_eq!(
            decompress(&[0, b'a', 0xe0, 11, 0], 21),
            Some(vec![b'a'; 21])
        );
        assert_eq!(
            decompress(&[0, b'a', 0xe0, 11, 1], 21),
            None,
            "before the start"
        );
        assert_eq!(decompress(&[0, b'a', 0xe0, 11, 0], 20), None, "too long");
        assert_eq!(decompress(&[0, b'a'], usize::MAX), None, "too short");
        assert_eq!(decompress(&[5, b'a'], 6), None);
        assert_eq!(decompress(&[0, b'a', 0xe0], 9), None);
    }

    proptest! {
        #[test]
        fn decompression_restores_any_bytes(bytes in prop::collection::vec(0..4_u8, 0..3000)) {
            round_trip(&bytes);
        }

        #[test]
        fn any_input_is_decompressed_or_refused(bytes in prop::collection::vec(any::<u8>(), 0..60), length in 0..600_usize) {
            if let Some(out) = decompress(&bytes, length) {
                prop_assert_eq!(out.len(), length);
            }
        }
    }
}
