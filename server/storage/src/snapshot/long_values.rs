//! Decodes long values of a file on threads of their own, so that cores can serve clients meanwhile. A hash of two million
//! fields would occupy its core for more than a second.
//!
//! Deliberately, the thread that reads the file sends the decoded values to the cores, not the decoding threads: only the
//! reader handles faults and the end of the cores.

use crate::Storage;
use crate::snapshot::load::Loader;
use data::limits::Limits;
use engine::key::partition::Partition;
use engine::keyspace::key::HashSeed;
use persistence::rdb::values::Maker;
use persistence::snapshot::batch::Batch;
use persistence::snapshot::reader::RawKey;
use runtime::clock::unix_now;
use std::collections::VecDeque;
use std::panic::resume_unwind;
use std::thread::{Scope, ScopedJoinHandle};

/// Encoded size from which on a value gets a thread, in bytes.
const LONG: usize = 1 << 20;

/// Long values that are being decoded, at most one per core of the server.
pub(super) struct LongValues<'scope, 'env> {
    scope: &'scope Scope<'scope, 'env>,
    storage: &'env Storage,
    seed: HashSeed,
    limits: Limits,
    /// Encoded size of the values in bytes, and its limit. One value may be larger.
    bytes: usize,
    max_bytes: usize,
    /// Threads with the partition of their value, in the order of the file.
    under_way: VecDeque<(Partition, ScopedJoinHandle<'scope, Batch>)>,
}

impl<'scope, 'env> LongValues<'scope, 'env> {
    pub(super) fn new(scope: &'scope Scope<'scope, 'env>, loader: &Loader<'env>) -> Self {
        LongValues {
            scope,
            storage: loader.storage,
            seed: loader.seed,
            limits: loader.limits.values,
            bytes: 0,
            max_bytes: match loader.settings.memory.maxmemory.bytes() {
                0 => usize::MAX,
                memory => memory as usize / 32,
            },
            under_way: VecDeque::new(),
        }
    }

    /// True if the value is long enough for a thread of its own.
    pub(super) fn takes(key: &RawKey<'_>) -> bool {
        key.value.len() >= LONG
    }

    /// Waits for the oldest thread and returns its value, unless there is room for that of `key`.
    pub(super) fn make_room(&mut self, key: &RawKey<'_>) -> Option<(Partition, Batch)> {
        let is_full = self.under_way.len() >= usize::from(self.storage.threads.cores)
            || self.bytes + key.value.len() > self.max_bytes;
        if is_full { self.next() } else { None }
    }

    /// Starts a thread that decodes the value.
    pub(super) fn begin(&mut self, partition: Partition, key: &RawKey<'_>) {
        let mut batch = Batch::default();
        batch.push(key);
        self.bytes += batch.size();
        let (storage, limits, seed) = (self.storage, self.limits, self.seed);
        let thread = self.scope.spawn(move || {
            storage.threads.allocations.note_thread();
            batch.decode(&mut Maker {
                limits: &limits,
                seed,
                now: storage.loading_time(unix_now()),
                shapes: None,
            });
            batch
        });
        self.under_way.push_back((partition, thread));
    }

    /// Waits for the oldest thread and returns its value. Returns `None` if there is no thread.
    pub(super) fn next(&mut self) -> Option<(Partition, Batch)> {
        let (partition, thread) = self.under_way.pop_front()?;
        let batch = thread.join().unwrap_or_else(|panic| resume_unwind(panic));
        self.bytes -= batch.size();
        Some((partition, batch))
    }
}
