//! ACL LOAD: reads the users from the ACL file.

use super::publish;
use crate::commands::call::{Call, Done, Handler};
use crate::sessions::users::published_users;
use acl::commands::ADMIN;
use acl::commands::save::path_of;
use acl::file;
use acl::start::new_channels;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::head::{Head, Route};
use engine::command::row::row;
use engine::command::spec::{Arity, Command, Docs};
use engine::resp::reply::ReplyWriter;

/// ACL LOAD
pub(super) const LOAD: Command = row(
    Head::server("load", Route::Local),
    &Handler(load),
    Arity::Exactly(2),
    ADMIN,
    Docs::new(
        "server",
        "6.0.0",
        "O(N) for N users",
        "Replaces all users with those of the ACL file",
    ),
);

/// Replaces all users. Redis 8 closes the clients of those that are gone, Redis 7.2 of all but `default`.
pub(super) fn load(call: &mut Call<'_>, _: &Args<'_>, _: &mut ReplyWriter<'_>) -> Done {
    let settings = &call.core.context.settings;
    let path = path_of(settings)?.as_path();
    let users = file::load(path, new_channels(settings))
        .map_err(|why| CommandError::with(format!("ERR {why}")))?;
    let version = published_users(&call.core.context)
        .change(|old| old.replace(&users, config::identity::reports_redis_8()));
    Ok(publish(call, version, |reply| reply.ok()))
}
