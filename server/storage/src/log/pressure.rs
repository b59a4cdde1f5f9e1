//! Back-pressure of the append-only file: clients that write are slowed to the speed of the disk.
//!
//! The bytes of the log that wait for the disk are limited to about one second of writing, and on fast disks to a fixed number.
//! At the limit, clients that write are held for a few milliseconds until some bytes are written. So each write waits a little,
//! and none waits long.
//!
//! ```text
//!   waiting bytes / recent speed of the disk = seconds until they are written, at most TARGET
//! ```
//!
//! Invariant: bytes are counted from the moment at which their core ships them until they are written, or until it is known
//! that no file stores them. So they also count while core 0 merges them.
//!
//! Commands that only read are not held. Neither are writes without a client, such as expiry: they are few.

use engine::own_line::OwnLine;
use engine::time::SteadyMillis;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

/// Largest number of log bytes that may wait, on the fastest disks. Clients seldom add more during one write to such a disk.
const MOST: u64 = 128 << 20;

/// Smallest limit of the log bytes that may wait, on the slowest disks.
const LEAST: u64 = 512 << 10;

/// Time that the disk may need for the waiting bytes. A power cut loses about this much of the acknowledged writes, besides
/// those that are not synced.
pub(crate) const TARGET: Duration = Duration::from_secs(1);

/// Held clients continue when this fraction of the limit (1/16) is free again.
const PART: u64 = 16;

/// Seconds of writing over which the speed of the disk is averaged.
const WINDOW: f64 = 0.25;

/// Duration in seconds from which on a single slow write shows that the disk has become slower.
const NOTABLE: f64 = 0.005;

/// Shortest time between two warnings about a slow disk, in milliseconds.
const QUIET: i64 = 60_000;

/// State of the back-pressure, shared by the cores and the writer thread.
#[derive(Debug)]
pub struct Pressure {
    /// Each shipment writes this, whereas each tick reads `is_full`.
    waiting: OwnLine<AtomicU64>,
    /// Current limit of `waiting`, in bytes.
    most: AtomicU64,
    /// Largest value of `most`: the waiting bytes must fit into the journal.
    ceiling: AtomicU64,
    is_full: AtomicBool,
    /// Deadline of the writer thread's current operation, on the steady clock. After it, clients that write are held. 0 while
    /// the thread is idle.
    busy_until: OwnLine<AtomicI64>,
    /// Time of the last warning about a slow disk, on the steady clock.
    logged_at: AtomicI64,
}

impl Default for Pressure {
    fn default() -> Self {
        Pressure {
            waiting: OwnLine::default(),
            most: AtomicU64::new(MOST),
            ceiling: AtomicU64::new(MOST),
            is_full: AtomicBool::new(false),
            busy_until: OwnLine::default(),
            logged_at: AtomicI64::new(0),
        }
    }
}

impl Pressure {
    /// Adds bytes that wait for the disk. Holds clients that write if the limit is reached, or if the writer thread takes too
    /// long.
    #[inline]
    pub fn add(&self, bytes: usize, now: SteadyMillis) {
        let waiting = self.waiting.fetch_add(bytes as u64, Ordering::Relaxed) + bytes as u64;
        let most = self.most.load(Ordering::Relaxed);
        let busy_until = self.busy_until.load(Ordering::Relaxed);
        let is_stuck = busy_until > 0 && now.0 > busy_until;
        if (waiting >= most || is_stuck && bytes > 0) && !self.is_full.swap(true, Ordering::Relaxed)
        {
            self.tell(waiting, now);
        }
    }

    fn tell(&self, waiting: u64, now: SteadyMillis) {
        let logged_at = self.logged_at.load(Ordering::Relaxed);
        if now.0 - logged_at > QUIET {
            self.logged_at.store(now.0, Ordering::Relaxed);
            tracing::warn!(
                "The disk of the append-only file is slower than clients write: {waiting} bytes wait for it. Writes are slowed to its speed"
            );
        }
    }

    /// Subtracts bytes that no longer wait. Returns true if held clients may continue.
    pub fn remove(&self, bytes: usize) -> bool {
        let waiting = self.waiting.fetch_sub(bytes as u64, Ordering::Relaxed) - bytes as u64;
        let most = self.most.load(Ordering::Relaxed);
        waiting < most - most / PART && self.release()
    }

    /// Lets held clients continue. Returns false if none were held.
    pub(crate) fn release(&self) -> bool {
        self.is_full.load(Ordering::Relaxed) && self.is_full.swap(false, Ordering::Relaxed)
    }

    /// Records that the writer thread begins an operation or makes progress. If it makes none for longer than `timeout` from
    /// `now` on, clients that write are held.
    pub(crate) fn set_busy(&self, now: SteadyMillis, timeout: Duration) {
        let until = now.0 + timeout.as_millis() as i64;
        self.busy_until.store(until, Ordering::Relaxed);
    }

    /// Records that the writer thread is idle.
    pub(crate) fn set_idle(&self) {
        self.busy_until.store(0, Ordering::Relaxed);
    }

    /// Sets the limit for a disk that writes `speed` bytes a second. None sets the largest limit.
    pub(crate) fn set_speed(&self, speed: Option<f64>) {
        let ceiling = self.ceiling.load(Ordering::Relaxed);
        let most = speed.map_or(ceiling, |speed| {
            ((speed * TARGET.as_secs_f64()) as u64).clamp(LEAST, ceiling)
        });
        self.most.store(most, Ordering::Relaxed);
    }

    /// The largest limit, in bytes.
    pub fn ceiling(&self) -> u64 {
        self.ceiling.load(Ordering::Relaxed)
    }

    /// Sets the largest limit, in bytes.
    pub(crate) fn set_ceiling(&self, bytes: u64) {
        let ceiling = bytes.clamp(LEAST, MOST);
        self.ceiling.store(ceiling, Ordering::Relaxed);
        self.most.fetch_min(ceiling, Ordering::Relaxed);
    }

    /// Number of log bytes that wait for the disk.
    pub fn waiting(&self) -> u64 {
        self.waiting.load(Ordering::Relaxed)
    }

    /// True if so many bytes wait that collecting more would gain nothing, and might hold clients.
    pub(crate) fn is_worth_a_write(&self) -> bool {
        self.waiting() >= LEAST / 2
    }

    /// True while clients that write are held.
    #[inline]
    pub fn is_full(&self) -> bool {
        self.is_full.load(Ordering::Relaxed)
    }
}

/// Recent speed of the disk.
#[derive(Debug, Default)]
pub(crate) struct Speed {
    bytes: f64,
    seconds: f64,
}

impl Speed {
    /// Records that a write of `bytes` bytes took this long.
    pub(crate) fn note(&mut self, bytes: usize, took: Duration) {
        let (bytes, seconds) = (bytes as f64, took.as_secs_f64());
        if seconds > NOTABLE && bytes / seconds < self.get() / 2.0 {
            // The disk has become slower. Its former speed would admit too many bytes.
            *self = Speed::default();
        }
        self.bytes += bytes;
        self.seconds += seconds;
        if self.seconds > WINDOW {
            self.bytes *= WINDOW / self.seconds;
            self.seconds = WINDOW;
        }
    }

    /// Speed in bytes a second.
    pub(crate) fn get(&self) -> f64 {
        self.bytes / self.seconds.max(1e-6)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: SteadyMillis = SteadyMillis(1_000_000);

    #[test]
    fn writers_wait_at_the_bound_until_a_part_is_written() {
        let pressure = Pressure::default();
        pressure.add(MOST as usize - 1, NOW);
        assert!(!pressure.is_full());
        pressure.add(1, NOW);
        assert!(pressure.is_full());
        assert!(!pressure.remove((MOST / PART) as usize));
        assert!(pressure.is_full());
        assert!(pressure.remove(1));
        assert!(!pressure.is_full() && !pressure.remove(1));
        assert_eq!(pressure.waiting(), MOST - MOST / PART - 2);
    }

    #[test]
    fn a_slow_disk_has_a_second_of_log_to_write_at_most() {
        let (pressure, mut speed) = (Pressure::default(), Speed::default());
        // The disk was fast, and writes 10 MB/s from now on.
        speed.note(500_000_000, Duration::from_secs(1));
        assert!((speed.get() - 5e8).abs() < 1e6, "{speed:?}");
        speed.note(100_000, Duration::from_millis(10));
        assert!((speed.get() - 1e7).abs() < 1.0, "{speed:?}");
        // A write that was slow because its thread got no processor soon loses its weight.
        (0..100).for_each(|_| speed.note(100_000, Duration::from_micros(100)));
        assert!(speed.get() > 4e8, "{speed:?}");
        pressure.set_speed(Some(1e7));
        pressure.add(9_999_999, NOW);
        assert!(!pressure.is_full());
        pressure.add(1, NOW);
        assert!(pressure.is_full());
        pressure.set_speed(None);
        assert!(pressure.remove(1));
    }

    #[test]
    fn writers_wait_for_a_write_that_takes_longer_than_a_second() {
        let pressure = Pressure::default();
        pressure.set_busy(NOW, TARGET);
        pressure.add(1, SteadyMillis(NOW.0 + 1000));
        assert!(!pressure.is_full());
        pressure.add(1, SteadyMillis(NOW.0 + 1001));
        assert!(pressure.is_full());
        pressure.set_idle();
        assert!(pressure.remove(2) && !pressure.is_full());
    }
}
