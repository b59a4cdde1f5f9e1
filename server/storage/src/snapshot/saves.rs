//! The process's record of its snapshots: the running one, and results of earlier ones.

use crate::snapshot::job::{Outcome, Purpose};
use crate::snapshot::snapshot_memory::SnapshotMemory;
use crate::snapshot::transfer::Transfer;
use engine::order::ShardId;
use engine::time::{SteadyMillis, UnixMillis};
use parking_lot::Mutex;
use runtime::clock::Instant;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

/// Time after a failed snapshot during which save points start no new one, in milliseconds.
const RETRY_AFTER: i64 = 5_000;

/// Record of snapshots, shared by all cores. At most one snapshot runs at a time.
#[derive(Debug)]
pub struct Saves {
    state: Mutex<State>,
    /// Number of changes on each core since the start, as last reported by the core.
    changes: Box<[AtomicU64]>,
    /// True if the disk refused the last background snapshot. Can be read without the lock.
    has_failed: AtomicBool,
    memory: Arc<SnapshotMemory>,
    /// True while a snapshot is running. Can be read without the lock.
    is_running: AtomicBool,
}

#[derive(Debug, Default)]
struct State {
    running: Option<Running>,
    last: Last,
    is_scheduled: bool,
}

/// The running snapshot.
#[derive(Clone, Debug)]
pub struct Running {
    /// Purpose. Some events, such as FLUSHALL, cancel only snapshots of certain purposes.
    pub purpose: Purpose,
    /// Time of the start.
    pub since: Instant,
    /// Number of keys at the cut, or 0 before the cut.
    pub keys: u64,
    /// State shared by the cores and the writer thread.
    pub transfer: Arc<Transfer>,
}

/// Results of earlier snapshots. Those for rewrites of the append-only file and for diskless syncs don't count.
#[derive(Clone, Copy, Debug, Default)]
pub struct Last {
    /// Time when the last successful snapshot ended.
    pub saved: Option<UnixMillis>,
    /// The same time on the monotonic clock, which save points use.
    pub ended: Option<SteadyMillis>,
    /// Time when the last snapshot was started.
    tried: Option<SteadyMillis>,
    /// True if the last background snapshot failed.
    pub has_failed: bool,
    /// Duration of the last background snapshot.
    pub took: Option<Duration>,
    /// Number of snapshots started since the start of the server.
    pub count: u64,
    /// Number of changes since the start of the server that the last successful snapshot contains.
    pub changes: u64,
}

impl Saves {
    /// Creates the record for `cores` cores.
    pub fn new(cores: u16) -> Self {
        Saves {
            state: Mutex::default(),
            changes: (0..cores).map(|_| AtomicU64::new(0)).collect(),
            has_failed: AtomicBool::new(false),
            memory: Arc::new(SnapshotMemory::new(cores)),
            is_running: AtomicBool::new(false),
        }
    }

    /// Returns the running snapshot.
    pub fn running(&self) -> Option<Running> {
        self.state.lock().running.clone()
    }

    /// Returns the results of earlier snapshots.
    pub fn last(&self) -> Last {
        self.state.lock().last
    }

    /// True while a snapshot is running.
    #[inline]
    pub fn is_running(&self) -> bool {
        self.is_running.load(Ordering::Relaxed)
    }

    /// Memory that the running snapshot holds back.
    #[inline]
    pub fn memory(&self) -> &SnapshotMemory {
        &self.memory
    }

    /// Registers a new snapshot, unless one is running. `most` is the maximum number of bytes that it may hold back; 0 means no
    /// limit.
    ///
    /// # Errors
    /// The purpose of the running snapshot.
    pub fn claim(
        &self,
        purpose: Purpose,
        now: SteadyMillis,
        most: u64,
    ) -> Result<Arc<Transfer>, Purpose> {
        let mut state = self.state.lock();
        if let Some(running) = &state.running {
            return Err(running.purpose);
        }
        let transfer = Arc::new(Transfer::new(
            self.changes.len() as u16,
            self.memory.clone(),
            most,
        ));
        if purpose.is_dump() {
            state.last.tried = Some(now);
            state.last.count += 1;
            state.is_scheduled = false;
        }
        self.is_running.store(true, Ordering::Relaxed);
        state.running = Some(Running {
            purpose,
            since: Instant::now(),
            keys: 0,
            transfer: transfer.clone(),
        });
        Ok(transfer)
    }

    /// Sets the number of keys after all shards were cut.
    pub fn was_cut(&self, keys: u64) {
        if let Some(running) = &mut self.state.lock().running {
            running.keys = keys;
        }
    }

    /// Records the outcome of the running snapshot.
    pub fn ended(&self, outcome: Outcome, now: UnixMillis, steady: SteadyMillis) {
        let mut state = self.state.lock();
        let Some(running) = state.running.take() else {
            return;
        };
        self.is_running.store(false, Ordering::Relaxed);
        if !running.purpose.is_dump() {
            return;
        }
        if running.purpose == Purpose::Background {
            state.last.took = Some(running.since.elapsed());
        }
        let is_background = running.purpose == Purpose::Background;
        match outcome {
            Outcome::Saved => {
                (state.last.saved, state.last.ended) = (Some(now), Some(steady));
                state.last.has_failed = false;
                state.last.changes = running.transfer.cut().changes;
            }
            Outcome::Failed if is_background => state.last.has_failed = true,
            // The disk works, so writes are not refused: a server used as a cache continues.
            Outcome::TooLarge => {
                state.last.has_failed |= is_background;
                return;
            }
            Outcome::Failed | Outcome::GivenUp => return,
        }
        let has_failed = state.last.has_failed;
        self.has_failed.store(has_failed, Ordering::Relaxed);
    }

    /// True if the disk refused the last background snapshot.
    #[inline]
    pub fn has_failed(&self) -> bool {
        self.has_failed.load(Ordering::Relaxed)
    }

    /// Cancels the running snapshot if `is_unwanted` returns true for its purpose. Returns true if it did. The last snapshot
    /// is never cancelled here: it holds the locks of all keys, so nothing can outdate it.
    pub fn give_up(&self, is_unwanted: impl Fn(Purpose) -> bool) -> bool {
        self.give_up_any(|purpose| purpose != Purpose::Final && is_unwanted(purpose))
    }

    /// Cancels the last snapshot, if it is running. Only its shutdown may do that.
    pub fn give_up_final(&self) {
        self.give_up_any(|purpose| purpose == Purpose::Final);
    }

    fn give_up_any(&self, is_unwanted: impl Fn(Purpose) -> bool) -> bool {
        let state = self.state.lock();
        let running = state.running.as_ref();
        let unwanted = running.filter(|running| is_unwanted(running.purpose));
        unwanted.is_some_and(|running| {
            running.transfer.give_up();
            running.transfer.is_given_up()
        })
    }

    /// True while a cancelled snapshot has not ended yet.
    pub fn is_given_up(&self) -> bool {
        let state = self.state.lock();
        let running = state.running.as_ref();
        running.is_some_and(|it| it.transfer.is_given_up())
    }

    /// Ends the running snapshot as if the disk had failed, if `is_failing` returns true for its purpose. Returns true if it
    /// did.
    pub fn fail(&self, is_failing: impl Fn(Purpose) -> bool) -> bool {
        let state = self.state.lock();
        let running = state.running.as_ref();
        let failing = running.filter(|running| is_failing(running.purpose));
        failing.inspect(|it| it.transfer.fail()).is_some()
    }

    /// Schedules a snapshot for when none is running.
    pub fn schedule(&self) {
        self.state.lock().is_scheduled = true;
    }

    /// Cancels a scheduled snapshot. Returns true if there was one.
    pub fn unschedule(&self) -> bool {
        std::mem::take(&mut self.state.lock().is_scheduled)
    }

    /// True if a snapshot is scheduled and can start.
    pub fn is_due(&self) -> bool {
        let state = self.state.lock();
        state.is_scheduled && state.running.is_none()
    }

    /// True if a save point may start a snapshot at `now`: none is running, and the last failure is long enough ago.
    pub fn may_try(&self, now: SteadyMillis) -> bool {
        let state = self.state.lock();
        let tried = state.last.tried.filter(|_| state.last.has_failed);
        state.running.is_none() && tried.is_none_or(|at| now.0 - at.0 > RETRY_AFTER)
    }

    /// Sets the number of changes on a core since the start.
    pub fn note_changes(&self, core: ShardId, changes: u64) {
        self.changes[core.index()].store(changes, Ordering::Relaxed);
    }

    /// Number of changes since the last successful snapshot, as last reported by the cores.
    pub fn changes(&self) -> u64 {
        let published = self.changes.iter();
        let all: u64 = published
            .map(|changes| changes.load(Ordering::Relaxed))
            .sum();
        all.saturating_sub(self.last().changes)
    }

    /// Sets the number of changes since the start that count as saved, after the data was reloaded from a file.
    pub fn set_unchanged(&self, changes: u64) {
        self.state.lock().last.changes = changes;
    }
}
