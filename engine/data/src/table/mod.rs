//! Hash table that the keyspace and all large collections use.
//!
//! A [`Table`] is a segment (a hash table of at most about 500 items) or a directory of segments. A segment is an array
//! of buckets, each one cache line long. A bucket points to items, each in a block of memory of its own; a pointer costs
//! about 9 bytes. The table grows and shrinks one segment at a time, so no insert stalls. Items stay in the order of
//! their hashes, so a scan by cursor stays valid while the table grows or shrinks.
//!
//! To store a new kind of item, implement [`Item`](item::Item) for an owning thin pointer to one allocation that
//! contains the key. [`member::Member`] is the shortest example, `keyspace::entry` the longest. It requires:
//! - a type around `NonNull<u8>` that frees the allocation when dropped, and `into_cell` / `from_cell` to convert
//!   between it and the six bytes that a table stores ([`cell::Cell`]);
//! - `Ref`, a `Copy` view of the contents. A layout whose size follows from its contents ([`size_class::size_class`])
//!   does not need to store a capacity;
//! - `Mut`, a mutable view that can update the cell. If changed contents no longer fit the allocation, create a new
//!   item, put its cell in place of the old one, and drop the old item. If items never change, `Mut` is `Ref`;
//! - `Clone`, for copies of the table and for point-in-time readers (`past`).
//!
//! A table is created with the server's hash seed, which `Guard::seed` and `ShardContext::seed` return. It stores the
//! seed, so a value can move to any shard. An item's destructor runs only when the table drops the item or returns it
//! to the caller.

pub mod ahead;
pub(crate) mod bare_table;
pub mod cell;
mod directory;
pub mod hash;
pub mod item;
pub mod iter;
pub mod member;
#[cfg(test)]
mod model;
pub(crate) mod past;
mod seeded;
pub(crate) mod segment;
mod shape;
pub mod size_class;

pub use hash::HashSeed;
pub use seeded::Table;
