//! Snapshot files. [`crate::rdb::format`] describes their encoding.
//!
//! ```text
//! file    "REDIS0010" | aux .. | functions .. | databases' sizes .. | chunk .. | EOF | CRC64
//! chunk   SELECT_DB | shared names? | entry ..   of one database of one shard
//! entry   expiry? | idle time or frequency? | type | key | value
//! ```
//!
//! Each shard encodes its own entries. Every chunk begins with the selection of its database, so the chunks of different shards
//! can follow each other in any order.

pub mod batch;
pub mod chunk;
pub mod commands;
pub mod conversion;
pub mod file;
pub mod header;
mod input;
mod load_fault;
pub mod merge;
pub mod reader;
pub mod sequence;
pub mod shared_names;
pub mod stream;
pub mod valkey_api;

pub use input::unpacked;
pub use load_fault::LoadFault;
