//! Replication on the running server: drives the state machines of the crate `replication` with sockets, files and timers.
//!
//! ```text
//!   log, merged by core 0 ── feed ──> backlog ──> each core sends its replicas the next bytes ──> sockets
//!   heartbeats of core 0  ──┘
//! ```

pub(crate) mod client_state;
pub(crate) mod core_state;
pub mod failover;
pub mod members;
pub(crate) mod named_primary;
pub mod pause_writes;
pub mod position;
pub mod primary;
pub(crate) mod refusals;
pub mod replica;
pub mod restart;
pub mod state;
