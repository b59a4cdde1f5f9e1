//! The append-only file: its start, its loader, and the thread that writes it.

pub mod journal;
pub mod load;
pub mod orders;
pub(crate) mod rebase;
pub(crate) mod repair;
pub mod start;
pub mod state;
pub(crate) mod succession;
mod timed_disk;
mod writer;
