//! CLIENT REPLY.

use crate::commands::call::{Answered, Call, Done, Handler};
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::head::{Head, Route};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs};
use engine::resp::reply::ReplyWriter;
use engine::session::client::options::ReplyMode;
use engine::session::client::{OWN, row};

/// CLIENT REPLY ON | OFF | SKIP
pub(super) const REPLY: Command = row(
    Head::server("reply", Route::Local),
    &Handler(reply),
    Arity::Exactly(3),
    OWN,
    Docs::new(
        "connection",
        "3.2.0",
        "O(1)",
        "Turns replies to this connection on or off, or skips one",
    )
    .arguments(&[Argument::new(
        "action",
        ArgumentKind::OneOf(&[
            Argument::word("on", "ON"),
            Argument::word("off", "OFF"),
            Argument::word("skip", "SKIP"),
        ]),
    )]),
);

fn reply(call: &mut Call<'_>, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    let mode = &mut call.connection.options.reply_mode;
    if args.is(2, "on") {
        *mode = ReplyMode::On;
        reply.ok();
        return Ok(Answered::Unmuted);
    }
    *mode = match () {
        () if args.is(2, "off") => ReplyMode::Off,
        () if !args.is(2, "skip") => return Err(CommandError::SYNTAX),
        () if *mode == ReplyMode::Off => ReplyMode::Off,
        () => ReplyMode::SkipNext,
    };
    Ok(Answered::Nothing)
}
