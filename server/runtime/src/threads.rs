//! State that all threads of one server share: memory counts, thread pools, latency events, and the means to wake a core.
//! A background thread, such as the AOF writer, gets [`Threads`] instead of the server's whole state.

use engine::time::UnixMillis;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use engine::order::{CoreSet, ShardId};
use parking_lot::{Mutex, MutexGuard};

use crate::allocations::Allocations;
use crate::latency::{Latency, Sample};
use crate::workers::Workers;

/// Wakes a core that sleeps.
pub type WakeCore = &'static (dyn Fn(ShardId) + Send + Sync);

/// The threads of one server.
pub struct Threads {
    /// Number of cores.
    pub cores: u16,
    /// Memory use of all cores and threads.
    pub allocations: Allocations,
    /// Threads for blocking work.
    pub workers: Workers,
    /// Low-priority threads that write snapshots.
    pub writers: Workers,
    waker: OnceLock<WakeCore>,
    /// The cores that are not parked.
    active: Mutex<CoreSet>,
    is_ending: AtomicBool,
    latency: Mutex<Latency>,
}

impl Threads {
    /// Creates the state before any core runs. All cores count as active.
    pub fn new(cores: u16) -> Self {
        Threads {
            cores,
            allocations: Allocations::new(cores),
            workers: Workers::default(),
            writers: Workers::nice(),
            waker: OnceLock::new(),
            active: Mutex::new(ShardId::first(cores).collect()),
            is_ending: AtomicBool::new(false),
            latency: Mutex::default(),
        }
    }

    /// Sets the function that wakes sleeping cores. Only the first call has an effect.
    pub fn set_waker(&self, waker: WakeCore) {
        let _ = self.waker.set(waker);
    }

    /// Names the cores that are not parked.
    pub fn set_active(&self, cores: &CoreSet) {
        self.active.lock().clone_from(cores);
    }

    /// Wakes a core for work that does not arrive as a message from another core.
    pub fn wake(&self, core: ShardId) {
        if let Some(wake) = self.waker.get() {
            wake(core);
        }
    }

    /// Wakes every core that is not parked.
    pub fn wake_all(&self) {
        let active = self.active.lock().clone();
        active.iter().for_each(|core| self.wake(core));
    }

    /// Wakes every core that is parked.
    pub fn wake_parked(&self) {
        let active = self.active.lock().clone();
        let parked = ShardId::first(self.cores).filter(|core| !active.contains(*core));
        parked.for_each(|core| self.wake(core));
    }

    /// Tells all threads to end. Each notices it when it next looks.
    pub fn end(&self) {
        self.is_ending.store(true, Ordering::Release);
    }

    /// True after the threads were told to end.
    #[inline]
    pub fn are_ending(&self) -> bool {
        self.is_ending.load(Ordering::Acquire)
    }

    /// Locks the events of LATENCY. Callers keep the lock only briefly.
    pub fn latency(&self) -> MutexGuard<'_, Latency> {
        self.latency.lock()
    }

    /// Records an event of LATENCY that has ended at `now`.
    pub fn note_latency(&self, event: &'static str, took: Duration, now: UnixMillis) {
        let sample = Sample {
            time: now.seconds(),
            millis: took.as_millis() as u64,
        };
        self.latency().add(event, sample);
    }
}
