//! CLIENT: inspects and manages connections.

mod about;
mod caching;
mod capabilities;

pub(crate) mod describe;
mod filter;

mod kill;
mod list;
mod reply;

mod pause;
mod tracking;

use engine::command::flags::Flags;
use engine::command::head::{Head, Known, Route};
use engine::command::row::container;
use engine::command::spec::{Command, Docs};
use engine::session::client::{help, mode, name};

pub(super) const CLIENT: Command = Command {
    flags: Flags::SENTINEL,
    ..container(
        Head::server("client", Route::Local).known_as(Known::Client),
        Docs::new(
            "connection",
            "2.4.0",
            "Depends on the subcommand",
            "Inspects and manages client connections",
        ),
        &[
            &caching::CACHING,
            &capabilities::CAPA,
            &name::GETNAME,
            &caching::GETREDIR,
            &help::HELP,
            &about::ID,
            &capabilities::IMPORT_SOURCE,
            &list::INFO,
            &kill::KILL,
            &list::LIST,
            &mode::NO_EVICT,
            &mode::NO_TOUCH,
            &pause::PAUSE,
            &reply::REPLY,
            &name::SETINFO,
            &name::SETNAME,
            &tracking::TRACKING,
            &caching::TRACKINGINFO,
            &about::UNBLOCK,
            &pause::UNPAUSE,
        ],
    )
};
