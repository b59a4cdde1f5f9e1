//! Keeps values from returning to a full memory faster than others leave it.
//!
//! Invariant: a promotion waits only while values leave this shard, or while the disk is busy. The values in memory may be locked by
//! the very command that waits.

use std::mem::take;

use super::{Fill, Tier};
use crate::tier::reads::Delays;

/// The recent success of offloading. Pieces don't count, as readers can load them again without end.
#[derive(Default)]
pub(super) struct Pacing {
    /// True from the moment that a value leaves until a lap or a period passes in which none does.
    makes_room: bool,
    has_moved_in_lap: bool,
    has_moved_in_period: bool,
}

impl Pacing {
    pub(super) fn note_offloaded(&mut self) {
        self.makes_room = true;
        self.has_moved_in_lap = true;
        self.has_moved_in_period = true;
    }

    pub(super) fn end_lap(&mut self) {
        self.makes_room &= take(&mut self.has_moved_in_lap);
    }
}

impl Tier {
    pub(super) fn delays(&self) -> Delays {
        let policy = &self.policy;
        let is_full = policy.memory == Fill::Exceeded && !self.is_failing();
        let cannot_help =
            policy.is_stuck || policy.is_exhausted || policy.is_paused || policy.is_always;
        Delays {
            large_values: is_full && !self.store.has_room(),
            promotions: is_full
                && !cannot_help
                && (self.pacing.makes_room || !self.store.has_room() || self.is_behind_with_scan()),
        }
    }

    /// Ends a period.
    pub(super) fn review_pacing(&mut self) {
        if !take(&mut self.pacing.has_moved_in_period) && !self.is_behind_with_compaction() {
            self.note_offloading_blocked();
        }
    }

    /// Lets promotions go on without waiting for a value to leave.
    pub(crate) fn note_offloading_blocked(&mut self) {
        self.pacing.makes_room = false;
    }
}
