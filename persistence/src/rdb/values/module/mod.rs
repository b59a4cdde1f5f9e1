//! Values that are modules' types in Redis: JSON documents, Bloom filters, sketches, time series, vector sets and suggestions.
//!
//! ```text
//! value  id, as a length | field .. | 0
//! id     name of the type: 9 characters of 6 bits | encoding: 10 bits
//! field  2 | number, as a length        4 | f64, LE        5 | string
//! ```

pub(super) mod bloom;
mod cbor;
pub(crate) mod cells;
#[cfg(test)]
mod dumps;
pub(crate) mod indexes;
pub(crate) mod json;
pub(crate) mod series;
pub(super) mod sketches;
pub(super) mod suggestions;
#[cfg(test)]
mod tests;
pub(super) mod vector_set;

use engine::value::{Contents, Type};
use std::borrow::Cow;

use engine::value::json::rounding_warning;

use super::{Fault, FaultKind, Maker, Reader, Value, ValueType, Writer};

const END: u64 = 0;
const NUMBER: u64 = 2;
const DOUBLE: u64 = 4;
const STRING: u64 = 5;
/// The bits of an id that hold the encoding.
const ENCODING: u64 = 0x3ff;

/// The name of the type in an id.
pub(crate) fn name(id: u64) -> String {
    const LETTERS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    let letter = |place: u32| LETTERS[(id >> (10 + 6 * place)) as usize & 63] as char;
    (0..9).rev().map(letter).collect()
}

/// The id of a type without an encoding, if Redis stores it as the type of a module.
fn id_of(value_type: Type) -> Option<u64> {
    match value_type {
        Type::Cuckoo => Some(sketches::CUCKOO),
        Type::CountMin => Some(sketches::COUNT_MIN),
        Type::TopK => Some(sketches::TOP_K),
        Type::TDigest => Some(sketches::T_DIGEST),
        Type::Series => Some(series::TYPE),
        Type::Json => Some(json::TYPE),
        Type::Bloom => Some(bloom::TYPE),
        Type::VectorSet => Some(vector_set::TYPE),
        Type::Suggestions => Some(suggestions::TYPE),
        Type::String
        | Type::List
        | Type::Hash
        | Type::Set
        | Type::SortedSet
        | Type::Stream
        | Type::Array => None,
    }
}

/// The type with this id in whichever encoding, if it is built in.
pub(crate) fn built_in(id: u64) -> Option<Type> {
    let mut all = Type::ALL.iter().copied();
    all.find(|value_type| id_of(*value_type) == Some(id & !ENCODING))
}

/// The type in the encoded value of a module's type, if it is built in.
pub fn module_type(value: &[u8]) -> Option<Type> {
    built_in(Reader::new(value).number().ok()?)
}

/// Reads the id of a value. Errors: its type or form is not supported.
pub(crate) fn read_id(reader: &mut Reader<'_>) -> Result<u64, Fault> {
    let (start, id) = (reader.clone(), reader.number()?);
    let encoding = id & ENCODING;
    let is_supported = match built_in(id) {
        Some(Type::Json) => (2..=4).contains(&encoding),
        Some(Type::VectorSet | Type::TopK | Type::TDigest) => encoding == 0,
        Some(Type::CountMin) => encoding <= 1,
        Some(Type::Cuckoo) => encoding == 4,
        Some(Type::Series) => encoding <= 9,
        Some(Type::Suggestions) => encoding <= 1,
        Some(Type::Bloom) => encoding == 4 && !bloom::has_old_options(reader.clone()),
        Some(
            Type::String
            | Type::List
            | Type::Hash
            | Type::Set
            | Type::SortedSet
            | Type::Stream
            | Type::Array,
        )
        | None => false,
    };
    match is_supported {
        true => Ok(id),
        false => Err(start.fault(FaultKind::ModuleType(id))),
    }
}

pub(super) fn read(reader: &mut Reader<'_>, maker: &Maker<'_>) -> Result<Value, Fault> {
    let id = read_id(reader)?;
    let value = match built_in(id) {
        Some(Type::Json) => Value::Json(Box::new(json::read(id & ENCODING, reader, maker.seed)?)),
        Some(Type::VectorSet) => Value::VectorSet(Box::new(vector_set::read(reader)?)),
        Some(Type::Suggestions) => {
            Value::Suggestions(Box::new(suggestions::read(id & ENCODING, reader)?))
        }
        Some(Type::Cuckoo) => {
            Contents::Cuckoo(sketches::read_cuckoo(cells::Form::Whole, reader)?).into()
        }
        Some(Type::CountMin) if id & ENCODING == 1 => {
            return Ok(Contents::CountMin(sketches::read_count_min_with_cell_size(reader)?).into());
        }
        Some(Type::CountMin) => {
            Contents::CountMin(sketches::read_count_min(cells::Form::Whole, reader)?).into()
        }
        Some(Type::Series) if id & ENCODING < series::USUAL => {
            return Ok(Contents::Series(series::older::read(reader)?).into());
        }
        Some(Type::TopK) => {
            Contents::TopK(sketches::read_top_k(cells::Form::Whole, reader)?).into()
        }
        Some(Type::TDigest) => {
            return Ok(Contents::TDigest(sketches::read_t_digest(reader)?).into());
        }
        Some(Type::Series) => Contents::Series(series::read(id & ENCODING, reader)?).into(),
        Some(Type::Bloom) => Contents::Bloom(bloom::read(cells::Form::Whole, reader)?).into(),
        Some(
            Type::String
            | Type::List
            | Type::Hash
            | Type::Set
            | Type::SortedSet
            | Type::Stream
            | Type::Array,
        )
        | None => return Err(reader.fault(FaultKind::ModuleType(id))),
    };
    expect_field(END, reader)?;
    Ok(value)
}

/// A warning if this encoded value is a JSON document with a number that is rounded when it is
/// read. Only valkey-json stores such numbers.
pub fn stored_rounding(key: &[u8], layout: ValueType, value: &[u8]) -> Option<String> {
    let reader = &mut Reader::new(value);
    if layout != ValueType::Module || reader.number().ok()? != json::TYPE | 3 {
        return None;
    }
    rounding_warning(key, &read_string(reader).ok()?)
}

fn expect_field(kind: u64, reader: &mut Reader<'_>) -> Result<(), Fault> {
    let fault = reader.fault(FaultKind::Module);
    (reader.number()? == kind).then_some(()).ok_or(fault)
}

fn read_number(reader: &mut Reader<'_>) -> Result<u64, Fault> {
    expect_field(NUMBER, reader)?;
    reader.number()
}

fn read_double(reader: &mut Reader<'_>) -> Result<f64, Fault> {
    expect_field(DOUBLE, reader)?;
    reader.array().map(f64::from_le_bytes)
}

fn read_string<'a>(reader: &mut Reader<'a>) -> Result<Cow<'a, [u8]>, Fault> {
    expect_field(STRING, reader)?;
    reader.string()
}

/// A field of a value whose layout has to be inferred from the kinds of its fields.
#[derive(Clone, Debug, PartialEq)]
enum Field<'a> {
    Number(u64),
    Double(f64),
    String(Cow<'a, [u8]>),
}

/// Reads the rest of a value, with its end.
fn read_fields<'a>(reader: &mut Reader<'a>) -> Result<Vec<Field<'a>>, Fault> {
    let mut fields = Vec::new();
    loop {
        let fault = reader.fault(FaultKind::Module);
        fields.push(match reader.number()? {
            END => return Ok(fields),
            NUMBER => Field::Number(reader.number()?),
            DOUBLE => Field::Double(f64::from_le_bytes(reader.array()?)),
            STRING => Field::String(reader.string()?),
            _ => return Err(fault),
        });
    }
}

#[cfg(test)]
impl Field<'_> {
    /// A value of the type and encoding `id`, as DUMP gives it without the footer.
    fn encode_all(id: u64, fields: &[Field<'_>]) -> Vec<u8> {
        let mut bytes = vec![ValueType::Module.code()];
        let mut writer = Writer::new(&mut bytes, crate::rdb::format::Version::V10, false);
        writer.number(id);
        write_fields(fields, &mut writer);
        writer.number(END);
        bytes
    }
}

fn write_fields(fields: &[Field<'_>], writer: &mut Writer<'_>) {
    for field in fields {
        match field {
            Field::Number(number) => write_number(*number, writer),
            Field::Double(number) => write_double(*number, writer),
            Field::String(bytes) => write_string(bytes, writer),
        }
    }
}

fn write_number(number: u64, writer: &mut Writer<'_>) {
    writer.number(NUMBER);
    writer.number(number);
}

fn write_double(number: f64, writer: &mut Writer<'_>) {
    writer.number(DOUBLE);
    writer.raw(&number.to_le_bytes());
}

fn write_string(bytes: &[u8], writer: &mut Writer<'_>) {
    writer.number(STRING);
    writer.string(bytes);
}
