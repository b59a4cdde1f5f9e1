//! TLS on a connection. Its owner sends and receives plain bytes, and gets the same events as without.
//!
//! ```text
//!   send ──> plain outbox ── seal a piece ──> the connection's outbox ──> kernel
//!   Received <── open <── receive buffer <── kernel
//! ```
//!
//! The next piece is sealed when the kernel has taken the last one. So a long reply neither stalls the core nor takes its memory
//! twice, and output limits count plain bytes. No buffer is kept for later, as it would count for `maxmemory`.
//!
//! Invariant: while an established session has bytes to send, the connection has a send in progress.

use std::os::fd::OwnedFd;

use rustix::io::Errno;
use rustix::net::SendFlags;

use super::direct::read;
use super::outbox::{Outbox, Parcel, Progress};
use super::socket::room_to_send;
use super::turn::Listener;
use super::{CloseReason, ConnId, NetEvent, NetOps};
use crate::tls::{RECORD, Session};

/// Largest number of plain bytes that are sealed at once.
const PIECE: usize = 256 << 10;

/// Length in bytes from which sealed records are sent at once, while they are in the processor's cache. All connections then
/// reuse the same memory, which repays the system call.
const SENT_AT_ONCE: usize = 32 << 10;
const WITHOUT_WAIT: SendFlags = SendFlags::NOSIGNAL.union(SendFlags::DONTWAIT);

/// The TLS state of a connection.
pub(super) struct Encryption {
    pub(super) session: Box<Session>,
    /// The buffers of the owner.
    pub(super) plain: Outbox,
    /// Number of their bytes that the send in progress contains.
    sealed: usize,
}

impl Encryption {
    pub(super) fn new(session: Box<Session>) -> Box<Self> {
        Box::new(Encryption {
            session,
            plain: Outbox::default(),
            sealed: 0,
        })
    }

    /// True if there is more to send than the send in progress contains.
    pub(super) fn has_unsealed(&self) -> bool {
        self.session.has_output()
            || self.plain.unsent() > self.sealed && self.session.is_established()
    }

    fn seal(&mut self, socket: &OwnedFd) -> Result<Vec<u8>, rustls::Error> {
        if self.session.is_established() {
            self.sealed = self.plain.span_len().min(PIECE);
        }
        // No limit counts sealed bytes, so a peer that does not read must leave few of them.
        if self.sealed > RECORD
            && let Some(room) = room_to_send(socket)
        {
            self.sealed = self.sealed.min(room.max(RECORD));
        }
        let mut wire = Vec::with_capacity(Session::sealed_len(self.sealed));
        self.session.seal(&[], &mut wire)?;
        self.plain
            .read(self.sealed, |piece| self.session.seal(piece, &mut wire))?;
        Ok(wire)
    }

    /// A [direct read](super::direct). Records are longer than their content, so `most` bytes of
    /// them never exceed the room in `into`.
    pub(super) fn read_directly(
        &mut self,
        socket: &OwnedFd,
        into: &mut Vec<u8>,
        most: usize,
    ) -> Result<usize, Errno> {
        let most = most.min(into.spare_capacity_mut().len()).min(PIECE);
        let wire = &mut Vec::with_capacity(most);
        wire.extend(self.session.take_incomplete());
        let len = match most.saturating_sub(wire.len()) {
            0 => Ok(0),
            room => read(socket, wire, room),
        };
        let opened = self.session.open(wire, into);
        opened.or(Err(Errno::PROTO)).and(len)
    }

    /// Sends close_notify, or the alert of a failure, if the socket takes it at once. The close must not wait for a peer.
    pub(super) fn send_last_records(&mut self, socket: &OwnedFd) {
        let _ = rustix::net::send(socket, &self.session.close(), WITHOUT_WAIT);
    }
}

impl NetOps {
    /// The reason why TLS has failed on a connection. It is kept until the callback of `Closed` returns.
    pub fn tls_failure(&self, conn: ConnId) -> Option<&rustls::Error> {
        self.conns.get(conn)?.tls.as_ref()?.session.failure()
    }

    /// Seals and sends the next piece, unless a send is in progress.
    #[inline(never)]
    pub(super) fn send_sealed(&mut self, conn: ConnId) {
        let Some(connection) = self.conns.get_mut(conn) else {
            return;
        };
        if let Some(tls) = &mut connection.tls
            && !connection.outbox.is_in_flight()
            && tls.has_unsealed()
        {
            let Ok(mut wire) = tls.seal(&connection.fd) else {
                return self.depart(conn, CloseReason::Broken(libc::EPROTO));
            };
            if wire.len() >= SENT_AT_ONCE
                && let Ok(sent) = rustix::net::send(&connection.fd, &wire, WITHOUT_WAIT)
            {
                // The send of the rest causes the events, even if it is empty.
                wire = wire[sent..].to_vec();
                self.traffic.sent += sent as u64;
            }
            connection.outbox.push(Parcel::Buffer(wire));
            self.submit_prompt_send(conn);
        }
        self.hurry_if_awaited(conn);
    }

    /// Continues after the kernel has taken all sealed bytes.
    #[inline(never)]
    pub(super) fn sealed_sent(&mut self, conn: ConnId, on: &mut Listener<'_>) {
        let Some(tls) = self.encryption(conn) else {
            return;
        };
        let event = match tls.plain.advance(std::mem::take(&mut tls.sealed)) {
            Some(Progress::Done { buf, written }) => {
                tls.plain.launch();
                Some(NetEvent::Sent { conn, buf, written })
            }
            _ => tls
                .session
                .is_established()
                .then_some(NetEvent::Progressed { conn }),
        };
        self.send_sealed(conn);
        if let Some(event) = event {
            on(self, event);
        }
    }

    /// Decrypts received bytes, and reports the result.
    #[inline(never)]
    pub(super) fn open_received(
        &mut self,
        conn: ConnId,
        received: &mut [u8],
        on: &mut Listener<'_>,
    ) {
        let Some(Encryption { session, .. }) = self.encryption(conn) else {
            return;
        };
        if session.has_peer_closed() {
            return;
        }
        let plain = &mut Vec::new();
        let was_established = session.is_established();
        if session.open(received, plain).is_err() {
            return self.depart(conn, CloseReason::Broken(libc::EPROTO));
        }
        let is_new = !was_established && session.is_established();
        let is_open = |ops: &Self| ops.conns.get(conn).is_some_and(|it| it.is_open());
        if is_new {
            self.send_sealed(conn);
            on(self, NetEvent::Connected { conn });
        }
        if !plain.is_empty() && is_open(self) {
            on(self, NetEvent::Received { conn, bytes: plain });
        }
        // The owner may have read further records meanwhile.
        let connection = self.conns.get(conn).filter(|it| it.is_open());
        let Some(Encryption { session, .. }) = connection.and_then(|it| it.tls.as_deref()) else {
            return;
        };
        let has_ended = session.has_peer_closed();
        if session.has_output() {
            self.send_sealed(conn);
        }
        if has_ended {
            on(self, NetEvent::Ended { conn });
        }
    }

    fn encryption(&mut self, conn: ConnId) -> Option<&mut Encryption> {
        self.conns.get_mut(conn)?.tls.as_deref_mut()
    }
}
