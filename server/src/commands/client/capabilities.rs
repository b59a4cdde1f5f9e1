//! CLIENT CAPA and CLIENT IMPORT-SOURCE, by which Valkey's clients describe themselves.

use crate::commands::call::{Answered, Call, Done, Handler};
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::head::{Head, Route};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs};
use engine::resp::reply::ReplyWriter;
use engine::session::client::mode::{ON_OR_OFF, on_or_off};
use engine::session::client::options::Capabilities;
use engine::session::client::{LOCAL, row};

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

/// Unknown capabilities are accepted: they announce what a client could handle, and demand nothing.
fn capa(call: &mut Call<'_>, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    if (2..args.len()).any(|at| args.is(at, "redirect")) {
        call.connection.options.capabilities |= Capabilities::REDIRECT;
    }
    call.connection.update_gates();
    reply.ok();
    Ok(Answered::Now)
}

pub(super) const IMPORT_SOURCE: Command = row(
    Head::server("import-source", Route::Local),
    &Handler(import_source),
    Arity::Exactly(3),
    LOCAL,
    Docs::new(
        "connection",
        "8.1.0",
        "O(1)",
        "Lets this connection see and renew expired keys during an import",
    )
    .arguments(ON_OR_OFF),
);

fn import_source(call: &mut Call<'_>, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    if !call.core.context.settings.memory.import_mode && !args.is(2, "off") {
        return Err(CommandError::new("ERR Server is not in import mode"));
    }
    call.connection
        .options
        .capabilities
        .set(Capabilities::IMPORT_SOURCE, on_or_off(args)?);
    reply.ok();
    Ok(Answered::Now)
}
