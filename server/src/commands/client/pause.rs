//! CLIENT PAUSE and CLIENT UNPAUSE, on all cores.

use crate::commands::call::{Answered, Call, Done, Handler};
use crate::core::ServerCore;
use crate::core::exclusive::NO_CLIENT;
use crate::sessions::admitted::{Stopped, close_gate};
use crate::sessions::pause::{Paused, Reason};
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::head::{Head, Route};
use engine::command::number::integer;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs};
use engine::resp::reply::ReplyWriter;
use engine::session::client::{ADMIN, row};
use engine::shard::context::Caller;
use engine::time::SteadyMillis;
use runtime::clock::timeout_start;
use runtime::waiting::Waiting;

/// CLIENT PAUSE timeout [WRITE | ALL]
pub(super) const PAUSE: Command = row(
    Head::server("pause", Route::Local),
    &Handler(pause),
    Arity::AtLeast(3),
    ADMIN,
    Docs::new(
        "connection",
        "3.0.0",
        "O(1)",
        "Delays the commands of clients for some time",
    )
    .arguments(&[
        Argument::new("timeout", ArgumentKind::Integer),
        Argument::new(
            "mode",
            ArgumentKind::OneOf(&[
                Argument::word("write", "WRITE"),
                Argument::word("all", "ALL"),
            ]),
        )
        .optional()
        .since("6.2.0"),
    ])
    .history(&[(
        "6.2.0",
        "Takes the mode `WRITE`, which does not delay commands that only read.",
    )]),
);

/// CLIENT UNPAUSE
pub(super) const UNPAUSE: Command = row(
    Head::server("unpause", Route::Local),
    &Handler(unpause),
    Arity::Exactly(2),
    ADMIN,
    Docs::new(
        "connection",
        "6.2.0",
        "O(N) for N paused clients",
        "Ends CLIENT PAUSE early",
    ),
);

fn pause(call: &mut Call<'_>, args: &Args<'_>, _: &mut ReplyWriter<'_>) -> Done {
    let what = match args.len() {
        3 => Paused::All,
        4 if args.is(3, "write") => Paused::Writes,
        4 if args.is(3, "all") => Paused::All,
        4 => {
            return Err(CommandError::new(
                "ERR CLIENT PAUSE mode must be WRITE or ALL",
            ));
        }
        _ => return Err(CommandError::subcommand_syntax("CLIENT", args.at(1))),
    };
    let millis = timeout(args.at(2))?;
    let until = end_after(millis);
    if !call.core.sessions.pause.is_for(Reason::Client, until) {
        *call.core.context.process.records.paused_by.lock() = call.connection.identity();
    }
    let client = call.connection.id;
    let (context, waiting) = (&mut call.core.context, call.waiting);
    let begin = move |core: &mut ServerCore| {
        core.sessions
            .begin_pause(&mut core.context, Reason::Client, until, what)
    };
    // A transaction or script holds all locks, so no other client's write is under way.
    if !matches!(waiting, Waiting::Client(_)) {
        return Ok(call.on_all_cores(begin));
    }
    // The reply promises that no more writes are applied.
    let close = move |core: &mut ServerCore| {
        begin(core);
        core.begin_pause_preparation(client);
    };
    close_gate(context, Stopped::Writes, close, move |core| {
        core.context
            .lock_everything(NO_CLIENT, Caller::default(), move |core, locks, _| {
                let until = end_after(millis);
                let renew =
                    move |core: &mut ServerCore| core.end_pause_preparation(client, until, what);
                core.context.ask_each(renew, move |core, _| {
                    // The reply does not wait for the release, as a slow read behind the locks would use up the pause.
                    core.context.unlock_everything(locks, |_| None, |_| ());
                    core.reply_ok(waiting);
                });
            });
    });
    Ok(Answered::Later)
}

/// Parses a timeout in milliseconds.
fn timeout(word: &[u8]) -> Result<i64, CommandError> {
    let wrong = CommandError::new("ERR timeout is not an integer or out of range");
    match integer(word).map_err(|_| wrong)? {
        ..0 => Err(CommandError::new("ERR timeout is negative")),
        millis => Ok(millis),
    }
}

/// The end of a pause that begins now. For 0 it is in the past, so no new pause starts.
fn end_after(millis: i64) -> SteadyMillis {
    match millis {
        0 => SteadyMillis(0),
        _ => SteadyMillis(timeout_start().0.saturating_add(millis)),
    }
}

fn unpause(call: &mut Call<'_>, _: &Args<'_>, _: &mut ReplyWriter<'_>) -> Done {
    Ok(call.on_all_cores(ServerCore::end_client_pause))
}
