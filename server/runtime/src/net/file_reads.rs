//! Reads of a file that are submitted with the operations of the sockets. They need no thread, and their end wakes the core.

use std::fs::File;
use std::io::{self, IoSliceMut};
use std::os::fd::AsRawFd;
use std::sync::Arc;

use engine::tier::{Buffer, JobResult, Read};
use rustix::fs::OFlags;
use rustix::io::{Errno, ReadWriteFlags};

use super::kernel::{Kernel, Operation};
use super::operations::NetOps;
use super::token::Token;

/// The way in which a read has ended.
pub enum ReadEnd {
    /// With all bytes, or an error of the disk.
    Done(JobResult),
    /// The kernel could not do all of it without waiting. A thread has to.
    WouldBlock(Read),
}

/// The reads that the kernel has, and the results that the owner has not taken.
#[derive(Default)]
pub(super) struct FileReads {
    slots: Vec<Option<(Arc<File>, Read)>>,
    free: Vec<u32>,
    ended: Vec<ReadEnd>,
}

impl FileReads {
    pub(super) fn complete(&mut self, index: u32, result: i32) {
        let Some((_, read)) = self.slots[index as usize].take() else {
            return;
        };
        self.free.push(index);
        self.ended
            .push(match usize::try_from(result).map_err(|_| -result) {
                Ok(len) if len == read.buffer.len() => ReadEnd::Done(read.done(Ok(()))),
                // io_uring cancels a read that needs a thread of the kernel if the limit of processes allows none.
                Ok(_) | Err(libc::EAGAIN | libc::EOPNOTSUPP | libc::ECANCELED | libc::EINTR) => {
                    ReadEnd::WouldBlock(read)
                }
                Err(errno) => ReadEnd::Done(read.done(Err(io::Error::from_raw_os_error(errno)))),
            });
    }
}

impl Drop for FileReads {
    fn drop(&mut self) {
        // A disk may still write to these buffers.
        self.slots.drain(..).for_each(std::mem::forget);
    }
}

impl NetOps {
    /// Prepares for [`NetOps::read_file`] with this file, which must have a page or more.
    ///
    /// # Errors
    /// All its reads would block.
    pub fn prepare_reads(&mut self, file: &File) -> io::Result<()> {
        let Kernel::Poll(poll) = &mut self.kernel else {
            return Ok(());
        };
        if !rustix::fs::fcntl_getfl(file)?.contains(OFlags::DIRECT) {
            return Err(io::Error::other("no direct I/O"));
        }
        let mut page = Buffer::new(4096);
        match rustix::io::preadv2(
            file,
            &mut [IoSliceMut::new(&mut page)],
            0,
            ReadWriteFlags::NOWAIT,
        ) {
            Ok(_) | Err(Errno::AGAIN) => poll.open_aio(),
            Err(error) => Err(error.into()),
        }
    }

    /// Begins a read, whose end `FileRead` reports.
    pub fn read_file(&mut self, file: Arc<File>, read: Read) {
        let reads = &mut self.file_reads;
        let index = reads.free.pop().unwrap_or_else(|| {
            reads.slots.push(None);
            reads.slots.len() as u32 - 1
        });
        let (file, Read { offset, buffer, .. }) = reads.slots[index as usize].insert((file, read));
        let operation = Operation::ReadFile {
            fd: file.as_raw_fd(),
            offset: *offset,
            len: buffer.len() as u32,
            into: buffer.as_mut_ptr(),
        };
        // SAFETY: the slot keeps descriptor and buffer until the completion, or for ever.
        unsafe { self.kernel.push(operation, Token::ReadFile(index)) };
    }

    /// Takes the results of the reads that have ended.
    pub fn finished_reads(&mut self) -> impl Iterator<Item = ReadEnd> {
        self.file_reads.ended.drain(..)
    }
}
