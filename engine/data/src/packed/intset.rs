//! The intset: Redis's layout of a small set of integers in files and in DUMP. Sets in memory have another form.
//!
//! ```text
//! +------------------+------------------+--------+--------+----
//! | width: 2, 4, 8   | members          | least  | next   | ..
//! | u32, LE          | u32, LE          | each of `width` bytes, signed, LE
//! +------------------+------------------+--------+--------+----
//! ```

const HEADER: usize = 8;

/// Bytes per member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Width {
    Two = 2,
    Four = 4,
    Eight = 8,
}

impl Width {
    /// The least width that fits `number`.
    #[inline]
    pub(crate) fn of(number: i64) -> Width {
        if i16::try_from(number).is_ok() {
            Width::Two
        } else if i32::try_from(number).is_ok() {
            Width::Four
        } else {
            Width::Eight
        }
    }
}

/// Returns the intset of `len` strictly increasing members, all of which fit `width`.
pub(crate) fn encode(width: Width, len: usize, numbers: impl Iterator<Item = i64>) -> Vec<u8> {
    let end = HEADER + len * width as usize;
    // Each member is written with eight bytes, and the next one overwrites those that are too many.
    let mut bytes = vec![0; end + size_of::<i64>()];
    bytes[..4].copy_from_slice(&(width as u32).to_le_bytes());
    bytes[4..HEADER].copy_from_slice(&(len as u32).to_le_bytes());
    let mut at = HEADER;
    for number in numbers {
        bytes[at..at + size_of::<i64>()].copy_from_slice(&number.to_le_bytes());
        at += width as usize;
    }
    bytes.truncate(end);
    bytes
}

/// Returns the width and the members of an intset. None if its width, its size or the order of its members is wrong.
pub(crate) fn decode(bytes: &[u8]) -> Option<(Width, Vec<i64>)> {
    let (width, rest) = bytes.split_first_chunk()?;
    let (len, members) = rest.split_first_chunk()?;
    let (width, numbers) = match u32::from_le_bytes(*width) {
        2 => (Width::Two, read_members(members, i16::from_le_bytes)?),
        4 => (Width::Four, read_members(members, i32::from_le_bytes)?),
        8 => (Width::Eight, read_members(members, i64::from_le_bytes)?),
        _ => return None,
    };
    let is_valid = numbers.len() == u32::from_le_bytes(*len) as usize
        && numbers.is_sorted_by(|earlier, later| earlier < later);
    is_valid.then_some((width, numbers))
}

fn read_members<const WIDTH: usize, T: Into<i64>>(
    bytes: &[u8],
    read: impl Fn([u8; WIDTH]) -> T,
) -> Option<Vec<i64>> {
    let (members, []) = bytes.as_chunks() else {
        return None;
    };
    Some(members.iter().map(|member| read(*member).into()).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_layout_is_that_of_redis() {
        let layouts: [(Width, &[i64], &[u8]); 3] = [
            (Width::Two, &[], &[2, 0, 0, 0, 0, 0, 0, 0]),
            (
                Width::Two,
                &[-1, 5],
                &[2, 0, 0, 0, 2, 0, 0, 0, 0xff, 0xff, 5, 0],
            ),
            (
                Width::Four,
                &[-1, 5],
                &[4, 0, 0, 0, 2, 0, 0, 0, 0xff, 0xff, 0xff, 0xff, 5, 0, 0, 0],
            ),
        ];
        for (width, numbers, bytes) in layouts {
            assert_eq!(encode(width, numbers.len(), numbers.iter().copied()), bytes);
            assert_eq!(decode(bytes), Some((width, numbers.to_vec())));
        }
    }

    #[test]
    fn invalid_bytes_are_rejected() {
        for bytes in [
            &[][..],
            &[2, 0, 0, 0, 0, 0, 0],
            &[3, 0, 0, 0, 0, 0, 0, 0],
            &[2, 0, 0, 0, 1, 0, 0, 0],
            &[2, 0, 0, 0, 0, 0, 0, 0, 1],
            &[2, 0, 0, 0, 1, 0, 0, 0, 1],
            &[2, 0, 0, 0, 2, 0, 0, 0, 2, 0, 1, 0],
            &[2, 0, 0, 0, 2, 0, 0, 0, 2, 0, 2, 0],
            &[8, 0, 0, 0, 0xff, 0xff, 0xff, 0xff],
        ] {
            assert!(decode(bytes).is_none(), "{bytes:?}");
        }
    }
}
