//! The requests for one lock, in the order in which they get it.

use std::collections::VecDeque;

/// Sequence number of a request; those of reservations are negative.
pub(super) type Sequence = i64;

/// Sequence numbers in ascending order, at least one. Most queues have only one, and need no allocation.
pub(super) struct LockQueue {
    first: Sequence,
    others: VecDeque<Sequence>,
}

impl LockQueue {
    pub(super) fn new(first: Sequence) -> Self {
        let others = VecDeque::new();
        LockQueue { first, others }
    }

    pub(super) fn first(&self) -> Sequence {
        self.first
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Sequence> {
        std::iter::once(&self.first).chain(&self.others)
    }

    /// Adds a request that follows all others.
    pub(super) fn add(&mut self, sequence: Sequence) {
        debug_assert!(sequence > self.first, "requests come in order");
        self.others.push_back(sequence);
    }

    /// Removes a request, and returns the first of the rest. After `None` the caller has to drop the queue.
    #[must_use]
    pub(super) fn remove(&mut self, sequence: Sequence) -> Option<Sequence> {
        if sequence == self.first {
            self.first = self.others.pop_front()?;
        } else {
            remove_sorted(&mut self.others, sequence);
        }
        Some(self.first)
    }
}

/// Removes a request from an ascending queue. Near either end, the length of the queue hardly matters.
pub(super) fn remove_sorted(queue: &mut VecDeque<Sequence>, sequence: Sequence) {
    let index = queue
        .binary_search(&sequence)
        .expect("a request is in its queues");
    queue.remove(index);
}
