//! Estimates the time of scripts that need all locks whenever several cores hold the keys. While one core holds them all, these
//! scripts run like any other, so the keys of some runs are examined.

use std::time::Duration;

/// Shortest time between two examined runs.
const INTERVAL: Duration = Duration::from_millis(1);

/// One of this many runs is examined at most, while none needs all locks. A prime falls out of step with a client's cycle.
const FEWEST_RUNS: u32 = 7;
/// Time for which taking and releasing the locks of several shards stops them all.
const LOCKING: Duration = Duration::from_micros(100);

/// The estimate of one core.
#[derive(Debug, Default)]
pub(crate) struct SerialTime {
    next_sample: Duration,
    /// Number of runs since the last examined one.
    runs: u32,
    /// Number of runs that the next examined one stands for at least.
    least_runs: u32,
    total: Duration,
}

impl SerialTime {
    /// Counts a run that begins at `now`. Returns the number of runs that it stands for: 0 unless it is to be examined.
    #[inline]
    pub(super) fn begin_run(&mut self, now: Duration) -> u32 {
        self.runs += 1;
        if now < self.next_sample || self.runs < self.least_runs {
            return 0;
        }
        self.next_sample = now + INTERVAL;
        self.least_runs = FEWEST_RUNS;
        std::mem::take(&mut self.runs)
    }

    /// Counts `runs` of a script that needs all locks, and that takes `time` itself.
    pub(super) fn add(&mut self, runs: u32, time: Duration) {
        self.least_runs = 0;
        self.total += runs * (time + LOCKING);
    }

    /// The time since the last call.
    pub(crate) fn take(&mut self) -> Duration {
        std::mem::take(&mut self.total)
    }
}
