//! Outputs of the [`Forwarder`](super::Forwarder).

use std::ops::Range;
use std::sync::Arc;

use super::{Address, ClientId, Coverage, LinkId, Node};

/// Work for the caller, to be done in order.
#[derive(Debug)]
pub enum Action {
    /// Connect to a server. Answered with `Connected` or `Closed`.
    Open(LinkId, Node),
    /// Send requests.
    Send {
        /// An established link.
        link: LinkId,
        /// The requests.
        bytes: Vec<u8>,
        /// True if the link is busy enough to be worth an [`Event::Buffer`](super::Event::Buffer).
        wants_buffer: bool,
    },
    /// End a link, unless it has ended.
    Close(LinkId),
    /// As `Close`, but requests that are still on their way must not arrive: they would follow later ones.
    Abort(LinkId),
    /// Put a reply at this place of the client's pipeline. Its [`Load`](super::Load) has changed.
    Reply(ClientId, u32, Frame),
    /// Pass a message, which is in RESP2, to these subscribers.
    Message(Vec<ClientId>, Frame),
    /// Pass on an owner's invalidation, which is in RESP3. Without one, invalidate all keys.
    Invalidate(ClientId, Option<Frame>),
    /// The answer to [`Event::Confirm`](super::Event::Confirm), with its place.
    Confirmed(ClientId, u32),
    /// Try the client's held command again, if it has one. Its [`Load`](super::Load) may have
    /// changed.
    Resume(ClientId),
    /// Close a client at once. The machine has forgotten it.
    Disconnect(ClientId),
    /// Send this error to a client that would miss messages, and close it.
    Dismiss(ClientId, String),
    /// Answer with `Covered` once this core's reads see all that the replica has applied by now.
    Cover(Coverage),
    /// Ask each of these servers but the last for its primary. Answered with `WayChecked`.
    CheckWay(Vec<Arc<Address>>),
    /// Add one to a counter.
    Count(Counter),
    /// Log the reason why a link to a server could not be opened.
    LogFailure(Node, String),
    /// Log the reason why subscribers may miss the messages of a server.
    LogLostFeed(Node, String),
}

/// A counter of INFO.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Counter {
    /// Further attempts of jobs.
    Retries,
    /// Jobs that have reached `plain-timeout`.
    Timeouts,
    /// Writes whose reply is lost.
    Uncertain,
}

/// An encoded reply or message.
#[derive(Debug)]
pub enum Frame {
    /// A part of the bytes of the event that has caused the action.
    Received(Range<usize>),
    /// One that has come in pieces. Its buffer may be much larger, and should not be kept.
    Joined(Vec<u8>),
    /// One that the machine has written.
    Made(Vec<u8>),
}

impl Frame {
    /// The frame's bytes. `received` are those of the event.
    #[inline]
    pub fn bytes<'a>(&'a self, received: &'a [u8]) -> &'a [u8] {
        match self {
            Frame::Received(range) => &received[range.clone()],
            Frame::Joined(bytes) | Frame::Made(bytes) => bytes,
        }
    }
}
