//! The allocated memory of all threads together, for `used_memory`. It decides nothing: `maxmemory` counts only data.
//!
//! Each core publishes the bytes that it has allocated minus those that it has freed, exactly, at the end of each tick. Other
//! threads publish theirs while they work, and once more when they end. Deliberately not the allocator's own statistics: they
//! include memory that its threads cache for reuse, and reading them takes its locks.
//!
//! Invariant: a thread publishes its use if it frees memory that a core has allocated, or the reverse. Otherwise the sum would
//! drift with every such block.

use std::cell::RefCell;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use engine::order::ShardId;

use crate::allocator;

#[derive(Debug, Default)]
#[repr(align(64))]
struct Share {
    allocated: AtomicI64,
}

/// Memory use by core.
#[derive(Debug)]
pub struct Allocations {
    shares: Box<[Share]>,
    /// Bytes held by threads that are not cores, including threads that have ended.
    rest: Arc<AtomicI64>,
}

/// Published memory use of a thread that is not a core. It is dropped when the thread ends, which publishes the last changes.
struct Teller {
    rest: Arc<AtomicI64>,
}

impl Teller {
    fn tell(&mut self) {
        self.rest
            .fetch_add(allocator::take_growth(), Ordering::Relaxed);
    }
}

impl Drop for Teller {
    fn drop(&mut self) {
        self.tell();
    }
}

/// Publishes the memory use of the calling thread again, if it has called [`Allocations::note_thread`] before.
pub fn publish_again() {
    TELLER.with_borrow_mut(|teller| teller.iter_mut().for_each(Teller::tell));
}

thread_local! {
    static TELLER: RefCell<Option<Teller>> = const { RefCell::new(None) };
}

impl Allocations {
    /// Creates the count for `cores` cores that have allocated nothing.
    pub fn new(cores: u16) -> Self {
        Allocations {
            shares: (0..cores).map(|_| Share::default()).collect(),
            rest: Arc::default(),
        }
    }

    /// Bytes in use by all threads. The caller is the thread of core `me`, and its own use is updated first.
    pub fn used(&self, me: ShardId) -> u64 {
        self.note(me);
        self.total()
    }

    /// Bytes in use by all threads, as last published.
    pub fn total(&self) -> u64 {
        let allocated = |share: &Share| share.allocated.load(Ordering::Relaxed);
        let cores: i64 = self.shares.iter().map(allocated).sum();
        (cores + self.rest.load(Ordering::Relaxed)).max(0) as u64
    }

    /// Publishes the memory use of core `me`. The caller is the thread of that core.
    #[inline]
    pub fn note(&self, me: ShardId) {
        let own = &self.shares[me.index()].allocated;
        own.store(allocator::thread_allocated(), Ordering::Relaxed);
    }

    /// Publishes the memory use of the calling thread, which is not a core, at the cost of two additions. After the first call,
    /// the last changes are published when the thread ends.
    pub fn note_thread(&self) {
        TELLER.with_borrow_mut(|teller| {
            let new = || Teller {
                rest: self.rest.clone(),
            };
            let teller = teller.get_or_insert_with(new);
            // Simulated threads of several servers share a real one.
            if !Arc::ptr_eq(&teller.rest, &self.rest) {
                teller.rest = self.rest.clone();
            }
            teller.tell();
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_core_allocates_counts_at_once() {
        let allocations = Allocations::new(2);
        let before = allocations.used(ShardId(0));
        let block = vec![1u8; 1 << 20];
        assert!(allocations.used(ShardId(0)) >= before + (1 << 20));
        drop(block);
        assert!(allocations.used(ShardId(0)) <= before + 4096);
    }

    #[test]
    fn what_goes_between_threads_is_counted_once() {
        let allocations = Arc::new(Allocations::new(1));
        let before = allocations.used(ShardId(0));
        for _ in 0..100 {
            let (block, of_thread) = (vec![1u8; 1 << 20], allocations.clone());
            let thread = std::thread::spawn(move || {
                of_thread.note_thread();
                drop(block);
                vec![2u8; 1 << 16]
            });
            drop(thread.join());
        }
        let after = allocations.used(ShardId(0));
        assert!(after.abs_diff(before) < 4096, "{before} became {after}");
    }
}
