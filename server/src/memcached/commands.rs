//! The commands that the codec sends. There is one for each set of flags that gates must see.

use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Needs, Removes, Route, Undo, WriteEffect};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run};
use engine::order::ShardId;
use engine::resp::reply::ReplyWriter;
use engine::shard::DbIndex;
use engine::shard::context::ShardContext;

use super::item::expiry;
use super::operations::Execution;
use super::request::{BAD_LINE, BAD_TIME, Operation, Request, number};
use crate::acl::check::may_run;
use crate::commands::call::{Answered, Call, Handler};
use crate::commands::listing::listed;
use crate::core::ServerCore;
use crate::core::own_units::own_command;

pub(crate) const FAMILY: &[&Command] = &[&READ, &CHANGE, &STORE, &FLUSH];

const READ_NAME: &str = "mc.read";
const CHANGE_NAME: &str = "mc.change";
const STORE_NAME: &str = "mc.store";

const LINE: Argument = Argument::new("line", ArgumentKind::String);

const fn docs(summary: &'static str, arguments: &'static [Argument]) -> Docs {
    Docs::new("string", "1.0.0", "O(1)", summary)
        .arguments(arguments)
        .internal()
}

const READ: Command = Command {
    head: Head::read(READ_NAME, Needs::Value, Route::ByKey),
    arity: Arity::Exactly(3),
    flags: Flags::READONLY
        .union(Flags::NOSCRIPT)
        .union(Flags::PROTECTED),
    acl: Acl::STRING,
    keys: &[KeySpec::at(1, KeyFlags::RO.union(KeyFlags::ACCESS))],
    tips: &[],
    docs: docs(
        "Runs a command of memcached that reads an item",
        &[Argument::key(), LINE],
    ),
    run: Run::OneShard(|context, args, reply| run(READ_NAME, context, args, reply)),
    subcommands: &[],
};
const CHANGE: Command = Command {
    head: Head::write(CHANGE_NAME, Needs::Value, Route::ByKey).effect(WriteEffect {
        undo: Undo::Copy,
        removes: Removes::Anything,
        check: None,
        is_random: false,
    }),
    flags: Flags::WRITE.union(Flags::NOSCRIPT).union(Flags::PROTECTED),
    keys: &[KeySpec::at(
        1,
        KeyFlags::RW.union(KeyFlags::ACCESS).union(KeyFlags::UPDATE),
    )],
    docs: docs(
        "Runs a command of memcached that touches or deletes an item",
        &[Argument::key(), LINE],
    ),
    run: Run::OneShard(|context, args, reply| run(CHANGE_NAME, context, args, reply)),
    ..READ
};
const STORE: Command = Command {
    head: Head::write(STORE_NAME, Needs::Value, Route::ByKey).effect(WriteEffect {
        undo: Undo::Copy,
        removes: Removes::Anything,
        check: None,
        is_random: false,
    }),
    arity: Arity::AtLeast(3),
    flags: CHANGE.flags.union(Flags::DENYOOM),
    docs: docs(
        "Runs a command of memcached that may need memory",
        &[
            Argument::key(),
            LINE,
            Argument::new("data", ArgumentKind::String).optional(),
            Argument::new("largest", ArgumentKind::Integer).optional(),
        ],
    ),
    run: Run::OneShard(|context, args, reply| run(STORE_NAME, context, args, reply)),
    ..CHANGE
};
const FLUSH: Command = Command {
    head: Head::write("mc.flush", Needs::Nothing, Route::Refused).effect(WriteEffect {
        undo: Undo::Impossible,
        removes: Removes::Anything,
        check: None,
        is_random: false,
    }),
    arity: Arity::Exactly(2),
    flags: CHANGE.flags.union(Flags::NO_MULTI),
    acl: Acl::KEYSPACE.union(Acl::DANGEROUS),
    keys: &[],
    docs: docs(
        "Empties database 0, at once or after a delay",
        &[Argument::new("delay", ArgumentKind::Integer)],
    ),
    run: Run::Session(&Handler(flush)),
    ..READ
};

/// Name of the command that runs a request.
pub(super) fn command_for(request: &Request<'_>) -> &'static str {
    match request.operation {
        Operation::Store(_) | Operation::Increment | Operation::Decrement => STORE_NAME,
        Operation::Get if request.vivify.is_some() => STORE_NAME,
        Operation::Get if request.lifetime.is_some() => CHANGE_NAME,
        Operation::Touch | Operation::Delete => CHANGE_NAME,
        Operation::Get | Operation::Inspect => READ_NAME,
    }
}

fn run(
    name: &str,
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let request = &Request::parse(args.at(2)).map_err(CommandError::new)?;
    // Any client can send these commands, and the gates have seen only the name.
    if command_for(request) != name || context.db() != DbIndex(0) {
        return Err(CommandError::SYNTAX);
    }
    let largest = args
        .get(4)
        .map_or(Ok(0), |word| number(word, BAD_LINE))
        .map_err(CommandError::new)?;
    let data = args.get(3).unwrap_or_default();
    if data.len().max(largest) > super::LARGEST_ITEM {
        return Err(CommandError::STRING_TOO_LONG);
    }
    Execution {
        context,
        request,
        key: args.at(1),
        reply,
    }
    .run(data, largest)
}

/// A later `flush_all` replaces a delayed one.
fn flush(
    call: &mut Call<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<Answered, CommandError> {
    let (context, waiting) = (&mut call.core.context, call.waiting);
    let at = expiry(
        number(args.at(1), BAD_TIME).map_err(CommandError::new)?,
        context.now,
    )
    .filter(|at| *at > context.now);
    let unit = own_command("flushdb", DbIndex(0), &[b"ASYNC"]);
    if listed(b"flushdb").is_none_or(|id| {
        may_run(
            call.connection.login.user(),
            unit.db,
            id,
            &unit.args.as_args(),
        )
        .is_err()
    }) {
        return Err(CommandError::new("CLIENT_ERROR flush_all not allowed"));
    }
    *context.process.delayed_flush.lock() = at;
    if at.is_some() {
        reply.ok();
        return Ok(Answered::Now);
    }
    context.run_as_one(vec![unit], None, move |core, _| core.reply_ok(waiting));
    Ok(Answered::Later)
}

pub(super) fn flush_if_due(core: &mut ServerCore) {
    let context = &mut core.context;
    if context.me() != ShardId(0) || core.sessions.pause.what(context.steady).is_some() {
        return;
    }
    let due = context
        .process
        .delayed_flush
        .lock()
        .take_if(|at| *at <= context.now);
    match (due, context.process.replication.following.is_replica()) {
        (None, _) => {}
        (Some(_), true) => {
            tracing::warn!("A delayed flush_all is dropped, as this server is a replica now")
        }
        (Some(_), false) => context.run_as_one(
            vec![own_command("flushdb", DbIndex(0), &[b"ASYNC"])],
            None,
            |_, _| (),
        ),
    }
}
