//! FT.CONFIG: the `search-*` parameters under the names that they had before Redis 8.

use config::topic::search::{OLD_NAMES, parameter_of};
use engine::command::args::{Args, OwnedArgs};
use engine::command::error::CommandError;
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Route};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs};
use engine::key::glob::{Case, matches};
use engine::resp::reply::{Protocol, ReplyWriter};

use super::Done;
use crate::commands::call::{Answered, Call, Handler};
use crate::commands::row::{container, row};

const NAME: Argument = Argument::new("name", ArgumentKind::String);

const fn docs(summary: &'static str) -> Docs {
    Docs::new("search", "8.0.0", "O(1)", summary)
}

pub(in crate::commands) const FT_CONFIG: Command = container(
    Head::server("ft.config", Route::Local),
    docs("Reads and changes the parameters of search"),
    &[&GET, &SET],
);

const GET: Command = Command {
    acl: Acl::SEARCH,
    ..row(
        Head::server("get", Route::Local),
        &Handler(get),
        Arity::Exactly(3),
        Flags::NOSCRIPT,
        docs("Returns parameters of search").arguments(&[NAME]),
    )
};

const SET: Command = Command {
    acl: Acl::SEARCH,
    ..row(
        Head::server("set", Route::Local),
        &Handler(set),
        Arity::Exactly(4),
        super::ADMIN,
        docs("Changes a parameter of search")
            .arguments(&[NAME, Argument::new("value", ArgumentKind::String)]),
    )
};

fn get(call: &mut Call<'_>, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    let wanted = OLD_NAMES
        .iter()
        .filter(|it| matches(args.at(2), it.0.as_bytes(), Case::Ignore));
    let found = Vec::from_iter(wanted.filter_map(|it| {
        Some((
            it.0,
            config::query::get(&call.core.context.settings, &[it.1.as_bytes()])
                .pop()?
                .1,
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
    Ok(Answered::Now)
}

fn set(call: &mut Call<'_>, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    let name = parameter_of(args.at(2)).ok_or(CommandError::new("Invalid option"))?;
    super::set::set(
        call,
        &OwnedArgs::from_iter([args.at(0), args.at(1), name.as_bytes(), args.at(3)]).as_args(),
        reply,
    )
}
