//! Commands that affect only the connection itself.

pub mod auth;
pub mod hello;
pub mod ping;
pub mod reset;
pub mod select;

use crate::commands::call::Handler;
use engine::command::flags::{Acl, Flags};
use engine::command::head::Head;
use engine::command::spec::{Arity, Command, Docs};

/// Commands of this module.
pub const FAMILY: &[&Command] = &[
    &ping::PING,
    &ping::ECHO,
    &auth::AUTH,
    &hello::HELLO,
    &select::SELECT,
    &reset::RESET,
    &reset::QUIT,
];

/// Flags of commands that are allowed in any state of the connection and the server.
const ANYTIME: Flags = Flags::NOSCRIPT
    .union(Flags::LOADING)
    .union(Flags::STALE)
    .union(Flags::FAST)
    .union(Flags::NO_AUTH)
    .union(Flags::ALLOW_BUSY);

/// Creates a command of this group without keys.
pub(crate) const fn row(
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
