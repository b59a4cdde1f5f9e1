//! ACL DELUSER.

use super::publish;
use crate::commands::call::{Call, Done, Handler};
use crate::sessions::users::published_users;
use acl::commands::ADMIN;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::head::{Head, Route};
use engine::command::row::{ON_ALL_NODES, row};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs};
use engine::resp::reply::ReplyWriter;

/// ACL DELUSER name [name ..]
pub(super) const DELUSER: Command = Command {
    tips: ON_ALL_NODES,
    ..row(
        Head::server("deluser", Route::Local),
        &Handler(delete),
        Arity::AtLeast(3),
        ADMIN,
        Docs::new(
            "server",
            "6.0.0",
            "O(N) for N users to delete",
            "Deletes users and closes their connections",
        )
        .arguments(&[Argument::new("username", ArgumentKind::String).multiple()]),
    )
};

fn delete(call: &mut Call<'_>, args: &Args<'_>, _: &mut ReplyWriter<'_>) -> Done {
    let names = args.skip(2);
    if names.iter().any(|name| name == b"default") {
        return Err(CommandError::new(
            "ERR The 'default' user cannot be removed",
        ));
    }
    let mut removed = 0;
    let version = published_users(&call.core.context).change(|users| {
        removed = names.iter().filter(|name| users.remove(name)).count();
    });
    Ok(publish(call, version, move |reply| reply.count(removed)))
}
