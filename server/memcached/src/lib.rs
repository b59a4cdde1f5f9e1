//! The text, meta and binary commands of memcached, on the keys of database 0.
//!
//! A [`Codec`] translates a client's requests into RESP commands, and their replies back. The
//! commands of [`FAMILY`] run the requests on a shard.
//!
//! This crate knows no cores, users, sockets or clocks. The server accepts the clients, and runs
//! the codec's other commands, such as AUTH, INFO and MC.FLUSH.

#![forbid(unsafe_code)]

mod binary;
mod codec;
mod commands;
#[cfg(test)]
mod fuzz;
mod item;
mod operations;
mod request;
mod stats;
mod text;

pub use codec::Codec;
pub use commands::{FAMILY, FLUSH_PASSES, FlushPass, flush_time, is_plain_set};

/// The version of memcached whose protocol this is. Clients choose features by it.
const VERSION: &str = "1.6.18";
