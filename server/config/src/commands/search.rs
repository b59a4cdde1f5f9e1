//! FT.CONFIG GET: the `search-*` parameters under the names that they had before Redis 8.

use super::OnSettings;
use crate::Settings;
use crate::topic::search::OLD_NAMES;
use engine::command::args::Args;
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Route};
use engine::command::row::row;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs};
use engine::key::glob::{Case, matches};
use engine::resp::reply::{Protocol, ReplyWriter};
use engine::session::Done;

/// The argument that names a parameter.
pub const NAME: Argument = Argument::new("name", ArgumentKind::String);

/// Documentation of FT.CONFIG or one of its subcommands.
pub const fn docs(summary: &'static str) -> Docs {
    Docs::new("search", "8.0.0", "O(1)", summary)
}

/// FT.CONFIG GET name
pub const GET: Command = Command {
    acl: Acl::SEARCH.union(Acl::ADMIN),
    ..row(
        Head::server("get", Route::Local),
        &OnSettings(get),
        Arity::Exactly(3),
        Flags::NOSCRIPT,
        docs("Returns parameters of search").arguments(&[NAME]),
    )
};

fn get(settings: &Settings, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    let wanted = OLD_NAMES
        .iter()
        .filter(|it| matches(args.at(2), it.0.as_bytes(), Case::Ignore));
    let found = Vec::from_iter(wanted.filter_map(|it| {
        Some((
            it.0,
            crate::query::get(settings, &[it.1.as_bytes()]).pop()?.1,
        ))
    }));
    let is_map = reply.protocol() == Protocol::Resp3;
    if is_map {
        reply.map(found.len())
    } else {
        reply.array(found.len())
    }
    for (name, value) in found {
        if !is_map {
            reply.array(2);
        }
        reply.simple(name);
        reply.bulk(&value);
    }
    Ok(())
}
