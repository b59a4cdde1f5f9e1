//! Memory use of all cores together. Each core can read it at the cost of a few loads.
//!
//! Each core publishes the bytes that it has allocated minus those that it has freed, exactly, whenever it reads the sum. Other
//! threads publish theirs while they work, and once more when they end. Deliberately not the allocator's own statistics: they
//! include memory that its threads cache for reuse, and reading them takes its locks.
//!
//! Invariant: a thread publishes its use if it frees memory that a core has allocated, or the reverse. Otherwise the sum would
//! drift with every such block.

use std::cell::RefCell;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicUsize, Ordering};

use engine::command::error::CommandError;
use engine::order::ShardId;

use runtime::allocator;

/// The command may need memory, and eviction could not free enough.
pub(crate) const OUT_OF_MEMORY: CommandError =
    CommandError::new("OOM command not allowed when used memory > 'maxmemory'.");

#[derive(Debug, Default)]
#[repr(align(64))]
struct Share {
    allocated: AtomicI64,
    /// True if the core's shard had nothing to evict at the last attempt.
    is_bare: AtomicBool,
}

/// Memory use by core.
#[derive(Debug)]
pub struct Budget {
    shares: Box<[Share]>,
    /// Bytes held by threads that are not cores, including threads that have ended.
    rest: Arc<AtomicI64>,
    /// Bytes of `super::working_memory` of all cores.
    working: AtomicUsize,
    /// Number of MIGRATEs whose payloads are being made, or are on their way to the core of their client.
    packing: AtomicUsize,
}

/// Published memory use of a thread that is not a core. It is dropped when the thread ends, which publishes the last changes.
struct Teller {
    rest: Arc<AtomicI64>,
    published: i64,
}

impl Teller {
    fn tell(&mut self) {
        let allocated = allocator::thread_allocated();
        let news = allocated - std::mem::replace(&mut self.published, allocated);
        self.rest.fetch_add(news, Ordering::Relaxed);
    }
}

impl Drop for Teller {
    fn drop(&mut self) {
        self.tell();
    }
}

/// Publishes the memory use of the calling thread again, if it has called [`Budget::note_thread`] before.
pub(crate) fn publish_again() {
    TELLER.with_borrow_mut(|teller| teller.iter_mut().for_each(Teller::tell));
}

thread_local! {
    static TELLER: RefCell<Option<Teller>> = const { RefCell::new(None) };
}

impl Budget {
    /// Creates a budget for `cores` cores that have allocated nothing.
    pub fn new(cores: u16) -> Self {
        Budget {
            shares: (0..cores).map(|_| Share::default()).collect(),
            rest: Arc::default(),
            working: AtomicUsize::new(0),
            packing: AtomicUsize::new(0),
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
                published: 0,
            };
            teller.get_or_insert_with(new).tell();
        });
    }

    /// Bytes in use for commands that are under way, see `super::working_memory`.
    pub fn working(&self) -> u64 {
        self.working.load(Ordering::Acquire) as u64
    }

    /// Replaces the working memory of core `me`, and publishes its memory use. The caller is the thread of that core.
    pub(super) fn change_working(&self, me: ShardId, before: usize, now: usize) {
        self.working.fetch_add(now, Ordering::AcqRel);
        self.note(me);
        self.working.fetch_sub(before, Ordering::AcqRel);
    }

    /// Counts a MIGRATE that begins to dump its keys.
    pub(crate) fn begin_packing(&self) {
        self.packing.fetch_add(1, Ordering::AcqRel);
    }

    /// Counts a MIGRATE that has received its payloads.
    pub(crate) fn end_packing(&self) {
        self.packing.fetch_sub(1, Ordering::AcqRel);
    }

    /// True if any shard may be making a payload for MIGRATE.
    pub(super) fn is_packing(&self) -> bool {
        self.packing.load(Ordering::Acquire) > 0
    }

    /// Records whether core `me` has nothing to evict.
    pub fn set_bare(&self, me: ShardId, is_bare: bool) {
        self.shares[me.index()]
            .is_bare
            .store(is_bare, Ordering::Relaxed);
    }

    /// Cores other than `me` that may have something to evict.
    pub fn others_with_keys(&self, me: ShardId) -> impl Iterator<Item = ShardId> + '_ {
        let cores = ShardId::first(self.shares.len() as u16).zip(&self.shares);
        cores
            .filter(move |(core, share)| *core != me && !share.is_bare.load(Ordering::Relaxed))
            .map(|(core, _)| core)
    }

    /// True if no core has anything to evict.
    pub fn is_bare(&self) -> bool {
        let is_bare = |share: &Share| share.is_bare.load(Ordering::Relaxed);
        self.shares.iter().all(is_bare)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_core_allocates_counts_at_once() {
        let budget = Budget::new(2);
        let before = budget.used(ShardId(0));
        let block = vec![1u8; 1 << 20];
        assert!(budget.used(ShardId(0)) >= before + (1 << 20));
        drop(block);
        assert!(budget.used(ShardId(0)) <= before + 4096);
    }

    #[test]
    fn what_goes_between_threads_is_counted_once() {
        let budget = Arc::new(Budget::new(1));
        let before = budget.used(ShardId(0));
        for _ in 0..100 {
            let (block, of_thread) = (vec![1u8; 1 << 20], budget.clone());
            let thread = std::thread::spawn(move || {
                of_thread.note_thread();
                drop(block);
                vec![2u8; 1 << 16]
            });
            drop(thread.join());
        }
        let after = budget.used(ShardId(0));
        assert!(after.abs_diff(before) < 4096, "{before} became {after}");
    }

    #[test]
    fn all_are_bare_or_not() {
        let budget = Budget::new(2);
        budget.set_bare(ShardId(0), true);
        assert!(!budget.is_bare());
        assert!(budget.others_with_keys(ShardId(0)).eq([ShardId(1)]));
        assert_eq!(budget.others_with_keys(ShardId(1)).count(), 0);
        budget.set_bare(ShardId(1), true);
        assert!(budget.is_bare());
    }
}
