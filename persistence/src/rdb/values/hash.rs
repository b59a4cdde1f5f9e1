//! Hashes in the RDB format.
//!
//! ```text
//! HashListpack           listpack of name, value, name, value ..
//! HashZiplist            the same as a ziplist
//! HashZipmap             zipmap
//! Hash                   fields | name | value | ..
//! HashListpackEx         earliest expiry, i64, LE | listpack of name, value, expiry .., ascending by expiry, 0 (none) last
//! HashMetadata           earliest expiry, i64, LE | fields | expiry - earliest + 1 (0 for none) | name | value | ..
//! HashListpackExPreGa    listpack as above
//! HashMetadataPreGa      fields | expiry (0 for none) | name | value | ..
//! HashValkey             fields | name | value | expiry, i64, LE (-1 for none) | ..
//! ```
//!
//! Expiries are in milliseconds since 1970, unless they are relative to the earliest one.

use engine::value::Encoding;
use std::borrow::Cow;

use super::{Fault, FaultKind, Listpack, Maker, Reader, ValueType, Version, Writer, listpack};
use crate::rdb::{ziplist, zipmap};
use engine::packed::element::Element;
use engine::time::UnixMillis;
use engine::value::collection::Collection;
use engine::value::hash::{Hash, LATEST_EXPIRY, NewExpiry, Rules};

/// Layout of a hash. If none of its fields expires any more, it is the layout without expiries.
pub(super) fn layout(hash: &Hash, version: Version) -> ValueType {
    match hash.encoding() {
        _ if hash.is_ambiguous() => table_layout(hash.next_expiry(), version),
        Encoding::Listpack => ValueType::HashListpack,
        Encoding::ListpackEx if hash.has_expiries() && !version.is_valkey() => {
            ValueType::HashListpackEx
        }
        _ => table_layout(hash.next_expiry(), version),
    }
}

/// Layout of a hash that is written field by field. `next_expiry` is the earliest expiry of its fields.
pub(super) fn table_layout(next_expiry: Option<UnixMillis>, version: Version) -> ValueType {
    match next_expiry {
        Some(_) if version.is_valkey() => ValueType::HashValkey,
        Some(_) => ValueType::HashMetadata,
        None => ValueType::Hash,
    }
}

pub(super) fn write(hash: &Hash, writer: &mut Writer<'_>) {
    let least = hash.next_expiry().map_or(0, |at| at.0);
    match (layout(hash, writer.version()), hash.listpack()) {
        (ValueType::HashListpack, Some(pack)) => writer.listpack(&pack),
        (ValueType::HashListpackEx, Some(pack)) => {
            writer.millis(least);
            writer.listpack(&pack);
        }
        _ => {
            let least = write_least(hash.next_expiry(), writer);
            writer.number(hash.len() as u64);
            hash.for_each_timed(&mut field_writer(least, writer));
        }
    }
}

/// Writes the earliest expiry of the fields, if any expires. It precedes the number of fields, and the expiries of the fields
/// are stored relative to it. Valkey has absolute ones.
pub(super) fn write_least(next_expiry: Option<UnixMillis>, writer: &mut Writer<'_>) -> Option<i64> {
    let least = next_expiry?.0;
    if !writer.version().is_valkey() {
        writer.millis(least);
    }
    Some(least)
}

/// Returns a function that writes fields, with expiries relative to `least` if any field expires.
pub(super) fn field_writer(
    least: Option<i64>,
    writer: &mut Writer<'_>,
) -> impl FnMut(Element<'_>, Element<'_>, Option<UnixMillis>) {
    let is_valkey = writer.version().is_valkey();
    move |name, value, expiry| {
        if let Some(least) = least
            && !is_valkey
        {
            writer.number(expiry.map_or(0, |at| at.0.abs_diff(least) + 1));
        }
        writer.element(name);
        writer.element(value);
        if least.is_some() && is_valkey {
            writer.millis(expiry.map_or(-1, |at| at.0));
        }
    }
}

pub(super) fn read(
    layout: ValueType,
    reader: &mut Reader<'_>,
    maker: &mut Maker<'_>,
) -> Result<Hash, Fault> {
    let mut rules = maker.hash_rules();
    let fault = |kind| reader.fault(kind);
    let (bad_pack, bad_ziplist, bad_zipmap) = (
        fault(FaultKind::Listpack),
        fault(FaultKind::Ziplist),
        fault(FaultKind::Zipmap),
    );
    let mut pairs = |pack: Option<Listpack>, fault| {
        pack.and_then(|pack| Hash::from_listpack(pack, &mut rules))
            .ok_or(fault)
    };
    match layout {
        ValueType::HashListpack => pairs(Some(listpack(reader)?), bad_pack),
        ValueType::HashZiplist => pairs(ziplist::to_listpack(&reader.string()?), bad_ziplist),
        ValueType::HashZipmap => {
            let pack = zipmap::to_listpack(&reader.string()?).ok_or(bad_zipmap)?;
            from_pairs(&pack, &mut rules).ok_or(bad_zipmap)
        }
        ValueType::HashListpackEx | ValueType::HashListpackExPreGa => {
            if layout == ValueType::HashListpackEx {
                reader.millis()?;
            }
            Hash::from_timed_listpack(listpack(reader)?, &mut rules).ok_or(bad_pack)
        }
        ValueType::HashMetadata => {
            let least = reader.millis()?;
            read_fields(reader, &mut rules, |reader| timed_field(reader, least))
        }
        ValueType::HashMetadataPreGa => {
            read_fields(reader, &mut rules, |reader| timed_field(reader, 1))
        }
        ValueType::HashValkey => read_fields(reader, &mut rules, |reader| {
            Ok((reader.string()?, reader.string()?, moment(reader)?))
        }),
        _ => read_pairs(reader, &mut rules),
    }
}

/// Reads fields without expiries. They are set in batches, so that a small hash is packed at once.
fn read_pairs(reader: &mut Reader<'_>, rules: &mut Rules<'_>) -> Result<Hash, Fault> {
    const BATCH_FIELDS: usize = 128;
    /// Compressed values would otherwise be in memory twice.
    const BATCH_BYTES: usize = 16 << 10;
    let mut hash = Hash::default();
    let mut left = reader.count(2)?;
    hash.expect(left, rules);
    let mut batch = Vec::with_capacity(left.min(BATCH_FIELDS));
    while left > 0 {
        let fault = reader.fault(FaultKind::Duplicate);
        let mut bytes = 0;
        while batch.len() < left.min(BATCH_FIELDS) && bytes < BATCH_BYTES {
            let (name, value) = (reader.string()?, reader.string()?);
            bytes += name.len() + value.len();
            batch.push((name, value));
        }
        let pairs = batch.iter().map(|(name, value)| (&**name, &**value));
        if hash.set_all(pairs, NewExpiry::Clear, rules) != batch.len() {
            return Err(fault);
        }
        left -= batch.len();
        batch.clear();
    }
    Ok(hash)
}

/// Sets the pairs one by one, because a zipmap's values can be too long for a listpack.
fn from_pairs(pack: &Listpack, rules: &mut Rules<'_>) -> Option<Hash> {
    let mut hash = Hash::default();
    let mut elements = pack.iter();
    while let Some(name) = elements.next() {
        let (name, value) = (name.to_vec(), elements.next()?.to_vec());
        if !hash.set(&name, &value, NewExpiry::Clear, rules) {
            return None;
        }
    }
    Some(hash)
}

/// Name, value and expiry of a field.
type Field<'a> = (Cow<'a, [u8]>, Cow<'a, [u8]>, NewExpiry);

fn read_fields<'a>(
    reader: &mut Reader<'a>,
    rules: &mut Rules<'_>,
    field: impl Fn(&mut Reader<'a>) -> Result<Field<'a>, Fault>,
) -> Result<Hash, Fault> {
    let mut hash = Hash::default();
    let fields = reader.count(2)?;
    hash.expect(fields, rules);
    for _ in 0..fields {
        let fault = reader.fault(FaultKind::Duplicate);
        let (name, value, expiry) = field(reader)?;
        if !hash.set(&name, &value, expiry, rules) {
            return Err(fault);
        }
    }
    Ok(hash)
}

/// Reads a field that begins with its expiry, relative to `least`.
fn timed_field<'a>(reader: &mut Reader<'a>, least: i64) -> Result<Field<'a>, Fault> {
    let expiry = expiry(reader, least)?;
    Ok((reader.string()?, reader.string()?, expiry))
}

/// Reads an absolute expiry; -1 for none.
fn moment(reader: &mut Reader<'_>) -> Result<NewExpiry, Fault> {
    let fault = reader.fault(FaultKind::Length);
    match reader.millis()? {
        -1 => Ok(NewExpiry::Clear),
        // Redis would refuse a snapshot with a later time.
        at @ 1.. => Ok(NewExpiry::At(UnixMillis(at.min(LATEST_EXPIRY)))),
        _ => Err(fault),
    }
}

/// Reads an expiry that is stored as its difference to `least` plus 1; 0 for none.
fn expiry(reader: &mut Reader<'_>, least: i64) -> Result<NewExpiry, Fault> {
    let fault = reader.fault(FaultKind::Length);
    match reader.number()? {
        0 => Ok(NewExpiry::Clear),
        behind => {
            let at = least.checked_add_unsigned(behind - 1);
            // In a listpack, an expiry of 0 means none.
            at.filter(|at| *at > 0)
                .map(|at| NewExpiry::At(UnixMillis(at)))
                .ok_or(fault)
        }
    }
}
