//! Dragonfly's own types, in its RDB files and DUMP payloads. Redis gives the same numbers other meanings from version 15 on.
//!
//! ```text
//! 30  JSON     text
//! 31  hash     fields | name | value | expiry | ..
//! 32  set      members | member | expiry | ..
//! 33  to 37    filters and sketches, with hash functions of their own
//!
//! expiry       a number as a string: seconds since 2023-02-01, or -1 for none
//! ```

use super::format::{ValueType, Version};
use super::reader::Reader;
use super::values::module::json;
use super::writer::Writer;
use super::{Fault, FaultKind};

const JSON: u8 = 30;
const HASH: u8 = 31;
const SET: u8 = 32;
const BLOOM: u8 = 33;
const CHUNKED_BLOOM: u8 = 34;
const COUNT_MIN: u8 = 35;
const TOP_K: u8 = 36;
const CUCKOO: u8 = 37;
/// Opcode of the next key's properties: 32 bits, and the flags of a memcached item if the second bit is set.
pub(crate) const KEY_MASK: u8 = 220;
/// The version that Dragonfly states, whichever types it writes.
pub(crate) const VERSION: Version = Version(9);
/// The start of Dragonfly's clock for fields, in seconds since 1970.
const EPOCH: i64 = 1_675_209_600;

/// A value of Dragonfly, as Darter can take it.
pub(crate) enum Translated {
    /// The same value in a layout of Redis.
    Value { layout: ValueType, bytes: Vec<u8> },
    /// The name of a kind of values for which there is none.
    Lacking(&'static str),
}

/// True if `code` is one of these types in a file or payload of this version.
pub(crate) fn is_type(code: u8, version: Version) -> bool {
    version == VERSION && (JSON..=CUCKOO).contains(&code)
}

/// Reads a value for whose `code` [`is_type`] holds.
pub(crate) fn translate(code: u8, reader: &mut Reader<'_>) -> Result<Translated, Fault> {
    let mut bytes = Vec::new();
    let writer = &mut Writer::new(&mut bytes, Version::V12, false);
    let layout = match code {
        JSON => {
            json::write_text(&reader.string()?, writer);
            ValueType::Module
        }
        HASH => hash(reader, writer)?,
        SET => {
            let members = reader.number()?;
            let mut expires = false;
            writer.number(members);
            for _ in 0..members {
                writer.string(&reader.string()?);
                expires |= expiry(reader)?.is_some();
            }
            if expires {
                return Ok(Translated::Lacking("Dragonfly's sets whose members expire"));
            }
            ValueType::Set
        }
        _ => {
            skip_sketch(code, reader)?;
            return Ok(Translated::Lacking("Dragonfly's filters and sketches"));
        }
    };
    Ok(Translated::Value { layout, bytes })
}

fn hash(reader: &mut Reader<'_>, writer: &mut Writer<'_>) -> Result<ValueType, Fault> {
    let fields = reader.number()?;
    let mut ahead = reader.clone();
    let mut earliest = None;
    for _ in 0..fields {
        reader.skip_string()?;
        reader.skip_string()?;
        earliest = expiry(reader)?.into_iter().chain(earliest).min();
    }
    if let Some(earliest) = earliest {
        writer.millis(earliest);
    }
    writer.number(fields);
    for _ in 0..fields {
        let (name, value, at) = (ahead.string()?, ahead.string()?, expiry(&mut ahead)?);
        if let Some(earliest) = earliest {
            writer.number(at.map_or(0, |at| at.abs_diff(earliest) + 1));
        }
        writer.string(&name);
        writer.string(&value);
    }
    Ok(earliest.map_or(ValueType::Hash, |_| ValueType::HashMetadata))
}

/// Reads the expiry of a field or member, as milliseconds since 1970.
fn expiry(reader: &mut Reader<'_>) -> Result<Option<i64>, Fault> {
    let fault = reader.fault(FaultKind::Module);
    let text = reader.string()?;
    if *text == *b"-1" {
        return Ok(None);
    }
    let seconds: u32 = String::from_utf8_lossy(&text).parse().map_err(|_| fault)?;
    Ok(Some((EPOCH + i64::from(seconds)) * 1000))
}

fn skip_sketch(code: u8, reader: &mut Reader<'_>) -> Result<(), Fault> {
    match code {
        BLOOM | CHUNKED_BLOOM => {
            skip_numbers(1, reader)?;
            reader.bytes(2 * size_of::<f64>())?;
            skip_numbers(3, reader)?;
            (0..reader.number()?).try_for_each(|_| {
                skip_numbers(1, reader)?;
                if code == BLOOM {
                    reader.skip_string()
                } else {
                    skip_chunks(reader)
                }
            })
        }
        COUNT_MIN => {
            let counters = reader.number()?.saturating_mul(reader.number()?);
            skip_numbers(1, reader)?;
            (0..counters).try_for_each(|_| reader.bytes(size_of::<u64>()).map(drop))
        }
        TOP_K => {
            skip_numbers(4, reader)?;
            reader.bytes(size_of::<f64>())?;
            for _ in 0..reader.number()? {
                reader.skip_string()?;
                skip_numbers(1, reader)?;
            }
            reader.skip_string()
        }
        _ => {
            skip_numbers(6, reader)?;
            (0..reader.number()?).try_for_each(|_| skip_chunks(reader))
        }
    }
}

fn skip_numbers(count: usize, reader: &mut Reader<'_>) -> Result<(), Fault> {
    (0..count).try_for_each(|_| reader.number().map(drop))
}

/// Skips a total length, and the strings that add up to it.
fn skip_chunks(reader: &mut Reader<'_>) -> Result<(), Fault> {
    let mut left = reader.number()?;
    while left > 0 {
        left = left.saturating_sub(reader.string()?.len() as u64);
    }
    Ok(())
}

/// Skips what follows [`KEY_MASK`].
pub(crate) fn skip_mask(reader: &mut Reader<'_>) -> Result<(), Fault> {
    let has_flags = u32::from_le_bytes(reader.array()?) & 2 != 0;
    reader.bytes(if has_flags { 4 } else { 0 }).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rdb::skip::skip;
    use engine::random::Random;

    #[test]
    fn any_bytes_give_a_fault_or_a_value_of_redis() {
        let parts: [&[u8]; 7] = [
            b"\0",
            b"\x01",
            b"\x02",
            b"\x01a",
            b"\xc0\xff",
            b"\xc0\x07",
            b"\x81\xff\xff\xff\xff\xff\xff\xff\xff",
        ];
        let mut random = Random::new(66);
        let mut timed_hashes = 0;
        for code in (JSON..=CUCKOO).cycle().take(40_000) {
            let input: Vec<u8> = (0..random.below(24))
                .flat_map(|_| parts[random.below(7) as usize])
                .copied()
                .collect();
            if let Ok(Translated::Value { layout, bytes }) =
                translate(code, &mut Reader::new(&input))
            {
                let mut reader = Reader::new(&bytes);
                assert!(
                    skip(layout, &mut reader).is_ok() && reader.left() == 0,
                    "{input:?}"
                );
                timed_hashes += usize::from(layout == ValueType::HashMetadata);
            }
        }
        assert!(timed_hashes > 0);
    }
}
