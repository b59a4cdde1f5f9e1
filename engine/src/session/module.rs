//! MODULE. Redis modules can't be loaded, so the list has only those that are built in.

use crate::command::args::Args;
use crate::command::error::CommandError;
use crate::command::flags::Flags;
use crate::command::head::{Head, Route};
use crate::command::help::{Help, session_help_row};
use crate::command::row::{container, row};
use crate::command::spec::{Argument, ArgumentKind, Arity, Command, Docs};
use crate::resp::reply::ReplyWriter;
use crate::session::built_in::{self, BUILT_IN};
use crate::session::{Done, Stateless};

/// MODULE
pub const MODULE: Command = container(
    Head::server("module", Route::Local),
    Docs::new(
        "server",
        "4.0.0",
        "Depends on the subcommand",
        "Reports the modules that are built in",
    ),
    &[&HELP, &LIST, &LOAD, &LOADEX, &UNLOAD],
);
const HELP: Command = session_help_row(
    "server",
    "5.0.0",
    &Help(&[
        "LIST",
        "    Lists the built-in modules. Others can't be loaded.",
    ]),
);
const LIST: Command = Command {
    tips: &["nondeterministic_output_order"],
    ..row(
        Head::server("list", Route::Local),
        &Stateless(list),
        Arity::Exactly(2),
        Flags::ADMIN.union(Flags::NOSCRIPT),
        Docs::new("server", "4.0.0", "O(1)", "Lists loaded modules"),
    )
};
const CHANGES: Flags = Flags::ADMIN
    .union(Flags::NOSCRIPT)
    .union(Flags::NO_ASYNC_LOADING);
const PATH: Argument = Argument::new("path", ArgumentKind::String);
const LOAD: Command = row(
    Head::server("load", Route::Local),
    &Stateless(refuse_load),
    Arity::AtLeast(3),
    CHANGES,
    Docs::new("server", "4.0.0", "O(1)", "Refuses to load a module").arguments(&[
        PATH,
        Argument::new("arg", ArgumentKind::String)
            .optional()
            .multiple(),
    ]),
);
const LOADEX: Command = row(
    Head::server("loadex", Route::Local),
    &Stateless(refuse_load),
    Arity::AtLeast(3),
    CHANGES,
    Docs::new(
        "server",
        "7.0.0",
        "O(1)",
        "Refuses to load a module with parameters",
    )
    .arguments(&[
        PATH,
        Argument::new(
            "configs",
            ArgumentKind::Block(&[
                Argument::new("name", ArgumentKind::String),
                Argument::new("value", ArgumentKind::String),
            ]),
        )
        .token("CONFIG")
        .optional()
        .multiple()
        .multiple_token(),
        Argument::new("args", ArgumentKind::String)
            .token("ARGS")
            .optional()
            .multiple(),
    ]),
);
const UNLOAD: Command = row(
    Head::server("unload", Route::Local),
    &Stateless(refuse_unload),
    Arity::Exactly(3),
    CHANGES,
    Docs::new("server", "4.0.0", "O(1)", "Refuses to unload a module")
        .arguments(&[Argument::new("name", ArgumentKind::String)]),
);

fn list(_: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    write_list(reply);
    Ok(())
}

/// Writes the modules as MODULE LIST and HELLO show them.
pub fn write_list(reply: &mut ReplyWriter<'_>) {
    reply.array(BUILT_IN.len());
    for module in BUILT_IN {
        reply.map(4);
        reply.bulk(b"name");
        reply.bulk(module.name.as_bytes());
        reply.bulk(b"ver");
        reply.integer(module.version);
        reply.bulk(b"path");
        reply.bulk(b"");
        reply.bulk(b"args");
        reply.array(0);
    }
}

fn refuse_load(_: &Args<'_>, _: &mut ReplyWriter<'_>) -> Done {
    Err(CommandError::new("ERR Module loading is not supported"))
}

fn refuse_unload(args: &Args<'_>, _: &mut ReplyWriter<'_>) -> Done {
    Err(CommandError::new(match built_in::named(args.at(2)) {
        Some(_) => "ERR Error unloading module: the module is built in",
        None => "ERR Error unloading module: no such module with that name",
    }))
}
