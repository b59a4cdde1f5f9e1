//! Arguments, errors and reads that several JSON commands share. Some of RedisJSON's errors have no code.

use engine::command::args::Args;
use engine::command::error::{CommandError, CommandResult};
use engine::keyspace::key::HashSeed;
use engine::limits::Limits;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::value::json::path::{Budget, Path};
use engine::value::json::{Document, Json, Node, Number, parse};
use engine::value::string::parse_int;

pub(super) const WRONG_TYPE: CommandError = CommandError::new("Existing key has wrong Redis type");
pub(super) const NO_KEY: CommandError =
    CommandError::new("ERR could not perform this operation on a key that doesn't exist");
pub(super) const NO_PATH: CommandError = CommandError::new("ERR Path does not exist");
pub(super) const NO_ARRAY: CommandError =
    CommandError::new("ERR Path does not exist or not an array");
pub(super) const EXPECTED_STRING: CommandError =
    CommandError::new("WRONGTYPE wrong type of path value - expected string");
pub(super) const LONG_REPLY: CommandError =
    CommandError::new("ERR JSON limit exceeded: the reply is too long");

pub(super) fn path(text: &[u8]) -> CommandResult<Path<'_>> {
    Path::parse(text).map_err(|error| CommandError::with(format!("Error occurred at {error}")))
}

/// Checks a write whose path follows the key. Later versions of RedisJSON extend paths and options,
/// but not JSON: values are not parsed twice.
pub(super) fn check_path(args: &Args<'_>, _: &Limits) -> CommandResult {
    path(args.at(2)).map(drop)
}

/// Parses an optional path that is the last argument.
pub(super) fn last_path<'a>(args: &Args<'a>, at: usize) -> CommandResult<Path<'a>> {
    at_most(args, at + 1)?;
    path(args.get(at).unwrap_or(b"."))
}

pub(super) fn at_most(args: &Args<'_>, words: usize) -> CommandResult {
    match args.len() <= words {
        true => Ok(()),
        false => Err(CommandError::arity(
            String::from_utf8_lossy(args.at(0)).to_lowercase(),
        )),
    }
}

pub(super) fn value(text: &[u8], seed: HashSeed) -> CommandResult<Node> {
    parse(text, seed).map_err(|error| CommandError::with(error.to_string()))
}

pub(super) fn integer(word: &[u8]) -> CommandResult<i64> {
    parse_int(word).ok_or(CommandError::new("Couldn't parse as integer"))
}

/// The position of the element that is nearest to an index, which counts from the end if it is negative.
pub(super) fn nearest(index: i64, len: usize) -> usize {
    let position = if index < 0 { index + len as i64 } else { index };
    (position.max(0) as usize).min(len.saturating_sub(1))
}

/// The root of the document at `key`.
pub(super) fn read<'c>(
    context: &'c mut ShardContext<'_>,
    key: &[u8],
) -> CommandResult<Option<Json<'c>>> {
    let document = context.read_as::<Document>(key).map_err(|_| WRONG_TYPE)?;
    Ok(document.map(|document| document.root.view()))
}

pub(super) fn first_match<'a>(
    path: &Path<'_>,
    root: Json<'a>,
    budget: &mut Budget,
) -> CommandResult<Option<Json<'a>>> {
    let mut first = None;
    path.select(root, budget, &mut |_, value| {
        first = Some(value);
        false
    })?;
    Ok(first)
}

/// Maximum length in bytes of a reply about a document. Repeated matches and indentation can multiply its size.
pub(super) fn longest_reply(root: Json<'_>) -> usize {
    ((64 << 20) + 32 * root.memory()).min(u32::MAX as usize)
}

pub(super) fn reply_number(number: Number, reply: &mut ReplyWriter<'_>) {
    match number {
        Number::Signed(number) => reply.integer(number),
        _ => reply.double(number.to_float()),
    }
}
