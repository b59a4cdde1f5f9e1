//! The tests: each runs a simulation with many seeds, or checks that it detects faults.

mod acknowledged;
mod cluster;
mod forwarding;
mod members;
mod moves;
mod sentinel;
