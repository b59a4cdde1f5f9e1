//! What all indexes of a server share: the sums of their figures, the lists of those with work, and their garbage.

use std::collections::VecDeque;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, AtomicUsize};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use super::feed::Member;
use super::read_view::Copies;
use super::{Access, Patience, SharedIndex};
use crate::index::{Contents, Sorted};
use crate::pipeline::Pipeline;

/// Figures of one index or of several.
#[derive(Clone, Copy, Debug, Default)]
pub struct Counts<T = u64> {
    /// Memory in bytes.
    pub bytes: T,
    /// Indexed documents.
    pub documents: T,
    /// Writes that could not be indexed.
    pub failures: T,
    /// Vectors that wait for their links.
    pub unlinked: T,
    /// Updates that are not applied yet.
    pub pending: T,
}

/// Background work on an index.
#[derive(Clone, Copy)]
pub(super) enum Chore {
    Updates,
    Links,
}

/// Structures that are freed in slices.
pub(super) enum Garbage {
    Contents(Box<Contents>),
    Members(Sorted<Member>),
    Copies(Copies),
    Rows(Pipeline),
}

/// A queue whose length can be read without its lock.
pub(super) struct Queue<T> {
    items: Mutex<VecDeque<T>>,
    len: AtomicUsize,
}

impl<T> Default for Queue<T> {
    fn default() -> Self {
        Queue {
            items: Mutex::default(),
            len: AtomicUsize::new(0),
        }
    }
}

impl<T> Queue<T> {
    #[inline]
    pub(super) fn len(&self) -> usize {
        self.len.load(SeqCst)
    }

    pub(super) fn change<R>(&self, change: impl FnOnce(&mut VecDeque<T>) -> R) -> R {
        let mut items = self.items.lock();
        let result = change(&mut items);
        self.len.store(items.len(), SeqCst);
        result
    }

    pub(super) fn push(&self, item: T) {
        self.change(|items| items.push_back(item));
    }
}

/// Writes that no inbox shows yet, although a client may know of them. A query has to wait until their positions are settled.
///
/// - A command with locks, such as RENAME, is answered before its last writes.
/// - Of a pipeline, a transaction or a primary's stream, a part may be visible while another part is still in a block.
#[derive(Default)]
pub(crate) struct HiddenWrites {
    /// Number of such blocks.
    pub(super) blocks: AtomicUsize,
    last_lock_position: AtomicU64,
    lock_requests: AtomicU64,
    /// Number of the requests that are known to have ended.
    ended_locks: AtomicU64,
}

/// The hidden writes up to some moment.
#[derive(Clone, Copy, PartialEq)]
pub(crate) struct EarlierWrites {
    lock_requests: u64,
    /// None of them has a later position. 0 if there are none.
    pub position: u64,
}

impl HiddenWrites {
    pub(super) fn note_locks(&self, position: u64) {
        self.last_lock_position.fetch_max(position, SeqCst);
        self.lock_requests.fetch_add(1, SeqCst);
    }

    /// Those that come before a query at the logical time `time`.
    pub(crate) fn before(&self, time: u64) -> EarlierWrites {
        let mut position = if self.blocks.load(SeqCst) > 0 {
            time
        } else {
            0
        };
        let lock_requests = self.lock_requests.load(SeqCst);
        if self.ended_locks.load(SeqCst) < lock_requests {
            position = position.max(self.last_lock_position.load(SeqCst));
        }
        EarlierWrites {
            lock_requests,
            position,
        }
    }

    pub(crate) fn have_ended(&self, earlier: EarlierWrites, access: Access<'_>) -> bool {
        // A transaction has got all locks, so only its own are left.
        if access.patience == Patience::Transaction || earlier.position == 0 {
            return true;
        }
        let are_settled = (access.settled)() >= earlier.position;
        if are_settled {
            self.ended_locks.fetch_max(earlier.lock_requests, SeqCst);
        }
        are_settled
    }
}

#[derive(Default)]
pub(super) struct Totals {
    pub sums: Counts<AtomicI64>,
    /// Number of indexes whose writers have to wait.
    pub congested: AtomicUsize,
    /// Number of times that such a wait has ended.
    pub reliefs: AtomicU64,
    /// For each [`Chore`], the indexes that may have it.
    pub busy: [Queue<Weak<SharedIndex>>; 2],
    /// Number of the nodes that graphs have got so far.
    pub linked: AtomicUsize,
    /// Number of those that have come from a saved graph.
    pub restored: AtomicUsize,
    pub hidden_writes: HiddenWrites,
    /// Number of the read views that keep originals.
    pub keeping_views: AtomicUsize,
    /// Memory of the copies of all read views.
    pub copy_bytes: Arc<AtomicUsize>,
    pub garbage: Queue<Garbage>,
}

impl Totals {
    pub(super) fn counts(&self) -> Counts {
        let read = |sum: &AtomicI64| sum.load(Relaxed).max(0) as u64;
        Counts {
            bytes: read(&self.sums.bytes),
            documents: read(&self.sums.documents),
            failures: read(&self.sums.failures),
            unlinked: read(&self.sums.unlinked),
            pending: read(&self.sums.pending),
        }
    }

    /// Replaces the figures of one index in the sums.
    pub(super) fn recount(&self, old: Counts, new: Counts) {
        let add = |sum: &AtomicI64, old: u64, new: u64| {
            if new != old {
                sum.fetch_add(new.wrapping_sub(old) as i64, Relaxed);
            }
        };
        add(&self.sums.bytes, old.bytes, new.bytes);
        add(&self.sums.documents, old.documents, new.documents);
        add(&self.sums.failures, old.failures, new.failures);
        add(&self.sums.unlinked, old.unlinked, new.unlinked);
    }

    /// Lists an index that has got work.
    pub(super) fn list(&self, index: &Arc<SharedIndex>, chore: Chore) {
        if raise(&index.is_listed[chore as usize]) {
            self.busy[chore as usize].push(Arc::downgrade(index));
        }
    }

    /// The index whose turn it is. It stays listed, so that other cores can join its work.
    pub(super) fn next(&self, chore: Chore) -> Option<Arc<SharedIndex>> {
        self.busy[chore as usize].change(|listed| {
            loop {
                let Some(index) = listed.pop_front()?.upgrade() else {
                    continue;
                };
                // Work that arrives after this store lists the index again, and the test below sees earlier work.
                let is_listed = &index.is_listed[chore as usize];
                is_listed.store(false, SeqCst);
                if index.has(chore) && raise(is_listed) {
                    listed.push_back(Arc::downgrade(&index));
                    return Some(index);
                }
            }
        })
    }

    /// Frees about `count` entries of garbage. Returns false if there was none.
    pub(super) fn free_some(&self, count: usize) -> bool {
        let Some(mut garbage) = self.garbage.change(VecDeque::pop_back) else {
            return false;
        };
        let is_gone = match &mut garbage {
            Garbage::Contents(contents) => contents.release_some(count),
            Garbage::Members(members) => members.release_some(count),
            Garbage::Rows(pipeline) => pipeline.release_some(count),
            Garbage::Copies(copies) => copies.release_some(count),
        };
        if !is_gone {
            self.garbage.push(garbage);
        }
        true
    }
}

/// Sets a flag. Returns true if it was not set.
fn raise(flag: &AtomicBool) -> bool {
    !flag.load(SeqCst) && !flag.swap(true, SeqCst)
}
