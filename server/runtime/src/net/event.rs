//! Events of sockets, as reported to their owner.

use super::{ConnId, ListenerId, PeerAddr};
use std::os::fd::OwnedFd;

/// An event. Events of a connection come in order: first `Accepted` or `Connected`, last `Closed`, the others between them.
#[derive(Debug)]
pub enum NetEvent<'a> {
    /// A listener has accepted a connection, which already receives.
    Accepted {
        /// Listener that accepted it.
        listener: ListenerId,
        /// ID of the connection.
        conn: ConnId,
        /// Address of the client.
        peer: PeerAddr,
        /// Local address.
        local: PeerAddr,
    },
    /// A listener of the kind `Offering` has accepted a connection. The owner may adopt it, here or on another thread.
    Offered {
        /// The socket.
        socket: OwnedFd,
    },
    /// A connection passed to `adopt_connecting` is established. With TLS: the handshake is over, on either side.
    Connected {
        /// ID of the connection.
        conn: ConnId,
    },
    /// Bytes have arrived. They are valid only during the callback.
    Received {
        /// Connection that received them.
        conn: ConnId,
        /// At least one byte, at most one receive buffer and one TLS record.
        bytes: &'a [u8],
    },
    /// The peer will send no more: it has closed the connection or its sending side, or has reset an incoming connection. Queued
    /// buffers are still being sent, and more may be queued. The connection stays open until the owner closes it, usually with
    /// `close_after_send`.
    Ended {
        /// Connection that ended.
        conn: ConnId,
    },
    /// The kernel has taken a part of a buffer passed to `send`, and waits until the peer can receive the rest.
    Progressed {
        /// Connection with progress.
        conn: ConnId,
    },
    /// A buffer passed to `send` was sent completely, or was dropped because the peer of an incoming connection is gone.
    Sent {
        /// Connection that sent it.
        conn: ConnId,
        /// The buffer, cleared for reuse; its capacity is kept.
        buf: Vec<u8>,
        /// Number of bytes it held.
        written: usize,
    },
    /// A read of a file has ended; `finished_reads` has its result.
    FileRead,
    /// The connection is closed. Reported exactly once for each connection that is not detached, even if this side closed it.
    Closed {
        /// Its ID. No other connection gets its index before the callback has returned.
        conn: ConnId,
        /// Reason for the end.
        reason: CloseReason,
    },
}

/// Reason why a connection was closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CloseReason {
    /// `close` was called.
    Asked,
    /// `close_after_send` was called and everything was sent.
    Finished,
    /// The peer or the network refused or broke an outgoing or finishing connection; with the error number (`ECONNREFUSED`,
    /// `ECONNRESET`, `EPIPE`, `ETIMEDOUT` ..). With `EPROTO`, which any connection may get, `tls_failure` has the reason.
    Broken(i32),
}
