//! All that runs on a core: its tick, its clients, and a module for each feature. See README.md.

pub mod aof;
pub mod balance;
pub mod cluster;
pub mod commands;
mod compression;
pub mod core;
pub mod cores;
pub mod driver;
mod forwarding;
pub mod http;
pub mod info;
pub mod listeners;
pub mod log;
mod memcached;
mod migration;
pub mod monitoring;
mod peers;
pub mod pubsub;
pub mod replication;
pub mod scripting;
mod search;
pub mod sentinel;
pub mod sessions;
pub mod snapshot;
pub mod tier;
mod tls;
pub mod tracking;
