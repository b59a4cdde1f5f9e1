//! CLIENT REPLY, CLIENT NO-EVICT and CLIENT NO-TOUCH: modes of a connection.

use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::head::{Head, Route};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs};
use engine::resp::reply::ReplyWriter;

use super::client_state::ReplyMode;
use super::{ADMIN, Done, OWN, row};
use crate::commands::call::{Answered, Call, Handler};

const ON_OR_OFF: &[Argument] = &[Argument::new(
    "enabled",
    ArgumentKind::OneOf(&[Argument::word("on", "ON"), Argument::word("off", "OFF")]),
)];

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

/// CLIENT NO-EVICT ON | OFF
pub(super) const NO_EVICT: Command = row(
    Head::server("no-evict", Route::Local),
    &Handler(no_evict),
    Arity::Exactly(3),
    ADMIN,
    Docs::new(
        "connection",
        "7.0.0",
        "O(1)",
        "Exempts this connection from client eviction, or ends the exemption",
    )
    .arguments(ON_OR_OFF),
);

/// CLIENT NO-TOUCH ON | OFF
pub(super) const NO_TOUCH: Command = row(
    Head::server("no-touch", Route::Local),
    &Handler(no_touch),
    Arity::Exactly(3),
    OWN.difference(engine::command::flags::Flags::SENTINEL),
    Docs::new(
        "connection",
        "7.2.0",
        "O(1)",
        "Sets whether this connection's commands update the last use of their keys",
    )
    .arguments(ON_OR_OFF),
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

fn no_evict(call: &mut Call<'_>, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    call.connection.options.no_evict = on_or_off(args)?;
    reply.ok();
    Ok(Answered::Now)
}

fn no_touch(call: &mut Call<'_>, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    call.connection.options.no_touch = on_or_off(args)?;
    reply.ok();
    Ok(Answered::Now)
}

fn on_or_off(args: &Args<'_>) -> Result<bool, CommandError> {
    match (args.is(2, "on"), args.is(2, "off")) {
        (true, _) => Ok(true),
        (_, true) => Ok(false),
        _ => Err(CommandError::SYNTAX),
    }
}
