//! ACL LOAD and ACL SAVE: read and write the users in the ACL file.

use super::{ADMIN, Done, publish, row};
use crate::commands::call::{Answered, Call, Handler};
use crate::commands::row::ON_ALL_NODES;
use crate::sessions::users::published_users;
use acl::file;
use acl::start::new_channels;
use config::Settings;
use config::value::Text;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::head::{Head, Route};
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

/// ACL SAVE
pub(super) const SAVE: Command = Command {
    tips: ON_ALL_NODES,
    ..row(
        Head::server("save", Route::Local),
        &Handler(save),
        Arity::Exactly(2),
        ADMIN,
        Docs::new(
            "server",
            "6.0.0",
            "O(N) for N users",
            "Writes all users to the ACL file",
        ),
    )
};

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

pub(super) fn save(call: &mut Call<'_>, _: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    let path = path_of(&call.core.context.settings)?.as_path();
    // Calls on several cores run one after the other, and each writes the latest users.
    let saved = published_users(&call.core.context).look(|users| file::save(path, users));
    if let Err(error) = saved {
        tracing::warn!("Saving the users to {} failed: {error}", path.display());
        return Err(CommandError::new(
            "ERR There was an error trying to save the ACLs. Please check the server logs for more information",
        ));
    }
    reply.ok();
    Ok(Answered::Now)
}

fn path_of(settings: &Settings) -> Result<&Text, CommandError> {
    let path = &settings.security.aclfile;
    if path.is_empty() {
        return Err(CommandError::new(
            "ERR This Redis instance is not configured to use an ACL file. You may want to specify users via the ACL SETUSER \
             command and then issue a CONFIG REWRITE (assuming you have a Redis configuration file set) in order to store \
             users in the Redis configuration.",
        ));
    }
    Ok(path)
}
