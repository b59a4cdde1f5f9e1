//! CLIENT CAPA and CLIENT IMPORT-SOURCE, by which Valkey's clients and tools describe themselves.

use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::head::{Head, Route};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs};
use engine::resp::reply::ReplyWriter;

use super::{Done, LOCAL, row};
use crate::commands::call::{Answered, Call, Handler};

pub(super) const CAPA: Command = row(
    Head::server("capa", Route::Local),
    &Handler(capa),
    Arity::AtLeast(3),
    LOCAL.union(Flags::ALLOW_BUSY),
    Docs::new(
        "connection",
        "8.0.0",
        "O(1)",
        "Declares capabilities of the client",
    )
    .arguments(&[Argument::new("capability", ArgumentKind::String).multiple()]),
);

pub(super) const IMPORT_SOURCE: Command = row(
    Head::server("import-source", Route::Local),
    &Handler(import_source),
    Arity::Exactly(3),
    LOCAL,
    Docs::new(
        "connection",
        "8.1.0",
        "O(1)",
        "Accepts only OFF, as this server has no import mode",
    )
    .arguments(&[Argument::new(
        "enabled",
        ArgumentKind::OneOf(&[Argument::word("on", "ON"), Argument::word("off", "OFF")]),
    )]),
);

/// Unknown capabilities are accepted: they announce what a client could handle, and demand nothing.
fn capa(call: &mut Call<'_>, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    call.connection.options.follows_redirects |= (2..args.len()).any(|at| args.is(at, "redirect"));
    call.connection.update_gates();
    reply.ok();
    Ok(Answered::Now)
}

fn import_source(_: &mut Call<'_>, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    if !args.is(2, "off") {
        return Err(CommandError::new("ERR Server is not in import mode"));
    }
    reply.ok();
    Ok(Answered::Now)
}
