//! Configuration parameters. One table ([`topic`]) defines them for files, flags, CONFIG GET, SET and REWRITE, and `--help`.
//!
//! ```text
//! file, stdin, flags --> directives --> [load] --> Settings --(Arc)--> cores
//!                                                   |    ^
//!                              CONFIG GET [query] <-+    +-- CONFIG SET [change]
//!                              CONFIG REWRITE [rewrite]
//! ```
//! Invariant: [`Settings`] only holds values that the table accepts; all changes go through it.
//! Only [`load`], [`rewrite`], [`replace`] and [`resources`] read or write files.
//!
//! This crate knows no cores, clients or sockets. The server distributes new
//! settings and applies them.

#![forbid(unsafe_code)]

pub mod catalogue;
pub mod change;
pub mod command_line;
pub mod commands;
pub mod directive;
#[cfg(test)]
mod effects;
pub mod elsewhere;
#[cfg(test)]
mod example;
pub mod help;
pub mod identity;
pub mod load;
pub mod memory_size;
mod migration;
pub mod other_servers;
pub mod parameter;
pub mod query;
pub mod redis_file;
pub mod replace;
pub mod resources;
pub mod rewrite;
mod settings;
mod toml_file;
mod toml_rewrite;
mod toml_value;
pub mod topic;
pub mod value;

pub use settings::Settings;
