//! Parsers for the arguments of commands about replication.

pub mod failover;
pub mod replconf;
