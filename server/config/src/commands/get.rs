//! CONFIG GET.

use super::{ADMIN, OnSettings};
use crate::{Settings, query};
use engine::command::args::Args;
use engine::command::head::{Head, Route};
use engine::command::row::row;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs};
use engine::resp::reply::ReplyWriter;
use engine::session::Done;

/// CONFIG GET parameter ..
pub const GET: Command = row(
    Head::server("get", Route::Local),
    &OnSettings(get),
    Arity::AtLeast(3),
    ADMIN,
    Docs::new(
        "server",
        "2.0.0",
        "O(N) for N parameters given",
        "Returns configuration parameters that match patterns",
    )
    .arguments(&[Argument::new("parameter", ArgumentKind::String).multiple()])
    .history(&[("7.0.0", "Takes several patterns.")]),
);

fn get(settings: &Settings, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    let patterns: Vec<&[u8]> = args.skip(2).iter().collect();
    let found = query::get(settings, &patterns);
    reply.map(found.len());
    for (name, value) in found {
        reply.bulk(&name);
        reply.bulk(&value);
    }
    Ok(())
}
