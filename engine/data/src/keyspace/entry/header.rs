//! First two bytes of an entry, from which its layout follows.
//!
//! ```text
//! from the low bit: form 6 | expiry 2 | key length 6 | epoch 1 | in a slab 1
//!
//! form         the kind; for an embedded string its length is added, and short integers have forms of their own
//! expiry       0 for none, or the wheel mark
//! key length   63 if the key has a length field
//! ```

use super::kind::{INT_16, INT_32, Kind};

/// Relation between an entry and its position in the expiry wheel.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(in crate::keyspace) enum WheelMark {
    /// There is no valid position. Any that is left in the wheel is stale.
    Absent = 1,
    /// The wheel has a position earlier than the entry's expiry. When it is due, the entry is scheduled again.
    Early = 2,
    /// The wheel has a position at the entry's expiry. Any other position is stale.
    Exact = 3,
}

/// Bit fields that describe an entry. The default is that of an integer with an empty key.
#[derive(Clone, Copy, Default)]
pub(super) struct Header(pub(super) u16);

impl Header {
    const FORM: u16 = 63;
    const EXPIRY: u16 = 3 << 6;
    const KEY: u16 = 63 << 8;
    const EPOCH: u16 = 1 << 14;
    const IN_SLAB: u16 = 1 << 15;

    /// Greatest length of an embedded string that the header can hold.
    pub(super) const LONGEST_EMBEDDED: usize = Header::FORM as usize - Kind::Embedded as usize;
    /// Keys of this length or more have a length field.
    pub(super) const LONG_KEY: usize = 63;

    #[inline]
    fn get(self, field: u16) -> usize {
        usize::from((self.0 & field) >> field.trailing_zeros())
    }

    #[inline]
    fn with(self, field: u16, value: usize) -> Header {
        debug_assert!(value <= usize::from(field >> field.trailing_zeros()));
        Header((self.0 & !field) | (value as u16) << field.trailing_zeros())
    }

    #[inline]
    pub(super) fn kind(self) -> Kind {
        Kind::of_form(self.get(Header::FORM))
    }

    /// Length of the value if it is an embedded string.
    #[inline]
    pub(super) fn embedded_len(self) -> Option<usize> {
        self.get(Header::FORM).checked_sub(Kind::Embedded as usize)
    }

    /// Number of bytes of the value, if it is an integer or boxed.
    #[inline]
    pub(super) fn word_len(self) -> usize {
        match self.get(Header::FORM) {
            INT_16 => 2,
            INT_32 => 4,
            _ => 8,
        }
    }

    /// Sets the form of an integer of two, four or eight bytes.
    #[inline]
    pub(super) fn with_int(self, len: usize) -> Header {
        let form = match len {
            2 => INT_16,
            4 => INT_32,
            _ => Kind::Int as usize,
        };
        self.with(Header::FORM, form)
    }

    /// Sets the kind. `embedded_len` is 0 for all other kinds.
    #[inline]
    pub(super) fn with_form(self, kind: Kind, embedded_len: usize) -> Header {
        debug_assert!(kind == Kind::Embedded || embedded_len == 0);
        self.with(Header::FORM, kind as usize + embedded_len)
    }

    #[inline]
    pub(super) fn has_expiry(self) -> bool {
        self.0 & Header::EXPIRY != 0
    }

    #[inline]
    pub(super) fn mark(self) -> WheelMark {
        match self.get(Header::EXPIRY) {
            0 | 1 => WheelMark::Absent,
            2 => WheelMark::Early,
            _ => WheelMark::Exact,
        }
    }

    /// Records whether there is an expiry. Without one, the mark is dropped.
    #[inline]
    pub(super) fn with_expiry(self, has_expiry: bool, mark: WheelMark) -> Header {
        self.with(Header::EXPIRY, if has_expiry { mark as usize } else { 0 })
    }

    /// Length of the key, or None if it has a length field.
    #[inline]
    pub(super) fn key_len(self) -> Option<usize> {
        Some(self.get(Header::KEY)).filter(|len| *len < Header::LONG_KEY)
    }

    #[inline]
    pub(super) fn with_key_len(self, len: usize) -> Header {
        self.with(Header::KEY, len.min(Header::LONG_KEY))
    }

    #[inline]
    pub(super) fn epoch(self) -> bool {
        self.0 & Header::EPOCH != 0
    }

    #[inline]
    pub(super) fn with_epoch(self, epoch: bool) -> Header {
        self.with(Header::EPOCH, epoch.into())
    }

    #[inline]
    pub(super) fn is_in_slab(self) -> bool {
        self.0 & Header::IN_SLAB != 0
    }

    #[inline]
    pub(super) fn with_slab(self, is_in_slab: bool) -> Header {
        self.with(Header::IN_SLAB, is_in_slab.into())
    }
}
