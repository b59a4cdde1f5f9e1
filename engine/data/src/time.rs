//! Points in time. The engine never reads a clock: the caller passes the current time to it.

use std::time::Duration;

/// Milliseconds since 1970-01-01 UTC. Expiry times and the current time of a command use this type.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct UnixMillis(pub i64);

impl UnixMillis {
    /// Seconds since 1970, rounded down.
    #[inline]
    pub fn seconds(self) -> i64 {
        self.0.div_euclid(1000)
    }
}

/// Milliseconds on the monotonic clock, counted from a moment before the process started. Periodic work, timeouts and
/// deadlines use this type, because changes of the wall clock do not affect it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct SteadyMillis(pub i64);

impl SteadyMillis {
    /// Later than every other time: a deadline that never arrives.
    pub const NEVER: SteadyMillis = SteadyMillis(i64::MAX);

    /// Duration from `earlier` to this time; zero if `earlier` is later.
    #[inline]
    pub fn since(self, earlier: SteadyMillis) -> Duration {
        let millis = self.0.saturating_sub(earlier.0);
        Duration::from_millis(u64::try_from(millis).unwrap_or_default())
    }
}

/// A reading of the monotonic clock, in nanoseconds. Timestamps can be compared among all cores of a machine since its
/// last boot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Stamp(pub u64);

impl Stamp {
    /// The next timestamp, one nanosecond later. It saturates 584 years after boot.
    pub fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }
}
