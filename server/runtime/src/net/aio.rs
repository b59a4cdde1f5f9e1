//! Direct reads of files beside epoll, by the older asynchronous I/O of Linux (io_submit(2)). Containers that refuse io_uring
//! allow it.
//!
//! Unlike io_uring it has no threads of its own, and would block its caller, for example while a write has locked the file. So
//! each read forbids waiting, and then completes with `EAGAIN`.

use std::io;
use std::os::fd::{AsFd, AsRawFd, RawFd};

use super::eventfd::EventFd;
use super::kernel::Completion;
use super::token::Token;

/// Reads in flight for which the kernel reserves room. All processes share `fs.aio-max-nr`, by default 65,536.
const ROOM: usize = 64;
const IOCB_CMD_PREAD: u16 = 0;
const IOCB_FLAG_RESFD: u32 = 1;

/// `struct io_event` of the kernel.
#[derive(Clone, Copy, Default)]
#[repr(C)]
struct Event {
    data: u64,
    request: u64,
    result: i64,
    second_result: i64,
}

/// A context of the kernel, and the reads that it has yet to get.
pub(super) struct Aio {
    context: libc::c_ulong,
    ended: EventFd,
    queued: Vec<libc::iocb>,
}

impl Aio {
    /// # Errors
    /// The kernel lacks these calls, a filter refuses them, or other processes have taken all room.
    pub(super) fn new() -> io::Result<Aio> {
        let (ended, mut context) = (EventFd::new()?, 0);
        // SAFETY: the kernel writes only to `context`.
        if unsafe { libc::syscall(libc::SYS_io_setup, ROOM, &raw mut context) } < 0 {
            return Err(io::Error::last_os_error());
        }
        Ok(Aio {
            context,
            ended,
            queued: Vec::new(),
        })
    }

    /// An eventfd that is written to when a read has ended.
    pub(super) fn eventfd(&self) -> RawFd {
        self.ended.as_fd().as_raw_fd()
    }

    /// Queues the read that completes as `Token::ReadFile(index)`.
    ///
    /// # Safety
    /// Descriptor and memory must stay valid until then, and no other code may use the memory.
    pub(super) unsafe fn push(
        &mut self,
        index: u32,
        fd: RawFd,
        offset: u64,
        into: *mut u8,
        len: u32,
    ) {
        // SAFETY: all fields are integers.
        let mut read: libc::iocb = unsafe { std::mem::zeroed() };
        read.aio_data = index.into();
        read.aio_lio_opcode = IOCB_CMD_PREAD;
        read.aio_rw_flags = libc::RWF_NOWAIT;
        read.aio_fildes = fd.cast_unsigned();
        read.aio_offset = offset.cast_signed();
        read.aio_buf = into.expose_provenance() as u64;
        read.aio_nbytes = len.into();
        read.aio_flags = IOCB_FLAG_RESFD;
        read.aio_resfd = self.eventfd().cast_unsigned();
        self.queued.push(read);
    }

    /// Passes the queued reads to the kernel. Those that it does not take complete with `EAGAIN`.
    pub(super) fn submit(&mut self, into: &mut Vec<Completion>) {
        for reads in self.queued.chunks_mut(ROOM) {
            let mut list = [std::ptr::null_mut::<libc::iocb>(); ROOM];
            for (place, read) in list.iter_mut().zip(&mut *reads) {
                *place = read;
            }
            // SAFETY: the list has that many requests, which the kernel copies. The caller of `push` answers for their memory.
            let taken = unsafe {
                libc::syscall(
                    libc::SYS_io_submit,
                    self.context,
                    reads.len(),
                    list.as_ptr(),
                )
            };
            let refused = reads.iter().skip(taken.try_into().unwrap_or(0));
            into.extend(refused.map(|read| completion(read.aio_data, -libc::EAGAIN)));
        }
        self.queued.clear();
    }

    /// Appends the completions of all reads that have ended.
    ///
    /// # Errors
    /// The context is unusable.
    pub(super) fn reap(&mut self, into: &mut Vec<Completion>) -> io::Result<()> {
        let mut events = [Event::default(); ROOM];
        let timeout = libc::timespec {
            tv_sec: 0,
            tv_nsec: 0,
        };
        loop {
            // SAFETY: `events` has room for that number, and `timeout` lives until the call returns.
            let count = unsafe {
                libc::syscall(
                    libc::SYS_io_getevents,
                    self.context,
                    0_usize,
                    ROOM,
                    events.as_mut_ptr(),
                    &raw const timeout,
                )
            };
            let count = match usize::try_from(count).map_err(|_| io::Error::last_os_error()) {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                count => count?,
            };
            into.extend(
                events[..count]
                    .iter()
                    .map(|event| completion(event.data, event.result as i32)),
            );
            if count < ROOM {
                return Ok(());
            }
        }
    }
}

impl Drop for Aio {
    fn drop(&mut self) {
        // SAFETY: the context is ours, and is not used again.
        unsafe { libc::syscall(libc::SYS_io_destroy, self.context) };
    }
}

fn completion(index: u64, result: i32) -> Completion {
    Completion {
        token: Token::ReadFile(index as u32),
        result,
        flags: 0,
    }
}
