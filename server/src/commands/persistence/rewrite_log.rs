//! BGREWRITEAOF.

use crate::aof::rewrite::{Rewrite, rewrite_log, schedule_log_rewrite};
use crate::commands::call::{Answered, Call, Done, Handler};
use crate::core::ServerCore;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::head::{Head, Route};
use engine::command::row::row;
use engine::command::spec::{Arity, Command, Docs};
use engine::order::ShardId;
use engine::resp::reply::ReplyWriter;
use runtime::waiting::Waiting;

/// BGREWRITEAOF
pub(super) const BGREWRITEAOF: Command = row(
    Head::server("bgrewriteaof", Route::Local),
    &Handler(bgrewriteaof),
    Arity::Exactly(1),
    Flags::ADMIN
        .union(Flags::NOSCRIPT)
        .union(Flags::NO_ASYNC_LOADING),
    Docs::new(
        "server",
        "1.0.0",
        "O(1)",
        "Starts to rewrite the append-only file in the background",
    ),
);

const UNDER_WAY: CommandError =
    CommandError::new("ERR Background append only file rewriting already in progress");

fn bgrewriteaof(call: &mut Call<'_>, _: &Args<'_>, _: &mut ReplyWriter<'_>) -> Done {
    // Within EXEC, the rewrite is only scheduled and starts after the transaction.
    let is_in_exec = matches!(call.waiting, Waiting::Piece(..));
    let begin = move |core: &mut ServerCore| match is_in_exec {
        true => schedule_log_rewrite(&mut core.context),
        false => rewrite_log(&mut core.context),
    };
    let (context, waiting) = (&mut call.core.context, call.waiting);
    context.ask_one(ShardId(0), begin, move |core, rewrite| {
        core.reply_to(waiting, |_, reply| {
            reply.simple(match rewrite {
                Rewrite::Begun => "Background append only file rewriting started",
                Rewrite::Scheduled => "Background append only file rewriting scheduled",
                Rewrite::UnderWay => return Err(UNDER_WAY),
            });
            Ok(())
        });
    });
    Ok(Answered::Later)
}
