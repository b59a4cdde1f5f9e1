//! Access control lists: users and their permissions.
//!
//! ```text
//! Users --- User "default" --- Passwords
//!   |                     +--- Selector: CommandRules, Keys (KeyPattern ..), Channels
//!   |                     +--- Selector (..)
//!   +------ User ..
//! ```
//! [`check::may_run`] checks if a user may run a command, [`log`] records denials, [`mod@file`] and
//! [`start`] load users, and [`published`] holds the version that all cores share.
//! [`commands`] has the subcommands of ACL that only read.
//!
//! This crate knows commands only by their rows, and no cores, clients or sockets. The server logs
//! clients in, and moves them to new versions of their users.
//!
//! Invariant: a user object never changes. A change creates a new version, to which clients are moved.

#![forbid(unsafe_code)]

pub mod channel_pattern;
pub mod check;
pub mod command_rules;
pub mod commands;
mod databases;
pub mod denial;
pub mod file;
mod key_pattern;
pub mod key_scope;
pub mod log;
pub mod other_servers;
pub mod password;
pub mod published;
pub mod rule;
pub mod selector;
pub mod shared;
pub mod start;
pub mod user;
pub mod users;

#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
