//! Common interface to io_uring and, where that is refused, epoll.
//!
//! ```text
//!   NetOps ── Operation, Token ──> Kernel ─┬─ Ring   uring.rs: an operation becomes an entry of the ring
//!   Net    <── Completion ───────          └─ Poll   epoll.rs: an operation runs at once, or when its socket is ready
//! ```
//!
//! All code that uses this interface is the same for both.

use std::os::fd::RawFd;
use std::time::Duration;

use super::buffers::Buffers;
use super::epoll::Poll;
use super::token::Token;
use super::uring::Ring;

/// An operation requested from the kernel.
#[derive(Clone, Copy, Debug)]
pub(super) enum Operation {
    /// Completes each time the eventfd is written to.
    Watch(RawFd),
    /// Completes with each accepted connection.
    Accept(RawFd),
    /// Completes with one accepted connection. Of the threads that wait so for a socket, the kernel wakes the earliest.
    AcceptOnce(RawFd),
    /// Completes with each filled buffer, and at the end of the stream.
    Receive(RawFd),
    /// Completes once, with at most this many bytes in a buffer, or at the end of the stream.
    ReceiveOnce(RawFd, u32),
    /// Sends bytes if the socket accepts all of them at once; then it does not complete. Otherwise it completes with an error
    /// or the number of bytes sent.
    SendPrompt(RawFd, Span),
    /// Completes when the socket has accepted some of the bytes.
    SendPatient(RawFd, Span),
    /// Fills memory from a file. Completes with `EAGAIN` if that would block the core.
    ReadFile {
        fd: RawFd,
        offset: u64,
        into: *mut u8,
        len: u32,
    },
    /// Cancels the operation with this token, which completes with `ECANCELED` unless it is over.
    Cancel(Token),
}

/// Bytes to send.
#[derive(Clone, Copy, Debug)]
pub(super) enum Span {
    /// This many bytes from an address on.
    Bytes(*const u8, u32),
    /// This many bytes in the places that a header of sendmsg(2) lists.
    Message(*const libc::msghdr, u32),
}

impl Span {
    /// Number of bytes.
    pub(super) fn len(self) -> usize {
        let (Span::Bytes(_, len) | Span::Message(_, len)) = self;
        len as usize
    }
}

/// Result of an operation.
#[derive(Clone, Copy)]
pub(super) struct Completion {
    pub(super) token: Token,
    /// Zero or more, or a negated error number.
    pub(super) result: i32,
    /// Flags as io_uring defines them.
    pub(super) flags: u32,
}

impl Completion {
    /// True if the operation stays armed and completes again.
    pub(super) fn more(&self) -> bool {
        io_uring::cqueue::more(self.flags)
    }

    /// ID of the buffer that was filled.
    pub(super) fn buffer(&self) -> Option<u16> {
        io_uring::cqueue::buffer_select(self.flags)
    }
}

/// Time to wait in the kernel for completions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Timeout {
    Zero,
    /// Until there are this many completions, or for this long.
    Bounded(u32, Duration),
    /// Until there is a completion.
    Endless,
}

/// Driver of a core's sockets: io_uring or epoll.
pub(super) enum Kernel {
    Ring(Ring),
    Poll(Poll),
    #[cfg(feature = "simulation")]
    Simulated(super::simulated::Simulated),
}

impl Kernel {
    /// Queues an operation for the next submission.
    ///
    /// # Safety
    /// The operation's descriptor and memory must stay valid, and the memory unchanged, until its last completion is reaped.
    #[inline]
    pub(super) unsafe fn push(&mut self, operation: Operation, token: Token) {
        match self {
            // SAFETY: guaranteed by the caller.
            Kernel::Ring(ring) => unsafe { ring.push(operation, token) },
            Kernel::Poll(poll) => poll.push(operation, token),
            #[cfg(feature = "simulation")]
            Kernel::Simulated(kernel) => kernel.push(operation, token),
        }
    }

    /// Number of the last queued operation, counted from 1.
    #[inline]
    pub(super) fn pushed(&self) -> u64 {
        match self {
            Kernel::Ring(ring) => ring.pushed(),
            Kernel::Poll(poll) => poll.pushed(),
            #[cfg(feature = "simulation")]
            Kernel::Simulated(kernel) => kernel.pushed(),
        }
    }

    /// Number of the last operation that the kernel has taken.
    #[inline]
    pub(super) fn submitted(&mut self) -> u64 {
        match self {
            Kernel::Ring(ring) => ring.submitted(),
            Kernel::Poll(poll) => poll.submitted(),
            #[cfg(feature = "simulation")]
            Kernel::Simulated(kernel) => kernel.submitted(),
        }
    }

    /// Submits all queued operations without collecting completions.
    ///
    /// # Errors
    /// The sockets are unusable.
    pub(super) fn submit(&mut self) -> std::io::Result<()> {
        match self {
            Kernel::Ring(ring) => ring.enter(Timeout::Zero),
            #[cfg(feature = "simulation")]
            Kernel::Simulated(kernel) => {
                kernel.submit();
                Ok(())
            }
            Kernel::Poll(poll) => {
                poll.submit();
                Ok(())
            }
        }
    }

    /// Submits all queued operations and waits for completions as `timeout` says.
    ///
    /// # Errors
    /// The sockets are unusable.
    #[inline]
    pub(super) fn enter(&mut self, timeout: Timeout, buffers: &mut Buffers) -> std::io::Result<()> {
        match self {
            Kernel::Ring(ring) => ring.enter(timeout),
            Kernel::Poll(poll) => poll.enter(timeout, buffers),
            #[cfg(feature = "simulation")]
            Kernel::Simulated(kernel) => {
                kernel.enter(timeout, buffers);
                Ok(())
            }
        }
    }

    /// True if the kernel holds back completions because the queue is full; the next call delivers them.
    #[inline]
    pub(super) fn has_overflowed(&mut self) -> bool {
        match self {
            Kernel::Ring(ring) => ring.has_overflowed(),
            _ => false,
        }
    }

    /// True if the last call of [`Kernel::enter`] may have left sockets with input or room unreported.
    #[inline]
    pub(super) fn has_left_work(&mut self) -> bool {
        match self {
            Kernel::Ring(ring) => ring.has_left_work(),
            Kernel::Poll(poll) => poll.has_left_work,
            #[cfg(feature = "simulation")]
            Kernel::Simulated(_) => false,
        }
    }

    /// Appends all completions to `into`.
    #[inline]
    pub(super) fn reap(&mut self, into: &mut Vec<Completion>) {
        match self {
            Kernel::Ring(ring) => ring.reap(into),
            Kernel::Poll(poll) => poll.reap(into),
            #[cfg(feature = "simulation")]
            Kernel::Simulated(kernel) => kernel.reap(into),
        }
    }

    /// Forgets the connection in this slot before its descriptor is closed.
    #[inline]
    pub(super) fn release(&mut self, index: u32) {
        if let Kernel::Poll(poll) = self {
            poll.release(index);
        }
    }

    /// True if sockets must be in blocking mode: with O_NONBLOCK, io_uring operations would fail with `EAGAIN` instead of
    /// waiting.
    pub(super) fn wants_blocking(&self) -> bool {
        matches!(self, Kernel::Ring(_))
    }
}
