//! The number of events for which a sleeping core waits. The rule and its constants are those of
//! `server/runtime/src/gathering.rs` for clients that keep sending.

/// Usual time to wait for more events, in microseconds.
const WINDOW: f64 = 100.0;
/// Largest number of cores on one processor that is taken into account.
const MOST_SHARING: usize = 4;
/// Largest number of events to wait for.
const MOST: usize = 8;
/// The core waits for one in this number of active clients.
const PART: usize = 4;
/// Number of receptions after which a lap ends.
const LONGEST_LAP: usize = 64;

/// Estimates the number of active clients as the number of receptions between two of the same connection.
#[derive(Default)]
pub(super) struct Gathering {
    cores: usize,
    /// Number of cores on each processor.
    sharing: usize,
    window: f64,
    first: Option<usize>,
    since: f64,
    receptions: usize,
    least: usize,
}

impl Gathering {
    pub(super) fn new(cores: usize, processors: usize) -> Self {
        Gathering {
            cores,
            sharing: (cores / processors).clamp(1, MOST_SHARING),
            ..Gathering::default()
        }
    }

    pub(super) fn is_shared(&self) -> bool {
        self.sharing > 1
    }

    /// Longest time to wait, in microseconds.
    pub(super) fn window(&self) -> f64 {
        self.window
    }

    /// Number of events to wait for, at least 1.
    pub(super) fn least(&self) -> usize {
        self.least.clamp(1, MOST)
    }

    pub(super) fn count_reception(&mut self, conn: usize, now: f64) {
        self.receptions += 1;
        if self.first == Some(conn) || self.receptions == LONGEST_LAP {
            let lap = now - self.since;
            let clients = self.receptions
                * if self.receptions >= PART {
                    self.sharing
                } else {
                    1
                };
            self.window = match (self.cores, self.sharing) {
                (1, _) => WINDOW,
                (_, 1) => (lap / 12.0).clamp(WINDOW / 2.0, WINDOW),
                (_, sharing) => (lap / 6.0).clamp(WINDOW, WINDOW * sharing as f64),
            };
            let is_dense = lap < self.window * clients as f64 / 2.0;
            self.least = if is_dense { clients / PART } else { 1 };
            (self.first, self.since, self.receptions) = (Some(conn), now, 0);
        }
    }
}
