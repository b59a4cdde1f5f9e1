//! Entries of one stream that XREADGROUP returns to a consumer.
//!
//! The stream's shard collects them. The core that runs the command decides on the reply and sends them back, and the
//! stream's shard then records the delivery.

use super::id::StreamId;

/// Reason for returning entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// The entries have not been delivered to any consumer of the group yet.
    New,
    /// The entries are already pending for the consumer, which reads them again.
    Again,
}

/// Entries of one stream for a consumer.
#[derive(Debug)]
pub struct Delivery {
    kind: Kind,
    ids: Vec<StreamId>,
    /// Idle entries that the consumer takes over before it gets the others.
    pub claimed: Vec<StreamId>,
    reply: Vec<u8>,
}

impl Delivery {
    /// `reply` is the stream's part of the client's reply, encoded in the client's protocol. It is empty if the reply
    /// omits the stream.
    pub fn new(kind: Kind, ids: Vec<StreamId>, reply: Vec<u8>) -> Delivery {
        Delivery {
            kind,
            ids,
            claimed: Vec::new(),
            reply,
        }
    }

    /// Reason for returning the entries.
    pub fn kind(&self) -> Kind {
        self.kind
    }

    /// Ids of the entries.
    pub fn ids(&self) -> &[StreamId] {
        &self.ids
    }

    /// Returns the stream's part of the reply, or None if the reply omits the stream.
    pub fn reply(&self) -> Option<&[u8]> {
        (!self.reply.is_empty()).then_some(&self.reply)
    }
}
