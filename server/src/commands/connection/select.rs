//! SELECT.

use crate::commands::call::{Answered, Call, Done, Handler};
use crate::sessions::database_number::database_number;
use engine::command::args::Args;
use engine::command::flags::Flags;
use engine::command::head::{Head, Known, Route};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs};
use engine::command::traits::Databases;
use engine::command::traits::Traits;
use engine::resp::reply::ReplyWriter;
use engine::session::client::row;

/// SELECT index
pub(super) const SELECT: Command = row(
    Head::server("select", Route::Local)
        .with(Traits::PRIVATE)
        .known_as(Known::Select)
        .databases(Databases::Arguments),
    &Handler(select),
    Arity::Exactly(2),
    Flags::LOADING.union(Flags::STALE).union(Flags::FAST),
    Docs::new(
        "connection",
        "1.0.0",
        "O(1)",
        "Selects the database of this connection",
    )
    .arguments(&[Argument::new("index", ArgumentKind::Integer)]),
);

fn select(call: &mut Call<'_>, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    call.connection.db = database_number(args.at(1), call.core.context.settings.general.databases)?;
    reply.ok();
    Ok(Answered::Now)
}
