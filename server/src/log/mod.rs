//! The log: the writes of all cores in their global order. The append-only file and the replicas read it.
//!
//! ```text
//!   each core, after a tick ── its shard's writes ──> core 0 merges them ──┬──> writer thread of the append-only file
//!                                                                          └──> replication backlog
//! ```

pub mod copy_waits;
pub(crate) mod core_state;
pub mod excerpt;
pub mod feed;
pub(crate) mod gates;
pub mod held_output;
pub(crate) mod horizon;
pub(crate) mod journaling;
pub mod pressure;
pub mod progress;
pub mod recorded;
pub mod replay;
pub mod shipping;
