//! Access control lists: users and their permissions.
//!
//! ```text
//! Users --- User "default" --- Passwords
//!   |                     +--- Selector: CommandRules, Keys (KeyPattern ..), Channels
//!   |                     +--- Selector (..)
//!   +------ User ..
//! ```
//! Everything here is data without sockets: [`check::may_run`] checks if a user may run a command, [`log`] records denials,
//! [`mod@file`] and [`start`] load users. [`published`] distributes changes to all cores, and [`crate::sessions::users`] applies them
//! there.
//!
//! Invariant: a user object never changes. A change creates a new version, to which clients are moved.

pub mod channel_pattern;
pub mod check;
pub mod command_rules;
mod databases;
pub mod denial;
pub mod file;
pub mod key_pattern;
pub mod log;
pub mod password;
pub mod published;
pub mod rule;
pub mod selector;
pub mod start;
pub mod user;
pub mod users;

#[cfg(test)]
mod tests;
