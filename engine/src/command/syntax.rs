//! Checks the arguments of a write without its data.
//!
//! A replica acknowledges a command before its shard has run it, and `darter check` runs nothing. Both must know beforehand
//! whether the handler understands every word, as later versions of Redis add options.
//!
//! Invariant: a check uses the parser of its handler, so it refuses nothing that the handler would carry out.

use super::args::Args;
use super::error::CommandError;
use crate::limits::Limits;

/// Checks arguments whose number the row admits. Errors: those with which the handler refuses them, whatever the keys hold.
pub type Check = fn(&Args<'_>, &Limits) -> Result<(), CommandError>;

/// Checks a command that takes a key and perhaps a count.
pub fn key_and_count(args: &Args<'_>, _: &Limits) -> Result<(), CommandError> {
    match args.len() {
        2 => Ok(()),
        3 => super::bounded_number::non_negative(args.at(2)).map(drop),
        _ => Err(CommandError::SYNTAX),
    }
}

/// Checks that the arguments after the first two are pairs, as in HSET.
pub fn key_and_pairs(args: &Args<'_>, _: &Limits) -> Result<(), CommandError> {
    match args.len().is_multiple_of(2) {
        true => Ok(()),
        false => Err(CommandError::SYNTAX),
    }
}
