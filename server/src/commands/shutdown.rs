//! SHUTDOWN.

use crate::commands::call::{Answered, Call, Done, Handler};
use crate::core::shutdown::{Caller, on_abort, request_shutdown};
use config::commands::shutdown::{Request, read};
use config::topic::general::SaveOnSignal;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::head::{Head, Route};
use engine::command::row::row;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs};
use engine::order::ShardId;
use engine::resp::reply::ReplyWriter;

/// `SHUTDOWN [NOSAVE | SAVE] [NOW] [FORCE] [ABORT]`
pub(super) const SHUTDOWN: Command = row(
    Head::server("shutdown", Route::Local),
    &Handler(shutdown),
    Arity::AtLeast(1),
    Flags::ADMIN
        .union(Flags::NOSCRIPT)
        .union(Flags::LOADING)
        .union(Flags::STALE)
        .union(Flags::NO_MULTI)
        .union(Flags::SENTINEL)
        .union(Flags::ALLOW_BUSY),
    Docs::new(
        "server",
        "1.0.0",
        "O(N) for N keys in all databases if a snapshot is saved, otherwise O(1)",
        "Saves the data if configured, and stops the server",
    )
    .arguments(&[
        Argument::new(
            "save-selector",
            ArgumentKind::OneOf(&[
                Argument::word("nosave", "NOSAVE"),
                Argument::word("save", "SAVE"),
            ]),
        )
        .optional(),
        Argument::word("now", "NOW").optional().since("7.0.0"),
        Argument::word("force", "FORCE").optional().since("7.0.0"),
        Argument::word("abort", "ABORT").optional().since("7.0.0"),
    ])
    .history(&[("7.0.0", "Takes the options `NOW`, `FORCE` and `ABORT`.")]),
);

fn shutdown(call: &mut Call<'_>, args: &Args<'_>, _: &mut ReplyWriter<'_>) -> Done {
    match read(args)? {
        Request::End(options) => {
            // The final snapshot would have to wait for the running script, which may never end.
            if let Some(busy) = call.core.context.process.scripting.busy.error()
                && options.save != SaveOnSignal::Nosave
            {
                return Err(CommandError::new(busy));
            }
            let caller = Caller {
                core: call.core.context.me(),
                client: call.connection.next_client(),
            };
            call.core.sessions.begin_wait_for_end(call.connection);
            request_shutdown(&mut call.core.context, options, caller);
            Ok(Answered::InTurn)
        }
        Request::Abort => {
            let (context, waiting) = (&mut call.core.context, call.waiting);
            context.ask_one(ShardId(0), on_abort, move |core, result| {
                core.reply_to(waiting, |_, reply| result.map(|()| reply.ok()));
            });
            Ok(Answered::Later)
        }
    }
}
