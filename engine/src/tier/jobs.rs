//! Work that the tier leaves to its caller, and its results.

use std::io;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use super::reads::Arrival;
use super::segments::{SEGMENT, SegmentId};
use crate::key::partition::Partition;
use crate::value::piece::Stored;

/// Alignment of buffers and writes in bytes, which suits direct I/O on all disks.
pub(super) const PAGE: usize = 4096;

/// The files of all partitions, in their order.
pub type TierFiles = Arc<[Arc<dyn TierFile>]>;

/// The file of a partition. Its methods block, and several threads call them at once.
pub trait TierFile: Send + Sync {
    /// Offsets and lengths of reads must be multiples of this number, a divisor of 4096.
    fn alignment(&self) -> usize;
    /// Fills `into` from an offset.
    fn read(&self, offset: u64, into: &mut [u8]) -> io::Result<()>;
    /// Writes all bytes at an offset.
    fn write(&self, offset: u64, bytes: &[u8]) -> io::Result<()>;
    /// Returns the room of a range to the file system.
    fn discard(&self, offset: u64, len: u64) -> io::Result<()>;
}

#[derive(Clone, Copy)]
#[repr(C, align(4096))]
struct Page([u8; PAGE]);

/// Bytes that are aligned for direct I/O. They keep their address when the buffer moves.
pub struct Buffer {
    pages: Vec<Page>,
    len: usize,
}

impl Buffer {
    /// Allocates `len` zeros.
    pub fn new(len: usize) -> Buffer {
        Buffer {
            pages: vec![Page([0; PAGE]); len.div_ceil(PAGE)],
            len,
        }
    }
}

/// Buffers of one page from finished reads. The allocator is slow to align a new one.
#[derive(Default)]
pub(super) struct SparePages(Vec<Buffer>);

impl SparePages {
    /// Returns a buffer of `len` bytes with any contents.
    pub(super) fn take(&mut self, len: usize) -> Buffer {
        match self.0.pop_if(|_| len <= PAGE) {
            Some(spare) => Buffer { len, ..spare },
            None => Buffer::new(len),
        }
    }

    pub(super) fn keep(&mut self, buffer: Buffer) {
        if buffer.pages.len() == 1 {
            self.0.push(buffer);
        }
    }
}

impl Deref for Buffer {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        // SAFETY: the pages are at least `len` initialized bytes without padding.
        unsafe { std::slice::from_raw_parts(self.pages.as_ptr().cast(), self.len) }
    }
}

impl DerefMut for Buffer {
    fn deref_mut(&mut self) -> &mut [u8] {
        // SAFETY: as above, and `self` is borrowed exclusively.
        unsafe { std::slice::from_raw_parts_mut(self.pages.as_mut_ptr().cast(), self.len) }
    }
}

/// A read of the file.
pub struct Read {
    pub(super) id: u64,
    /// The partition whose file is read.
    pub partition: Partition,
    /// Its start in the file.
    pub offset: u64,
    /// The bytes to fill.
    pub buffer: Buffer,
}

impl Read {
    /// The result of this read, for a caller that has done it in its own way.
    pub fn done(self, result: io::Result<()>) -> JobResult {
        JobResult(Ended::Read(self.id, result.map(|()| self.buffer)))
    }
}

/// Work that blocks. Jobs may run in any order, and at the same time.
pub enum Job {
    /// Reads a part of the file.
    Read(Read),
    /// Reads a piece of a list or stream, which may be in the file of another shard.
    ReadPiece(u64, Arc<dyn Stored>),
    /// Writes this many bytes of a buffer to a segment.
    Write(SegmentId, Arc<Buffer>, usize),
    /// Gives up the room of a segment.
    Discard(SegmentId),
    /// Encodes or decodes a large value.
    Compute(Box<dyn FnOnce() -> JobResult + Send>),
}

impl Job {
    pub(super) fn compute(work: impl FnOnce() -> Ended + Send + 'static) -> Job {
        Job::Compute(Box::new(|| JobResult(work())))
    }

    /// Does the work on the calling thread.
    pub fn run(self, files: &[Arc<dyn TierFile>]) -> JobResult {
        let start = |segment: SegmentId| u64::from(segment.number) * SEGMENT as u64;
        match self {
            Job::Read(mut read) => {
                let result = files[read.partition.index()].read(read.offset, &mut read.buffer);
                read.done(result)
            }
            Job::Write(segment, buffer, len) => JobResult(Ended::Written(
                segment,
                files[segment.partition.index()].write(start(segment), &buffer[..len]),
            )),
            Job::Discard(segment) => JobResult(Ended::Discarded(
                segment,
                files[segment.partition.index()].discard(start(segment), SEGMENT as u64),
            )),
            Job::Compute(work) => work(),
            Job::ReadPiece(id, stored) => JobResult(Ended::ReadPiece(id, stored.read())),
        }
    }
}

/// The result of a [`Job`].
pub struct JobResult(pub(crate) Ended);

pub(crate) enum Ended {
    Read(u64, io::Result<Buffer>),
    ReadPiece(u64, io::Result<Vec<u8>>),
    Written(SegmentId, io::Result<()>),
    Discarded(SegmentId, io::Result<()>),
    Encoded,
    Decoded(Arrival),
}
