//! The stored form of cold values: the RDB format, and what that would lose.
//!
//! ```text
//! stored     value, uncompressed | extra | length of the extra u32, if flagged | flags | type
//! extra      the seed of its table u64, or the turns of a stream's groups, u32 each; all little-endian
//! ```
//!
//! A value from a snapshot gets the encoding that its size suggests. Then OBJECT ENCODING would change.
//! Entries that were delivered in one millisecond would be claimed in another order.

use engine::keyspace::HashSeed;
use engine::packed::listpack::{Backlens, has_room_for_ambiguous};
use engine::tier::Codec;
use engine::time::UnixMillis;
use engine::value::Encoding;
use engine::value::collection::Collection;
use engine::value::string::StringValue;
use engine::value::{Value, ValueRef};

use crate::rdb::format::{ValueType, Version};
use crate::rdb::reader::Reader;
use crate::rdb::values::{self, Maker};
use crate::rdb::writer::Writer;

/// The codec of all tiers.
pub const CODEC: Codec = Codec { encode, decode };

/// The value has the general encoding of its type, not a compact one.
const GENERAL: u8 = 1;
const EMBEDDED: u8 = 2;
const HAS_EXTRA: u8 = 4;

fn encode(value: ValueRef<'_>, out: &mut Vec<u8>) {
    // These versions keep everything, and need the fewest conversions for a snapshot.
    let version = if matches!(value, ValueRef::Stream(_)) {
        Version::V10
    } else {
        Version::V12
    };
    let mut writer = Writer::new(out, version, false);
    let layout = if let ValueRef::Hash(hash) = value
        && hash.encoding() == Encoding::ListpackEx
        && let Some(pack) = hash.listpack()
    {
        // It keeps this encoding even if no field expires any more.
        writer.string(pack.bytes());
        ValueType::HashListpackExPreGa
    } else {
        values::write(value, &mut writer);
        values::layout(value, version)
    };
    let (end, bytes_of) = (out.len(), |seed: Option<HashSeed>| {
        seed.into_iter().flat_map(|seed| seed.0.to_le_bytes())
    });
    match value {
        ValueRef::Hash(hash) => out.extend(bytes_of(hash.table_seed())),
        ValueRef::SortedSet(set) => out.extend(bytes_of(set.table_seed())),
        ValueRef::Stream(stream) => out.extend(
            stream
                .groups()
                .flat_map(|group| group.turns())
                .flat_map(u32::to_le_bytes),
        ),
        ValueRef::String(_)
        | ValueRef::List(_)
        | ValueRef::Set(_)
        | ValueRef::Json(_)
        | ValueRef::VectorSet(_)
        | ValueRef::Paged(_)
        | ValueRef::Suggestions(_) => {}
    }
    let mut flags = match value.encoding() {
        Encoding::Raw | Encoding::Quicklist | Encoding::Hashtable | Encoding::Skiplist => GENERAL,
        Encoding::Embedded => EMBEDDED,
        Encoding::Int
        | Encoding::Listpack
        | Encoding::ListpackEx
        | Encoding::Intset
        | Encoding::SlicedArray
        | Encoding::Stream => 0,
    };
    if let extra @ 1.. = (out.len() - end) as u32 {
        out.extend(extra.to_le_bytes());
        flags |= HAS_EXTRA;
    }
    out.extend([flags, layout.code()]);
}

fn decode(bytes: &[u8], seed: HashSeed) -> Option<Value> {
    Stored::parse(bytes)?.value(seed)
}

/// The parts of a stored value.
pub(crate) struct Stored<'a> {
    pub(crate) layout: ValueType,
    /// The value in that layout.
    pub(crate) bytes: &'a [u8],
    flags: u8,
    extra: &'a [u8],
}

impl<'a> Stored<'a> {
    pub(crate) fn parse(bytes: &'a [u8]) -> Option<Stored<'a>> {
        let (rest, &[flags, code]) = bytes.split_last_chunk()?;
        let (rest, extra) = match flags & HAS_EXTRA {
            0 => (rest, &[0; 4]),
            _ => rest.split_last_chunk()?,
        };
        let (bytes, extra) = rest.split_at(
            rest.len()
                .checked_sub(u32::from_le_bytes(*extra) as usize)?,
        );
        Some(Stored {
            layout: ValueType::from_code(code)?,
            bytes,
            flags,
            extra,
        })
    }

    /// True if a snapshot of this version, and with this form of listpacks, has the value in the same bytes.
    pub(crate) fn suits(&self, version: Version, backlens: Backlens) -> bool {
        match self.layout {
            ValueType::HashListpackExPreGa => false,
            ValueType::HashMetadata => !version.is_valkey(),
            ValueType::StreamListpacks2 => {
                version == Version::V10
                    && (backlens == Backlens::Shortest || !has_room_for_ambiguous(self.bytes.len()))
            }
            layout => layout.since() <= version,
        }
    }

    /// True if the layout is a single string, which can be compressed without decoding the value.
    pub(crate) fn is_one_string(&self) -> bool {
        use ValueType::{HashListpack, SetIntset, SetListpack, SortedSetListpack};
        matches!(
            self.layout,
            ValueType::String | HashListpack | SetIntset | SetListpack | SortedSetListpack
        )
    }

    pub(crate) fn value(&self, seed: HashSeed) -> Option<Value> {
        let (mut reader, is_general) = (Reader::new(self.bytes), self.flags & GENERAL != 0);
        if self.layout == ValueType::String && self.flags != 0 {
            let bytes = reader.string().ok()?.into_owned();
            return Some(Value::String(if is_general {
                StringValue::Raw(bytes)
            } else {
                StringValue::Embedded(bytes.into())
            }));
        }
        let most = if is_general { 0 } else { u64::MAX };
        let limits = &data::limits::Limits {
            // A hash that was packed despite its long values has no seed.
            hash_max_listpack_entries: if self.extra.is_empty() { u64::MAX } else { 0 },
            hash_max_listpack_value: most,
            set_max_intset_entries: most,
            set_max_listpack_entries: most,
            set_max_listpack_value: most,
            zset_max_listpack_entries: most,
            zset_max_listpack_value: most,
            ..Default::default()
        };
        let mut maker = Maker {
            limits,
            seed: self
                .extra
                .try_into()
                .map(u64::from_le_bytes)
                .map_or(seed, HashSeed),
            now: UnixMillis(0),
            shapes: None,
        };
        Some(
            match values::read(self.layout, &mut reader, &mut maker).ok()? {
                Value::List(list) if list.listpack().is_some() == is_general => {
                    Value::List(Box::new(list.packed_if(|_| !is_general)))
                }
                Value::SortedSet(mut set) if is_general && self.extra.is_empty() => {
                    set.pack_if_few();
                    Value::SortedSet(set)
                }
                Value::Stream(mut stream) => {
                    let mut turns = self
                        .extra
                        .as_chunks()
                        .0
                        .iter()
                        .copied()
                        .map(u32::from_le_bytes);
                    for name in stream
                        .groups()
                        .map(|group| group.name().to_vec())
                        .collect::<Vec<_>>()
                    {
                        stream.group_mut(&name)?.set_turns(&mut turns)?;
                    }
                    Value::Stream(stream)
                }
                value => value,
            },
        )
    }
}
