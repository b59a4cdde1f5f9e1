//! MODULE. Redis modules can't be loaded, so the list has only those that are built in.

use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::head::{Head, Route};
use engine::command::help::help;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs};
use engine::resp::reply::ReplyWriter;

use super::row::{container, row};
use crate::commands::call::{Answered, Call, Handler};
use config::built_in::{self, BUILT_IN};

pub(super) const MODULE: Command = container(
    Head::server("module", Route::Local),
    Docs::new(
        "server",
        "4.0.0",
        "Depends on the subcommand",
        "Reports the modules that are built in",
    ),
    &[&HELP, &LIST, &LOAD, &LOADEX, &UNLOAD],
);
const HELP: Command = row(
    Head::server("help", Route::Local),
    &Handler(show_help),
    Arity::Exactly(2),
    Flags::LOADING.union(Flags::STALE),
    Docs::new("server", "5.0.0", "O(1)", "Lists the subcommands"),
);
const LIST: Command = Command {
    tips: &["nondeterministic_output_order"],
    ..row(
        Head::server("list", Route::Local),
        &Handler(list),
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
    &Handler(refuse_load),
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
    &Handler(refuse_load),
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
    &Handler(refuse_unload),
    Arity::Exactly(3),
    CHANGES,
    Docs::new("server", "4.0.0", "O(1)", "Refuses to unload a module")
        .arguments(&[Argument::new("name", ArgumentKind::String)]),
);

type Done = Result<Answered, CommandError>;

fn list(_: &mut Call<'_>, _: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    write_list(reply);
    Ok(Answered::Now)
}

/// Writes the modules as MODULE LIST and HELLO show them.
pub(super) fn write_list(reply: &mut ReplyWriter<'_>) {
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

fn refuse_load(_: &mut Call<'_>, _: &Args<'_>, _: &mut ReplyWriter<'_>) -> Done {
    Err(CommandError::new("ERR Module loading is not supported"))
}

fn refuse_unload(_: &mut Call<'_>, args: &Args<'_>, _: &mut ReplyWriter<'_>) -> Done {
    Err(CommandError::new(match built_in::named(args.at(2)) {
        Some(_) => "ERR Error unloading module: the module is built in",
        None => "ERR Error unloading module: no such module with that name",
    }))
}

fn show_help(_: &mut Call<'_>, _: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    let lines = [
        "LIST",
        "    Lists the built-in modules. Others can't be loaded.",
    ];
    help("MODULE", &lines, reply);
    Ok(Answered::Now)
}
