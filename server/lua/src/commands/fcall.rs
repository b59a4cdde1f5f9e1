//! FCALL and FCALL_RO. The server runs the functions.

use engine::command::flags::Flags;
use engine::command::head::{Head, Route, ScriptBy};
use engine::command::keys::KeySpec;
use engine::command::spec::{Argument, ArgumentKind, Command};

use super::eval::{ARGS, FLAGS, KEYS, NUMBER, READS, WRITES, docs, row};

const OF_FUNCTION: &[Argument] = &[
    Argument::new("function", ArgumentKind::String),
    NUMBER,
    KEYS,
    ARGS,
];

/// FCALL function numkeys [key ..] [arg ..]
pub const FCALL: Command = row(
    Head::script("fcall", ScriptBy::Function, Route::ByKey),
    FLAGS.union(Flags::MAY_REPLICATE),
    &[KeySpec::counted(2, WRITES)
        .note("We cannot tell how the keys will be used so we assume the worst, RW and UPDATE")],
    docs(
        "7.0.0",
        "Depends on the function",
        "Calls a function",
        OF_FUNCTION,
    ),
);

/// FCALL_RO function numkeys [key ..] [arg ..]
pub const FCALL_RO: Command = row(
    Head::script("fcall_ro", ScriptBy::Function, Route::ByKey),
    FLAGS.union(Flags::READONLY),
    &[KeySpec::counted(2, READS)
        .note("We cannot tell how the keys will be used so we assume the worst, RO and ACCESS")],
    docs(
        "7.0.0",
        "Depends on the function",
        "Calls a read-only function",
        OF_FUNCTION,
    ),
);
