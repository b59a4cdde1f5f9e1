//! Data that outlives the process: snapshots, the append-only file and backups. See README.md.

pub mod aof;
pub mod backup;
pub mod check;
pub mod commands;
pub mod disk;
pub mod log;
pub mod moment;
pub mod rdb;
pub mod snapshot;
pub mod tier;
