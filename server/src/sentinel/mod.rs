//! Sentinel mode: runs the state machine [`cluster::sentinel`] on a server without data.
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

mod child;
pub(crate) mod core_state;
mod mailbox;
mod orphans;
mod overlay;
mod scripts;
mod start;
mod state_file;
mod state_place;

use crate::core::modules::Module;

pub use child::ChildSentinel;
pub(crate) use child::end_with_parent;
pub(crate) use orphans::reap_orphans;
pub use start::Prepared;
pub(crate) use start::{core_settings, prepare};

/// Runs the state machine, in Sentinel mode.
pub(crate) const MODULE: Module = Module {
    before_clients: core_state::run_sentinel,
    has_work: |core| core.sentinel.as_ref().is_some_and(|it| it.has_work()),
    deadline: |core| core.sentinel.as_ref().map(|it| it.next_wake()),
    ..Module::IDLE
};
