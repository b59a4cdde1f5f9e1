//! RESET and QUIT.

use super::ANYTIME;
use crate::commands::call::{Answered, Call, Done, Handler};
use crate::forwarding::client_state::note_login;
use crate::pubsub::changes::{Cause, end_subscriptions};
use crate::sessions::transaction::watch::end_watch;
use engine::command::args::Args;
use engine::command::head::{Head, Route};
use engine::command::spec::{Arity, Command, Docs};
use engine::command::traits::Traits;
use engine::resp::reply::{Protocol, ReplyWriter};
use engine::session::client::row;
use engine::shard::DbIndex;

/// RESET
pub(super) const RESET: Command = row(
    Head::server("reset", Route::Subscription)
        .with(Traits::IDENTIFIES)
        .with(Traits::ENDS_MULTI)
        .with(Traits::WHILE_SUBSCRIBED),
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
    Head::server("quit", Route::Local)
        .with(Traits::ENDS_MULTI)
        .with(Traits::WHILE_SUBSCRIBED),
    &Handler(quit),
    Arity::AtLeast(1),
    ANYTIME,
    Docs::new("connection", "1.0.0", "O(1)", "Closes the connection")
        .deprecated("7.2.0", "just closing the connection"),
);

fn reset(call: &mut Call<'_>, _: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    end_watch(&mut call.core.context, call.connection);
    end_subscriptions(call.core, call.connection, Cause::Reset);
    call.core
        .monitoring
        .end_monitoring(&mut call.core.context, call.connection);
    call.core
        .tracking
        .end_tracking(&mut call.core.context, call.connection);
    let user = call.core.context.users.users.default_user().clone();
    let connection = &mut *call.connection;
    connection.end_queue();
    connection.set_protocol(Protocol::Resp2);
    connection.db = DbIndex(0);
    // RESET ends CLIENT REPLY OFF before its reply, but SKIP applies to it.
    let answered = if connection.options.has_replies() {
        Answered::Now
    } else {
        Answered::Unmuted
    };
    connection.options.reset();
    connection.cluster = Default::default();
    let is_open = user.is_open();
    connection.set_user(user, is_open);
    note_login(connection, None);
    reply.simple("RESET");
    Ok(answered)
}

fn quit(call: &mut Call<'_>, _: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    reply.ok();
    call.core.context.close_when_sent(call.connection);
    Ok(Answered::Now)
}
