//! RESET and QUIT.

use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::spec::{Arity, Command, Docs};
use engine::resp::reply::{Protocol, ReplyWriter};
use engine::shard::DbIndex;

use super::{ANYTIME, row};
use crate::commands::context::{Answered, Handler, SessionContext};

/// RESET
pub(super) const RESET: Command = row(
    "reset",
    &Handler(reset),
    Arity::Exactly(1),
    ANYTIME,
    Docs::new(
        "connection",
        "6.2.0",
        "O(1)",
        "Resets the connection to its initial state",
    ),
);

/// QUIT
pub(super) const QUIT: Command = row(
    "quit",
    &Handler(quit),
    Arity::AtLeast(1),
    ANYTIME,
    Docs::new("connection", "1.0.0", "O(1)", "Closes the connection")
        .deprecated("7.2.0", "just closing the connection"),
);

fn reset(
    context: &mut SessionContext<'_>,
    _: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<Answered, CommandError> {
    context.core.end_watch(context.connection);
    context.core.unsubscribe_from_all(context.connection);
    context.core.end_monitoring(context.connection);
    context.core.end_tracking(context.connection);
    let user = context.core.users.users.default_user().clone();
    let connection = &mut *context.connection;
    connection.end_queue();
    connection.set_protocol(Protocol::Resp2);
    connection.db = DbIndex(0);
    connection.options.reset();
    connection.cluster = Default::default();
    let is_open = user.is_open();
    connection.set_user(user, is_open);
    reply.simple("RESET");
    Ok(Answered::Unmuted)
}

fn quit(
    context: &mut SessionContext<'_>,
    _: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<Answered, CommandError> {
    reply.ok();
    context.core.close_when_sent(context.connection);
    Ok(Answered::Now)
}
