//! The two forms of the backward lengths 16383, 2097151 and 268435455.
//!
//! Each release of Redis and Valkey reads only one of them, and a string of such a length has no other encoding.

use std::borrow::Cow;

use super::{END, HEADER};
use crate::packed::element::{Element, backlen_size, pack_backlen};

/// The form of the backward lengths in a listpack.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Backlens {
    /// With a leading zero byte. Darter has this form in memory and in its own files.
    #[default]
    Padded,
    /// Without it, as from Redis 8.8 and Valkey 9.1 on.
    Shortest,
}

impl Backlens {
    /// The form that a release of Valkey reads.
    pub fn of_valkey(major: i64, minor: i64) -> Backlens {
        if (major, minor) >= (9, 1) {
            Backlens::Shortest
        } else {
            Backlens::Padded
        }
    }

    /// True if a padded listpack of `len` bytes may differ in this form.
    pub fn may_change(self, len: usize) -> bool {
        self == Backlens::Shortest && len > 0x3fff
    }

    /// Returns the bytes of a [`super::Listpack`] in this form.
    pub fn encode(self, pack: &[u8]) -> Cow<'_, [u8]> {
        if self.may_change(pack.len()) {
            Cow::Owned(convert(pack, Backlens::Padded, self).expect("a listpack is valid"))
        } else {
            Cow::Borrowed(pack)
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
