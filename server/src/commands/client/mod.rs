//! CLIENT: inspects and manages connections.

mod about;
mod caching;
mod capabilities;
pub(crate) mod client_state;
pub(crate) mod describe;
mod filter;
mod help;
mod kill;
mod list;
mod mode;
mod name;
mod pause;
mod tracking;

use engine::command::error::CommandError;
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Known, Route};
use engine::command::spec::{Arity, Command, Docs};

use crate::commands::call::{Answered, Handler};
use crate::commands::row::container;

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
            &mode::REPLY,
            &name::SETINFO,
            &name::SETNAME,
            &tracking::TRACKING,
            &caching::TRACKINGINFO,
            &about::UNBLOCK,
            &pause::UNPAUSE,
        ],
    )
};

/// Flags of subcommands for any user.
const LOCAL: Flags = Flags::NOSCRIPT.union(Flags::LOADING).union(Flags::STALE);
/// The same for subcommands that Sentinel also has.
const OWN: Flags = LOCAL.union(Flags::SENTINEL);
/// Flags of administrative subcommands.
const ADMIN: Flags = OWN.union(Flags::ADMIN);

const fn row(
    head: Head,
    handler: &'static Handler,
    arity: Arity,
    flags: Flags,
    docs: Docs,
) -> Command {
    Command {
        acl: Acl::CONNECTION,
        ..crate::commands::row::row(head, handler, arity, flags, docs)
    }
}

type Done = Result<Answered, CommandError>;
