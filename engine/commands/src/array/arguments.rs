//! Arguments and replies that several commands on arrays have.

use crate::element::reply_element;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::number::integer;
use engine::command::spec::{Argument, ArgumentKind, Docs};
use engine::command::value_use::KeyUse;
use engine::resp::reply::ReplyWriter;
use engine::value::array::{Array, Indexed, MAX_INDEX};
use engine::value::piece::Wants;

pub(super) const INDEX: Argument = Argument::new("index", ArgumentKind::Integer);
pub(super) const START: Argument = Argument::new("start", ArgumentKind::Integer);
pub(super) const END: Argument = Argument::new("end", ArgumentKind::Integer);
pub(super) const VALUE: Argument = Argument::new("value", ArgumentKind::String);
pub(super) const LIMIT: Argument = Argument::new("limit", ArgumentKind::Integer).token("LIMIT");

const INVALID_INDEX: CommandError = CommandError::new("ERR invalid array index");

pub(super) const fn docs(complexity: &'static str, summary: &'static str) -> Docs {
    Docs::new("array", "8.8.0", complexity, summary)
}

/// Parses an index, or the number after the greatest one.
pub(super) fn parse_cursor(word: &[u8]) -> Result<u64, CommandError> {
    match integer(word) {
        Ok(number) => number.try_into().ok(),
        Err(_) => parse_as_c(word),
    }
    .ok_or(INVALID_INDEX)
}

/// Redis accepts and replicates all that C's `strtoull` does: leading blanks and zeros, and a sign, with which the number wraps around.
fn parse_as_c(word: &[u8]) -> Option<u64> {
    let text = str::from_utf8(word).ok()?.split('\0').next()?;
    let text = text.trim_start_matches(|letter| matches!(letter, ' ' | '\t'..='\r'));
    let number: i128 = text.parse().ok()?;
    (number.unsigned_abs() <= u64::MAX.into()).then_some(number as u64)
}

pub(super) fn parse_index(word: &[u8]) -> Result<u64, CommandError> {
    match parse_cursor(word)? {
        index @ ..=MAX_INDEX => Ok(index),
        _ => Err(INVALID_INDEX),
    }
}

/// Checks that the arguments after the key are indexes: the first one, and then each at a distance of `step`.
pub(super) fn check_indexes(args: &Args<'_>, step: usize) -> Result<(), CommandError> {
    (2..args.len())
        .step_by(step)
        .try_for_each(|at| parse_index(args.at(at)).map(drop))
}

/// Names the pieces of these indexes.
pub(super) fn want_indexes<const STEP: usize>(
    array: &Array,
    key: &KeyUse<'_>,
    wants: &mut Wants,
) -> Result<(), CommandError> {
    for at in (2..key.args.len()).step_by(STEP) {
        let index = parse_index(key.args.at(at))?;
        array.want_range(index, index, wants);
    }
    Ok(())
}

pub(super) fn parse_limit(word: &[u8]) -> Result<usize, CommandError> {
    match integer(word)? {
        ..=0 => Err(CommandError::new("ERR LIMIT must be positive")),
        limit => Ok(limit as usize),
    }
}

/// A range of indexes that includes both ends. It descends if `start` is greater.
#[derive(Clone, Copy)]
pub(super) struct Span {
    pub(super) start: u64,
    pub(super) end: u64,
}

impl Span {
    pub(super) fn parse(start: &[u8], end: &[u8]) -> Result<Span, CommandError> {
        Ok(Span {
            start: parse_index(start)?,
            end: parse_index(end)?,
        })
    }

    /// Number of the indexes in it.
    pub(super) fn indexes(self) -> u64 {
        self.start.abs_diff(self.end) + 1
    }

    pub(super) fn ascending(self) -> Span {
        Span {
            start: self.start.min(self.end),
            end: self.start.max(self.end),
        }
    }
}

/// The integers of RESP are signed, so the upper half of the indexes needs big numbers.
pub(super) fn reply_index(reply: &mut ReplyWriter<'_>, index: u64) {
    match index.try_into() {
        Ok(index) => reply.integer(index),
        Err(_) => reply.big_number(itoa::Buffer::new().format(index)),
    }
}

pub(super) fn reply_indexed(reply: &mut ReplyWriter<'_>, found: Indexed<'_>) {
    reply.array(2);
    reply_index(reply, found.index);
    reply_element(reply, found.element);
}
