//! The number of events for which a sleeping core waits. The rule and its constants are those of
//! `server/runtime/src/gathering.rs` for a core with a processor of its own and with clients that keep sending.

/// Longest time to wait for more events, in microseconds.
pub(super) const WINDOW: f64 = 100.0;
/// Largest number of events to wait for.
const MOST: usize = 8;
/// The core waits for one in this number of active clients.
const PART: usize = 4;
/// Number of receptions after which a lap ends.
const LONGEST_LAP: usize = 64;

/// Estimates the number of active clients as the number of receptions between two of the same connection.
#[derive(Default)]
pub(super) struct Gathering {
    first: Option<usize>,
    since: f64,
    receptions: usize,
    least: usize,
}

impl Gathering {
    /// Number of events to wait for, at least 1.
    pub(super) fn least(&self) -> usize {
        self.least.clamp(1, MOST)
    }

    pub(super) fn count_reception(&mut self, conn: usize, now: f64) {
        self.receptions += 1;
        if self.first == Some(conn) || self.receptions == LONGEST_LAP {
            let is_dense = now - self.since < WINDOW * self.receptions as f64 / 2.0;
            self.least = if is_dense { self.receptions / PART } else { 1 };
            (self.first, self.since, self.receptions) = (Some(conn), now, 0);
        }
    }
}
