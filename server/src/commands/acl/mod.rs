//! ACL: lists and changes users while the server runs.

mod category;
mod delete;
mod dry_run;
mod file;
mod generate;
mod get;
mod help;
mod list;
mod log;
mod set;
#[cfg(test)]
mod tests;

use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::head::{Head, Route};
use engine::command::spec::{Command, Docs};
use engine::resp::reply::ReplyWriter;

use super::row::{container, row};
use crate::commands::call::{Answered, Call};
use acl::published::Version;

pub(super) const ACL: Command = container(
    Head::server("acl", Route::Local),
    Docs::new(
        "server",
        "6.0.0",
        "Depends on the subcommand",
        "Manages users and their permissions",
    ),
    &[
        &category::CAT,
        &delete::DELUSER,
        &dry_run::DRYRUN,
        &generate::GENPASS,
        &get::GETUSER,
        &help::HELP,
        &list::LIST,
        &file::LOAD,
        &log::LOG,
        &file::SAVE,
        &set::SETUSER,
        &list::USERS,
        &list::WHOAMI,
    ],
);

/// Flags of subcommands for any user: available at any time except in scripts, also on a Sentinel.
const ANYTIME: Flags = Flags::NOSCRIPT
    .union(Flags::LOADING)
    .union(Flags::STALE)
    .union(Flags::SENTINEL);
/// Flags of administrative subcommands.
const ADMIN: Flags = ANYTIME.union(Flags::ADMIN);

type Done = Result<Answered, CommandError>;

/// Makes all cores adopt a new version of the users, then replies. If the calling client has to be disconnected, too, it still
/// gets the reply.
fn publish(
    call: &mut Call<'_>,
    version: Version,
    answer: impl FnOnce(&mut ReplyWriter<'_>) + 'static,
) -> Answered {
    let (asker, conn) = (call.connection.id, call.connection.conn);
    call.ask_all(
        move |core| core.adopt_users(&version, asker),
        move |core, put_out, reply| {
            answer(reply);
            if put_out.contains(&true) {
                core.context.close_after_reply(conn);
            }
            Ok(())
        },
    )
}
