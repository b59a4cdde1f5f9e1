//! Reads the progress of loads, snapshots, rewrites and full syncs, and logs it.

use std::time::Duration;

use engine::order::ShardId;
use reports::info::progress::Progress;
use runtime::clock::Instant;

use crate::core::context::CoreContext;
use crate::core::process::Process;
use crate::snapshot::job::Purpose;
use crate::snapshot::saves::Running;

/// Time before the first line in the log, and between the next ones.
const PERIOD: Duration = Duration::from_secs(3);

/// The running load.
pub(crate) fn of_load(process: &Process) -> Option<Progress> {
    let began = process.loading.began()?;
    Some(Progress {
        activity: "Loading",
        unit: "bytes",
        done: process.loading.progress(),
        total: began.size,
        elapsed: began.since.elapsed(),
    })
}

/// The running snapshot.
pub(crate) fn of_snapshot(running: Running) -> Progress {
    let activity = match running.purpose {
        Purpose::Rewrite => "Rewriting the append-only file",
        Purpose::Slots => "Sending slots to another node",
        Purpose::Replicas => "Sending a snapshot to replicas",
        _ => "Writing a snapshot",
    };
    Progress {
        activity,
        unit: "keys",
        done: running.transfer.keys(),
        total: running.keys,
        elapsed: running.since.elapsed(),
    }
}

/// Writes the progress to the log, on core 0.
#[derive(Default)]
pub(crate) struct ProgressLog {
    next_line: Option<Instant>,
    /// Time since which a snapshot of the primary arrives.
    receives_since: Option<Instant>,
}

impl ProgressLog {
    pub(super) fn run(&mut self, context: &CoreContext) {
        if context.me() != ShardId(0) {
            return;
        }
        let (process, now) = (&*context.process, Instant::now());
        let received = self.of_sync(process);
        let all = [
            of_load(process).or(received),
            process.saves.running().map(of_snapshot),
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

    fn of_sync(&mut self, process: &Process) -> Option<Progress> {
        let since = self.receives_since.take().unwrap_or_else(Instant::now);
        let (done, total) = process.replication.following.report()?.arriving?;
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
