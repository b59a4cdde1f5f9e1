//! State of publish and subscribe for one client.

use super::Kind;
use super::subscriptions::Subscribed;

/// Subscriptions of a client, and the messages in its output.
#[derive(Debug, Default)]
pub(crate) struct ClientPubsub {
    /// Subscriptions, if there are any.
    pub(super) subscribed: Option<Box<Subscribed>>,
    /// Number of bytes in the client's output that are messages.
    pub(super) messages: usize,
    /// True if these messages are delayed, to be sent together with later ones.
    pub(super) is_delayed: bool,
}

impl ClientPubsub {
    /// True if the client has subscriptions of any kind.
    #[inline]
    pub(crate) fn is_subscribed(&self) -> bool {
        self.subscribed.is_some()
    }

    /// Number of subscriptions of this kind.
    pub(crate) fn len(&self, kind: Kind) -> usize {
        self.subscribed.as_ref().map_or(0, |own| own.len(kind))
    }

    /// Channels or patterns of this kind.
    pub(crate) fn list(&self, kind: Kind) -> Vec<Box<[u8]>> {
        let subscribed = self.subscribed.as_ref();
        subscribed.map_or_else(Vec::new, |own| own.list(kind))
    }

    /// Number of subscriptions that a confirmation reports.
    pub(crate) fn confirmed_count(&self, kind: Kind) -> usize {
        let subscribed = self.subscribed.as_ref();
        subscribed.map_or(0, |own| own.confirmed_count(kind))
    }

    /// Notes that the client's output is being sent. Returns true if it contains messages.
    #[inline]
    pub(crate) fn note_sent(&mut self) -> bool {
        std::mem::take(&mut self.messages) > 0
    }

    /// Ends the delay of messages.
    pub(crate) fn end_delay(&mut self) {
        self.is_delayed = false;
    }

    /// Memory use in bytes.
    #[inline]
    pub(crate) fn memory(&self) -> usize {
        self.subscribed.as_ref().map_or(0, |own| own.memory())
    }
}
