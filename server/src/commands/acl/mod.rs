//! ACL: lists and changes users while the server runs.

mod delete;
mod generate;
mod load;
mod set;

use crate::commands::call::{Answered, Call};
use acl::commands::{category, dry_run, get, help, list, log, save};
use acl::published::Version;
use engine::command::head::{Head, Route};
use engine::command::row::container;
use engine::command::spec::{Command, Docs};
use engine::resp::reply::ReplyWriter;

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
        &load::LOAD,
        &log::LOG,
        &save::SAVE,
        &set::SETUSER,
        &list::USERS,
        &list::WHOAMI,
    ],
);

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
