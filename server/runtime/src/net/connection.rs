//! State of a connection, from its creation until the kernel has completed all its operations.

use super::CloseReason;
use super::Stream;
use super::direct::Receptions;
use super::encryption::Encryption;
use super::outbox::Outbox;
use super::receive::Receive;
use std::os::fd::OwnedFd;

pub(super) struct Connection {
    pub(super) fd: OwnedFd,
    pub(super) stage: Stage,
    /// True if this side has opened the connection.
    is_outgoing: bool,
    pub(super) receive: Receive,
    pub(super) receptions: Receptions,
    pub(super) outbox: Outbox,
    pub(super) tls: Option<Box<Encryption>>,
}

/// Stage in the life of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// Receives and sends.
    Open,
    /// Sends the queued buffers, then closes. Input is discarded.
    Finishing,
    /// Waits for the kernel to complete pending operations.
    Closing(CloseReason),
    /// No operation is pending. The slot stays reserved until the owner has been notified.
    Gone,
}

impl Stage {
    /// True if no further operation is allowed.
    pub(super) fn is_over(self) -> bool {
        matches!(self, Stage::Closing(_) | Stage::Gone)
    }
}

impl Connection {
    /// A connection whose receive operation is being submitted.
    pub(super) fn new(stream: Stream) -> Self {
        Connection {
            fd: stream.socket,
            tls: stream.session.map(Encryption::new),
            stage: Stage::Open,
            is_outgoing: false,
            receive: Receive::Armed,
            receptions: Receptions::default(),
            outbox: Outbox::default(),
        }
    }

    /// As [`Connection::new`], for a connection that is being established. The caller also submits its first send.
    pub(super) fn connecting(stream: Stream) -> Self {
        Connection {
            outbox: Outbox::connecting(),
            is_outgoing: true,
            ..Connection::new(stream)
        }
    }

    pub(super) fn into_stream(self) -> Stream {
        Stream {
            socket: self.fd,
            session: self.tls.map(|tls| tls.session),
        }
    }

    pub(super) fn is_open(&self) -> bool {
        self.stage == Stage::Open
    }

    /// True if an error of the socket only ends its input, and drops its output. The kernel keeps the bytes that arrived before
    /// a reset, and the peer counts on their effect.
    pub(super) fn outlasts_errors(&self) -> bool {
        self.is_open() && !self.is_outgoing
    }

    /// Number of the owner's bytes that the kernel has not accepted yet.
    pub(super) fn unsent(&self) -> usize {
        self.tls
            .as_ref()
            .map_or(&self.outbox, |tls| &tls.plain)
            .unsent()
    }

    /// True if something waits for the current send to complete: queued buffers, an owner that receives no more until it is
    /// notified, or the close.
    pub(super) fn awaits_send(&self) -> bool {
        self.outbox.is_in_flight()
            && (self.outbox.is_any_waiting()
                || self.receive != Receive::Armed
                || !self.is_open()
                || self.tls.as_ref().is_some_and(|tls| tls.has_unsealed()))
    }

    /// Reason for the end, once the connection is closing and no operation is pending.
    pub(super) fn departure(&self) -> Option<CloseReason> {
        match self.stage {
            Stage::Closing(reason)
                if !self.receive.is_with_kernel() && !self.outbox.is_in_flight() =>
            {
                Some(reason)
            }
            _ => None,
        }
    }
}
