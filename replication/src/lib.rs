//! Primary and replica as state machines. See README.md.

#![forbid(unsafe_code)]

pub mod arguments;
pub mod backlog;
pub mod excerpt;
pub mod failover;
pub mod history;
pub mod id;
pub mod lifecycle;
pub mod members;
pub mod offset;
pub mod position;
pub mod primary;
pub mod replica;
pub mod trail;
pub mod version;

pub use backlog::Backlog;
pub use failover::Failover;
pub use history::{History, Resync};
pub use id::ReplicationId;
pub use offset::ReplicationOffset;
pub use primary::Primary;
pub use version::DataVersion;
