//! Reads of a file on the ring of the sockets. They need no system call of their own, and their end wakes the core.

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::sync::Arc;

use engine::tier::{Done, Read};

use super::kernel::Operation;
use super::operations::NetOps;
use super::token::Token;

/// The reads that the kernel has, and the results that the owner has not taken.
#[derive(Default)]
pub(super) struct FileReads {
    slots: Vec<Option<(Arc<File>, Read)>>,
    free: Vec<u32>,
    done: Vec<Done>,
}

impl FileReads {
    pub(super) fn complete(&mut self, index: u32, result: i32) {
        let Some((_, read)) = self.slots[index as usize].take() else {
            return;
        };
        self.free.push(index);
        let result = match usize::try_from(result) {
            Ok(len) if len == read.buffer.len() => Ok(()),
            Ok(_) => Err(io::ErrorKind::UnexpectedEof.into()),
            Err(_) => Err(io::Error::from_raw_os_error(-result)),
        };
        self.done.push(read.done(result));
    }
}

impl Drop for FileReads {
    fn drop(&mut self) {
        // A disk may still write to these buffers.
        self.slots.drain(..).for_each(std::mem::forget);
    }
}

impl NetOps {
    /// Begins a read, whose end `FileRead` reports. Invariant: the sockets are not on epoll.
    pub fn read_file(&mut self, file: Arc<File>, read: Read) {
        assert!(!self.is_on_epoll(), "epoll can't wait for files");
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
    pub fn finished_reads(&mut self) -> impl Iterator<Item = Done> {
        self.file_reads.done.drain(..)
    }
}
