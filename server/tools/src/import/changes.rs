//! The keys that the source has announced, and that are not copied yet.
//!
//! Invariant: a change is in the queue, or `needs_pass` is set. So the queue's memory can be bounded.

use crate::live::Key;
use runtime::clock::Instant;
use std::collections::{HashSet, VecDeque};
use std::sync::Arc;

/// Stands for the database of a change that names none.
pub(super) const ANY_DB: u32 = u32::MAX;
const MAX_BYTES: usize = 64 << 20;
/// The memory of a key besides its name.
pub(super) const KEY_OVERHEAD: usize = 128;

#[derive(Default)]
pub(super) struct Changes {
    queue: VecDeque<Change>,
    queued: HashSet<Arc<Key>>,
    bytes: usize,
    /// True if any key may have changed.
    pub(super) needs_pass: bool,
    /// True once the source has announced anything.
    pub(super) has_heard: bool,
    /// True once an event has announced an eviction.
    pub(super) hears_evictions: bool,
}

struct Change {
    key: Arc<Key>,
    since: Instant,
}

impl Changes {
    pub(super) fn add(&mut self, db: u32, name: &[u8]) {
        self.has_heard = true;
        if self.bytes > MAX_BYTES {
            self.needs_pass = true;
            return;
        }
        let key = Arc::new(Key {
            db,
            name: name.to_vec(),
        });
        if self.queued.insert(key.clone()) {
            self.bytes += name.len() + KEY_OVERHEAD;
            self.queue.push_back(Change {
                key,
                since: Instant::now(),
            });
        }
    }

    /// Takes the oldest keys.
    pub(super) fn take(&mut self, most: usize) -> Vec<Key> {
        self.queue
            .drain(..most.min(self.queue.len()))
            .map(|Change { key, .. }| {
                self.queued.remove(&key);
                self.bytes -= key.name.len() + KEY_OVERHEAD;
                Arc::unwrap_or_clone(key)
            })
            .collect()
    }

    pub(super) fn len(&self) -> usize {
        self.queue.len()
    }

    pub(super) fn oldest(&self) -> Option<Instant> {
        self.queue.front().map(|change| change.since)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_queue_asks_for_a_pass() {
        let mut changes = Changes::default();
        let name = vec![0; MAX_BYTES / 8];
        for db in [0, 0, 1, 2, 3, 4, 5, 6, 7] {
            changes.add(db, &name);
        }
        assert_eq!((changes.len(), changes.needs_pass), (8, false));
        changes.add(8, &name);
        assert_eq!((changes.len(), changes.needs_pass), (8, true));
        assert_eq!(changes.take(1)[0].db, 0);
        changes.add(0, &name);
        assert_eq!(changes.len(), 8);
    }
}
