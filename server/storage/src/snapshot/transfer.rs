//! Shared state of a running snapshot, used by the cores that walk their shards and by the writer thread.
//!
//! Invariant: a snapshot has no outcome while any shard still walks for it, even if it is cancelled.

use crate::snapshot::job::Outcome;
use crate::snapshot::snapshot_memory::SnapshotMemory;
use cluster::slots::{Slot, SlotSet};
use engine::keyspace::sizes::SizedType;
use engine::order::ShardId;
use engine::ordered::OrderedMap;
use engine::packed::listpack::Backlens;
use engine::shard::{Shard, WalkWatch};
use parking_lot::Mutex;
use persistence::rdb::format::Version;
use persistence::snapshot::chunk::{Chunk, ChunkMaker, Encoding, Outlet, ROOM, Source};
use persistence::snapshot::header::DatabaseSize;
use runtime::allocations;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU32, AtomicU64, AtomicUsize, Ordering};
use std::sync::mpsc::Sender;
use std::sync::{Arc, OnceLock};

/// Number of bytes in flight to the writer thread from which on cores pause their walks (back-pressure). Entries that are about
/// to change are sent regardless. Deliberately low: the writer only gets processor time that clients leave, and this holds the
/// walks to its pace.
const MOST_IN_FLIGHT: usize = 2 << 20;
/// Bytes of unfinished chunks that the databases of a core share. With a tier, all of them stay open until its file was read.
const MAX_UNSENT: usize = 1 << 20;
/// Maximum number of written buffers that are kept for reuse, by core. Deliberately not freed: the writer would need a lock of
/// the allocator that belongs to the core, and would block that core if the system suspended the writer meanwhile.
const MOST_SPARE: usize = 24;
/// Maximum capacity of a buffer that is reused, in bytes.
const LARGEST_SPARE: usize = 256 << 10;

/// Totals of the data at the cut, over all shards.
#[derive(Clone, Debug, Default)]
pub struct Cut {
    /// Numbers of keys and of expiring keys, by database.
    sizes: OrderedMap<u32, (u64, u64)>,
    /// Number of changes since the start of the server.
    pub changes: u64,
    /// True if any hash has fields that expire.
    fields_expire: bool,
    has_arrays: bool,
    has_ambiguous_streams: bool,
    /// The definitions of the search indexes.
    pub catalog: Arc<engine::search::schema::Catalog>,
}

impl Cut {
    /// Sizes of the databases that are not empty.
    pub fn databases(&self) -> Vec<DatabaseSize> {
        let size = |(db, (keys, expiring)): (&u32, &(u64, u64))| DatabaseSize {
            db: *db,
            keys: *keys,
            expiring: *expiring,
        };
        self.sizes.iter().map(size).collect()
    }

    /// Total number of keys.
    pub fn keys(&self) -> u64 {
        self.sizes.values().map(|(keys, _)| keys).sum()
    }

    /// Returns the format version to write if `requested` is requested. Arrays, and hash fields that expire, need a later one.
    ///
    /// `backlens` is the form of listpacks that the reader is known to need. An unknown reader gets an ambiguous stream as Redis 8.8
    /// writes it, with that release's version, which all servers refuse that would crash on the stream.
    pub fn version(&self, requested: Version, backlens: Option<Backlens>) -> Version {
        if self.has_arrays || self.has_ambiguous_streams && backlens.is_none() {
            return Version::V14;
        }
        requested.where_fields_expire(self.fields_expire)
    }

    fn add(&mut self, shard: &mut Shard) {
        self.changes += shard.changed_elements();
        // A shard without partitions may see the definitions of another moment.
        if shard.first_partition().is_some() {
            self.catalog = shard.catalog();
        }
        self.fields_expire = self.fields_expire || shard.has_expiring_fields();
        self.has_arrays = self.has_arrays || shard.has_any(SizedType::Array);
        self.has_ambiguous_streams =
            self.has_ambiguous_streams || shard.has_any(SizedType::AmbiguousStream);
        for (db, database) in shard.databases() {
            let (keys, expiring) = self.sizes.entry(db.0).or_default();
            *keys += database.len() as u64;
            *expiring += database.expiring_len() as u64;
        }
    }
}

/// Counter in a cache line of its own, so that cores don't slow each other down.
#[derive(Debug, Default)]
#[repr(align(64))]
struct Count(AtomicU64);

impl Count {
    /// Adds one without an atomic read-modify-write. Correct only if a single thread writes this counter.
    #[inline]
    fn add_one(&self) {
        let count = self.0.load(Ordering::Relaxed);
        self.0.store(count + 1, Ordering::Relaxed);
    }

    /// Adds one to a counter that several threads write.
    fn add_one_shared(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}

/// The first of two events that exclude each other.
#[derive(Debug, PartialEq, Eq)]
enum Decision {
    Cancelled,
    /// The file replaces the previous one.
    Committed,
}

/// State of a running snapshot.
#[derive(Debug)]
pub struct Transfer {
    cores: u16,
    memory: Arc<SnapshotMemory>,
    /// Limit for the total of `memory` in bytes; 0 means no limit.
    most_memory: u64,
    /// Bytes of this snapshot's buffers, a part of `memory`. Buffers are being filled, in flight, or kept for reuse.
    buffers: AtomicI64,
    is_too_large: AtomicBool,
    in_flight: AtomicUsize,
    /// Number of long entries that are saved in part.
    begun_entries: AtomicUsize,
    /// Capacity of the largest chunk above [`LARGEST_SPARE`], by core.
    largest: Box<[Count]>,
    /// Number of databases that each core has yet to finish.
    open_pipes: Box<[Count]>,
    /// Buffers of written chunks for reuse, by core.
    spare: Box<[Mutex<Vec<Vec<u8>>>]>,
    /// Number of chunk makers created so far, which numbers them.
    makers: AtomicU32,
    decision: OnceLock<Decision>,
    /// True if the snapshot was cancelled as if the disk had failed.
    is_failed: AtomicBool,
    walks: Mutex<Vec<WalkWatch>>,
    /// Number of each shard's keys that were sent to the writer thread, without the long ones.
    keys: Box<[Count]>,
    /// Number of each shard's long keys that were sent. Any core may finish one, so counting them in `keys` would cost an atomic
    /// addition for every key.
    long_keys: Box<[Count]>,
    /// Number of each shard's chunks that were sent to the writer thread.
    chunks: Box<[Count]>,
    /// The only slots to save, if it is set.
    pub slots: OnceLock<SlotSet>,
    /// Number of FLUSHALLs that each shard had run at its cut.
    flushes: Box<[OnceLock<u64>]>,
    cut: Mutex<Cut>,
    outcome: Mutex<Option<Outcome>>,
}

impl Transfer {
    pub(super) fn new(cores: u16, memory: Arc<SnapshotMemory>, most_memory: u64) -> Self {
        Transfer {
            cores,
            memory,
            most_memory,
            buffers: AtomicI64::new(0),
            is_too_large: AtomicBool::new(false),
            in_flight: AtomicUsize::new(0),
            begun_entries: AtomicUsize::new(0),
            largest: (0..cores).map(|_| Count::default()).collect(),
            open_pipes: (0..cores).map(|_| Count::default()).collect(),
            spare: (0..cores).map(|_| Mutex::default()).collect(),
            makers: AtomicU32::new(0),
            decision: OnceLock::new(),
            is_failed: AtomicBool::new(false),
            walks: Mutex::default(),
            long_keys: (0..cores).map(|_| Count::default()).collect(),
            keys: (0..cores).map(|_| Count::default()).collect(),
            chunks: (0..cores).map(|_| Count::default()).collect(),
            slots: OnceLock::new(),
            flushes: (0..cores).map(|_| OnceLock::new()).collect(),
            cut: Mutex::default(),
            outcome: Mutex::default(),
        }
    }

    /// Cuts a shard: adds its totals, and starts its walk.
    #[inline]
    pub fn begin_on(
        self: &Arc<Self>,
        shard: &mut Shard,
        me: ShardId,
        encoding: Encoding,
        chunks: &Sender<Chunk>,
    ) {
        let mut cut = self.cut.lock();
        cut.add(shard);
        if shard.first_partition().is_some() {
            self.flushes[me.index()].get_or_init(|| shard.flushes);
        }
        let walk = shard.begin_snapshot(|db| {
            let pipe = Pipe {
                transfer: self.clone(),
                core: me.index(),
                chunks: chunks.clone(),
                content: Content::Database,
                has_ended: false,
                own_buffer: 0,
            };
            pipe.open_pipes().fetch_add(1, Ordering::Relaxed);
            let source = Source {
                shard: me.0,
                number: self.makers.fetch_add(1, Ordering::Relaxed),
                long_entry: 0,
            };
            Box::new(ChunkMaker::new(db.0, source, encoding, pipe))
        });
        self.walks.lock().push(walk);
    }

    /// True if `shard` was cut before its FLUSHALL with this number.
    pub fn precedes_flush(&self, shard: ShardId, number: u64) -> bool {
        self.flushes[shard.index()]
            .get()
            .is_some_and(|at_cut| *at_cut < number)
    }

    /// Totals of the shards that were cut so far.
    pub fn cut(&self) -> Cut {
        self.cut.lock().clone()
    }

    /// True if cores may begin further entries. A long entry that has begun has a limit of its own.
    #[inline]
    pub fn has_room(&self) -> bool {
        self.in_flight.load(Ordering::Relaxed) < MOST_IN_FLIGHT
    }

    /// Adds bytes to the size of the buffers. A negative number subtracts.
    fn add_buffers(&self, bytes: i64) {
        self.buffers.fetch_add(bytes, Ordering::Relaxed);
        self.memory.add_chunks(bytes);
    }

    /// Cancels the snapshot if it holds back more memory than `snapshot-memory-limit` allows.
    #[inline]
    pub fn check_memory(&self) {
        // Each shard needs buffers even on a fast disk. They are not counted, as the buffers of
        // many shards alone would exceed a small limit.
        let of_walks = self.spare.len() * MOST_SPARE * ROOM;
        // An element is copied as a whole, so each shard also needs room for its largest.
        let largest = self
            .largest
            .iter()
            .map(|bytes| bytes.0.load(Ordering::Relaxed));
        let total = self
            .memory
            .total()
            .saturating_sub(of_walks as u64 + largest.sum::<u64>());
        let is_too_large = self.most_memory > 0 && total > self.most_memory;
        if is_too_large && !self.is_too_large.swap(true, Ordering::Relaxed) {
            tracing::warn!(
                "Snapshot aborted: {total} bytes of changed keys wait for a slow disk or replica, more than snapshot-memory-limit allows ({})",
                self.most_memory
            );
            self.give_up();
        }
    }

    /// Cancels the snapshot, as the old values that it keeps fill the files of the tier.
    pub fn give_up_for_tier(&self) {
        if !self.is_too_large.swap(true, Ordering::Relaxed) {
            tracing::warn!("Snapshot aborted: writers wait, as its old values fill tier-max-size");
            self.give_up();
        }
    }

    fn sent(&self, chunk: &Chunk) {
        let bytes = chunk.bytes.len();
        self.add_buffers(chunk.bytes.capacity() as i64 - ROOM as i64);
        self.check_memory();
        self.in_flight.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Releases a chunk that was written or discarded, and keeps its buffer for reuse.
    pub(super) fn written(&self, chunk: Chunk) {
        let bytes = chunk.bytes.len();
        self.in_flight.fetch_sub(bytes, Ordering::Relaxed);
        let capacity = chunk.bytes.capacity();
        let mut spare = self.spare[usize::from(chunk.source.shard)].lock();
        // More would count against `snapshot-memory-limit`.
        let fits = spare.iter().map(Vec::capacity).sum::<usize>() + capacity <= MOST_SPARE * ROOM;
        if fits && spare.len() < MOST_SPARE && capacity <= LARGEST_SPARE {
            return spare.push(chunk.bytes);
        }
        drop(spare);
        drop(chunk);
        // Reports the freed memory before subtracting it here. Otherwise it would count as data for a moment, and could cause
        // evictions.
        allocations::publish_again();
        self.add_buffers(-(capacity as i64));
    }

    /// Returns an empty buffer for reuse, if there is one. Does not wait for the lock.
    fn take_spare(&self, core: usize) -> Option<Vec<u8>> {
        let mut bytes = self.spare[core].try_lock()?.pop()?;
        bytes.clear();
        self.add_buffers(-(bytes.capacity() as i64));
        Some(bytes)
    }

    /// Cancels the snapshot, unless it is committed.
    pub fn give_up(&self) {
        self.decision.get_or_init(|| Decision::Cancelled);
    }

    /// Ends the time in which the snapshot can be cancelled. Returns false if it was.
    pub(super) fn commit(&self) -> bool {
        *self.decision.get_or_init(|| Decision::Committed) == Decision::Committed
    }

    /// Cancels the snapshot as if the disk had failed.
    pub(super) fn fail(&self) {
        self.is_failed.store(true, Ordering::Relaxed);
        self.give_up();
    }

    /// Outcome of a cancelled snapshot, which depends on the reason.
    pub(super) fn given_up(&self) -> Outcome {
        let is = |flag: &AtomicBool| flag.load(Ordering::Relaxed);
        match (is(&self.is_failed), is(&self.is_too_large)) {
            (true, _) => Outcome::Failed,
            (false, true) => Outcome::TooLarge,
            (false, false) => Outcome::GivenUp,
        }
    }

    /// True if the snapshot was cancelled.
    #[inline]
    pub fn is_given_up(&self) -> bool {
        self.decision.get() == Some(&Decision::Cancelled)
    }

    /// Number of keys that all cores have sent to the writer thread so far.
    pub fn keys(&self) -> u64 {
        self.keys
            .iter()
            .chain(&self.long_keys)
            .map(|count| count.0.load(Ordering::Relaxed))
            .sum()
    }

    /// Number of keys of `core` that were sent to the writer thread so far.
    pub fn keys_of(&self, core: ShardId) -> u64 {
        let counts = [&self.keys, &self.long_keys];
        counts
            .map(|counts| counts[core.index()].0.load(Ordering::Relaxed))
            .iter()
            .sum()
    }

    /// Number of chunks with keys of `core` that were sent to the writer thread so far.
    #[inline]
    pub fn chunks_of(&self, core: ShardId) -> u64 {
        self.chunks[core.index()].0.load(Ordering::Relaxed)
    }

    pub(super) fn end(&self, outcome: Outcome) {
        *self.outcome.lock() = Some(outcome);
    }

    /// Returns the outcome, or `None` until the writer thread and all walks have ended.
    pub fn outcome(&self) -> Option<Outcome> {
        let outcome = *self.outcome.lock();
        outcome.filter(|_| self.walks.lock().iter().all(WalkWatch::is_over))
    }
}

impl Drop for Transfer {
    fn drop(&mut self) {
        self.memory.add_chunks(-*self.buffers.get_mut());
    }
}

/// Sends the chunks of one database of a shard, or of one of its long entries, to the writer thread.
struct Pipe {
    transfer: Arc<Transfer>,
    core: usize,
    chunks: Sender<Chunk>,
    content: Content,
    has_ended: bool,
    /// See [`Outlet::note_own_buffer`].
    own_buffer: usize,
}

/// The kind of entries that a pipe carries.
#[derive(Clone, Copy)]
enum Content {
    /// The entries of a database that are not long.
    Database,
    /// A long entry before its first piece.
    WaitingEntry,
    /// A long entry from its first piece on.
    BegunEntry,
}

impl Pipe {
    fn open_pipes(&self) -> &AtomicU64 {
        &self.transfer.open_pipes[self.core].0
    }
}

impl Outlet for Pipe {
    fn for_long_entry(&self) -> Pipe {
        Pipe {
            transfer: self.transfer.clone(),
            core: self.core,
            chunks: self.chunks.clone(),
            content: Content::WaitingEntry,
            has_ended: false,
            own_buffer: 0,
        }
    }

    #[inline]
    fn wants(&self, key: &[u8]) -> bool {
        self.transfer
            .slots
            .get()
            .is_none_or(|slots| slots.contains(Slot::of(key)))
    }

    fn may_begin(&self) -> bool {
        // The writer takes one of them at a time, and holds the chunks of all others back.
        let begun = self.transfer.begun_entries.load(Ordering::Relaxed);
        self.transfer.has_room() && begun < usize::from(self.transfer.cores)
    }

    fn note_begin(&mut self) {
        self.content = Content::BegunEntry;
        self.transfer.begun_entries.fetch_add(1, Ordering::Relaxed);
    }

    fn makes_commands(&self) -> bool {
        self.transfer.slots.get().is_some()
    }

    fn buffer(&mut self) -> Vec<u8> {
        // A buffer counts as `ROOM` bytes until its chunk is sent.
        self.transfer.add_buffers(ROOM as i64);
        self.transfer.take_spare(self.core).unwrap_or_default()
    }

    fn max_unsent(&self) -> usize {
        MAX_UNSENT / self.open_pipes().load(Ordering::Relaxed).max(1) as usize
    }

    fn note_own_buffer(&mut self, capacity: usize) {
        let before = std::mem::replace(&mut self.own_buffer, capacity);
        if capacity != before {
            self.transfer.add_buffers(capacity as i64 - before as i64);
        }
    }

    fn take(&mut self, mut chunk: Chunk) {
        if chunk.bytes.capacity() > LARGEST_SPARE {
            // Frees the unused capacity, as the chunk may wait for a long time.
            chunk.bytes.shrink_to_fit();
            let largest = &self.transfer.largest[self.core].0;
            largest.fetch_max(chunk.bytes.capacity() as u64, Ordering::Relaxed);
        }
        self.transfer.sent(&chunk);
        self.transfer.chunks[self.core].add_one_shared();
        if self.chunks.send(chunk).is_err() {
            self.transfer.give_up();
        }
    }

    #[inline]
    fn note_key(&mut self) {
        match self.content {
            Content::Database => self.transfer.keys[self.core].add_one(),
            Content::WaitingEntry | Content::BegunEntry => {
                self.transfer.long_keys[self.core].add_one_shared()
            }
        }
    }

    fn end(&mut self) {
        self.has_ended = true;
    }

    fn fail(&mut self) {
        self.transfer.fail();
    }
}

impl Drop for Pipe {
    fn drop(&mut self) {
        match self.content {
            Content::Database => _ = self.open_pipes().fetch_sub(1, Ordering::Relaxed),
            Content::WaitingEntry => {}
            Content::BegunEntry => _ = self.transfer.begun_entries.fetch_sub(1, Ordering::Relaxed),
        }
        if !self.has_ended {
            self.transfer.give_up();
        }
    }
}
