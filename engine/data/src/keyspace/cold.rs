//! The placeholder that an entry stores for a cold value, that is, one on a disk.
//!
//! ```text
//! place 8 | type and encoding 1 | length 4 | alarm 8, if flagged
//! bits of the place, from the lowest:   address 40 | units 11 | partition 12 | there is an alarm 1
//! ```

use crate::key::partition::Partition;
use crate::time::UnixMillis;
use crate::value::{Encoding, Type, ValueRef};

/// Bytes of type, encoding and length.
pub(super) const OUTLINE_BYTES: usize = 5;
/// Bytes without an alarm.
pub(super) const FIXED: usize = 8 + OUTLINE_BYTES;
const ADDRESS_BITS: u32 = 40;
const UNIT_BITS: u32 = 11;
const PARTITION_BITS: u32 = 12;
const HAS_ALARM: u64 = 1 << 63;
/// Approximate memory of a long item's place in the tier's table, in bytes.
const LONG_ITEM_BYTES: usize = 128;
const _: () = assert!(
    Type::ALL.len() * Encoding::ALL.len() <= 256,
    "they share a byte"
);

/// Location of a cold value. The keyspace only stores and compares it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Extent {
    /// The partition in whose file it is.
    pub partition: Partition,
    /// Its start, below 2^40.
    pub address: u64,
    /// Its size, below 2^11 for a value.
    pub units: u16,
}

impl Extent {
    /// True for a long item. It has no size here, as the tier keeps a table of its fragments.
    pub fn is_long(self) -> bool {
        self.units == 0
    }
}

/// The facts about a value that stay in memory when it becomes cold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Outline {
    /// Its type.
    pub value_type: Type,
    /// Its encoding.
    pub encoding: Encoding,
    /// Bytes of a string, or elements of a collection.
    pub len: usize,
    /// See [`ValueRef::is_ambiguous_stream`].
    pub(super) is_ambiguous_stream: bool,
}

/// First byte of the outline of an ambiguous stream. In other outlines that byte is made of the type and the encoding.
const AMBIGUOUS_STREAM: u8 = u8::MAX;
const _: () = assert!(Type::ALL.len() * Encoding::ALL.len() <= AMBIGUOUS_STREAM as usize);

impl Outline {
    /// Invariant: the length fits 32 bits.
    pub(super) fn to_bytes(self) -> [u8; OUTLINE_BYTES] {
        let len = u32::try_from(self.len).expect("longer values stay as they are");
        let shape = self.value_type as usize * Encoding::ALL.len() + self.encoding as usize;
        let mut bytes = [shape as u8; OUTLINE_BYTES];
        if self.is_ambiguous_stream {
            bytes[0] = AMBIGUOUS_STREAM;
        }
        bytes[1..].copy_from_slice(&len.to_le_bytes());
        bytes
    }

    /// Reads the outline with which `bytes` begin.
    pub(super) fn from_bytes(bytes: &[u8]) -> Outline {
        let [shape, len @ ..] = *bytes
            .first_chunk::<OUTLINE_BYTES>()
            .expect("an outline was written");
        let is_ambiguous_stream = shape == AMBIGUOUS_STREAM;
        let (value_type, encoding) = if is_ambiguous_stream {
            (Type::Stream, Encoding::Stream)
        } else {
            (
                Type::ALL[usize::from(shape) / Encoding::ALL.len()],
                Encoding::ALL[usize::from(shape) % Encoding::ALL.len()],
            )
        };
        Outline {
            value_type,
            encoding,
            len: u32::from_le_bytes(len) as usize,
            is_ambiguous_stream,
        }
    }

    /// The outline of a value.
    #[inline]
    pub fn of(value: ValueRef<'_>) -> Outline {
        let len = match value {
            ValueRef::String(string) => string.len(),
            collection => collection.elements(),
        };
        Outline {
            value_type: value.value_type(),
            encoding: value.encoding(),
            len,
            is_ambiguous_stream: value.is_ambiguous_stream(),
        }
    }
}

/// A cold value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cold {
    /// Its location.
    pub extent: Extent,
    /// For a hash with expiring fields, the time of its position in the wheel. No field expires earlier.
    pub(super) alarm: Option<UnixMillis>,
    outline: Outline,
}

impl Cold {
    /// Invariant: the length of the value fits 32 bits.
    pub(super) fn new(value: ValueRef<'_>, extent: Extent) -> Cold {
        let outline = Outline::of(value);
        let alarm = match value {
            ValueRef::Hash(hash) => hash.next_expiry().map(|next| hash.alarm().unwrap_or(next)),
            _ => None,
        };
        Cold {
            extent,
            alarm,
            outline,
        }
    }

    pub(super) fn outline(&self) -> Outline {
        self.outline
    }

    /// Memory in bytes that the tier keeps for this value.
    pub(super) fn allocated(&self) -> usize {
        if self.extent.is_long() {
            LONG_ITEM_BYTES
        } else {
            0
        }
    }

    /// True for a hash of which fields may have expired at `now`.
    pub fn may_have_due_fields(&self, now: UnixMillis) -> bool {
        self.alarm.is_some_and(|at| at <= now)
    }

    /// Length of the stored form that begins with these [`FIXED`] bytes.
    pub(super) fn stored_len(fixed: &[u8]) -> usize {
        match u64::from(fixed[7]) << 56 & HAS_ALARM {
            0 => FIXED,
            _ => FIXED + 8,
        }
    }

    pub(super) fn write(self, bytes: &mut [u8; FIXED + 8]) -> &[u8] {
        let Extent {
            partition,
            address,
            units,
        } = self.extent;
        assert!(
            address < 1 << ADDRESS_BITS
                && units < 1 << UNIT_BITS
                && partition.0 < 1 << PARTITION_BITS,
            "an extent fits its fields"
        );
        let place = address
            | u64::from(units) << ADDRESS_BITS
            | u64::from(partition.0) << (ADDRESS_BITS + UNIT_BITS)
            | self.alarm.map_or(0, |_| HAS_ALARM);
        bytes[..8].copy_from_slice(&place.to_le_bytes());
        bytes[8..FIXED].copy_from_slice(&self.outline.to_bytes());
        bytes[FIXED..].copy_from_slice(&self.alarm.unwrap_or_default().0.to_le_bytes());
        &bytes[..Cold::stored_len(bytes)]
    }

    pub(super) fn read(bytes: &[u8]) -> Cold {
        let number = |part: &[u8]| {
            part.iter()
                .rev()
                .fold(0, |sum, byte| sum << 8 | u64::from(*byte))
        };
        let place = number(&bytes[..8]);
        let field = |lowest: u32, bits: u32| place >> lowest & ((1 << bits) - 1);
        Cold {
            extent: Extent {
                partition: Partition(field(ADDRESS_BITS + UNIT_BITS, PARTITION_BITS) as u16),
                address: field(0, ADDRESS_BITS),
                units: field(ADDRESS_BITS, UNIT_BITS) as u16,
            },
            outline: Outline::from_bytes(&bytes[8..]),
            alarm: (bytes.len() > FIXED).then(|| UnixMillis(number(&bytes[FIXED..]) as i64)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::value::string::StringRef;

    #[test]
    fn the_largest_fields_are_read_as_written() {
        let extent = Extent {
            partition: Partition((1 << PARTITION_BITS) - 1),
            address: (1 << ADDRESS_BITS) - 1,
            units: (1 << UNIT_BITS) - 1,
        };
        for (alarm, len) in [(None, 13), (Some(UnixMillis(i64::MAX)), 21)] {
            let cold = Cold {
                alarm,
                extent,
                outline: Outline {
                    len: u32::MAX as usize,
                    ..Outline::of(ValueRef::String(StringRef::Int(1)))
                },
            };
            let mut bytes = [0; 21];
            let stored = cold.write(&mut bytes);
            assert_eq!((stored.len(), Cold::read(stored)), (len, cold));
        }
    }
}
