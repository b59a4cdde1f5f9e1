//! The wall-clock time of commands. A core reads that clock once a tick, but a tick lasts as long as its slowest commands. So the
//! clock is read again whenever the [meter](super::meter), which times each command anyway, shows that the reading is old.
//!
//! Invariant: within a tick, the times of successive commands, transactions and scripts never decrease.

use super::Shard;
use crate::time::UnixMillis;

/// Age up to which a reading of a clock is used, in units of the meter: at most 0.25 ms, as a unit is at most a nanosecond.
pub const MAX_AGE: u64 = 250_000;

/// The last reading of the wall clock.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Reading {
    time: UnixMillis,
    /// The moment on the meter's clock from which `time` is too old.
    expires: u64,
}

impl Shard {
    /// Takes over the reading `time` of the wall clock, which was made at `read_at` on the meter's clock.
    #[inline]
    pub fn set_time(&mut self, time: UnixMillis, read_at: u64) {
        let expires = read_at.saturating_add(MAX_AGE);
        self.reading = Reading { time, expires };
    }

    /// True if the wall clock has to be read before the command that the meter has just started.
    #[inline]
    pub fn is_time_outdated(&self) -> bool {
        self.meter.started() >= self.reading.expires
    }

    /// The time of the command that the meter has just started, in a tick that has had the time `now`.
    #[inline]
    pub fn time_of_command(&mut self, now: UnixMillis) -> UnixMillis {
        if self.is_time_outdated() {
            return self.read_time(now);
        }
        now.max(self.reading.time)
    }

    /// Reads the wall clock, in a tick that has had the time `now`.
    #[inline(never)]
    pub fn read_time(&mut self, now: UnixMillis) -> UnixMillis {
        let time = now.max(self.reading.time).max((self.wall_clock)());
        self.set_time(time, self.meter.now());
        time
    }
}
