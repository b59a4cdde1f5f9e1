//! The log: the writes of all cores in their global order. The append-only file and the replicas read it.
//!
//! ```text
//!   each core, after a tick ── its shard's writes ──> core 0 merges them ──┬──> writer thread of the append-only file
//!                                                                          └──> replication backlog
//! ```

pub mod copy_waits;
pub(crate) mod core_state;

pub(crate) mod gates;
pub mod held_output;
pub(crate) mod journaling;
pub mod replay;
pub mod shipping;
mod unlogged;

use crate::core::modules::Module;

/// Releases clients that wait for the disk, and replays a file that is being loaded.
pub(crate) const MODULE: Module = Module {
    before_clients: |core| {
        core.log.end_disk_waits(&mut core.context);
        copy_waits::follow_file(core);
    },
    after_clients: replay::replay_some,
    deadline: |core| core.log.next_shipment(&core.context),
    is_needed: |core| core.log.held.has_output(),
    ..Module::IDLE
};
