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
/// Length of the shortest copy that is searched. One of three bytes would hardly save space, as it divides a literal run.
const SHORTEST_MATCH: usize = 4;
/// The search passes one more byte with each step after this many without a match, so data that does not shrink costs little.
const BYTES_PER_LONGER_STEP: usize = 64;
/// Longest step of the search in bytes.
const LONGEST_STEP: usize = 16;
/// Number of bytes that one instruction copies. Short pieces are copied with the bytes after them, which are then cut off again.
const WIDE_COPY: usize = 16;

/// Appends the compressed `bytes` to `out` and returns true, if that takes at most `most` bytes. Otherwise leaves `out`
/// unchanged.
pub fn compress(bytes: &[u8], most: usize, out: &mut Vec<u8>) -> bool {
    let start = out.len();
    let end = start + most;
    // Clearing a large hash table would take longer than compressing a short string.
    let is_packed = match bytes.len() {
        ..256 => pack::<256>(bytes, end, out),
        256..2048 => pack::<1024>(bytes, end, out),
        2048.. => pack::<4096>(bytes, end, out),
    };
    if !is_packed {
        out.truncate(start);
    }
    is_packed
}

/// Compresses with a hash table of `PLACES` entries. Returns false once `out` is longer than `end`.
fn pack<const PLACES: usize>(bytes: &[u8], end: usize, out: &mut Vec<u8>) -> bool {
    // For each hash of four bytes, the low bits of the last position where they occurred. A wrong position only fails the comparison.
    let mut places = [0_u16; PLACES];
    let word_at = |at: usize| {
        let word = bytes.get(at..)?.first_chunk::<SHORTEST_MATCH>()?;
        Some(u32::from_le_bytes(*word))
    };
    let hash = |word: u32| (word.wrapping_mul(0x9e37_79b1) >> (32 - PLACES.ilog2())) as usize;
    let mut at = 1;
    let mut plain = 0;
    while let Some(word) = word_at(at) {
        let former = std::mem::replace(&mut places[hash(word)], at as u16);
        let distance = usize::from((at as u16).wrapping_sub(former));
        if word_at(at - distance) != Some(word) || !(1..=REACH).contains(&distance) {
            at += (1 + (at - plain) / BYTES_PER_LONGER_STEP).min(LONGEST_STEP);
            continue;
        }
        // The copy may begin within the last step.
        let earliest = plain.max(distance).max(at.saturating_sub(LONGEST_STEP));
        while at > earliest && bytes[at - 1] == bytes[at - 1 - distance] {
            at -= 1;
        }
        let length = match_length(bytes, at - distance, at);
        match at - plain {
            0 => {}
            run @ ..=LONGEST_RUN => {
                out.push(run as u8 - 1);
                append_start(&bytes[plain..], run, out);
            }
            _ => push_plain(&bytes[plain..at], out),
        }
        push_match(distance, length, out);
        if out.len() > end {
            return false;
        }
        at += length;
        plain = at;
        // The end of a copy is often the start of the next repetition.
        if let Some(word) = word_at(at - 2) {
            places[hash(word)] = (at - 2) as u16;
        }
    }
    let fits = out.len() + plain_len(bytes.len() - plain) <= end;
    if fits {
        push_plain(&bytes[plain..], out);
    }
    fits
}

/// Appends the first `len` bytes of `bytes`, mostly without a call. The capacity of `out` grows only if these don't fit.
#[inline(always)]
fn append_start(bytes: &[u8], len: usize, out: &mut Vec<u8>) {
    let end = out.len() + len;
    match bytes.first_chunk::<LONGEST_RUN>() {
        Some(wide) if len <= LONGEST_RUN && out.capacity() - out.len() >= LONGEST_RUN => {
            out.extend_from_slice(wide);
            out.truncate(end);
        }
        _ => out.extend_from_slice(&bytes[..len]),
    }
}

/// Number of equal bytes at `at` and at the earlier position `found`.
#[inline(always)]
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

#[inline(always)]
fn push_match(distance: usize, length: usize, out: &mut Vec<u8>) {
    let (offset, length) = (distance - 1, length - 2);
    let high = (offset >> 8) as u8;
    if length < 7 {
        out.extend_from_slice(&[(length as u8) << 5 | high, offset as u8]);
    } else {
        out.extend_from_slice(&[7 << 5 | high, (length - 7) as u8, offset as u8]);
    }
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
            let run = usize::from(control) + 1;
            let behind = rest.get(run..)?;
            append_start(rest, run, out);
            rest = behind;
        } else {
            rest = unpack_match(control, rest, most, out)?;
        }
    }
    (out.len() <= most).then_some(rest)
}

/// Expands a copy. Returns the input after it.
#[inline(always)]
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
    let mut from = out.len().checked_sub(distance)?;
    let end = out.len() + length + 2;
    if end > most {
        return None;
    }
    if distance >= WIDE_COPY && end + WIDE_COPY <= out.capacity() {
        while out.len() < end {
            let piece: [u8; WIDE_COPY] = *out[from..].first_chunk()?;
            out.extend_from_slice(&piece);
            from += WIDE_COPY;
        }
        out.truncate(end);
    }
    // The source may overlap the output: each round then doubles the number of available bytes.
    while out.len() < end {
        let part = (end - out.len()).min(out.len() - from);
        out.extend_from_within(from..from + part);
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
    fn repetitions_after_long_noise_are_compressed() {
        let mut random = engine::random::Random::new(1);
        let mut bytes = Vec::from_iter((0..100_000).map(|_| random.next_u64() as u8));
        bytes.extend(b"abcdefg".repeat(10_000));
        assert!(round_trip(&bytes) < plain_len(100_000) + 1000);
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
        fn repetitions_at_any_distance_are_restored(
            pieces in prop::collection::vec((any::<u64>(), 0..3000_usize, 1..70_000_usize, 0..600_usize), 0..40),
        ) {
            let mut bytes = Vec::new();
            for (seed, noise, distance, copied) in pieces {
                let mut random = engine::random::Random::new(seed);
                bytes.extend((0..noise >> (seed % 8)).map(|_| random.next_u64() as u8));
                let from = bytes.len().saturating_sub(distance >> (seed / 8 % 14));
                for at in from..from + copied {
                    bytes.extend(bytes.get(at).copied());
                }
            }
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
