//! COMMAND: describes the commands of the server. All data comes from the command table.

mod describe;
mod docs;
mod get_keys;
mod list;

use crate::command::args::Args;
use crate::command::flags::{Acl, Flags};
use crate::command::head::{Head, Route};
use crate::command::help::Help;
use crate::command::listing::listed;
use crate::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, SessionHandler};
use crate::command::table::{Descriptions, table};
use crate::command::traits::Secrets;
use crate::resp::reply::{Protocol, ReplyWriter};
use crate::session::{Done, Stateless};
pub use docs::explain;

const ANYTIME: Flags = Flags::LOADING.union(Flags::STALE).union(Flags::SENTINEL);
const UNORDERED: &[&str] = &["nondeterministic_output_order"];
const NAMES: &[Argument] = &[Argument::new("command-name", ArgumentKind::String)
    .optional()
    .multiple()];
const FULL_COMMAND: &[Argument] = &[
    Argument::new("command", ArgumentKind::String),
    Argument::new("arg", ArgumentKind::String)
        .optional()
        .multiple(),
];

const fn row(
    head: Head,
    handler: &'static dyn SessionHandler,
    arity: Arity,
    tips: &'static [&'static str],
    docs: Docs,
) -> Command {
    Command {
        acl: Acl::CONNECTION,
        tips,
        ..crate::command::row::row(head, handler, arity, ANYTIME, docs)
    }
}

/// COMMAND
pub const COMMAND: Command = Command {
    subcommands: &[
        &COUNT,
        &DOCS,
        &GETKEYS,
        &GETKEYSANDFLAGS,
        &HELP,
        &INFO,
        &LIST,
    ],
    ..row(
        Head::server("command", Route::Local),
        &Stateless(all),
        Arity::AtLeast(1),
        UNORDERED,
        Docs::new(
            "server",
            "2.8.13",
            "O(N) with N commands",
            "Returns the properties of all commands",
        ),
    )
};
const COUNT: Command = row(
    Head::server("count", Route::Local),
    &Stateless(count),
    Arity::Exactly(2),
    &[],
    Docs::new("server", "2.8.13", "O(1)", "Counts the commands"),
);
const DOCS: Command = row(
    Head::server("docs", Route::Local),
    &Stateless(docs::docs),
    Arity::AtLeast(2),
    UNORDERED,
    Docs::new(
        "server",
        "7.0.0",
        "O(N) with N commands to look up",
        "Returns documentation for commands",
    )
    .arguments(NAMES),
);
const GETKEYS: Command = row(
    Head::server("getkeys", Route::Local).secrets(Secrets::InCommand(2)),
    &Stateless(get_keys::get_keys),
    Arity::AtLeast(3),
    &[],
    Docs::new(
        "server",
        "2.8.13",
        "O(N) with N arguments",
        "Extracts the keys from a full command",
    )
    .arguments(FULL_COMMAND),
);
const GETKEYSANDFLAGS: Command = row(
    Head::server("getkeysandflags", Route::Local).secrets(Secrets::InCommand(2)),
    &Stateless(get_keys::get_keys_and_flags),
    Arity::AtLeast(3),
    &[],
    Docs::new(
        "server",
        "7.0.0",
        "O(N) with N arguments",
        "Extracts the keys from a full command, with the flags of each",
    )
    .arguments(FULL_COMMAND),
);
const HELP: Command = row(
    Head::server("help", Route::Local),
    &Help(&[
        "(no subcommand)",
        "    Describes all commands.",
        "COUNT",
        "    Says how many commands there are.",
        "LIST [FILTERBY MODULE <name>|ACLCAT <category>|PATTERN <glob>]",
        "    Lists the names of commands and subcommands.",
        "INFO [<command-name> ...]",
        "    Describes these commands, or all.",
        "DOCS [<command-name> ...]",
        "    Explains these commands, or all.",
        "GETKEYS <full-command>",
        "    Finds the keys among the words of a command.",
        "GETKEYSANDFLAGS <full-command>",
        "    Finds the keys and what the command does to each.",
    ]),
    Arity::Exactly(2),
    &[],
    Docs::new("server", "5.0.0", "O(1)", "Lists the subcommands"),
);
const INFO: Command = row(
    Head::server("info", Route::Local),
    &Stateless(info),
    Arity::AtLeast(2),
    UNORDERED,
    Docs::new(
        "server",
        "2.8.13",
        "O(N) with N commands to look up",
        "Returns the properties of some commands, or of all",
    )
    .arguments(NAMES)
    .history(&[("7.0.0", "Describes all commands if none is named.")]),
);
const LIST: Command = row(
    Head::server("list", Route::Local),
    &Stateless(list::list),
    Arity::AtLeast(2),
    UNORDERED,
    Docs::new(
        "server",
        "7.0.0",
        "O(N) with N commands",
        "Lists the names of commands",
    )
    .arguments(&[Argument::new(
        "filterby",
        ArgumentKind::OneOf(&[
            Argument::new("module-name", ArgumentKind::String).token("MODULE"),
            Argument::new("category", ArgumentKind::String).token("ACLCAT"),
            Argument::new("pattern", ArgumentKind::Pattern).token("PATTERN"),
        ]),
    )
    .token("FILTERBY")
    .optional()]),
);

fn descriptions(protocol: Protocol) -> &'static Descriptions {
    table().descriptions[protocol as usize].get_or_init(|| {
        let (mut bytes, mut parts) = (Vec::new(), vec![None; table().ids().count()]);
        ReplyWriter::new(&mut bytes, protocol).array(table().top_level().count());
        for id in table().top_level() {
            let start = bytes.len();
            describe::describe(id, &mut ReplyWriter::new(&mut bytes, protocol));
            parts[id.index()] = Some(start..bytes.len());
        }
        let bytes = bytes.into_boxed_slice();
        Descriptions { bytes, parts }
    })
}

fn all(_: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    reply.raw(&descriptions(reply.protocol()).bytes);
    Ok(())
}

fn count(_: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    reply.count(table().top_level().count());
    Ok(())
}

fn info(args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    let names = args.skip(2);
    if names.is_empty() {
        return all(args, reply);
    }
    reply.array(names.len());
    let Descriptions { bytes, parts } = descriptions(reply.protocol());
    for name in names.iter() {
        match listed(name).map(|id| (id, parts[id.index()].clone())) {
            Some((_, Some(part))) => reply.raw(&bytes[part]),
            Some((subcommand, None)) => describe::describe(subcommand, reply),
            None => reply.null(),
        }
    }
    Ok(())
}
