//! EVAL, FCALL, SCRIPT, FUNCTION and their variants.

mod function;
mod script;

use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::spec::{Argument, ArgumentKind, Command};
use lua::commands::{eval, fcall};

/// Commands of this module.
pub const FAMILY: &[&Command] = &[
    &eval::EVAL,
    &eval::EVALSHA,
    &eval::EVAL_RO,
    &eval::EVALSHA_RO,
    &fcall::FCALL,
    &fcall::FCALL_RO,
    &function::FUNCTION,
    &script::SCRIPT,
];

const FLUSH_MODE: Argument = Argument::new(
    "flush-type",
    ArgumentKind::OneOf(&[
        Argument::word("async", "ASYNC"),
        Argument::word("sync", "SYNC"),
    ]),
)
.optional();

fn check_flush_mode(args: &Args<'_>, wrong: &'static str) -> Result<(), CommandError> {
    match args.len() {
        2 => Ok(()),
        3 if args.is(2, "sync") || args.is(2, "async") => Ok(()),
        _ => Err(CommandError::new(wrong)),
    }
}
