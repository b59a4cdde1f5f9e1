//! ACL SAVE: writes the users to the ACL file.

use super::{ADMIN, AclCall, OnUsers};
use crate::file;
use config::Settings;
use config::value::Text;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::head::{Head, Route};
use engine::command::row::{ON_ALL_NODES, row};
use engine::command::spec::{Arity, Command, Docs};
use engine::resp::reply::ReplyWriter;
use engine::session::Done;

/// ACL SAVE
pub const SAVE: Command = Command {
    tips: ON_ALL_NODES,
    ..row(
        Head::server("save", Route::Local),
        &OnUsers(save),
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

fn save(call: &AclCall<'_>, _: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    let path = path_of(call.settings)?.as_path();
    // Calls on several cores run one after the other, and each writes the latest users.
    let saved = call
        .shared
        .users(call.settings)
        .look(|users| file::save(path, users));
    if let Err(error) = saved {
        tracing::warn!(file = %path.display(), "Saving the users to {} failed: {error}", path.display());
        return Err(CommandError::new(
            "ERR There was an error trying to save the ACLs. Please check the server logs for more information",
        ));
    }
    reply.ok();
    Ok(())
}

/// The path of the ACL file, or the error reply if there is none.
pub fn path_of(settings: &Settings) -> Result<&Text, CommandError> {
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
