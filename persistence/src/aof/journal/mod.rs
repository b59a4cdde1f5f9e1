//! The journal: keeps the log entries that are on their way to the append-only file, so that they outlive the process.
//!
//! ```text
//!   core 0 ── lane ──┐
//!   core 1 ── lane ──┼── a mapped file ── after a kill: merged as the keeper would, and appended to the last increment
//!   writer thread ───┘
//!      checkpoint
//! ```
//!
//! Each core copies its entries into its [`Lane`], without a system call. After each batch the writer thread sets the
//! [`Checkpoint`], which makes the space of older entries free. [`format`] has the layout, `recovery` the reader.
//!
//! Invariants:
//! - A lane's committed bytes contain all its entries at or above the checkpoint, unless it is marked as having a gap.
//! - The process may end after any store: a record counts once the lane's end is stored, a checkpoint once it is selected.
//! - The file is never synced. After a power cut it may be anything, which its checksums show.

mod comparison;
mod format;
mod lane;
mod pool;
mod recovery;
#[cfg(test)]
mod tests;

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use engine::order::Stamp;

use super::folder::Folder;
use crate::disk::{Disk, Mapping};
use format::{Layout, MAGIC, SEGMENT};
use pool::Pool;

pub use format::Checkpoint;
pub use lane::{Full, Lane};
pub use recovery::{JournalFault, needed_repair};

/// Number of segments on a disk with enough space: 64 MiB. Only those that are in use take memory.
const SEGMENTS: u64 = 1024;

/// The journal takes at most one part in this many of the disk's free space.
const SHARE_OF_DISK: u64 = 16;

/// The journal of a running server.
#[derive(Debug)]
pub struct Journal {
    mapping: Arc<Mapping>,
    layout: Layout,
    pool: Mutex<Pool>,
    is_closed: AtomicBool,
}

impl Journal {
    /// Creates an empty journal in `folder`, with one lane for each core. It has no effect before its first checkpoint.
    /// It takes at most `max_bytes`, unless the lanes need more.
    ///
    /// # Errors
    /// The disk is full, or its file system can't reserve space or map files.
    pub fn create(
        disk: &dyn Disk,
        folder: &Folder,
        cores: u16,
        max_bytes: u64,
    ) -> io::Result<Arc<Journal>> {
        let affordable =
            max_bytes.min(disk.free_space(folder.path())? / SHARE_OF_DISK) / SEGMENT as u64;
        let segments = affordable.min(SEGMENTS).max(2 * u64::from(cores));
        Journal::with_segments(disk, folder, cores, segments as u32)
    }

    fn with_segments(
        disk: &dyn Disk,
        folder: &Folder,
        lanes: u16,
        segments: u32,
    ) -> io::Result<Arc<Journal>> {
        let layout = Layout { lanes, segments };
        let journal = Journal {
            mapping: disk.map(&folder.journal_path(), layout.size())?,
            layout,
            pool: Mutex::new(Pool::new(layout)),
            is_closed: AtomicBool::new(false),
        };
        journal.store(Layout::COUNTS, &layout.to_words());
        journal.store(Layout::MAGIC, &[MAGIC]);
        Ok(Arc::new(journal))
    }

    /// Number of bytes that the lanes can hold together.
    pub fn capacity(&self) -> u64 {
        u64::from(self.layout.segments) * SEGMENT as u64
    }

    /// Sets the point up to which the append-only file has the log. One thread at a time calls this.
    pub fn set_checkpoint(&self, checkpoint: &Checkpoint) {
        let slot = self.mapping.load(Layout::SELECTOR) % 2 + 1;
        self.store(Layout::checkpoint(slot), &checkpoint.to_words());
        self.store(Layout::SELECTOR, &[slot]);
        self.release_below(checkpoint.below.stamp());
    }

    /// Frees the segments whose entries are all older than `stamp`. Without a checkpoint this is all that the writer thread
    /// reports: an increment that is not listed yet is of no use to a start.
    pub fn release_below(&self, stamp: Stamp) {
        self.pool().release_below(stamp);
    }

    /// Signals to the cores that they must give up their lanes.
    pub fn close(&self) {
        self.is_closed.store(true, Ordering::Relaxed);
    }

    /// True after [`Journal::close`].
    #[inline]
    pub fn is_closed(&self) -> bool {
        self.is_closed.load(Ordering::Relaxed)
    }

    /// True if its file system has failed. Lanes take no entries from then on.
    #[inline]
    pub fn has_failed(&self) -> bool {
        self.mapping.has_failed()
    }

    fn pool(&self) -> MutexGuard<'_, Pool> {
        self.pool.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Stores words from byte `at` on, each after all earlier stores of this thread.
    #[inline]
    fn store(&self, at: usize, words: &[u64]) {
        for (index, word) in words.iter().enumerate() {
            self.mapping.store(at + 8 * index, *word);
        }
    }
}
