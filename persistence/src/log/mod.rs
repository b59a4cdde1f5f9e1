//! The log: merges the writes of all shards into one sequence of commands.

pub mod keeper;
mod merge;
mod run;

pub use keeper::{Batch, Keeper, Partial, Shipment};
pub(crate) use merge::encode_select;
