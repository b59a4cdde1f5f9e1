//! Parsing of ids, with the error messages of Redis.

use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::spec::{Argument, ArgumentKind};
use engine::value::stream::id::StreamId;
use engine::value::string::parse_int;

/// Error for a bad id.
pub(super) const INVALID: CommandError =
    CommandError::new("ERR Invalid stream ID specified as stream command argument");
const INVALID_START: CommandError = CommandError::new("ERR invalid start ID for the interval");
const INVALID_END: CommandError = CommandError::new("ERR invalid end ID for the interval");

/// Parses an id. A missing sequence number counts as 0.
pub(super) fn id(word: &[u8]) -> Result<StreamId, CommandError> {
    StreamId::parse(word, 0).ok_or(INVALID)
}

/// Checks all given ids, so that a command fails before it changes anything.
pub(super) fn check<'a>(words: impl Iterator<Item = &'a [u8]>) -> Result<(), CommandError> {
    for word in words {
        id(word)?;
    }
    Ok(())
}

/// Parses an id, `-` for the lowest or `+` for the highest one.
pub(super) fn id_or_edge(word: &[u8], missing: u64) -> Result<StreamId, CommandError> {
    match word {
        b"-" => Ok(StreamId::MIN),
        b"+" => Ok(StreamId::MAX),
        word => StreamId::parse(word, missing).ok_or(INVALID),
    }
}

/// Parses the start of a range. `(` before the id excludes it.
pub(super) fn start(word: &[u8]) -> Result<StreamId, CommandError> {
    match word {
        [b'(', id @ ..] if !id.is_empty() => StreamId::parse(id, 0)
            .ok_or(INVALID)?
            .next()
            .ok_or(INVALID_START),
        word => id_or_edge(word, 0),
    }
}

/// Parses the end of a range. A missing sequence number counts as the highest one.
pub(super) fn end(word: &[u8]) -> Result<StreamId, CommandError> {
    match word {
        [b'(', id @ ..] if !id.is_empty() => StreamId::parse(id, u64::MAX)
            .ok_or(INVALID)?
            .previous()
            .ok_or(INVALID_END),
        word => id_or_edge(word, u64::MAX),
    }
}

/// `IDS numids id ..` in COMMAND DOCS.
pub(super) const IDS: Argument = Argument::new(
    "ids",
    ArgumentKind::Block(&[
        Argument::new("numids", ArgumentKind::Integer),
        Argument::new("id", ArgumentKind::String).multiple(),
    ]),
)
.token("IDS");

/// Returns the ids after their number, which is at index `at`.
pub(super) fn counted<'a>(
    args: &Args<'a>,
    at: usize,
    not_positive: CommandError,
    too_few: CommandError,
) -> Result<Args<'a>, CommandError> {
    let count = parse_int(args.at(at))
        .filter(|count| *count > 0)
        .ok_or(not_positive)? as usize;
    match count < args.len() - at {
        true => Ok(args.few(at + 1, count)),
        false => Err(too_few),
    }
}
