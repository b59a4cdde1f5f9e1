//! Direct reads: the owner receives a long run of bytes into memory of its own, without a copy out of the receive buffers.
//!
//! Usually the kernel fills receive buffers for as long as bytes arrive. A direct read would overtake these. So a connection with
//! long runs changes to single receptions of a few bytes: after each, the rest is still in the socket. It changes back when its
//! long runs have ended.
//!
//! Single receptions of whole buffers pace a peer that sends faster than the owner works. The usual
//! operation would take all that its socket holds, before the owner can pause it.

use std::os::fd::{AsFd, RawFd};

use rustix::io::Errno;
use rustix::net::RecvFlags;

use super::connection::Connection;
use super::kernel::Operation;
use super::receive::Receive;
use super::{CloseReason, ConnId, NetOps};

/// Length in bytes of a run that repays the additional system calls.
const LONG_RUN: usize = 16 << 10;
/// Largest number of bytes in a single reception.
const SINGLE_BYTES: u32 = 2 << 10;
/// The same with TLS, where the owner sees nothing before a whole record.
const SINGLE_RECORD: u32 = crate::tls::RECORD as u32;
/// Largest number of bytes in a paced reception.
const PACED_BYTES: u32 = 16 << 10;
/// Number of full buffers in a row that show a peer to send without pause. Ordinary pipelines are shorter.
const FLOOD: usize = 8;
/// Number of receptions with room to spare after which such a peer is no longer paced.
const PACED_AFTER_FLOOD: u8 = 4;
/// Number of full buffers for which floods are paced after a request of another peer.
const PACED_FOR_OTHERS: usize = 256;
/// Number of single receptions without a long run after which a connection changes back.
const SINGLES: u8 = 16;
/// Largest number of bytes in one direct read, so that other connections do not wait long.
const READ_MOST: usize = 1 << 20;

/// Kind of a connection's receive operations.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Receptions {
    /// Number of further operations that are single receptions.
    singles_left: u8,
    /// True if the last operation is a single reception.
    is_single: bool,
    /// Number of further operations that take at most one buffer.
    paced_left: u8,
    /// True if the peer has ever sent without pause.
    has_flooded: bool,
}

/// Tells from a core's receptions whether a peer sends without pause, and whether others suffer from it.
#[derive(Default)]
pub(super) struct Floods {
    /// Number of the last receptions that have all filled their buffers.
    full_in_a_row: usize,
    /// Number of further full buffers for which floods are paced. Pacing takes a third more CPU or even twice as much, so
    /// it needs a peer that gains from it.
    paced_left: usize,
}

impl Floods {
    #[inline]
    pub(super) fn count(&mut self, bytes: usize, peer: Receptions) {
        if bytes >= PACED_BYTES as usize {
            self.full_in_a_row += 1;
            self.paced_left = self.paced_left.saturating_sub(1);
        } else {
            self.full_in_a_row = 0;
            if !peer.has_flooded {
                self.paced_left = PACED_FOR_OTHERS;
            }
        }
    }
}

impl Receptions {
    /// Paces a connection whose socket may have filled during a pause. If the peer is still too
    /// fast, the owner pauses it again before these receptions end.
    pub(super) fn pace_after_pause(&mut self) {
        self.paced_left = u8::MAX;
    }

    /// Paces a connection that has found no buffer, so that all such connections get one next.
    pub(super) fn pace_after_shortage(&mut self) {
        self.paced_left = self.paced_left.max(2);
    }

    /// The next receive operation on `fd`.
    pub(super) fn next(&mut self, fd: RawFd, is_encrypted: bool) -> Operation {
        let most = match self.singles_left {
            0 => (self.paced_left > 0).then_some(PACED_BYTES),
            _ if is_encrypted => Some(SINGLE_RECORD),
            _ => Some(SINGLE_BYTES),
        };
        self.is_single = most.is_some();
        self.singles_left = self.singles_left.saturating_sub(1);
        self.paced_left = self.paced_left.saturating_sub(1);
        most.map_or(Operation::Receive(fd), |most| {
            Operation::ReceiveOnce(fd, most)
        })
    }
}

impl NetOps {
    /// True if the bytes of the current `Received` event have filled their buffer.
    #[inline]
    pub fn has_filled_buffer(&self) -> bool {
        self.floods.full_in_a_row > 0
    }

    /// For an event that [has filled its buffer](NetOps::has_filled_buffer): while the peer sends without pause beside
    /// others, each turn takes one buffer from it. Otherwise they would wait for a megabyte of its requests.
    pub fn pace_flood(&mut self, conn: ConnId) {
        let is_receiving = |it: &&mut Connection| it.is_open() && it.receive == Receive::Armed;
        let Some(Connection { receptions, .. }) = self.conns.get_mut(conn).filter(is_receiving)
        else {
            return;
        };
        let is_flood = self.floods.full_in_a_row >= FLOOD;
        receptions.has_flooded |= is_flood;
        if (is_flood || receptions.is_single) && self.floods.paced_left > 0 {
            receptions.paced_left = receptions.paced_left.max(PACED_AFTER_FLOOD);
            if !receptions.is_single {
                self.restart_receive(conn);
            }
        }
    }

    /// Ends the present receive operation, so that one of another kind can follow.
    fn restart_receive(&mut self, conn: ConnId) {
        self.pause_receive(conn);
        self.change_receive(conn, Receive::resume);
    }

    /// Appends at most `most` bytes that have arrived after those of the current `Received` event to `into`, within its capacity.
    /// Appends nothing outside such an event of `conn`, or if further bytes may be in receive buffers already. All other bytes
    /// arrive by later events.
    pub fn receive_into(&mut self, conn: ConnId, into: &mut Vec<u8>, most: usize) {
        let is_receiving = |it: &&mut Connection| it.is_open() && it.receive == Receive::Armed;
        let Some(connection) = self.conns.get_mut(conn).filter(is_receiving) else {
            return;
        };
        let must_change = most >= LONG_RUN && !connection.receptions.is_single;
        if most >= LONG_RUN {
            connection.receptions.singles_left = SINGLES;
        }
        if self.readable == Some(conn) {
            let result = match &mut connection.tls {
                None => read(connection.fd.as_fd(), into, most.min(READ_MOST)),
                Some(tls) => tls.read_directly(&connection.fd, into, most),
            };
            match result {
                Ok(read) => {
                    self.traffic.received += read as u64;
                    // The bytes that end the run have probably arrived, too.
                    self.in_haste |= read == most.min(READ_MOST) || connection.tls.is_some();
                }
                Err(Errno::AGAIN | Errno::INTR) => {}
                // The next reception reports the end of the input.
                Err(error) if error != Errno::PROTO && connection.outlasts_errors() => {}
                // The kernel reports an error only once.
                Err(error) => return self.depart(conn, CloseReason::Broken(error.raw_os_error())),
            }
        }
        if must_change {
            self.restart_receive(conn);
        }
    }
}

/// Appends at most `most` bytes without waiting. The end of the stream is left to the next receive operation.
pub(super) fn read(socket: impl AsFd, into: &mut Vec<u8>, most: usize) -> Result<usize, Errno> {
    simulated!(|machine| super::simulated::read(&machine, socket, into, most));
    let room = into.spare_capacity_mut();
    let most = most.min(room.len());
    let ((filled, _), _) = rustix::net::recv(socket, &mut room[..most], RecvFlags::DONTWAIT)?;
    let read = filled.len();
    // SAFETY: the kernel has initialized this many bytes of the spare capacity.
    unsafe { into.set_len(into.len() + read) };
    Ok(read)
}
