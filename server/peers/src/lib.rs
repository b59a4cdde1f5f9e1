//! Every connection that a server opens to the client port of another server or Sentinel.
//!
//! | Module | Holds | Runs on |
//! |---|---|---|
//! | [`links`] | the stages of the links of a replica, a Sentinel and `plain-port` | a core, and never blocks |
//! | [`link_login`] | the credentials of a link of `plain-port`, and their check at the other end | a core |
//! | [`blocking`], [`login`], [`resolve`] | a blocking connection, its login, and the addresses of a name | threads that may wait |
//! | [`chain`] | questions of `plain-port` to the replicas above this one | a worker |
//! | [`migrate`] | the client for the target of MIGRATE | a worker |
//! | [`named_primary`] | questions to Sentinels about the role | the main thread or a worker, and a thread for each Sentinel |
//! | [`successor`] | the request for a failover before a shutdown | a worker |
//!
//! This crate knows no cores, clients or data.

#![forbid(unsafe_code)]

pub mod blocking;
pub mod chain;
mod encrypted;
pub mod link_login;
pub mod links;
pub mod login;
pub mod migrate;
pub mod named_primary;
pub mod resolve;
pub mod successor;
