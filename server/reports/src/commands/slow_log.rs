//! SLOWLOG, and Valkey's COMMANDLOG, which takes the kind of log as its last argument.

use crate::commands::{OnRecords, RecordsCall};
use crate::records::slow_log::{Entry, LogKind};
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::head::{Head, Known, Route};
use engine::command::help::{Help, session_help_row};
use engine::command::number::integer;
use engine::command::row::container;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run, SessionHandler};
use engine::resp::reply::ReplyWriter;
use engine::session::Done;

const FLAGS: Flags = Flags::ADMIN.union(Flags::LOADING).union(Flags::STALE);

const fn row(
    head: Head,
    handler: &'static dyn SessionHandler,
    arity: Arity,
    tips: &'static [&'static str],
    docs: Docs,
) -> Command {
    Command {
        tips,
        ..engine::command::row::row(head, handler, arity, FLAGS, docs)
    }
}

/// SLOWLOG
pub const SLOWLOG: Command = container(
    Head::server("slowlog", Route::Local).known_as(Known::Slowlog),
    Docs::new(
        "server",
        "2.2.12",
        "Depends on the subcommand",
        "Manages the log of slow commands",
    ),
    &[&GET, &HELP, &LEN, &RESET],
);
const GET: Command = row(
    Head::server("get", Route::Local),
    &OnRecords(get),
    Arity::AtLeast(2),
    &["request_policy:all_nodes", "nondeterministic_output"],
    Docs::new(
        "server",
        "2.2.12",
        "O(N) for N entries returned",
        "Returns the latest entries of the slow log",
    )
    .arguments(&[
        Argument::new("count", ArgumentKind::Integer).optional(),
        WITH_CLIENTS,
    ])
    .history(&[("4.0.0", "Entries include the client's address and name.")]),
);
const LEN: Command = row(
    Head::server("len", Route::Local),
    &OnRecords(len),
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
    Head::server("reset", Route::Local),
    &OnRecords(reset),
    Arity::Exactly(2),
    &["request_policy:all_nodes", "response_policy:all_succeeded"],
    Docs::new(
        "server",
        "2.2.12",
        "O(N) for N entries",
        "Deletes all entries of the slow log",
    ),
);
const HELP: Command = session_help_row(
    "server",
    "6.2.0",
    &Help(&[
        "GET [<count>] [WITHCLIENTS]",
        "    Shows the newest entries, 10 if no count is given, all for -1. Each has",
        "    number, Unix time, microseconds, the words of the command, the client's address",
        "    and its name. WITHCLIENTS adds a text with its user and library.",
        "LEN",
        "    Counts the entries.",
        "RESET",
        "    Removes all entries.",
    ]),
);

/// COMMANDLOG
pub const COMMANDLOG: Command = container(
    Head::server("commandlog", Route::Local),
    Docs::new(
        "server",
        "8.1.0",
        "Depends on the subcommand",
        "Manages the logs of slow and large commands",
    ),
    &[
        &row(
            Head::server("get", Route::Local),
            &OnRecords(|call, args, reply| {
                list(
                    call,
                    count(args.at(2))?,
                    kind(args.at(3))?,
                    Fields::Usual,
                    reply,
                )
            }),
            Arity::Exactly(4),
            GET.tips,
            Docs::new(
                "server",
                "8.1.0",
                "O(N) for N entries returned",
                "Returns the latest entries of a log",
            )
            .arguments(&[Argument::new("count", ArgumentKind::Integer), KIND]),
        ),
        &Command {
            run: Run::Session(&Help(&[
                "GET <count> <type>",
                "    Shows the newest entries, all for -1. The type is SLOW, LARGE-REQUEST or LARGE-REPLY.",
                "LEN <type>",
                "    Counts the entries.",
                "RESET <type>",
                "    Removes all entries.",
            ])),
            ..HELP
        },
        &Command {
            arity: Arity::Exactly(3),
            docs: Docs::new("server", "8.1.0", "O(1)", "Counts the entries of a log")
                .arguments(&[KIND]),
            ..LEN
        },
        &Command {
            arity: Arity::Exactly(3),
            docs: Docs::new(
                "server",
                "8.1.0",
                "O(N) for N entries",
                "Deletes all entries of a log",
            )
            .arguments(&[KIND]),
            ..RESET
        },
    ],
);
const KIND: Argument = Argument::new(
    "type",
    ArgumentKind::OneOf(&[
        Argument::word("slow", "SLOW"),
        Argument::word("large-request", "LARGE-REQUEST"),
        Argument::word("large-reply", "LARGE-REPLY"),
    ]),
);

const WITH_CLIENTS: Argument = Argument::word("withclients", "WITHCLIENTS").optional();

/// The fields of an entry. Some libraries refuse more than Redis has, so the further one is an option.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Fields {
    Usual,
    WithClient,
}

/// Splits the option WITHCLIENTS off the end of a command.
fn split_fields<'a>(args: &Args<'a>) -> (Args<'a>, Fields) {
    let last = args.len() - 1;
    if args.is(last, "withclients") {
        return (args.few(0, last), Fields::WithClient);
    }
    (*args, Fields::Usual)
}

/// Default number of entries returned.
const SHOWN: usize = 10;

fn kind(word: &[u8]) -> Result<LogKind, CommandError> {
    match &word.to_ascii_lowercase()[..] {
        b"slow" => Ok(LogKind::Slow),
        b"large-request" => Ok(LogKind::LargeRequest),
        b"large-reply" => Ok(LogKind::LargeReply),
        _ => Err(CommandError::new(
            "ERR type should be one of the following: slow, large-request, large-reply",
        )),
    }
}

fn count(word: &[u8]) -> Result<usize, CommandError> {
    match integer(word) {
        Ok(-1) => Ok(usize::MAX),
        Ok(count @ 0..) => Ok(count as usize),
        _ => Err(CommandError::new(
            "ERR count should be greater than or equal to -1",
        )),
    }
}

fn get(call: &RecordsCall<'_>, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    let (args, fields) = split_fields(args);
    if args.len() > 3 {
        return Err(CommandError::subcommand_syntax("SLOWLOG", args.at(1)));
    }
    list(
        call,
        args.get(2).map_or(Ok(SHOWN), count)?,
        LogKind::Slow,
        fields,
        reply,
    )
}

fn list(
    call: &RecordsCall<'_>,
    count: usize,
    kind: LogKind,
    fields: Fields,
    reply: &mut ReplyWriter<'_>,
) -> Done {
    let log = call.records.command_log(kind);
    reply.array(count.min(log.len()));
    log.newest()
        .take(count)
        .for_each(|entry| show(entry, fields, reply));
    Ok(())
}

fn show(entry: &Entry, fields: Fields, reply: &mut ReplyWriter<'_>) {
    reply.array(if fields == Fields::WithClient { 7 } else { 6 });
    reply.integer(entry.id as i64);
    reply.integer(entry.time);
    reply.integer(entry.amount as i64);
    reply.array(entry.words.len());
    entry.words.iter().for_each(|word| reply.bulk(word));
    reply.bulk(entry.who.peer.as_bytes());
    reply.bulk(&entry.who.name);
    if fields == Fields::WithClient {
        reply.bulk(entry.who.to_string().as_bytes());
    }
}

fn len(call: &RecordsCall<'_>, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    let kind = args.get(2).map_or(Ok(LogKind::Slow), kind)?;
    reply.count(call.records.command_log(kind).len());
    Ok(())
}

fn reset(call: &RecordsCall<'_>, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    let kind = args.get(2).map_or(Ok(LogKind::Slow), kind)?;
    call.records.command_log(kind).reset();
    reply.ok();
    Ok(())
}
