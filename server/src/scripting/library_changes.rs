//! Applies changes of the function libraries while all locks of all shards are held, so that each has a definite position in
//! the global order.

use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::core::exclusive::NO_CLIENT;
use engine::command::args::OwnedArgs;
use engine::order::Exclusive;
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
        change_libraries_under(&mut core.context, locks, change, (db, words), waiting);
    });
}

fn change_libraries_under(
    context: &mut CoreContext,
    locks: Exclusive,
    change: LibraryChange,
    (db, words): (DbIndex, OwnedArgs),
    waiting: Waiting,
) {
    let made = change.make(&context.process.scripting.libraries);
    if made.is_ok() {
        context.engine.log_under(locks, db, &words.as_args());
    }
    let answer = move |core: &mut ServerCore| {
        core.reply_to(waiting, |_, reply| {
            match made? {
                Made::Loaded(name) => reply.bulk(&name),
                Made::Done => reply.ok(),
            }
            Ok(())
        });
    };
    context.unlock_everything(locks, |_| None, answer);
}
