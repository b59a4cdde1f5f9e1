//! Pauses, by CLIENT PAUSE, a shutdown or a failover.

use super::flags::WRITES;
use super::{Candidate, Gate, Stop, When};
use crate::sessions::Hold;
use crate::sessions::pause::Paused;

/// Holds the commands that a pause stops.
pub(super) const PAUSE: Gate = Gate {
    when: When::Core(|core| core.sessions.pause.what(core.context.steady).is_some()),
    check,
};

fn check(candidate: &mut Candidate<'_>) -> Result<(), Stop> {
    let core = &candidate.core;
    let is_held = match core.sessions.pause.what(core.context.steady) {
        None => false,
        Some(Paused::All) => true,
        // Within MULTI, a write is held although it would only be queued.
        Some(Paused::Writes) => candidate.has_any(WRITES),
    };
    match is_held {
        true => Err(Stop::Hold(Hold::Pause)),
        false => Ok(()),
    }
}
