//! Values in the RDB format. There is a file for each type, with its layouts, their encoder and decoder.

mod active_times;
pub(crate) mod array;
mod hash;
pub(crate) mod hash_template;
mod list;
pub(crate) mod module;
mod paged;
pub(crate) mod parts;
pub mod pieces;
mod producers;
mod set;
mod sorted_set;
pub(crate) mod stream;
pub(crate) mod stream_tail;
mod string;

pub use module::{module_type, stored_rounding};

use super::fault::{Fault, FaultKind};
use super::format::{ValueType, Version};
use super::reader::Reader;
use super::writer::Writer;
use data::limits::Limits;
use engine::packed::listpack::Listpack;
use engine::table::HashSeed;
use engine::time::UnixMillis;
use engine::value::collection::Collection;
use engine::value::hash::{Rules, Shapes};
use engine::value::{Type, Value, ValueRef};

/// Parameters for building values.
pub struct Maker<'a> {
    /// Size limits of the compact encodings.
    pub limits: &'a Limits,
    /// Hash seed of tables.
    pub seed: HashSeed,
    /// Current time.
    pub now: UnixMillis,
    /// The field names that hashes can share, if the shard of the values is at hand.
    pub shapes: Option<&'a mut Shapes>,
}

impl Maker<'_> {
    /// Calls `make` with the parameters for values that no shard stores. None of their fields counts as expired.
    pub fn detached<T>(make: impl FnOnce(&mut Maker<'_>) -> T) -> T {
        make(&mut Maker {
            limits: &Limits::default(),
            seed: HashSeed(0),
            now: UnixMillis(0),
            shapes: None,
        })
    }

    fn hash_rules(&mut self) -> Rules<'_> {
        Rules {
            now: self.now,
            limits: self.limits,
            seed: self.seed,
            shapes: self.shapes.as_deref_mut(),
        }
    }
}

impl<'a> From<Rules<'a>> for Maker<'a> {
    fn from(rules: Rules<'a>) -> Maker<'a> {
        Maker {
            limits: rules.limits,
            seed: rules.seed,
            now: rules.now,
            shapes: rules.shapes,
        }
    }
}

/// Format version in which to write a value: the `requested` one, an earlier one if the value needs nothing newer, or the
/// first one that can represent it.
pub fn version_for(value: ValueRef<'_>, requested: Version) -> Version {
    if let ValueRef::Stream(stream) = value
        && requested < Version::VALKEY
        && let Some(needed) = stream::needed_version(stream)
    {
        return needed;
    }
    let expires = match value {
        ValueRef::Paged(_) if value.value_type() == Type::Array => return ValueType::Array.since(),
        ValueRef::Hash(hash) => hash.has_expiries(),
        ValueRef::String(_)
        | ValueRef::List(_)
        | ValueRef::Set(_)
        | ValueRef::SortedSet(_)
        | ValueRef::Stream(_)
        | ValueRef::Json(_)
        | ValueRef::VectorSet(_)
        | ValueRef::Paged(_)
        | ValueRef::Suggestions(_) => false,
    };
    requested.where_fields_expire(expires)
}

/// Layout in which a value is written in `version`.
pub fn layout(value: ValueRef<'_>, version: Version) -> ValueType {
    match value {
        ValueRef::String(_) => ValueType::String,
        ValueRef::Paged(_) if value.value_type() == Type::Array => ValueType::Array,
        ValueRef::Json(_)
        | ValueRef::VectorSet(_)
        | ValueRef::Paged(_)
        | ValueRef::Suggestions(_) => ValueType::Module,
        ValueRef::List(_) => ValueType::ListQuicklist2,
        ValueRef::Hash(hash) => hash::layout(hash, version),
        ValueRef::Set(set) => set::layout(set, version),
        ValueRef::SortedSet(sorted_set) => sorted_set::layout(sorted_set),
        ValueRef::Stream(_) => stream::layout(version),
    }
}

/// Writes a value in its [`layout`], without the type byte.
pub fn write(value: ValueRef<'_>, writer: &mut Writer<'_>) {
    match value {
        ValueRef::String(string) => writer.string_value(string),
        ValueRef::Json(document) => module::json::write(document, writer),
        ValueRef::VectorSet(set) => module::vector_set::write(set, writer),
        ValueRef::Suggestions(all) => module::suggestions::write(all, writer),
        ValueRef::Paged(value) => paged::write(&value.contents, writer),
        ValueRef::List(list) => list::write(list, writer),
        ValueRef::Hash(hash) => hash::write(hash, writer),
        ValueRef::Set(set) => set::write(set, writer),
        ValueRef::SortedSet(sorted_set) => sorted_set::write(sorted_set, writer),
        ValueRef::Stream(stream) => stream::write(stream, writer),
    }
}

/// As [`write()`], but leaves out the expiries of fields if the writer's version has none. Returns the layout.
pub fn write_within_version(value: ValueRef<'_>, writer: &mut Writer<'_>) -> ValueType {
    match value {
        ValueRef::Hash(hash) if hash.has_expiries() && writer.version() < Version::V12 => {
            writer.number(hash.len() as u64);
            hash.for_each_timed(&mut hash::field_writer(None, writer));
            ValueType::Hash
        }
        _ => {
            write(value, writer);
            layout(value, writer.version())
        }
    }
}

/// Reads a value. An empty collection is reported as [`FaultKind::Empty`], because some files contain them and loaders skip
/// them.
pub fn read(
    layout: ValueType,
    reader: &mut Reader<'_>,
    maker: &mut Maker<'_>,
) -> Result<Value, Fault> {
    let empty = reader.fault(FaultKind::Empty);
    match layout {
        ValueType::String => string::read(reader),
        ValueType::Module => module::read(reader, maker),
        ValueType::Array => kept(array::read(reader)?, empty),
        ValueType::List
        | ValueType::ListZiplist
        | ValueType::ListQuicklist
        | ValueType::ListQuicklist2 => kept(list::read(layout, reader, maker)?, empty),
        ValueType::Set | ValueType::SetIntset | ValueType::SetListpack => {
            kept(set::read(layout, reader, maker)?, empty)
        }
        ValueType::SortedSet
        | ValueType::SortedSet2
        | ValueType::SortedSetZiplist
        | ValueType::SortedSetListpack => kept(sorted_set::read(layout, reader, maker)?, empty),
        ValueType::Hash
        | ValueType::HashZipmap
        | ValueType::HashZiplist
        | ValueType::HashListpack
        | ValueType::HashValkey
        | ValueType::HashMetadataPreGa
        | ValueType::HashListpackExPreGa
        | ValueType::HashMetadata
        | ValueType::HashListpackEx => kept(hash::read(layout, reader, maker)?, empty),
        ValueType::HashTemplateListpack | ValueType::HashTemplate => {
            kept(hash_template::read(layout, reader, maker)?, empty)
        }
        ValueType::StreamListpacks
        | ValueType::StreamListpacks2
        | ValueType::StreamListpacks3
        | ValueType::StreamListpacks4
        | ValueType::StreamListpacks5 => kept(stream::read(layout, reader, maker)?, empty),
    }
}

fn kept<T: Collection>(collection: T, empty: Fault) -> Result<Value, Fault> {
    if collection.keeps_key() {
        Ok(Box::new(collection).into_value())
    } else {
        Err(empty)
    }
}

/// True if a value has a listpack that each release of Redis and Valkey reads. Other values are written element by element.
fn is_portable(pack: Option<&Listpack>) -> bool {
    pack.is_some_and(|pack| !pack.is_ambiguous())
}

/// Reads a string that contains a listpack.
fn listpack(reader: &mut Reader<'_>) -> Result<Listpack, Fault> {
    let fault = reader.fault(FaultKind::Listpack);
    let pack = Listpack::from_bytes(reader.string()?.into_owned()).ok_or(fault)?;
    reader.has_read_ambiguous |= pack.is_ambiguous();
    Ok(pack)
}
