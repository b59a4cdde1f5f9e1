//! Shared code of Darter's integration tests.

pub mod cluster;
pub mod command_table;
pub mod differential;
pub mod forwarding;
pub mod fuzz;
pub mod hand_driven;
pub mod instructions;
pub mod members;
pub mod memory_tier;
mod network;
pub mod real;
pub mod replication;
pub mod seeds;
pub mod sentinel;
mod simulated_server;
pub mod simulation;
pub mod transcript;
