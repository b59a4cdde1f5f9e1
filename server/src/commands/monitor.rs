//! MONITOR.

use crate::commands::call::{Answered, Call, Done, Handler};
use crate::monitoring::monitor::begin_monitoring;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::head::{Head, Route};
use engine::command::row::row;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs};
use engine::resp::reply::ReplyWriter;
use reports::records::monitor_filter::MonitorFilter;
use runtime::waiting::Waiting;

pub(super) const MONITOR: Command = row(
    Head::server("monitor", Route::Refused),
    &Handler(monitor),
    Arity::Extended(1),
    Flags::ADMIN
        .union(Flags::NOSCRIPT)
        .union(Flags::LOADING)
        .union(Flags::STALE),
    Docs::new(
        "server",
        "1.0.0",
        "",
        "Streams the commands that the server runs to this connection",
    )
    .arguments(&[
        filter("command", ArgumentKind::String, "COMMAND"),
        filter("key-pattern", ArgumentKind::Pattern, "KEY"),
        filter("user-pattern", ArgumentKind::Pattern, "USER"),
        filter("name-pattern", ArgumentKind::Pattern, "NAME"),
        Argument::new("ratio", ArgumentKind::Integer)
            .token("SAMPLE")
            .optional(),
        Argument::word("withclients", "WITHCLIENTS").optional(),
    ]),
);

const fn filter(name: &'static str, kind: ArgumentKind, token: &'static str) -> Argument {
    Argument::new(name, kind)
        .token(token)
        .optional()
        .multiple()
        .multiple_token()
}

fn monitor(call: &mut Call<'_>, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    let filter = MonitorFilter::parse(args)?;
    if matches!(call.waiting, Waiting::Piece(..)) {
        return Err(CommandError::new(
            "ERR MONITOR isn't allowed for DENY BLOCKING client",
        ));
    }
    if call.connection.monitoring.is_on() {
        if args.len() > 1 {
            return Err(CommandError::new(
                "ERR This client is monitoring already. Send RESET to change its options",
            ));
        }
        // Redis sends no reply either.
        return Ok(Answered::Nothing);
    }
    begin_monitoring(call.core, call.connection, filter.into());
    reply.ok();
    Ok(Answered::Now)
}
