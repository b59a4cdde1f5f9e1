//! The binary `darter`: cores, sockets, sessions, configuration. See README.md.

pub mod aof;
pub mod cluster;
pub mod commands;
pub mod core;
pub mod driver;
mod forwarding;
mod http;
pub mod identity;
pub mod info;
pub mod launch;
pub mod listeners;
pub mod log;
mod memcached;
mod migration;
pub mod monitoring;
mod peers;
pub mod pubsub;
pub mod replication;
pub mod scripting;
pub mod sentinel;
pub mod serve;
pub mod sessions;
pub mod snapshot;
pub mod tier;
mod tls;
pub mod tools;
pub mod tracking;
