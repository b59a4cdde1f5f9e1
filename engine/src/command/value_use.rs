//! The use that commands make of cold values.
//!
//! Redis's flags of keys can't tell: HEXISTS and HLEN have the same.

use data::limits::Limits;

use super::args::Args;
use super::error::CommandError;
use super::keys::{KeyFlags, KeySpec};
use super::spec::Command;
use crate::value::array::Array;
use crate::value::collection::Variant;
use crate::value::list::List;
use crate::value::piece::Wants;
use crate::value::series::Series;
use crate::value::stream::Stream;
use crate::value::{Contents, ValueRef};

/// The data that must be in memory when a handler runs. The value of a key that the command
/// overwrites ([`KeyFlags::OW`]) is never fetched.
#[derive(Clone, Copy)]
pub enum Needs {
    /// Nothing, as no handler gets a key.
    Nothing,
    /// The names and types of all keys, but no value.
    KeyNames,
    /// The [outline](crate::keyspace::cold::Outline) of its keys: type, length and expiry.
    Outline,
    /// The values of its keys. It may move, copy or delete a value with pieces, but not look into these.
    Value,
    /// As `Value` if the function returns true, and otherwise as `Outline`.
    ValueIf(fn(&Args<'_>) -> bool),
    /// As `Value`, and the pieces of a list that the function names.
    List(WantPieces<List>),
    /// As `Value`, and the pieces of a stream that the function names.
    Stream(WantPieces<Stream>),
    /// As `Value`, and the pieces of a time series that the function names.
    Series(WantPieces<Series>),
    /// As `Value`, and the pieces of an array that the function names.
    Array(WantPieces<Array>),
    /// As `Value`, and the pieces of a sketch or Bloom filter that the function names. It gets values of any paged type.
    Sketch(WantPieces<Contents>),
    /// The values with all their pieces. This is right for any command with keys.
    Everything,
}

/// Names the [pieces](crate::value::piece) of a value that a call touches. Errors: the arguments
/// are wrong, so the call touches nothing.
pub type WantPieces<T> = fn(&T, &KeyUse<'_>, &mut Wants) -> Result<(), CommandError>;

/// One key in the call of a command.
pub struct KeyUse<'a> {
    /// All words of the call.
    pub args: &'a Args<'a>,
    /// Index of the key among them.
    pub at: usize,
    /// Limits of the key's shard.
    pub limits: &'a Limits,
    /// True if its effects go to an AOF or to replicas.
    pub is_logged: bool,
}

/// False if the command uses nothing but the outline of these keys, or replaces them.
pub fn needs_value(row: &Command, spec: &KeySpec, args: &Args<'_>) -> bool {
    !spec.flags.contains(KeyFlags::OW)
        && match row.needs() {
            Needs::Nothing | Needs::KeyNames | Needs::Outline => false,
            Needs::ValueIf(is_needed) => is_needed(args),
            Needs::Value
            | Needs::List(_)
            | Needs::Stream(_)
            | Needs::Series(_)
            | Needs::Array(_)
            | Needs::Sketch(_)
            | Needs::Everything => true,
        }
}

/// False for a command that never looks into pieces. It may move, copy or delete their value.
pub(crate) fn may_touch_pieces(row: &Command) -> bool {
    matches!(
        row.needs(),
        Needs::List(_)
            | Needs::Stream(_)
            | Needs::Series(_)
            | Needs::Array(_)
            | Needs::Sketch(_)
            | Needs::Everything
    )
}

/// The pieces that a command lacks of the `value` of one of its keys.
pub(crate) fn wanted_pieces(row: &Command, key: &KeyUse<'_>, value: ValueRef<'_>) -> Wants {
    let mut wants = Wants::default();
    // A command with wrong arguments touches nothing, and reports them by itself.
    let _ = match (row.needs(), value) {
        (Needs::List(want), ValueRef::List(list)) => want(list, key, &mut wants),
        (Needs::Stream(want), ValueRef::Stream(stream)) => want(stream, key, &mut wants),
        (Needs::Series(want), _) => {
            Series::of(value).map_or(Ok(()), |series| want(series, key, &mut wants))
        }
        (Needs::Array(want), _) => {
            Array::of(value).map_or(Ok(()), |array| want(array, key, &mut wants))
        }
        (Needs::Sketch(want), ValueRef::Paged(paged)) => want(&paged.contents, key, &mut wants),
        (Needs::Everything, _) => {
            value.want_all_pieces(&mut wants);
            Ok(())
        }
        _ => Ok(()),
    };
    wants
}
