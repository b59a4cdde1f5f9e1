//! Simulations of protocols, with random schedules and faults. They need only processor time, and a seed repeats a run.

mod acknowledged;
mod cluster;
mod forwarding;
mod members;
mod moves;
mod order;
mod replication;
mod sentinel;
mod whole_server;
