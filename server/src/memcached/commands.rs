//! The commands that the codec sends. There is one for each set of flags that gates must see.

use config::topic::network::LARGEST_ITEM;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::{Acl, Flags};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run};
use engine::order::ShardId;
use engine::resp::reply::ReplyWriter;
use engine::shard::DbIndex;
use engine::shard::context::ShardContext;

use super::item::expiry;
use super::operations::Execution;
use super::request::{BAD_LINE, BAD_TIME, Operation, Request, number};
use crate::commands::call::{Answered, Call, Handler};
use crate::core::ServerCore;
use crate::core::own_units::own_command;
use acl::check::may_run;
use engine::command::listing::listed;

pub(crate) const FAMILY: &[&Command] = &[&READ, &CHANGE, &STORE, &FLUSH];

const LINE: Argument = Argument::new("line", ArgumentKind::String);

const fn docs(summary: &'static str, arguments: &'static [Argument]) -> Docs {
    Docs::new("string", "1.0.0", "O(1)", summary)
        .arguments(arguments)
        .internal()
}

const READ: Command = Command {
    name: "mc.read",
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
    run: Run::OneShard(|context, args, reply| run("mc.read", context, args, reply)),
    subcommands: &[],
};
const CHANGE: Command = Command {
    name: "mc.change",
    flags: Flags::WRITE.union(Flags::NOSCRIPT).union(Flags::PROTECTED),
    keys: &[KeySpec::at(
        1,
        KeyFlags::RW.union(KeyFlags::ACCESS).union(KeyFlags::UPDATE),
    )],
    docs: docs(
        "Runs a command of memcached that touches or deletes an item",
        &[Argument::key(), LINE],
    ),
    run: Run::OneShard(|context, args, reply| run("mc.change", context, args, reply)),
    ..READ
};
const STORE: Command = Command {
    name: "mc.store",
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
    run: Run::OneShard(|context, args, reply| run("mc.store", context, args, reply)),
    ..CHANGE
};
const FLUSH: Command = Command {
    name: "mc.flush",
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
        Operation::Store(_) | Operation::Increment | Operation::Decrement => STORE.name,
        Operation::Get if request.vivify.is_some() => STORE.name,
        Operation::Get if request.lifetime.is_some() => CHANGE.name,
        Operation::Touch | Operation::Delete => CHANGE.name,
        Operation::Get | Operation::Inspect => READ.name,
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
    if data.len().max(largest) > LARGEST_ITEM {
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
