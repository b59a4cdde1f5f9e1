//! Table rows of FUNCTION. The handlers are in [`super::function`].

use super::FLUSH_MODE;
use super::function;
use crate::commands::call::Handler;
use engine::command::flags::Flags;
use engine::command::head::{Head, Known, Merge, Needs, Removes, Route, Undo, WriteEffect};
use engine::command::row::container;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs};
use engine::command::traits::Traits;
use lua::commands::function::HELP;
use lua::commands::row;

const ON_ALL: &[&str] = &["request_policy:all_shards", "response_policy:all_succeeded"];
const NEW: Flags = Flags::NOSCRIPT.union(Flags::WRITE).union(Flags::DENYOOM);

const EFFECT: WriteEffect = WriteEffect {
    undo: Undo::Impossible,
    removes: Removes::Anything,
    check: None,
};

const fn docs(complexity: &'static str, summary: &'static str) -> Docs {
    Docs::new("scripting", "7.0.0", complexity, summary)
}

pub(super) const FUNCTION: Command = container(
    Head::server("function", Route::Local),
    docs(
        "Depends on the subcommand",
        "Manages libraries of functions",
    ),
    &[
        &DELETE, &DUMP, &FLUSH, &HELP, &KILL, &LIST, &LOAD, &RESTORE, &STATS,
    ],
);

/// FUNCTION DELETE library-name
const DELETE: Command = Command {
    tips: ON_ALL,
    ..row(
        Head::write("delete", Needs::Nothing, Route::Everywhere(Merge::First))
            .effect(EFFECT)
            .known_as(Known::FunctionDelete)
            .with(Traits::REPLAYED),
        &Handler(function::change),
        Arity::Exactly(3),
        Flags::NOSCRIPT.union(Flags::WRITE),
        docs("O(1)", "Deletes a library and its functions")
            .arguments(&[Argument::new("library-name", ArgumentKind::String)]),
    )
};

/// FUNCTION DUMP
const DUMP: Command = row(
    Head::server("dump", Route::ByKey),
    &Handler(function::dump),
    Arity::Exactly(2),
    Flags::NOSCRIPT,
    docs(
        "O(N) for N functions",
        "Returns all libraries in the format that FUNCTION RESTORE reads",
    ),
);

/// FUNCTION FLUSH [ASYNC | SYNC]
const FLUSH: Command = Command {
    tips: ON_ALL,
    ..row(
        Head::write("flush", Needs::Nothing, Route::Everywhere(Merge::First))
            .effect(EFFECT)
            .known_as(Known::FunctionFlush)
            .with(Traits::REPLAYED),
        &Handler(function::change),
        Arity::AtLeast(2),
        Flags::NOSCRIPT.union(Flags::WRITE),
        docs("O(N) for N functions deleted", "Deletes all libraries").arguments(&[FLUSH_MODE]),
    )
};

/// FUNCTION KILL
const KILL: Command = Command {
    tips: &["request_policy:all_shards", "response_policy:one_succeeded"],
    ..row(
        Head::server("kill", Route::Everywhere(Merge::Success)),
        &Handler(function::kill),
        Arity::Exactly(2),
        Flags::NOSCRIPT.union(Flags::ALLOW_BUSY),
        docs("O(1)", "Stops the running function"),
    )
};

/// `FUNCTION LIST [LIBRARYNAME pattern] [WITHCODE]`
const LIST: Command = Command {
    tips: &["nondeterministic_output_order"],
    ..row(
        Head::server("list", Route::ByKey),
        &Handler(function::list),
        Arity::AtLeast(2),
        Flags::NOSCRIPT,
        docs(
            "O(N) for N functions",
            "Lists libraries with their functions",
        )
        .arguments(&[
            Argument::new("library-name-pattern", ArgumentKind::String)
                .token("LIBRARYNAME")
                .optional(),
            Argument::word("withcode", "WITHCODE").optional(),
        ]),
    )
};

/// `FUNCTION LOAD [REPLACE] function-code`
const LOAD: Command = Command {
    tips: ON_ALL,
    ..row(
        Head::write("load", Needs::Nothing, Route::Everywhere(Merge::First))
            .effect(EFFECT)
            .known_as(Known::FunctionLoad)
            .with(Traits::REPLAYED),
        &Handler(function::change),
        Arity::AtLeast(3),
        NEW,
        docs(
            "O(N) for N bytes of the library, which is compiled",
            "Creates a library of functions",
        )
        .arguments(&[
            Argument::word("replace", "REPLACE").optional(),
            Argument::new("function-code", ArgumentKind::String),
        ]),
    )
};

/// FUNCTION RESTORE serialized-value [FLUSH | APPEND | REPLACE]
const RESTORE: Command = Command {
    tips: ON_ALL,
    ..row(
        Head::write("restore", Needs::Nothing, Route::Everywhere(Merge::First))
            .effect(EFFECT)
            .known_as(Known::FunctionRestore)
            .with(Traits::REPLAYED),
        &Handler(function::change),
        Arity::AtLeast(3),
        NEW,
        docs(
            "O(N) for N functions restored",
            "Restores libraries from the output of FUNCTION DUMP",
        )
        .arguments(&[
            Argument::new("serialized-value", ArgumentKind::String),
            Argument::new(
                "policy",
                ArgumentKind::OneOf(&[
                    Argument::word("flush", "FLUSH"),
                    Argument::word("append", "APPEND"),
                    Argument::word("replace", "REPLACE"),
                ]),
            )
            .optional(),
        ]),
    )
};

/// FUNCTION STATS
const STATS: Command = Command {
    tips: &[
        "nondeterministic_output",
        "request_policy:all_shards",
        "response_policy:special",
    ],
    ..row(
        Head::server("stats", Route::Local),
        &Handler(function::stats),
        Arity::Exactly(2),
        Flags::NOSCRIPT.union(Flags::ALLOW_BUSY),
        docs(
            "O(1)",
            "Returns the running function and the number of functions",
        ),
    )
};
