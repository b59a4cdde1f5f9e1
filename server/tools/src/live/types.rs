//! The table of value types, with the commands and the extra state that a copy of each type needs. The match in [`row`] has no
//! wildcard, so the compiler asks for the row of a new type.

use super::pieces::Kind;
use data::value::Type;
use persistence::rdb::format::ValueType;
use persistence::rdb::{payload, values};

pub(crate) struct Row {
    /// The commands that read and build a large value in pieces. None if only DUMP shows all of it.
    pub(crate) pieces: Option<Kind>,
    pub(crate) hidden: Hidden,
}

/// State for which it is not enough to DUMP the keys that a write names.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Hidden {
    Nothing,
    /// Consumer groups and the settings of IDMP change without an announcement. So the import keeps the names of these keys, and
    /// reads them again when such commands have run.
    Groups,
    /// DUMP leaves out the rules and their open buckets, and a write also changes the rules' targets.
    Rules,
}

pub(crate) fn row(value_type: Type) -> Row {
    let (pieces, hidden) = match value_type {
        Type::String => (Some(Kind::String), Hidden::Nothing),
        Type::List => (Some(Kind::List), Hidden::Nothing),
        Type::Set => (Some(Kind::Set), Hidden::Nothing),
        Type::SortedSet => (Some(Kind::SortedSet), Hidden::Nothing),
        Type::Hash => (Some(Kind::Hash), Hidden::Nothing),
        Type::Array => (Some(Kind::Array), Hidden::Nothing),
        Type::Json => (Some(Kind::Json), Hidden::Nothing),
        Type::Stream => (Some(Kind::Stream), Hidden::Groups),
        Type::Series => (None, Hidden::Rules),
        Type::Bloom
        | Type::Cuckoo
        | Type::CountMin
        | Type::TopK
        | Type::TDigest
        | Type::VectorSet
        | Type::Suggestions => (None, Hidden::Nothing),
    };
    Row { pieces, hidden }
}

/// The row for a reply to TYPE. None if Darter lacks the type, or the key is missing.
pub(crate) fn row_named(name: &[u8]) -> Option<Row> {
    match name {
        // Dragonfly's earlier name.
        b"json" => Some(row(Type::Json)),
        _ => Type::named(str::from_utf8(name).ok()?).map(row),
    }
}

/// The hidden state of the value in a payload of DUMP.
pub(crate) fn hidden_in(dumped: &[u8]) -> Hidden {
    let value_type = match dumped.strip_prefix(&[ValueType::Module.code()]) {
        Some(value) => values::module_type(value),
        None => payload::consumer_groups(dumped).map(|_| Type::Stream),
    };
    value_type.map_or(Hidden::Nothing, |value_type| row(value_type).hidden)
}
