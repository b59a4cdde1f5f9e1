//! The time up to which a thread has heard its peers. Every limit of silence is judged at that time, and not by the clock.
//!
//! After a slow command or a pause of the process, the sockets hold more input than one turn reports. A peer may also have waited
//! for this thread, or have been paused with it. So the time stays behind until every socket has had its turn, and until the
//! peers have had a moment to answer.
//!
//! Invariant: the time advances under any load. It moves to one goal after the other, and later input never delays a goal.

use crate::clock::Instant;
use std::time::Duration;

/// Longest sleep of a thread that watches limits of silence. A much longer sleep would count as an absence.
pub const HEARING_PERIOD: Duration = Duration::from_millis(100);

/// A thread was absent if more than this has passed between two turns.
const MAX_TURN_GAP: Duration = Duration::from_millis(250);

/// After an absence the peers get as much time to answer as it has lasted, but at most this much.
const MAX_GRACE: Duration = Duration::from_secs(1);

/// Both drivers serve waiting sockets in the order of their arrival, and at least this many in a turn.
const MIN_SOCKETS_PER_TURN: usize = 8;

/// Number of further turns in which the receive buffers may have to grow before the sockets are served.
const TURNS_FOR_BUFFERS: usize = 8;

/// A time that the thread has not caught up with yet.
#[derive(Clone, Copy, Debug)]
struct Goal {
    time: Instant,
    /// Number of turns after which each socket that had input at `time` has been served, even if no turn serves all of them.
    turns_left: usize,
    grace_ends: Instant,
}

/// Tracks the time up to which the peers were heard.
#[derive(Debug)]
pub(super) struct Hearing {
    heard_until: Instant,
    last_turn: Instant,
    /// Longest absence for which the peers have not got their grace yet.
    absence: Duration,
    goal: Option<Goal>,
}

impl Hearing {
    pub(super) fn new(now: Instant) -> Self {
        Hearing {
            heard_until: now,
            last_turn: now,
            absence: Duration::ZERO,
            goal: None,
        }
    }

    #[inline]
    pub(super) fn heard_until(&self) -> Instant {
        self.heard_until
    }

    /// Records a turn that has ended at `now`. `has_served_all` is false if it may have left a socket waiting.
    #[inline]
    pub(super) fn note_turn(&mut self, now: Instant, has_served_all: bool, sockets: usize) {
        let gap = now - std::mem::replace(&mut self.last_turn, now);
        if gap > MAX_TURN_GAP {
            self.absence = self.absence.max(gap);
        }
        if let Some(goal) = &mut self.goal {
            goal.turns_left = if has_served_all {
                0
            } else {
                goal.turns_left.saturating_sub(1)
            };
            if goal.turns_left > 0 || now < goal.grace_ends {
                return;
            }
            self.heard_until = goal.time;
            self.goal = None;
        }
        if has_served_all && self.absence.is_zero() {
            self.heard_until = now;
        } else {
            self.goal = Some(Goal {
                time: now,
                turns_left: sockets / MIN_SOCKETS_PER_TURN + TURNS_FOR_BUFFERS,
                grace_ends: now + std::mem::take(&mut self.absence).min(MAX_GRACE),
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn millis(count: u64) -> Duration {
        Duration::from_millis(count)
    }

    #[test]
    fn peers_get_time_to_answer_after_an_absence() {
        let start = Instant::now();
        let mut hearing = Hearing::new(start);
        hearing.note_turn(start + millis(100), true, 1);
        for time in (5000..6000).step_by(100) {
            hearing.note_turn(start + millis(time), true, 1);
            assert_eq!(hearing.heard_until(), start + millis(100));
        }
        hearing.note_turn(start + millis(6000), true, 1);
        assert_eq!(hearing.heard_until(), start + millis(6000));
    }

    #[test]
    fn the_time_waits_for_all_sockets_and_advances_under_any_load() {
        for gap in [1, 3000] {
            let start = Instant::now();
            let mut hearing = Hearing::new(start);
            for turn in 1..1000 {
                hearing.note_turn(start + millis(turn * gap), false, 800);
                let behind = start + millis(turn * gap) - hearing.heard_until();
                assert!(behind >= millis(turn.min(100) * gap));
                assert!(behind <= millis(220 * gap));
            }
        }
    }
}
