//! State of a load, shared by all threads: queues of batches for the cores, progress, and the first fault.
//!
//! One thread reads the file. Every core decodes the batches of its own shard in between the work for its clients. Most
//! commands are refused meanwhile, unless clients are served from the old data.

use engine::key::partition::Partition;
use parking_lot::{Mutex, MutexGuard};
use persistence::snapshot::LoadFault;
use persistence::snapshot::batch::{Batch, Duplicates, Loaded};
use runtime::clock::{Instant, unix_now};
use runtime::thread::Condvar;
use std::collections::VecDeque;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

/// Bytes of undecoded batches from which the reader waits: once, and for each core.
const MAX_WAITING_BYTES: usize = 3 << 20;
const WAITING_BYTES_OF_CORE: usize = 512 << 10;
/// Maximum time that the reader thread sleeps before it checks again. This bounds the delay if a notification comes between its
/// check and its sleep, and is lost.
const LOOK_AGAIN: Duration = Duration::from_millis(20);

/// State of loading. There is one per process.
#[derive(Debug)]
pub struct Loading {
    /// A [`Phase`].
    phase: AtomicU8,
    /// Time when loading started. `None` while nothing is loaded.
    since: Mutex<Option<Instant>>,
    began: Mutex<Option<Began>>,
    input: Mutex<Input>,
    queues: Box<[Mutex<VecDeque<Batch>>]>,
    /// Bytes of the batches that are queued or being decoded.
    waiting: AtomicUsize,
    fault: Mutex<Option<LoadFault>>,
    /// Notifies the reader thread that a batch was decoded.
    decoded: Condvar,
    counts: Counts,
    /// Total size of the files that were read completely, in bytes.
    before: AtomicU64,
    progress: AtomicU64,
    replaces: AtomicBool,
    is_staged: AtomicBool,
    is_stopped: AtomicBool,
}

/// State of loading, as far as it concerns clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
enum Phase {
    Idle,
    /// Data is loaded, and commands that need data get LOADING.
    Alone,
    /// Data is loaded while clients are served from the old data.
    Beside,
}

/// Destination of loaded keys.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Destination {
    /// The data that is served, where they are added.
    #[default]
    Data,
    /// A separate set of databases on each shard (stage), which replaces the served data when the load is complete.
    Stage {
        /// True if clients are served from the old data meanwhile.
        serves: bool,
    },
}

/// The file or primary from which data is loaded. Log events carry it as the field `file` or `peer`.
#[derive(Clone, Debug, Default)]
pub struct Input {
    /// Path of the file.
    pub file: Option<String>,
    /// Address of the primary, if the data comes straight from its socket.
    pub peer: Option<String>,
}

/// Start and size of a load.
#[derive(Clone, Copy, Debug)]
pub struct Began {
    /// Start on the monotonic clock.
    pub since: Instant,
    /// Start in seconds since 1970.
    pub at: i64,
    /// Size in bytes. If the data consists of several files, their total.
    pub size: u64,
}

impl Began {
    /// Describes a load of `size` bytes that starts now.
    pub fn now(size: u64) -> Began {
        Began {
            since: Instant::now(),
            at: unix_now().seconds(),
            size,
        }
    }
}

#[derive(Debug, Default)]
struct Counts {
    kept: AtomicU64,
    expired: AtomicU64,
    empty: AtomicU64,
}

/// Number of keys by result, for the last snapshot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// Keys that were stored.
    pub kept: u64,
    /// Keys that were skipped because they had expired.
    pub expired: u64,
    /// Keys that were skipped because they held empty collections.
    pub empty: u64,
}

impl Loading {
    /// Creates the state for `cores` cores, with nothing to load.
    pub fn new(cores: u16) -> Self {
        Loading {
            phase: AtomicU8::new(Phase::Idle as u8),
            since: Mutex::default(),
            began: Mutex::default(),
            input: Mutex::default(),
            queues: (0..cores).map(|_| Mutex::default()).collect(),
            waiting: AtomicUsize::new(0),
            fault: Mutex::default(),
            decoded: Condvar::default(),
            counts: Counts::default(),
            before: AtomicU64::new(0),
            progress: AtomicU64::new(0),
            replaces: AtomicBool::new(false),
            is_staged: AtomicBool::new(false),
            is_stopped: AtomicBool::new(false),
        }
    }

    /// True while commands that need data get LOADING.
    #[inline]
    pub fn keeps_clients(&self) -> bool {
        self.phase.load(Ordering::Relaxed) == Phase::Alone as u8
    }

    /// True while data is loaded, even if clients are served.
    #[inline]
    pub fn is_under_way(&self) -> bool {
        self.phase.load(Ordering::Relaxed) != Phase::Idle as u8
    }

    /// True if the load has taken `time` or longer so far.
    pub fn has_lasted(&self, time: Duration) -> bool {
        let since = *self.since.lock();
        since.is_some_and(|since| since.elapsed() >= time)
    }

    fn enter(&self, phase: Phase) {
        let mut since = self.since.lock();
        *since = match phase {
            Phase::Idle => None,
            Phase::Alone | Phase::Beside => since.or_else(|| Some(Instant::now())),
        };
        drop(since);
        self.phase.store(phase as u8, Ordering::Release);
    }

    /// True if loaded keys are stored on the stages.
    pub fn is_staged(&self) -> bool {
        self.is_staged.load(Ordering::Acquire)
    }

    /// Start and size of the running load.
    pub fn began(&self) -> Option<Began> {
        *self.began.lock()
    }

    /// Number of bytes read so far, of all files of the load.
    pub fn progress(&self) -> u64 {
        self.progress.load(Ordering::Relaxed)
    }

    /// Results for the keys of the last snapshot, or of the current one so far.
    pub fn summary(&self) -> Summary {
        let count = |count: &AtomicU64| count.load(Ordering::Relaxed);
        Summary {
            kept: count(&self.counts.kept),
            expired: count(&self.counts.expired),
            empty: count(&self.counts.empty),
        }
    }

    /// Starts a load.
    pub fn begin(&self, began: Began, place: Destination) {
        let is_staged = place != Destination::Data;
        self.is_staged.store(is_staged, Ordering::Release);
        *self.began.lock() = Some(began);
        for count in [&self.before, &self.progress] {
            count.store(0, Ordering::Relaxed);
        }
        self.enter(match place {
            Destination::Stage { serves: true } => Phase::Beside,
            _ => Phase::Alone,
        });
    }

    /// The file or primary of the running load, or else of the last load.
    pub fn input(&self) -> Input {
        self.input.lock().clone()
    }

    /// Notes that the data comes from this file from now on.
    pub(crate) fn set_file(&self, path: &Path) {
        let file = Some(path.display().to_string());
        *self.input.lock() = Input { file, peer: None };
    }

    /// Notes that the data comes from the socket of this primary from now on.
    pub fn set_peer(&self, peer: Option<String>) {
        *self.input.lock() = Input { file: None, peer };
    }

    /// Prepares for the keys of a snapshot: resets their counters and sets the handling of keys that exist already.
    pub(super) fn expect_keys(&self, duplicates: Duplicates) {
        let Counts {
            kept,
            expired,
            empty,
        } = &self.counts;
        for count in [kept, expired, empty] {
            count.store(0, Ordering::Relaxed);
        }
        let replaces = duplicates == Duplicates::Replace;
        self.replaces.store(replaces, Ordering::Relaxed);
    }

    /// Makes clients wait from now on, before `Loading::begin` describes the load. At a start this precedes the first client.
    pub fn announce(&self) {
        self.enter(Phase::Alone);
    }

    /// Ends the load. Clients are served again.
    pub fn end(&self) {
        *self.began.lock() = None;
        self.is_staged.store(false, Ordering::Release);
        self.enter(Phase::Idle);
    }

    /// Sets the number of bytes read of the current file.
    pub(crate) fn note_progress(&self, bytes: u64) {
        let bytes = self.before.load(Ordering::Relaxed) + bytes;
        self.progress.store(bytes, Ordering::Relaxed);
    }

    /// Adds a file of `bytes` bytes that was read completely, before the next file.
    pub(crate) fn note_file(&self, bytes: u64) {
        self.before.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Handling of loaded keys that exist already.
    pub fn duplicates(&self) -> Duplicates {
        match self.replaces.load(Ordering::Relaxed) {
            true => Duplicates::Replace,
            false => Duplicates::Refuse,
        }
    }

    fn queue(&self, partition: Partition) -> MutexGuard<'_, VecDeque<Batch>> {
        self.queues[partition.index()].lock()
    }

    /// Bytes of the batches that are queued or being decoded.
    pub fn memory(&self) -> usize {
        self.waiting.load(Ordering::Relaxed)
    }

    /// Value of [`Loading::memory`] from which the reader waits.
    pub fn budget(&self) -> usize {
        MAX_WAITING_BYTES + self.queues.len() * WAITING_BYTES_OF_CORE
    }

    /// Queues a batch for a partition. Blocks while too many batches wait. Errors: the first fault that a core has found.
    pub(super) fn send(&self, partition: Partition, batch: Batch) -> Result<(), LoadFault> {
        self.wait_until(self.budget())?;
        self.waiting.fetch_add(batch.size(), Ordering::AcqRel);
        self.queue(partition).push_back(batch);
        Ok(())
    }

    /// Waits until all batches are decoded. Errors: the first fault that a core has found.
    pub(super) fn drain(&self) -> Result<(), LoadFault> {
        self.wait_until(1)
    }

    /// Waits until fewer than `most` bytes are queued or being decoded.
    fn wait_until(&self, most: usize) -> Result<(), LoadFault> {
        let mut fault = self.fault.lock();
        loop {
            if let Some(fault) = fault.take() {
                return Err(fault);
            }
            if self.waiting.load(Ordering::Acquire) < most {
                return Ok(());
            }
            self.decoded.wait_for(&mut fault, LOOK_AGAIN);
        }
    }

    /// Removes the next batch from the queue of a partition.
    pub fn take(&self, partition: Partition) -> Option<Batch> {
        self.queue(partition).pop_front()
    }

    /// Counts a key by its result.
    #[inline]
    pub fn count(&self, loaded: Loaded) {
        let count = match loaded {
            Loaded::Partial => return,
            Loaded::Kept => &self.counts.kept,
            Loaded::Expired => &self.counts.expired,
            Loaded::Empty => &self.counts.empty,
        };
        count.fetch_add(1, Ordering::Relaxed);
    }

    /// Notes that a core has decoded a batch, or has failed to.
    pub fn decoded(&self, batch: &Batch, result: Result<(), LoadFault>) {
        if let Err(fault) = result {
            let mut first = self.fault.lock();
            first.get_or_insert(fault);
        }
        self.waiting.fetch_sub(batch.size(), Ordering::AcqRel);
        self.decoded.notify_one();
    }

    /// Ends a running load with an error, as the cores stop and decode nothing more.
    pub fn stop(&self) {
        self.is_stopped.store(true, Ordering::Release);
        if self.is_under_way() {
            let mut fault = self.fault.lock();
            *fault = Some(LoadFault::Disk(std::io::ErrorKind::Interrupted.into()));
            self.decoded.notify_one();
        }
    }

    /// Discards the queued batches after an error, and waits until no core decodes a batch of this file. Otherwise a late fault
    /// would be attributed to the next file.
    pub(super) fn give_up(&self) {
        for partition in (0..self.queues.len() as u16).map(Partition) {
            let dropped = self.queue(partition).drain(..).map(|it| it.size()).sum();
            self.waiting.fetch_sub(dropped, Ordering::AcqRel);
        }
        while !self.is_stopped.load(Ordering::Acquire) {
            // Errors are further faults of the same file.
            if self.wait_until(1).is_ok() {
                return;
            }
        }
    }
}
