//! Progress of long work: loads, snapshots, rewrites and full syncs. INFO and the log show the same estimate.

use runtime::clock::Instant;
use std::fmt;
use std::time::Duration;
use storage::Storage;
use storage::snapshot::job::Purpose;

/// Time before the first line in the log, and between the next ones.
const PERIOD: Duration = Duration::from_secs(3);

/// State of some work.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Progress {
    activity: &'static str,
    unit: &'static str,
    done: u64,
    /// 0 if it is unknown.
    total: u64,
    elapsed: Duration,
}

impl Progress {
    /// The running load.
    pub(crate) fn of_load(storage: &Storage) -> Option<Progress> {
        let began = storage.loading.began()?;
        Some(Progress {
            activity: "Loading",
            unit: "bytes",
            done: storage.loading.progress(),
            total: began.size,
            elapsed: began.since.elapsed(),
        })
    }

    /// The running snapshot.
    pub(crate) fn of_snapshot(storage: &Storage) -> Option<Progress> {
        let running = storage.saves.running()?;
        let activity = match running.purpose {
            Purpose::Rewrite => "Rewriting the append-only file",
            Purpose::Slots => "Sending slots to another node",
            Purpose::Replicas => "Sending a snapshot to replicas",
            _ => "Writing a snapshot",
        };
        Some(Progress {
            activity,
            unit: "keys",
            done: running.transfer.keys(),
            total: running.keys,
            elapsed: running.since.elapsed(),
        })
    }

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

/// Writes the progress to the log, on core 0.
#[derive(Default)]
pub struct ProgressLog {
    next_line: Option<Instant>,
    /// Time since which a snapshot of the primary arrives.
    receives_since: Option<Instant>,
}

impl ProgressLog {
    /// Logs a line for each long work, if that is due.
    pub fn run(&mut self, storage: &Storage) {
        let now = Instant::now();
        let received = self.of_sync(storage);
        let all = [
            Progress::of_load(storage).or(received),
            Progress::of_snapshot(storage),
        ];
        if self.next_line.is_none_or(|at| now >= at) {
            for progress in all.iter().flatten().filter(|it| it.elapsed >= PERIOD) {
                tracing::info!("{progress}");
                // An hour of work takes some sixty lines.
                self.next_line = Some(now + (progress.elapsed / 10).clamp(PERIOD, 40 * PERIOD));
            }
        } else if all.iter().all(Option::is_none) {
            self.next_line = None;
        }
    }

    fn of_sync(&mut self, storage: &Storage) -> Option<Progress> {
        let since = self.receives_since.take().unwrap_or_else(Instant::now);
        let (done, total) = storage.replication.following.report()?.arriving?;
        self.receives_since = Some(since);
        Some(Progress {
            activity: "Receiving the primary's snapshot",
            unit: "bytes",
            done,
            total: total.unwrap_or(0),
            elapsed: since.elapsed(),
        })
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
