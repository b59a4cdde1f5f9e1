//! The two forms of the backward lengths 16383, 2097151 and 268435455.
//!
//! An element with such a length is *ambiguous*: each release of Redis and Valkey reads only one of its forms, and crashes on the
//! other. The element has no further encoding, and no bytes suit both readers. The last byte of either form is 0xff, which ends
//! the listpack for a reader that expects the shorter form.
//!
//! So other servers get an ambiguous element outside of a listpack. Only streams have no such layout.

use std::borrow::Cow;

use super::{END, HEADER, Listpack};
use crate::packed::element::{Element, backlen_size, pack_backlen};

/// Lengths in bytes of the texts of ambiguous elements. Five more bytes precede such a text.
const AMBIGUOUS_LENGTHS: [usize; 3] = [(1 << 14) - 6, (1 << 21) - 6, (1 << 28) - 6];

/// True if a text of `len` bytes would be an ambiguous element.
#[inline]
pub fn is_ambiguous(len: usize) -> bool {
    has_room_for_ambiguous(len) && AMBIGUOUS_LENGTHS.contains(&len)
}

/// True if `len` bytes are enough to contain an ambiguous element.
#[inline]
pub fn has_room_for_ambiguous(len: usize) -> bool {
    len >= AMBIGUOUS_LENGTHS[0]
}

impl Listpack {
    /// True if an element is ambiguous, so that some releases of Redis and Valkey would misread these bytes.
    #[inline]
    pub fn is_ambiguous(&self) -> bool {
        has_room_for_ambiguous(self.bytes().len())
            && self.iter().any(|element| is_ambiguous(element.len()))
    }
}

/// The form of the backward lengths in a listpack.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Backlens {
    /// With a leading zero byte, as before Redis 8.8 and Valkey 9.1. Darter has this form in memory.
    Padded,
    /// Without it, as from Redis 8.8 and Valkey 9.1 on.
    Shortest,
}

impl Backlens {
    /// The form that Valkey reads in this version, such as `9.1.0`.
    pub fn of_valkey(version: &[u8]) -> Backlens {
        let version = String::from_utf8_lossy(version);
        let mut numbers = version.split('.').map_while(|part| part.parse().ok());
        let [major, minor]: [u32; 2] = [(); 2].map(|()| numbers.next().unwrap_or(0));
        if (major, minor) >= (9, 1) {
            Backlens::Shortest
        } else {
            Backlens::Padded
        }
    }

    /// Returns the bytes of a listpack in this form.
    pub fn encode(self, pack: &Listpack) -> Cow<'_, [u8]> {
        if self == Backlens::Shortest && pack.is_ambiguous() {
            Cow::Owned(convert(pack.bytes(), Backlens::Padded, self).expect("a listpack is valid"))
        } else {
            Cow::Borrowed(pack.bytes())
        }
    }

    /// Encodes the backward length `data` in `buffer`.
    #[inline]
    pub(super) fn pack(self, data: usize, buffer: &mut [u8; 5]) -> &[u8] {
        let padded = backlen_size(data);
        let is_shorter =
            self == Backlens::Shortest && padded > 1 && data >> (7 * (padded - 1)) == 0;
        let place = &mut buffer[..padded - usize::from(is_shorter)];
        pack_backlen(data, place);
        place
    }
}

/// Changes the form of a listpack. Returns None if an element is invalid or not in the form `from`.
#[cold]
pub(super) fn convert(pack: &[u8], from: Backlens, to: Backlens) -> Option<Vec<u8>> {
    let (header, mut rest) = pack.split_last()?.1.split_at_checked(HEADER)?;
    let mut out = Vec::with_capacity(pack.len());
    out.extend_from_slice(header);
    while !rest.is_empty() {
        let (_, data) = Element::unpack(rest)?;
        out.extend_from_slice(&rest[..data]);
        out.extend_from_slice(to.pack(data, &mut [0; 5]));
        rest = rest[data..].strip_prefix(from.pack(data, &mut [0; 5]))?;
    }
    out.push(END);
    let total = u32::try_from(out.len()).ok()?;
    out[..4].copy_from_slice(&total.to_le_bytes());
    Some(out)
}
