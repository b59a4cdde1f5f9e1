//! Active defragmentation (`activedefrag`). Core 0 measures the waste of the allocator and begins a round. In a round each core
//! makes one pass through its shard, in slices between its clients.
//!
//! Invariant: a round begins only after all cores have ended the last one.

mod on_core;

use std::sync::atomic::{AtomicU8, AtomicU16, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use engine::shard::defrag::ShardPass;
use engine::time::SteadyMillis;

use crate::config::Settings;

/// State of the rounds, which all cores share.
#[derive(Debug, Default)]
pub struct Rounds {
    /// Number of the last round.
    number: AtomicU64,
    /// Number of cores that have not ended it.
    cores: AtomicU16,
    /// Share of each core's time that it may take, in percent.
    effort: AtomicU8,
    /// Its start, in monotonic milliseconds.
    began: AtomicU64,
    /// Duration of all earlier rounds in milliseconds.
    earlier: AtomicU64,
}

impl Rounds {
    fn is_running(&self) -> bool {
        self.cores.load(Ordering::Acquire) > 0
    }

    /// Share of time that the current round may take, in percent; 0 without one.
    pub(crate) fn effort(&self) -> u8 {
        self.effort.load(Ordering::Relaxed) * u8::from(self.is_running())
    }

    /// Duration of the current round in milliseconds; 0 without one.
    pub(crate) fn current_time(&self, now: SteadyMillis) -> u64 {
        let time = (now.0 as u64).saturating_sub(self.began.load(Ordering::Relaxed));
        time * u64::from(self.is_running())
    }

    /// Duration of all rounds in milliseconds.
    pub(crate) fn total_time(&self, now: SteadyMillis) -> u64 {
        self.earlier.load(Ordering::Relaxed) + self.current_time(now)
    }

    /// Forgets the duration of earlier rounds (CONFIG RESETSTAT).
    pub(crate) fn reset_time(&self) {
        self.earlier.store(0, Ordering::Relaxed);
    }
}

/// One core's part in the rounds.
#[derive(Debug, Default)]
pub(crate) struct CoreDefrag {
    /// Number of the last round that this core has joined.
    round: u64,
    pass: Option<Pass>,
    /// Number of reads from clients and of blocks from other cores at the last slice.
    requests: u64,
    /// On core 0: time of the next measurement.
    next_look: SteadyMillis,
    /// On core 0: result of the last round.
    last: LastRound,
}

/// A core's pass through its shard. It earns time for slices at the rate of its effort.
#[derive(Debug)]
struct Pass {
    shard: ShardPass,
    /// Time from which it has earned what it has not used yet.
    since: Instant,
    /// Current effort in percent.
    effort: u32,
    /// True if a slice is due, and has let the replies of a tick go first.
    is_deferred: bool,
}

impl Pass {
    /// Time at which a slice of this length is earned.
    fn earns(&self, slice: Duration) -> Instant {
        self.since + slice * 100 / self.effort
    }
}

/// Result of the last round since `activedefrag` was turned on.
#[derive(Clone, Copy, Debug, Default)]
enum LastRound {
    /// There was none.
    #[default]
    None,
    /// It has begun, and the waste was not measured since.
    Begun,
    /// It has left this many bytes, which lie outside of the data or can't be moved. Before the time, another round needs clearly
    /// more waste.
    Left(usize, SteadyMillis),
}

/// Share of time in percent for a round, if `wasted` bytes beside `allocated` ones call for one.
fn effort(settings: &Settings, wasted: usize, allocated: usize) -> Option<u8> {
    let wanted = &settings.defrag;
    let percent = wasted as u64 * 100 / allocated.max(1) as u64;
    let above = percent.checked_sub(wanted.threshold_lower.into())?;
    let span = wanted
        .threshold_upper
        .saturating_sub(wanted.threshold_lower);
    let more = wanted.cycle_max.saturating_sub(wanted.cycle_min);
    let more = (above * u64::from(more) / u64::from(span.max(1))).min(more.into());
    (wasted as u64 >= wanted.ignore_bytes).then_some(wanted.cycle_min + more as u8)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_effort_grows_with_the_waste_between_both_thresholds() {
        let of = |wasted: usize| effort(&Settings::default(), wasted << 20, 2000 << 20);
        assert_eq!(of(199), None);
        assert_eq!(of(200), Some(1));
        assert_eq!(of(1100), Some(13));
        assert_eq!(of(2000), Some(25));
        assert_eq!(of(90_000), Some(25));
        assert_eq!(effort(&Settings::default(), 99 << 20, 1 << 20), None);
    }
}
