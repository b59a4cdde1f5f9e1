//! The data of an atomic move on its source: the writes that follow the snapshot, and the connection to the target.

mod link;
mod tail;

pub use link::Link;
pub use tail::Tail;
