//! PING and ECHO.

use crate::commands::call::{Answered, Call, Done, Handler};
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::head::{Head, Known, Route};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs};
use engine::command::traits::Traits;
use engine::resp::reply::ReplyWriter;
use engine::session::client::row;

const MESSAGE: Argument = Argument::new("message", ArgumentKind::String);

/// `PING [message]`
pub(super) const PING: Command = Command {
    tips: &["request_policy:all_shards", "response_policy:all_succeeded"],
    ..row(
        Head::server("ping", Route::Independent)
            .with(Traits::PRIVATE)
            .known_as(Known::Ping)
            .with(Traits::WHILE_SUBSCRIBED)
            .with(Traits::SKIPPED_IN_REPLAY)
            .with(Traits::ANY_SERVER),
        &Handler(ping),
        Arity::AtLeast(1),
        Flags::FAST.union(Flags::SENTINEL),
        Docs::new(
            "connection",
            "1.0.0",
            "O(1)",
            "Replies with PONG or with the given message",
        )
        .arguments(&[MESSAGE.optional()]),
    )
};

/// ECHO message
pub(super) const ECHO: Command = row(
    Head::server("echo", Route::Independent)
        .with(Traits::PRIVATE)
        .known_as(Known::Echo)
        .with(Traits::ANY_SERVER),
    &Handler(echo),
    Arity::Exactly(2),
    Flags::LOADING.union(Flags::STALE).union(Flags::FAST),
    Docs::new(
        "connection",
        "1.0.0",
        "O(1)",
        "Returns the message it is given",
    )
    .arguments(&[MESSAGE]),
);

fn ping(call: &mut Call<'_>, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    match args.len() {
        1 | 2 if call.connection.only_listens() => {
            // A RESP2 client with subscriptions expects messages, not replies.
            reply.array(2);
            reply.bulk(b"pong");
            reply.bulk(args.get(1).unwrap_or_default());
        }
        1 => reply.simple("PONG"),
        2 => reply.bulk(args.at(1)),
        _ => return Err(CommandError::arity("ping")),
    }
    Ok(Answered::Now)
}

fn echo(_: &mut Call<'_>, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    reply.bulk(args.at(1));
    Ok(Answered::Now)
}
