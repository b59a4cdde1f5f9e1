//! Keyspace of a shard: hash tables of keys that grow and shrink in small steps.
//!
//! A database is an array of slots. The table of a slot is a segment (a hash table of at most about 500 entries) or a
//! directory of segments. A segment is an array of buckets, each one cache line long. A bucket points to entries, each
//! in a block of its own: from the global allocator, or from the [`slabs`] of the database.

mod chunk;
pub mod cold;
pub mod database;
mod db_index;
pub mod entry;
mod expiry_wheel;
mod field_wheel;
pub mod key;
mod large_keys;
pub mod long_entries;
#[cfg(test)]
mod model;
pub mod protection;
pub mod retired;
pub mod sizes;
pub mod slabs;
pub mod walk;
mod wheels;
mod window;

pub use database::Database;
pub use db_index::DbIndex;
pub use entry::{Detached, Entry, EntryMut};
pub use key::{HashSeed, Key};
pub use retired::Retired;
