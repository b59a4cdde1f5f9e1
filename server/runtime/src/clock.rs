//! The clocks of the server. All its code reads them here, so that a simulation can replace them.

use std::ops::{Add, AddAssign, Sub};
use std::sync::OnceLock;
use std::time::Duration;

use engine::time::{SteadyMillis, UnixMillis};

/// A reading of the monotonic clock, like [`std::time::Instant`]. It is a number of nanoseconds, as a tick reads and compares several.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Instant(i64);

impl Instant {
    /// Reads the clock.
    #[inline]
    pub fn now() -> Self {
        simulated!(|machine| start() + machine.read_clock());
        Instant(read(libc::CLOCK_MONOTONIC))
    }

    /// Time since this reading.
    #[inline]
    pub fn elapsed(self) -> Duration {
        Instant::now() - self
    }

    /// Time from `earlier` to this reading, or zero if that is later.
    #[inline]
    pub fn saturating_duration_since(self, earlier: Instant) -> Duration {
        Duration::from_nanos(self.0.saturating_sub(earlier.0).max(0) as u64)
    }

    /// The time `span` before this reading, unless the clock can't represent it.
    pub fn checked_sub(self, span: Duration) -> Option<Instant> {
        self.0
            .checked_sub(span.as_nanos().try_into().ok()?)
            .map(Instant)
    }
}

impl Add<Duration> for Instant {
    type Output = Instant;

    #[inline]
    fn add(self, span: Duration) -> Instant {
        Instant(self.0.saturating_add(in_nanos(span)))
    }
}

impl AddAssign<Duration> for Instant {
    #[inline]
    fn add_assign(&mut self, span: Duration) {
        *self = *self + span;
    }
}

impl Sub<Duration> for Instant {
    type Output = Instant;

    #[inline]
    fn sub(self, span: Duration) -> Instant {
        Instant(self.0.saturating_sub(in_nanos(span)))
    }
}

impl Sub for Instant {
    type Output = Duration;

    #[inline]
    fn sub(self, earlier: Instant) -> Duration {
        self.saturating_duration_since(earlier)
    }
}

#[inline]
fn start() -> Instant {
    static START: OnceLock<Instant> = OnceLock::new();
    *START.get_or_init(|| Instant(read(libc::CLOCK_MONOTONIC)))
}

#[inline]
fn in_nanos(span: Duration) -> i64 {
    span.as_nanos().try_into().unwrap_or(i64::MAX)
}

/// Reads a clock of the system, in nanoseconds.
#[inline]
fn read(clock: libc::clockid_t) -> i64 {
    let mut time = libc::timespec {
        tv_sec: 0,
        tv_nsec: 0,
    };
    // SAFETY: the pointer is valid. Every Linux has both of our clocks, so the call can't fail.
    unsafe { libc::clock_gettime(clock, &raw mut time) };
    time.tv_sec * 1_000_000_000 + time.tv_nsec
}

/// Monotonic nanoseconds since an early moment of the process, for measuring short work.
pub fn nanos() -> u64 {
    simulated!(|machine| machine.read_clock().as_nanos() as u64);
    start().elapsed().as_nanos() as u64
}

/// Monotonic time since an early moment of the process, for timeouts and periodic work.
#[inline]
pub fn uptime() -> Duration {
    simulated!(|machine| machine.uptime());
    start().elapsed()
}

/// Wall-clock time since 1970, in microseconds or better.
#[inline]
pub fn since_epoch() -> Duration {
    simulated!(|machine| machine.since_epoch());
    Duration::from_nanos(read(libc::CLOCK_REALTIME).max(0) as u64)
}

/// True if the calling thread's clocks are simulated. The processor's own counter is of no use then.
pub fn is_simulated() -> bool {
    simulated!(|_| true);
    false
}

/// Advances a simulated clock by the duration of long work. Does nothing on a real machine.
pub fn count_work(_span: Duration) {
    simulated!(|machine| machine.count_work(_span));
}

/// Wall-clock time since 1970 in milliseconds.
#[inline]
pub fn unix_now() -> UnixMillis {
    UnixMillis(since_epoch().as_millis() as i64)
}

/// Start of the monotonic milliseconds. Timestamps of 0 mean "never", so it is one day.
const DAY: i64 = 24 * 3600 * 1000;

/// The time from which a timeout counts that begins now. It is rounded up, so that no timeout ends early.
pub fn timeout_start() -> SteadyMillis {
    SteadyMillis(DAY + uptime().as_nanos().div_ceil(1_000_000) as i64)
}

/// A reading of the real monotonic clock on the scale of [`steady_now`].
pub fn steady_at(time: Instant) -> SteadyMillis {
    SteadyMillis(DAY + (time - start()).as_millis() as i64)
}

/// Monotonic time in milliseconds, the same for all threads.
#[inline]
pub fn steady_now() -> SteadyMillis {
    SteadyMillis(DAY + uptime().as_millis() as i64)
}
