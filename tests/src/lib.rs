//! Shared code of Darter's integration tests.

pub mod command_table;
pub mod differential;
pub mod fuzz;
pub mod hand_driven;
pub mod instructions;
pub mod memory_tier;
pub mod real;
pub mod sample_calls;
pub mod seeds;
pub mod simulated_server;
pub mod simulation;
pub mod transcript;
