//! A file in shared memory. Its pages belong to the kernel, so what is stored there outlives the process.

use std::fs::{self, OpenOptions};
use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};

use memmap2::{MmapMut, MmapRaw};
use rustix::fs::FallocateFlags;

/// Mapped bytes that several threads write, each in its own parts.
#[derive(Debug)]
pub struct Mapping(MmapRaw);

impl Mapping {
    /// See [`super::Disk::map`]. No file is left after an error.
    pub(super) fn of_new_file(path: &Path, len: usize) -> io::Result<Mapping> {
        // Truncating the old file would end a process that still maps it.
        if let Err(error) = fs::remove_file(path)
            && error.kind() != io::ErrorKind::NotFound
        {
            return Err(error);
        }
        let mut options = OpenOptions::new();
        let file = options.read(true).write(true).create_new(true).open(path)?;
        // Without the reservation, a store to a full disk would raise SIGBUS.
        let reserved = rustix::fs::fallocate(&file, FallocateFlags::empty(), 0, len as u64);
        let mapped = reserved
            .map_err(io::Error::from)
            .and_then(|()| MmapRaw::map_raw(&file));
        if mapped.is_err() {
            let _ = fs::remove_file(path);
        }
        mapped.map(Mapping)
    }

    /// Memory without a file, for [`super::MemoryDisk`].
    pub(super) fn anonymous(len: usize) -> io::Result<Mapping> {
        MmapMut::map_anon(len).map(|memory| Mapping(memory.into()))
    }

    /// Size in bytes.
    pub fn size(&self) -> usize {
        self.0.len()
    }

    /// The word that begins at byte `at`.
    ///
    /// # Panics
    /// If `at` is not a multiple of 8, or beyond the end.
    #[inline]
    pub fn word(&self, at: usize) -> &AtomicU64 {
        assert!(at.is_multiple_of(8) && at < self.size() / 8 * 8);
        // SAFETY: the word is within the mapping, which begins at a page and lives as long as `self`. Callers of `write` keep
        // other accesses away from their bytes.
        unsafe { AtomicU64::from_ptr(self.0.as_mut_ptr().add(at).cast()) }
    }

    /// Copies `bytes` to the position `at`.
    ///
    /// # Safety
    /// No other thread accesses these bytes of the mapping during the call.
    ///
    /// # Panics
    /// If they end beyond the mapping.
    #[inline]
    pub unsafe fn write(&self, at: usize, bytes: &[u8]) {
        assert!(at <= self.size() && bytes.len() <= self.size() - at);
        // SAFETY: the range is within the mapping, and the caller has exclusive access to it. So `bytes` is elsewhere.
        unsafe {
            let target = self.0.as_mut_ptr().add(at);
            target.copy_from_nonoverlapping(bytes.as_ptr(), bytes.len());
        }
    }

    /// A copy of all whole words.
    pub(super) fn to_vec(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(self.size());
        for at in (0..self.size() / 8 * 8).step_by(8) {
            bytes.extend_from_slice(&self.word(at).load(Ordering::Acquire).to_ne_bytes());
        }
        bytes
    }
}
