//! Tilt: after a long pause of this process, its measurements are wrong. So for some time it observes, but decides nothing.

use data::time::SteadyMillis;

use super::context::Context;
use super::notice;

/// Shortest gap between two timers that counts as a pause, in milliseconds. Normal ones take a fifth of it.
const PAUSE: i64 = 500;

/// Detector of long pauses of this process.
#[derive(Debug)]
pub(super) struct Tilt {
    /// Time of the last timer.
    last: SteadyMillis,
    since: Option<SteadyMillis>,
}

impl Tilt {
    /// No tilt at the start.
    pub(super) fn new(now: SteadyMillis) -> Tilt {
        Tilt {
            last: now,
            since: None,
        }
    }

    /// True while the Sentinel decides nothing.
    pub(super) fn is_active(&self) -> bool {
        self.since.is_some()
    }

    /// Start of the tilt.
    pub(super) fn since(&self) -> Option<SteadyMillis> {
        self.since
    }
}

impl Context {
    /// Enters or leaves the tilt. Returns true after a pause of this process: then the silence of others does not count, because
    /// their replies may not have been read yet.
    pub(super) fn check_tilt(&mut self) -> bool {
        let pause = self.age(self.tilt.last);
        self.tilt.last = self.now;
        if pause > self.periods.tilt_trigger {
            self.tilt.since = Some(self.now);
            self.notify(notice::TILT, None, None, "#tilt mode entered".into());
        } else if self
            .tilt
            .since
            .is_some_and(|at| self.age(at) >= self.periods.tilt)
        {
            self.tilt.since = None;
            self.notify(notice::NO_TILT, None, None, "#tilt mode exited".into());
        }
        pause > PAUSE
    }
}
