//! Times of a tick that only few modules read.

use engine::order::Stamp;
use engine::time::UnixMillis;
use runtime::clock::Instant;

/// Times of a tick beside the wall-clock and monotonic time of [`super::ServerCore`].
pub(crate) struct TickTime {
    /// Latest wall-clock time so far. An earlier time means that the clock was set back.
    pub(super) latest: UnixMillis,
    /// Logical time, which orders this tick's commands among those of all cores.
    pub(crate) logical: Stamp,
    /// The start of this tick, on the meter's clock.
    pub(super) tick_began: Option<u64>,
    /// Time at which the output of this tick starts.
    pub(crate) moment: Instant,
}

impl Default for TickTime {
    fn default() -> Self {
        TickTime {
            latest: UnixMillis(0),
            logical: Stamp(0),
            tick_began: None,
            moment: Instant::now(),
        }
    }
}
