//! State of publish and subscribe for one client.

use super::Kind;
use super::subscriptions::Subscribed;
use engine::resp::reply::Protocol;
use std::collections::VecDeque;

/// Subscriptions of a client, and the messages in its output.
#[derive(Debug, Default)]
pub(crate) struct ClientPubsub {
    /// Subscriptions, if there are any.
    pub(super) subscribed: Option<Box<Subscribed>>,
    /// Number of bytes in the client's output that are messages. Only small numbers have to be exact.
    pub(super) messages: u32,
    /// True if these messages are delayed, to be sent together with later ones.
    pub(super) is_delayed: bool,
    /// The fences in the client's pipeline, if there are any.
    fences: Option<Box<Fences>>,
}

/// An empty place in a client's pipeline. The replies behind it wait until the client has the messages before their commands.
#[derive(Clone, Copy, Debug)]
pub(super) struct Fence {
    pub(super) place: u32,
    /// The protocol of these messages. HELLO or RESET may be behind the fence.
    pub(super) protocol: Protocol,
}

#[derive(Debug, Default)]
struct Fences {
    closed: VecDeque<Fence>,
    /// True if one of them belongs to a change of the subscriptions.
    has_change: bool,
}

impl ClientPubsub {
    /// True if the client has subscriptions of any kind.
    #[inline]
    pub(crate) fn is_subscribed(&self) -> bool {
        self.subscribed.is_some()
    }

    /// The state for the client's stand-in, which takes over the unsent messages.
    pub(crate) fn stand_in(&mut self) -> ClientPubsub {
        debug_assert!(self.fences.is_none(), "the client's fences are open");
        self.messages = 0;
        self.is_delayed = false;
        ClientPubsub {
            subscribed: self.subscribed.clone(),
            ..ClientPubsub::default()
        }
    }

    /// Number of subscriptions of this kind.
    pub(crate) fn len(&self, kind: Kind) -> usize {
        self.subscribed.as_ref().map_or(0, |own| own.len(kind))
    }

    /// Channels or patterns of this kind.
    pub(crate) fn list(&self, kind: Kind) -> Vec<super::directory::Name> {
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

    pub(super) fn add_fence(&mut self, fence: Fence) {
        self.fences.get_or_insert_default().closed.push_back(fence);
    }

    pub(super) fn first_fence(&self) -> Option<Fence> {
        self.fences.as_ref()?.closed.front().copied()
    }

    pub(super) fn take_fence(&mut self) -> Option<Fence> {
        let first = self.fences.as_mut()?.closed.pop_front();
        self.fences.take_if(|fences| fences.closed.is_empty());
        first
    }

    /// Notes that the last fence belongs to a change of the subscriptions.
    pub(super) fn note_change(&mut self) {
        self.fences.get_or_insert_default().has_change = true;
    }

    /// True if the client's core has yet to reach the position at which its subscriptions change.
    pub(super) fn is_changing(&self) -> bool {
        self.fences.as_ref().is_some_and(|fences| fences.has_change)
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
