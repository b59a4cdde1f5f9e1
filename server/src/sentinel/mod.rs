//! Sentinel mode: runs the state machine [`sentinel_protocol`] on a server without data.
//!
//! ```text
//!   clients ─ SENTINEL, PUBLISH ─┐                      ┌─> replies, messages of channels
//!   peers ─── replies, hellos ───┼─> events ─> machine ─┼─> connections, commands
//!   threads ─ saved, resolved, ──┘                      └─> threads: state file, names, scripts
//!             ended scripts
//! ```
//!
//! The process has one core, which clients use for connections, channels and users like those of a server. Its shard stays
//! empty: the command table has no commands for data.
//!
//! Invariant: a Sentinel never reads, writes or removes snapshots and append-only files. It may share its folder with a server.

pub(crate) mod core_state;

use crate::core::modules::Module;

/// Runs the state machine, in Sentinel mode.
pub(crate) const MODULE: Module = Module {
    before_clients: core_state::run_sentinel,
    has_work: |core| {
        core.sentinel
            .as_ref()
            .is_some_and(|it| it.runner.has_work())
    },
    deadline: |core| core.sentinel.as_ref().map(|it| it.runner.next_wake()),
    ..Module::IDLE
};
