//! Times of a tick that only few modules read.

use super::context::CoreContext;
use engine::order::Stamp;
use engine::time::{SteadyMillis, UnixMillis};
use runtime::clock::Instant;
use std::time::Duration;

/// A job in the background may take one of this many parts of a long tick.
const TICK_PARTS: u32 = 8;
/// Longest time that it gets in that way.
const LONGEST_SHARE: Duration = Duration::from_millis(5);

/// Times of a tick beside the wall-clock and monotonic time of [`super::ServerCore`].
pub(crate) struct TickTime {
    /// Latest wall-clock time so far. An earlier time means that the clock was set back.
    pub(super) latest: UnixMillis,
    /// The time at which this core judges limits of silence, see [`runtime::net::NetOps::heard_until`].
    pub(crate) heard_until: SteadyMillis,
    /// Logical time, which orders this tick's commands among those of all cores.
    pub(crate) logical: Stamp,
    /// The start of this tick, on the meter's clock.
    pub(super) tick_began: Option<u64>,
    /// Durations of the last two ticks on that clock, the latest first.
    pub(super) last_ticks: [u64; 2],
    /// Time at which the output of this tick starts.
    pub(crate) moment: Instant,
    /// True if clients have done [heavy work](engine::shard::Shard::heavy_work) in this tick. A loan then gives them no further turn,
    /// as the sockets of all its cores wait meanwhile.
    pub(crate) is_heavy: bool,
}

impl Default for TickTime {
    fn default() -> Self {
        TickTime {
            latest: UnixMillis(0),
            heard_until: SteadyMillis(0),
            logical: Stamp(0),
            tick_began: None,
            last_ticks: [0; 2],
            moment: Instant::now(),
            is_heavy: false,
        }
    }
}

impl CoreContext {
    /// The last milliseconds before this tick that don't count as silence, as their input may still be unread.
    pub(crate) fn input_lag(&self) -> i64 {
        self.steady.0 - self.clock.heard_until.0
    }

    /// Time for a job in the background, if that is more than the job's usual slice. The ticks of a saturated core take many
    /// milliseconds, so a fixed slice in each would starve the job. One slow command does not count.
    pub(crate) fn share_of_tick(&self) -> Duration {
        let [last, before] = self.clock.last_ticks;
        (Duration::from_micros(self.process.instance.micros(last.min(before))) / TICK_PARTS)
            .min(LONGEST_SHARE)
    }

    /// Duration of the last tick, and of this one so far.
    pub(crate) fn recent_work(&self) -> Duration {
        let now = self.engine.shard_ref().meter.now();
        let current = self
            .clock
            .tick_began
            .map_or(0, |began| now.saturating_sub(began));
        Duration::from_micros(
            self.process
                .instance
                .micros(current + self.clock.last_ticks[0]),
        )
    }
}
