//! Properties of key names: their hash slots, the shards of slots, and glob patterns.

pub mod glob;
pub mod node_slots;
pub mod partition;
pub mod placement;
pub mod slot;
