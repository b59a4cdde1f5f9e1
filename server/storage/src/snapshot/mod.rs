//! Snapshots: the threads that write and load them, and the choice of the data that a start loads.

pub mod graphs;
pub mod job;
mod leftovers;
pub mod load;
pub mod loading;
mod long_values;
pub mod recovery;
pub mod saves;
pub mod snapshot_memory;
pub mod transfer;
pub mod writer;
