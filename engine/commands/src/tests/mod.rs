//! Tests of the engine that need real commands, and tests of all families together.

#[path = "../../../data/src/cases.rs"]
mod cases;
mod changes;
mod expiry;
mod garbage;
mod heads;
mod memory;
mod moved_values;
mod own_expiries;
mod scans;
mod snapshot;
mod table;
mod tracking;
mod undo;
