//! Simulations of the protocols between servers, with random schedules and faults. They need only processor time, and a seed
//! repeats a run.
//!
//! They run the state machines of `cluster`, `sentinel_protocol` and `replication::members`, and know nothing of the server. So they
//! are compiled once, with optimization, and no test of the server waits for them.

pub mod cluster;
pub mod forwarding;
pub mod members;
mod network;
mod runs;
#[path = "../../src/seeds.rs"]
pub mod seeds;
pub mod sentinel;
