//! `flush_all`, at once or after a delay. It needs all shards, so the client's core runs it.

use crate::commands::call::{Answered, Call, Handler};
use crate::core::ServerCore;
use crate::core::own_units::own_command;
use acl::check::may_run;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Needs, Removes, Route, Undo, WriteEffect};
use engine::command::listing::listed;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run};
use engine::order::ShardId;
use engine::resp::reply::ReplyWriter;
use engine::shard::DbIndex;
use memcached::flush_time;

pub(crate) const FLUSH: Command = Command {
    head: Head::write("mc.flush", Needs::Nothing, Route::Refused).effect(WriteEffect {
        undo: Undo::Impossible,
        removes: Removes::Anything,
        check: None,
    }),
    arity: Arity::Exactly(2),
    flags: Flags::WRITE
        .union(Flags::NOSCRIPT)
        .union(Flags::PROTECTED)
        .union(Flags::NO_MULTI),
    acl: Acl::KEYSPACE.union(Acl::DANGEROUS),
    keys: &[],
    tips: &[],
    docs: Docs::new(
        "string",
        "1.0.0",
        "O(1)",
        "Empties database 0, at once or after a delay",
    )
    .arguments(&[Argument::new("delay", ArgumentKind::Integer)])
    .internal(),
    run: Run::Session(&Handler(flush)),
    subcommands: &[],
};

/// A later `flush_all` replaces a delayed one.
fn flush(
    call: &mut Call<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<Answered, CommandError> {
    let (context, waiting) = (&mut call.core.context, call.waiting);
    let at = flush_time(args.at(1), context.now)?;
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
    context.tell_one(ShardId(0), move |core| core.delayed_flush = at);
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
    let due = core.delayed_flush.take_if(|at| *at <= context.now);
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
