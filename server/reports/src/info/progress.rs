//! Progress of long work: loads, snapshots, rewrites and full syncs. INFO and the log show the same estimate.

use std::fmt;
use std::time::Duration;

/// State of some work.
#[derive(Clone, Copy, Debug)]
pub struct Progress {
    /// Beginning of the line in the log.
    pub activity: &'static str,
    /// The things that are counted, in the plural.
    pub unit: &'static str,
    /// Number of them so far.
    pub done: u64,
    /// 0 if it is unknown.
    pub total: u64,
    /// Time since the start of the work.
    pub elapsed: Duration,
}

impl Progress {
    /// The share that is done; 0 if the total is unknown.
    pub(crate) fn percent(self) -> f64 {
        self.done.min(self.total) as f64 * 100.0 / self.total.max(1) as f64
    }

    /// The remaining time at the speed so far.
    pub(crate) fn seconds_left(self) -> Option<u64> {
        let rest = self.total.saturating_sub(self.done) as f64 / self.done as f64;
        (self.done > 0 && self.total > 0).then(|| (self.elapsed.as_secs_f64() * rest).ceil() as u64)
    }
}

impl fmt::Display for Progress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Progress {
            activity,
            unit,
            done,
            total,
            elapsed,
        } = self;
        match self.seconds_left() {
            Some(left) => write!(
                f,
                "{activity}: {}% of {total} {unit}, about {left} s left",
                self.percent().floor()
            ),
            None => write!(f, "{activity}: {done} {unit} in {} s", elapsed.as_secs()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rest_takes_as_long_as_the_speed_so_far_says() {
        let line = |done, total| {
            Progress {
                activity: "Work",
                unit: "keys",
                done,
                total,
                elapsed: Duration::from_secs(10),
            }
            .to_string()
        };
        assert_eq!(line(50, 200), "Work: 25% of 200 keys, about 30 s left");
        assert_eq!(line(201, 200), "Work: 100% of 200 keys, about 0 s left");
        assert_eq!(line(0, 200), "Work: 0 keys in 10 s");
        assert_eq!(line(50, 0), "Work: 50 keys in 10 s");
    }
}
