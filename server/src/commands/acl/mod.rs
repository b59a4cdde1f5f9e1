//! ACL: lists and changes users while the server runs.

mod change;
mod generate;

use acl::commands::{category, dry_run, get, help, list, log, save};
use engine::command::head::{Head, Route};
use engine::command::row::container;
use engine::command::spec::{Command, Docs};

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
        &change::DELUSER,
        &dry_run::DRYRUN,
        &generate::GENPASS,
        &get::GETUSER,
        &help::HELP,
        &list::LIST,
        &change::LOAD,
        &log::LOG,
        &save::SAVE,
        &change::SETUSER,
        &list::USERS,
        &list::WHOAMI,
    ],
);
