//! Applies changes of the function libraries while all locks of all shards are held, so that each has a definite position in
//! the global order.

use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::core::exclusive::NO_CLIENT;
use crate::replication::replica::apply::log_failure;
use engine::command::args::{Args, OwnedArgs};
use engine::command::error::CommandError;
use engine::command::table::CommandId;
use engine::order::Exclusive;
use engine::resp::reply::{Protocol, ReplyWriter};
use engine::shard::DbIndex;
use engine::shard::context::Caller;
use runtime::waiting::Waiting;
use storage::functions::{LibraryChange, Made};

/// Applies a change, logs the client's command `words`, and replies to `waiting`.
pub(crate) fn change_libraries(
    context: &mut CoreContext,
    change: LibraryChange,
    db: DbIndex,
    words: OwnedArgs,
    waiting: Waiting,
) {
    context.lock_everything(NO_CLIENT, Caller::default(), move |core, locks, _| {
        let made = change_under(&mut core.context, locks, change, db, &words.as_args());
        // No reply would show that a change of the primary has failed.
        if let (Err(error), Waiting::NoReply) = (&made, waiting) {
            log_failure(&mut core.context, "function", error.line());
        }
        let answer = move |core: &mut ServerCore| {
            core.reply_to(waiting, |_, reply| {
                made.map(|made| write_reply(&made, reply))
            })
        };
        core.context.unlock_everything(locks, |_| None, answer);
    });
}

/// Applies and logs a change for a caller that holds all locks.
pub(crate) fn change_under(
    context: &mut CoreContext,
    locks: Exclusive,
    change: LibraryChange,
    db: DbIndex,
    words: &Args<'_>,
) -> Result<Made, CommandError> {
    let made = change.make(&context.process.scripting.libraries)?;
    context.engine.log_under(locks, db, words);
    Ok(made)
}

/// Writes the reply to a change that has succeeded.
pub(crate) fn write_reply(made: &Made, reply: &mut ReplyWriter<'_>) {
    match made {
        Made::Loaded(name) => reply.bulk(name),
        Made::Done => reply.ok(),
    }
}

/// As [`change_under`], for a command in a transaction of the primary. Returns its reply.
pub(super) fn apply_recorded_change(
    context: &mut CoreContext,
    locks: Exclusive,
    command: CommandId,
    db: DbIndex,
    words: &Args<'_>,
) -> Vec<u8> {
    // The command uses no keys, so the primary may have selected a database that does not exist here.
    let db = if db.0 < context.settings.general.databases {
        db
    } else {
        DbIndex(0)
    };
    let made = LibraryChange::of(command, words).and_then(|change| {
        change_under(
            context,
            locks,
            change.ok_or(CommandError::SYNTAX)?,
            db,
            words,
        )
    });
    let mut bytes = Vec::new();
    let mut reply = ReplyWriter::new(&mut bytes, Protocol::Resp2);
    match made {
        Ok(made) => write_reply(&made, &mut reply),
        Err(error) => reply.error(error.line()),
    }
    bytes
}
