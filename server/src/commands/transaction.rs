//! MULTI, EXEC, DISCARD, WATCH and UNWATCH: see [`crate::sessions::transaction`].

use crate::commands::call::{Answered, Call, Done, Handler};
use crate::sessions::transaction::watch::{end_watch, watch_keys};
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Known, Route};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::spec::{Argument, Arity, Command, Docs};
use engine::command::traits::Traits;
use engine::resp::reply::ReplyWriter;

/// Commands of this module.
pub const FAMILY: &[&Command] = &[&MULTI, &EXEC, &DISCARD, &WATCH, &UNWATCH];

const ANYTIME: Flags = Flags::NOSCRIPT
    .union(Flags::LOADING)
    .union(Flags::STALE)
    .union(Flags::FAST)
    .union(Flags::ALLOW_BUSY);

const fn row(
    head: Head,
    handler: &'static Handler,
    arity: Arity,
    flags: Flags,
    docs: Docs,
) -> Command {
    Command {
        acl: Acl::TRANSACTION,
        ..engine::command::row::row(head, handler, arity, flags, docs)
    }
}

const MULTI: Command = row(
    Head::server("multi", Route::Independent)
        .known_as(Known::Multi)
        .with(Traits::NOT_QUEUED),
    &Handler(multi),
    Arity::Exactly(1),
    ANYTIME,
    Docs::new(
        "transactions",
        "1.2.0",
        "O(1)",
        "Starts a transaction, which queues commands until EXEC",
    ),
);
const DISCARD: Command = row(
    Head::server("discard", Route::Local).with(Traits::ENDS_MULTI),
    &Handler(discard),
    Arity::Exactly(1),
    ANYTIME,
    Docs::new(
        "transactions",
        "2.0.0",
        "O(N) for N queued commands",
        "Discards a transaction with its queued commands",
    ),
);
const UNWATCH: Command = row(
    Head::server("unwatch", Route::Local)
        .with(Traits::PRIVATE)
        .with(Traits::ANY_SERVER),
    &Handler(unwatch),
    Arity::Exactly(1),
    ANYTIME,
    Docs::new("transactions", "2.2.0", "O(1)", "Stops watching all keys"),
);
const EXEC: Command = row(
    Head::server("exec", Route::Exec)
        .known_as(Known::Exec)
        .with(Traits::ENDS_MULTI)
        .with(Traits::SKIPPED_IN_REPLAY),
    &Handler(exec),
    Arity::Exactly(1),
    Flags::NOSCRIPT
        .union(Flags::LOADING)
        .union(Flags::STALE)
        .union(Flags::SKIP_SLOWLOG),
    Docs::new(
        "transactions",
        "1.2.0",
        "The sum of the queued commands",
        "Runs the queued commands of a transaction",
    ),
);
const WATCH: Command = Command {
    keys: &[KeySpec::range(1, -1, 1, KeyFlags::RO)],
    ..row(
        Head::server("watch", Route::Watch)
            .known_as(Known::Watch)
            .with(Traits::NOT_QUEUED),
        &Handler(watch),
        Arity::AtLeast(2),
        ANYTIME,
        Docs::new(
            "transactions",
            "2.2.0",
            "O(1) for each key",
            "Watches keys, so that EXEC runs only if they do not change",
        )
        .arguments(&[Argument::key().multiple()]),
    )
};

fn multi(call: &mut Call<'_>, _: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    if call.connection.transaction.is_open() {
        return Err(CommandError::new("ERR MULTI calls can not be nested"));
    }
    call.connection.begin_queue();
    reply.ok();
    Ok(Answered::Now)
}

fn exec(call: &mut Call<'_>, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    call.core.run_transaction(call.connection, args, reply)
}

fn discard(call: &mut Call<'_>, _: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    if call.connection.end_queue().is_none() {
        return Err(CommandError::new("ERR DISCARD without MULTI"));
    }
    end_watch(&mut call.core.context, call.connection);
    reply.ok();
    Ok(Answered::Now)
}

fn watch(call: &mut Call<'_>, args: &Args<'_>, _: &mut ReplyWriter<'_>) -> Done {
    if call.connection.transaction.is_open() {
        return Err(CommandError::new("ERR WATCH inside MULTI is not allowed"));
    }
    watch_keys(&mut call.core.context, call.connection, &args.skip(1));
    Ok(Answered::InTurn)
}

fn unwatch(call: &mut Call<'_>, _: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    end_watch(&mut call.core.context, call.connection);
    reply.ok();
    Ok(Answered::Now)
}
