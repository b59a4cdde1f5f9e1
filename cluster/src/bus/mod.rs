//! Messages between the nodes of a cluster, in Redis's format. All numbers are big-endian.
//!
//! ```text
//!   bytes of a link ──> Frames ──> Message { Header, Body }
//!                                             │        └─ PING, PONG, MEET: Gossip .. Extensions
//!                                             └─ 2256 bytes: sender, epochs, slots
//! ```

mod bytes;
mod extension;
mod frames;
mod gossip;
mod header;
mod kind;
mod link_id;
mod message;
mod note;

pub use extension::Extensions;
pub use frames::{Frames, StreamFault};
pub use gossip::Gossip;
pub use header::{Header, MessageFlags};
pub use kind::Kind;
pub use link_id::LinkId;
pub use message::{Body, Heartbeat, Message, MessageFault, Publication};
pub use note::{Note, Step};

#[cfg(test)]
mod tests;
