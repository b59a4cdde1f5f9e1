//! ACL LOG: lists recent denials.

use super::{ADMIN, AclCall, OnUsers};
use crate::log::Entry;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::head::{Head, Route};
use engine::command::number::integer;
use engine::command::row::row;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs};
use engine::resp::reply::ReplyWriter;
use engine::session::Done;
use engine::time::UnixMillis;

/// ACL LOG [count | RESET]
pub const LOG: Command = row(
    Head::server("log", Route::Local),
    &OnUsers(log),
    Arity::AtLeast(2),
    ADMIN,
    Docs::new(
        "server",
        "6.0.0",
        "O(N) for N entries returned",
        "Returns recent denials of access, or clears the list of them",
    )
    .arguments(&[Argument::new(
        "operation",
        ArgumentKind::OneOf(&[
            Argument::new("count", ArgumentKind::Integer),
            Argument::word("reset", "RESET"),
        ]),
    )
    .optional()])
    .history(&[(
        "7.2.0",
        "Entries include an id and the times of their first and last denial.",
    )]),
);

/// Default number of entries returned.
const SHOWN: usize = 10;

fn log(call: &AclCall<'_>, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    let count = match args.len() {
        2 => SHOWN,
        3 if args.is(2, "reset") => {
            call.shared.log().reset();
            reply.ok();
            return Ok(());
        }
        // Negative numbers return no entries.
        3 => usize::try_from(integer(args.at(2))?).unwrap_or(0),
        _ => return Err(CommandError::subcommand_syntax("ACL", args.at(1))),
    };
    let now = call.now;
    let log = call.shared.log();
    let entries = log.newest();
    reply.array(count.min(entries.len()));
    entries
        .take(count)
        .for_each(|entry| show(entry, now, reply));
    Ok(())
}

fn show(entry: &Entry, now: UnixMillis, reply: &mut ReplyWriter<'_>) {
    let what = &entry.what;
    reply.map(10);
    reply.bulk(b"count");
    reply.integer(entry.count as i64);
    for (name, text) in [
        ("reason", what.reason.name().as_bytes()),
        ("context", what.context.name().as_bytes()),
        ("object", &what.object),
        ("username", &what.user),
    ] {
        reply.bulk(name.as_bytes());
        reply.bulk(text);
    }
    reply.bulk(b"age-seconds");
    reply.double((now.0 - entry.updated.0) as f64 / 1000.0);
    reply.bulk(b"client-info");
    reply.bulk(&entry.client);
    for (name, number) in [
        ("entry-id", entry.id as i64),
        ("timestamp-created", entry.created.0),
        ("timestamp-last-updated", entry.updated.0),
    ] {
        reply.bulk(name.as_bytes());
        reply.integer(number);
    }
}
