//! Real servers and Sentinels on simulated hosts, under the faults that a seed draws. `README.md` in this directory has the rules
//! that the runs are checked against.
//!
//! - `plan`: what a seed draws. `events`: the kinds of faults and of an operator's commands, which `draw` chooses.
//! - `world`: carries out a plan on the `nodes`, which `boot` as the binary does.
//! - `clients` write the `history`, and the `checks` read only that.
//! - `story`: the events and the servers' logs as text.
//! - [`runner`]: runs seeds in processes of their own, and reduces a failing one.

mod boot;
mod checks;
mod clients;
mod draw;
mod events;
mod history;
mod nodes;
mod plan;
pub mod runner;
mod story;
mod violation;
mod world;

pub use violation::{Rule, Violation};
