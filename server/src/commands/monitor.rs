//! MONITOR.

use crate::commands::call::{Answered, Call, Done, Handler};
use crate::monitoring::monitor::begin_monitoring;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::head::{Head, Route};
use engine::command::row::row;
use engine::command::spec::{Arity, Command, Docs};
use engine::resp::reply::ReplyWriter;
use runtime::waiting::Waiting;

pub(super) const MONITOR: Command = row(
    Head::server("monitor", Route::Refused),
    &Handler(monitor),
    Arity::Exactly(1),
    Flags::ADMIN
        .union(Flags::NOSCRIPT)
        .union(Flags::LOADING)
        .union(Flags::STALE),
    Docs::new(
        "server",
        "1.0.0",
        "",
        "Streams every command that the server runs to this connection",
    ),
);

fn monitor(call: &mut Call<'_>, _: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    if matches!(call.waiting, Waiting::Piece(..)) {
        return Err(CommandError::new(
            "ERR MONITOR isn't allowed for DENY BLOCKING client",
        ));
    }
    // Like Redis, sends no reply if the client is monitoring already.
    if call.connection.monitoring.is_on() {
        return Ok(Answered::Nothing);
    }
    begin_monitoring(call.core, call.connection);
    reply.ok();
    Ok(Answered::Now)
}
