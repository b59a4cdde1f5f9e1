//! Says in the log why the cluster stays down for this node.

use engine::time::SteadyMillis;

use super::{Level, Machine};
use crate::nodes::NodeKey;

/// Time in milliseconds after which the reason is logged, and least time until a changed one is. Most starts and failovers take less.
const FIRST_LINE: i64 = 3000;
/// Time in milliseconds after which the same reason is logged again.
const REPETITION: i64 = 30_000;

/// A time in which the cluster is not ok.
#[derive(Clone, Debug)]
pub(super) struct Downtime {
    since: SteadyMillis,
    /// The reason in the last line; empty before the first line.
    reason: String,
    /// Time of the last line, or else `since`.
    logged: SteadyMillis,
}

/// Why the cluster is not ok for this node.
pub(super) struct Reason {
    pub(super) text: String,
    /// The first node that the text names, or else this node.
    pub(super) node: NodeKey,
}

impl Machine {
    /// Logs the reason if it is new, or was not logged for a long time.
    pub(super) fn explain_downtime(&mut self) {
        let now = self.now.steady;
        if self.service.is_ok() || self.owners.assigned() == 0 {
            self.downtime = None;
            return;
        }
        let downtime = self.downtime.get_or_insert(Downtime {
            since: now,
            reason: String::new(),
            logged: now,
        });
        let (since, pause) = (downtime.since, now.0 - downtime.logged.0);
        if pause < FIRST_LINE {
            return;
        }
        let Reason { text: reason, node } = self.reason_for_downtime();
        if pause < REPETITION
            && self
                .downtime
                .as_ref()
                .is_some_and(|last| last.reason == reason)
        {
            return;
        }
        let seconds = (now.0 - since.0) / 1000;
        self.log_about(
            node,
            Level::Warning,
            format!("The cluster has been down for this node for {seconds} s: {reason}"),
        );
        self.downtime = Some(Downtime {
            since,
            reason,
            logged: now,
        });
    }
}
