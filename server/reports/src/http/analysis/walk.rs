//! A walk through all keys, in slices of a few microseconds. It follows the slots from core to core,
//! so partitions may move meanwhile.
//!
//! The walk reads the size of every key, but samples names in proportion to that size. A sample of
//! keys would miss the few large ones that often hold most of the memory.

use super::prefixes::Samples;
use super::{TOP, Viewer};
use crate::http::exchange::{Answer, Answers};
use crate::http::readable::readable_start;
use engine::key::slot::Slot;
use engine::keyspace::entry::Entry;
use engine::order::ShardId;
use engine::shard::{DbIndex, Shard};
use parking_lot::Mutex;
use runtime::clock::Instant;
use runtime::threads::Threads;
use serde_json::{Value, json};
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;

/// Number of samples. The standard error for a twentieth of the memory is then 1.2 %.
const SAMPLES: u64 = 1 << 17;
/// Least number of keys between two looks at the clock.
const KEYS_PER_STEP: usize = 48;
/// A slice takes this part of the time since the last one, so that a busy core's ticks grow by 8 %.
const SLICE_DIVISOR: u32 = 12;
/// Ticks that take longer than this earn no longer slice.
const MAX_TICK: Duration = Duration::from_millis(1);
/// Least time between two slices.
const MIN_PAUSE: Duration = Duration::from_micros(50);
/// The same for a slice that would delay replies. It rather runs while the clients read them.
const PAUSE_BEFORE_REPLIES: Duration = Duration::from_micros(400);
/// Bytes of a large key's name that are kept.
const NAME_KEPT: usize = 256;
/// Number of the bits of a cursor that follow its slot.
const SLOT_SHIFT: u32 = 48;
/// Value of [`SharedWalk::core`] without a walk.
const NOWHERE: u16 = u16::MAX;

/// The running walk.
pub struct SharedWalk {
    /// The core that has to continue it.
    core: AtomicU16,
    walk: Mutex<Option<Box<Walk>>>,
    threads: Arc<Threads>,
}

struct LargeKey {
    name: Vec<u8>,
    db: DbIndex,
    kind: &'static str,
    bytes: u64,
}

/// Position and findings of a walk.
pub struct Walk {
    viewer: Viewer,
    /// The slots that are walked on one core, in one database after the other.
    slots: std::ops::Range<u16>,
    db: DbIndex,
    cursor: u64,
    paused_at: Instant,
    /// Bytes between two samples, and bytes since the last one.
    stride: u64,
    unsampled: u64,
    samples: Samples,
    /// The largest first.
    largest: Vec<LargeKey>,
}

impl SharedWalk {
    pub(in crate::http) fn new(threads: Arc<Threads>) -> Self {
        SharedWalk {
            core: AtomicU16::new(NOWHERE),
            walk: Mutex::new(None),
            threads,
        }
    }

    pub(super) fn begin(&self, walk: Walk) {
        *self.walk.lock() = Some(Box::new(walk));
        self.pass_to(ShardId(0));
    }

    fn pass_to(&self, core: ShardId) {
        self.core.store(core.0, Ordering::Release);
        self.threads.wake(core);
    }

    /// True if `core` has to continue a walk.
    #[inline]
    pub fn is_on(&self, core: ShardId) -> bool {
        self.core.load(Ordering::Acquire) == core.0
    }

    /// Earliest time of the next slice.
    pub fn deadline(&self) -> Option<Instant> {
        let walk = self.walk.lock();
        walk.as_ref().map(|walk| walk.paused_at + MIN_PAUSE)
    }

    /// Lets core 0 find the walk's place again, as its core may be parked now.
    pub fn relocate(&self) {
        if self.walk.lock().is_some() {
            self.pass_to(ShardId(0));
        }
    }

    /// Walks a slice of `shard`, and then passes the walk on if the next keys are elsewhere. It is inlined with the functions
    /// that it calls for each key, so that they are optimized like the code of the cores.
    #[inline]
    pub fn advance(&self, shard: &Shard, delays_replies: bool, answers: &Answers) {
        let pause = match delays_replies {
            true => PAUSE_BEFORE_REPLIES,
            false => MIN_PAUSE,
        };
        let mut shared = self.walk.lock();
        match shared.as_mut().and_then(|walk| walk.slice(shard, pause)) {
            Some(next) if next == shard.owned_slots().me() => {}
            Some(next) => self.pass_to(next),
            None => {
                self.core.store(NOWHERE, Ordering::Release);
                if let Some(walk) = shared.take() {
                    answers.send(Answer::Walk(walk));
                }
            }
        }
    }
}

impl Walk {
    /// A walk through about this number of bytes.
    pub(super) fn new(viewer: Viewer, bytes: u64) -> Self {
        Walk {
            viewer,
            slots: 0..0,
            db: DbIndex(0),
            cursor: 0,
            paused_at: Instant::now(),
            stride: 1 + bytes / SAMPLES,
            unsampled: 0,
            samples: Samples::with_capacity(SAMPLES as usize),
            largest: Vec::new(),
        }
    }

    /// Returns the core that has the next keys, or None at the end.
    #[inline]
    fn slice(&mut self, shard: &Shard, min_pause: Duration) -> Option<ShardId> {
        let tick = self.paused_at.elapsed().min(MAX_TICK);
        if tick < min_pause {
            return Some(shard.owned_slots().me());
        }
        let (end, placement) = (
            Instant::now() + tick / SLICE_DIVISOR,
            shard.owned_slots().placement(),
        );
        loop {
            let first = Slot::new(self.slots.start)?;
            let holder = placement.of_slot(first);
            if holder != shard.owned_slots().me() {
                return Some(holder);
            }
            if self.slots.is_empty() {
                let partition =
                    |slot| Slot::new(slot).map(|it| placement.partitioning().of_slot(it));
                let same = (self.slots.start..)
                    .take(256)
                    .take_while(|it| partition(*it) == partition(self.slots.start));
                self.slots.end += same.count() as u16;
                self.begin_database(DbIndex(0));
            }
            self.step(shard);
            self.paused_at = Instant::now();
            if self.paused_at >= end {
                return Some(holder);
            }
        }
    }

    fn begin_database(&mut self, db: DbIndex) {
        (self.db, self.cursor) = (db, u64::from(self.slots.start) << SLOT_SHIFT);
    }

    #[inline]
    fn step(&mut self, shard: &Shard) {
        let (database, until) = (shard.database(self.db), self.slots.end);
        self.cursor = if self.viewer.may_scan(self.db) {
            database.scan_segments(self.cursor, until, KEYS_PER_STEP, &mut |entry| {
                self.count(shard, entry)
            })
        } else {
            0
        };
        if self.cursor == 0 || self.cursor >> SLOT_SHIFT == u64::from(until) {
            match shard.next_filled_database(self.db) {
                Some(db) => self.begin_database(db),
                None => self.slots = until..until,
            }
        }
    }

    #[inline]
    fn count(&mut self, shard: &Shard, entry: Entry<'_>) {
        let bytes = entry.allocated() as u64;
        self.unsampled += bytes;
        let is_large = self.largest.get(TOP - 1).is_none_or(|it| it.bytes < bytes);
        if self.unsampled < self.stride && !is_large {
            return;
        }
        // A key that is always sampled stands for itself alone.
        let weight = if self.unsampled < self.stride {
            0
        } else {
            bytes.max(self.stride)
        };
        self.unsampled -= weight;
        let (key, kind) = (entry.key(), entry.value_type().name());
        if shard.hidden.hides(key) || !self.viewer.may_see(self.db, key) {
            return;
        }
        if weight > 0 {
            self.samples
                .add(key, kind, weight, weight as f32 / bytes as f32);
            // The data may grow much during the walk.
            self.stride <<= u32::from((self.samples.len() as u64).is_multiple_of(SAMPLES));
        }
        if is_large {
            let (name, at) = (
                key[..key.len().min(NAME_KEPT)].to_vec(),
                self.largest.partition_point(|it| it.bytes >= bytes),
            );
            self.largest.insert(
                at,
                LargeKey {
                    name,
                    db: self.db,
                    kind,
                    bytes,
                },
            );
            self.largest.truncate(TOP);
        }
    }

    pub(super) fn result(&self) -> Value {
        let row = |it: &LargeKey| json!({ "key": readable_start(&it.name, NAME_KEPT), "db": it.db.0, "type": it.kind, "bytes": it.bytes });
        json!({ "prefixes": self.samples.tree(), "largest": Value::from_iter(self.largest.iter().map(row)) })
    }
}
