//! The parts of a Sentinel that need no core: its start, its state file, the scripts of operators, and its run as a server's child.
//!
//! [`prepare`] reads the configuration, and a [`Runner`] drives the state machine [`sentinel_protocol`] on the Sentinel's core.
//! Saves, scripts and host names take a worker each. [`ChildSentinel`] and [`reap_orphans`] have a thread each.
//!
//! This crate knows no links, clients or channels: the core carries out the actions about them.

mod child;
mod edits;
mod orphans;
mod overlay;
mod runner;
mod scripts;
mod start;
mod state_file;
mod state_place;

pub use child::{ChildSentinel, end_with_parent};
pub use orphans::reap_orphans;
pub use runner::Runner;
pub use start::{Prepared, core_settings, prepare};
