//! The append-only file of a running server: start, loading, appending and rewriting.
//!
//! ```text
//!   log of all cores, merged by core 0 ──> writer thread ──> file
//!   each core <── log position below which writes are durable ── writer thread
//! ```
//!
//! While the file is off, the shards record no writes for it.

pub(crate) mod gates;
pub(crate) mod journal;
pub mod load;
pub mod orders;
pub(crate) mod rebase;
mod reload;
pub mod rewrite;
pub mod start;
pub mod state;
mod timed_disk;
mod writer;
