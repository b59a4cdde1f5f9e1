//! Driver of a core's sockets with io_uring: queued operations, the system call, and completions.
//!
//! SINGLE_ISSUER and DEFER_TASKRUN: only the creating thread submits, and the kernel completes operations only during that
//! thread's system calls, without interrupting it. TASKRUN_FLAG lets a turn skip the system call if there is nothing to do.

use super::buffers::GROUP;
use super::kernel::{Completion, Operation, Span, Timeout};
use super::token::Token;
use io_uring::types::{Fd, SubmitArgs, Timespec};
use io_uring::{EnterFlags, IoUring, opcode, squeue};
use std::collections::VecDeque;
use std::os::fd::RawFd;

pub(super) struct Ring {
    ring: IoUring,
    /// Operations that did not fit into the submission queue, in order.
    overflow: VecDeque<squeue::Entry>,
    /// Number of operations queued since the start.
    pushed: u64,
    /// Flags of each system call.
    flags: u32,
}

impl Ring {
    /// # Errors
    /// Error of `io_uring_setup` or `io_uring_enter`; `probe` explains it.
    pub(super) fn new(entries: u32) -> std::io::Result<Self> {
        let ring = IoUring::builder()
            .setup_single_issuer()
            .setup_defer_taskrun()
            .setup_taskrun_flag()
            .setup_clamp()
            .setup_cqsize(entries.saturating_mul(4))
            .build(entries)?;
        let mut flags = EnterFlags::GETEVENTS | EnterFlags::EXT_ARG;
        // Otherwise a sleeping core counts as waiting for a disk. Linux before 6.15 has no such flag.
        flags.set(EnterFlags::NO_IOWAIT, ring.params().is_feature_no_iowait());
        let ring = Ring {
            flags: flags.bits(),
            ring,
            overflow: VecDeque::new(),
            pushed: 0,
        };
        // A seccomp filter decides on each system call, so a ring that can be set up may still be useless.
        ring.system_call(0, 0, &SubmitArgs::new())?;
        Ok(ring)
    }

    /// Queues an operation for the next submission.
    ///
    /// # Safety
    /// The operation's descriptor and memory must stay valid, and the memory unchanged, until its last completion is reaped.
    #[inline]
    pub(super) unsafe fn push(&mut self, operation: Operation, token: Token) {
        let entry = entry_of(operation).user_data(token.bits());
        self.pushed += 1;
        if !self.overflow.is_empty() {
            self.overflow.push_back(entry);
            return;
        }
        // SAFETY: guaranteed by the caller.
        if unsafe { self.ring.submission().push(&entry) }.is_err() {
            self.overflow.push_back(entry);
        }
    }

    /// Number of the last queued operation, counted from 1.
    pub(super) fn pushed(&self) -> u64 {
        self.pushed
    }

    /// Number of the last operation that the kernel has taken.
    pub(super) fn submitted(&mut self) -> u64 {
        let queued = self.ring.submission().len() + self.overflow.len();
        self.pushed - queued as u64
    }

    /// Submits all queued operations and collects completions, in one system call or in none if there is nothing to do.
    ///
    /// # Errors
    /// The ring is unusable.
    pub(super) fn enter(&mut self, timeout: Timeout) -> std::io::Result<()> {
        while !self.overflow.is_empty() {
            self.call(Timeout::Zero)?;
            if !self.refill() {
                // The kernel accepts no operation until its completions are reaped.
                return Ok(());
            }
        }
        self.call(timeout)
    }

    fn refill(&mut self) -> bool {
        let mut queue = self.ring.submission();
        let mut moved = false;
        while !queue.is_full() {
            let Some(entry) = self.overflow.pop_front() else {
                break;
            };
            // SAFETY: the caller of `push` guarantees this for the entry, and the queue is not full.
            moved |= unsafe { queue.push(&entry) }.is_ok();
        }
        moved
    }

    fn call(&mut self, timeout: Timeout) -> std::io::Result<()> {
        let (queued, idle) = {
            let queue = self.ring.submission();
            (queue.len() as u32, !queue.taskrun() && !queue.cq_overflow())
        };
        let timeout = if self.ring.completion().is_empty() {
            timeout
        } else {
            Timeout::Zero
        };
        if timeout == Timeout::Zero && queued == 0 && idle {
            return Ok(());
        }
        let span = match timeout {
            Timeout::Bounded(_, span) => Some(
                Timespec::new()
                    .sec(span.as_secs())
                    .nsec(span.subsec_nanos()),
            ),
            _ => None,
        };
        let args = span
            .as_ref()
            .map_or(SubmitArgs::new(), |span| SubmitArgs::new().timespec(span));
        let least = match timeout {
            Timeout::Zero => 0,
            Timeout::Bounded(least, _) => least,
            Timeout::Endless => 1,
        };
        self.system_call(queued, least, &args)
    }

    /// Submits `queued` operations, and waits for `least` completions.
    fn system_call(&self, queued: u32, least: u32, args: &SubmitArgs) -> std::io::Result<()> {
        // SAFETY: `args` matches EXT_ARG. It outlives the call, as does the time it points to.
        let entered = unsafe {
            self.ring
                .submitter()
                .enter(queued, least, self.flags, Some(args))
        };
        match entered {
            Ok(_) => Ok(()),
            Err(error) if is_passing(&error) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// True if the kernel holds back completions because the queue is full; the next call delivers them.
    pub(super) fn has_overflowed(&mut self) -> bool {
        self.ring.submission().cq_overflow()
    }

    /// True if the kernel has operations to complete, or to take, in the next call.
    #[inline]
    pub(super) fn has_left_work(&mut self) -> bool {
        let queue = self.ring.submission();
        queue.taskrun() || queue.cq_overflow() || !queue.is_empty()
    }

    /// Appends all completions to `into`.
    pub(super) fn reap(&mut self, into: &mut Vec<Completion>) {
        into.extend(self.ring.completion().map(|entry| Completion {
            token: Token::from_bits(entry.user_data()),
            result: entry.result(),
            flags: entry.flags(),
        }));
    }

    pub(super) fn submitter(&self) -> io_uring::Submitter<'_> {
        self.ring.submitter()
    }
}

#[inline]
fn entry_of(operation: Operation) -> squeue::Entry {
    match operation {
        Operation::Watch(fd) => opcode::PollAdd::new(Fd(fd), libc::POLLIN as u32)
            .multi(true)
            .build(),
        Operation::Accept(fd) => opcode::AcceptMulti::new(Fd(fd))
            .flags(libc::SOCK_CLOEXEC)
            .build(),
        Operation::AcceptOnce(fd) => {
            opcode::Accept::new(Fd(fd), std::ptr::null_mut(), std::ptr::null_mut())
                .flags(libc::SOCK_CLOEXEC)
                .build()
        }
        Operation::Receive(fd) => opcode::RecvMulti::new(Fd(fd), GROUP).build(),
        Operation::ReceiveOnce(fd, most) => opcode::Recv::new(Fd(fd), std::ptr::null_mut(), most)
            .buf_group(GROUP)
            .build()
            .flags(squeue::Flags::BUFFER_SELECT),
        Operation::SendPrompt(fd, span) => {
            // WAITALL turns a partial send into a failure, DONTWAIT a full socket.
            let flags = libc::MSG_NOSIGNAL | libc::MSG_DONTWAIT | libc::MSG_WAITALL;
            send_of(fd, span, flags).flags(squeue::Flags::SKIP_SUCCESS)
        }
        Operation::SendPatient(fd, span) => send_of(fd, span, libc::MSG_NOSIGNAL),
        Operation::ReadFile {
            fd,
            offset,
            into,
            len,
        } => opcode::Read::new(Fd(fd), into, len).offset(offset).build(),
        Operation::Cancel(token) => opcode::AsyncCancel::new(token.bits()).build(),
    }
}

#[inline]
fn send_of(fd: RawFd, span: Span, flags: i32) -> squeue::Entry {
    match span {
        Span::Bytes(start, len) => opcode::Send::new(Fd(fd), start, len).flags(flags).build(),
        Span::Message(header, _) => opcode::SendMsg::new(Fd(fd), header)
            .flags(flags as u32)
            .build(),
    }
}

/// True for errors after which the next turn can continue: a signal, a timeout, or a full completion queue.
fn is_passing(error: &std::io::Error) -> bool {
    matches!(
        error.raw_os_error(),
        Some(libc::EINTR | libc::ETIME | libc::EBUSY | libc::EAGAIN)
    )
}
