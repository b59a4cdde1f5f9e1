//! CLIENT CAPA, by which Valkey's clients describe themselves.

use crate::commands::call::{Answered, Call, Done, Handler};
use engine::command::args::Args;
use engine::command::flags::Flags;
use engine::command::head::{Head, Route};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs};
use engine::resp::reply::ReplyWriter;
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
    call.connection.options.follows_redirects |= (2..args.len()).any(|at| args.is(at, "redirect"));
    call.connection.update_gates();
    reply.ok();
    Ok(Answered::Now)
}
