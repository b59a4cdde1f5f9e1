//! Commands that affect only the connection itself.

pub mod auth;
pub mod hello;
pub mod ping;
pub mod reset;
pub mod select;

use engine::command::flags::Flags;
use engine::command::spec::Command;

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
