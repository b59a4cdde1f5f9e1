//! SLOWLOG.

use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::help;
use engine::command::number::integer;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs};
use engine::resp::reply::ReplyWriter;

use crate::commands::call::{Answered, Call, Handler};
use crate::commands::row::container;
use crate::monitoring::slow_log::Entry;

const FLAGS: Flags = Flags::ADMIN.union(Flags::LOADING).union(Flags::STALE);

const fn row(
    name: &'static str,
    handler: &'static Handler,
    arity: Arity,
    tips: &'static [&'static str],
    docs: Docs,
) -> Command {
    Command {
        tips,
        ..super::row::row(name, handler, arity, FLAGS, docs)
    }
}

pub(super) const SLOWLOG: Command = container(
    "slowlog",
    Docs::new(
        "server",
        "2.2.12",
        "Depends on the subcommand",
        "Manages the log of slow commands",
    ),
    &[&GET, &HELP, &LEN, &RESET],
);
const GET: Command = row(
    "get",
    &Handler(get),
    Arity::AtLeast(2),
    &["request_policy:all_nodes", "nondeterministic_output"],
    Docs::new(
        "server",
        "2.2.12",
        "O(N) for N entries returned",
        "Returns the latest entries of the slow log",
    )
    .arguments(&[Argument::new("count", ArgumentKind::Integer).optional()])
    .history(&[("4.0.0", "Entries include the client's address and name.")]),
);
const LEN: Command = row(
    "len",
    &Handler(len),
    Arity::Exactly(2),
    &[
        "request_policy:all_nodes",
        "response_policy:agg_sum",
        "nondeterministic_output",
    ],
    Docs::new(
        "server",
        "2.2.12",
        "O(1)",
        "Counts the entries of the slow log",
    ),
);
const RESET: Command = row(
    "reset",
    &Handler(reset),
    Arity::Exactly(2),
    &["request_policy:all_nodes", "response_policy:all_succeeded"],
    Docs::new(
        "server",
        "2.2.12",
        "O(N) for N entries",
        "Deletes all entries of the slow log",
    ),
);
const HELP: Command = Command {
    flags: Flags::LOADING.union(Flags::STALE),
    ..row(
        "help",
        &Handler(show_help),
        Arity::Exactly(2),
        &[],
        Docs::new("server", "6.2.0", "O(1)", "Lists the subcommands"),
    )
};

/// Default number of entries returned.
const SHOWN: usize = 10;

type Done = Result<Answered, CommandError>;

fn get(call: &mut Call<'_>, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    const WRONG: CommandError =
        CommandError::new("ERR count should be greater than or equal to -1");
    let count = match args.len() {
        2 => SHOWN,
        3 => match integer(args.at(2)) {
            Ok(-1) => usize::MAX,
            Ok(count) => usize::try_from(count).map_err(|_| WRONG)?,
            Err(_) => return Err(WRONG),
        },
        _ => return Err(CommandError::subcommand_syntax("SLOWLOG", args.at(1))),
    };
    let log = call.core.context.process.slow_log();
    reply.array(count.min(log.len()));
    log.newest()
        .take(count)
        .for_each(|entry| show(entry, reply));
    Ok(Answered::Now)
}

fn show(entry: &Entry, reply: &mut ReplyWriter<'_>) {
    reply.array(6);
    reply.integer(entry.id as i64);
    reply.integer(entry.time);
    reply.integer(entry.micros as i64);
    reply.array(entry.words.len());
    entry.words.iter().for_each(|word| reply.bulk(word));
    reply.bulk(entry.who.peer.as_bytes());
    reply.bulk(&entry.who.name);
}

fn len(call: &mut Call<'_>, _: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    reply.count(call.core.context.process.slow_log().len());
    Ok(Answered::Now)
}

fn reset(call: &mut Call<'_>, _: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    call.core.context.process.slow_log().reset();
    reply.ok();
    Ok(Answered::Now)
}

fn show_help(_: &mut Call<'_>, _: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    help::help(
        "SLOWLOG",
        &[
            "GET [<count>]",
            "    Shows the newest entries, 10 if no count is given, all for -1. Each has",
            "    number, Unix time, microseconds, the words of the command, the client's address",
            "    and its name.",
            "LEN",
            "    Counts the entries.",
            "RESET",
            "    Removes all entries.",
        ],
        reply,
    );
    Ok(Answered::Now)
}
