//! Memory that is in use only because a snapshot is not written yet: chunks that wait for the disk or for replicas, and values
//! that were deleted or replaced since the cut.
//!
//! Eviction does not count this memory, as each evicted key would only add to it. `snapshot-memory-limit` bounds it instead.

use engine::order::ShardId;
use std::sync::atomic::{AtomicI64, AtomicUsize, Ordering};

/// Number of bytes that the running snapshot holds back.
#[derive(Debug)]
pub struct SnapshotMemory {
    /// Sum of chunks and kept values. It is maintained here because it is read before every command that may need memory.
    total: AtomicI64,
    /// Bytes of deleted or replaced values that each shard keeps, by core.
    kept: Box<[AtomicUsize]>,
}

impl SnapshotMemory {
    pub(super) fn new(cores: u16) -> Self {
        SnapshotMemory {
            total: AtomicI64::new(0),
            kept: (0..cores).map(|_| AtomicUsize::new(0)).collect(),
        }
    }

    /// Adds the size of chunks to the total. A negative number subtracts.
    pub(super) fn add_chunks(&self, bytes: i64) {
        self.total.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Sets the number of bytes that the shard of `core` keeps. Only that core may call this.
    #[inline]
    pub fn set_kept(&self, core: ShardId, bytes: usize) {
        let kept = &self.kept[core.index()];
        let before = kept.load(Ordering::Relaxed);
        if before != bytes {
            kept.store(bytes, Ordering::Relaxed);
            let more = bytes as i64 - before as i64;
            self.total.fetch_add(more, Ordering::Relaxed);
        }
    }

    /// Total number of bytes held back.
    pub fn total(&self) -> u64 {
        self.total.load(Ordering::Relaxed).max(0) as u64
    }
}
