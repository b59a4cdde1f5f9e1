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

pub use child::ChildSentinel;
pub(crate) use child::end_with_parent;
pub(crate) use orphans::reap_orphans;
pub use start::Prepared;
pub(crate) use start::{core_settings, prepare};
