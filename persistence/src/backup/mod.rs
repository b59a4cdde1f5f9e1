//! Backups: dated copies of a server's data.
//!
//! ```text
//!   2026-11-21T21-06-43Z/backup.toml              the inventory: files with lengths and checksums, and their origin
//!                        dump.rdb                 a snapshot, or if the server keeps a log:
//!                        appendonlydir/..         a base, increments and their manifest
//! ```
//!
//! A backup is also a data folder: a server that is started on a copy of it loads the data.
//!
//! Invariant: a folder with an inventory is complete. Its files are written to a temporary folder, synced and read back before
//! the folder gets its final name.

pub mod checksum;
pub mod claim;
pub mod draft;
pub mod inventory;
pub mod listing;
pub mod restoration;

/// Name of the inventory file.
pub const INVENTORY: &str = "backup.toml";

#[cfg(test)]
mod tests;
