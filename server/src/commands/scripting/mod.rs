//! EVAL, FCALL, SCRIPT, FUNCTION and their variants.

mod eval;
mod fcall;
mod function;
mod function_rows;
mod script;

use crate::commands::call::Handler;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::{Acl, Flags};
use engine::command::head::Head;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs};

/// Commands of this module.
pub const FAMILY: &[&Command] = &[
    &eval::EVAL,
    &eval::EVALSHA,
    &eval::EVAL_RO,
    &eval::EVALSHA_RO,
    &fcall::FCALL,
    &fcall::FCALL_RO,
    &function_rows::FUNCTION,
    &script::SCRIPT,
];

const fn row(
    head: Head,
    handler: &'static Handler,
    arity: Arity,
    flags: Flags,
    docs: Docs,
) -> Command {
    Command {
        acl: Acl::SCRIPTING,
        ..crate::commands::row::row(head, handler, arity, flags, docs)
    }
}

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
