//! Manual failover: an operator sends CLUSTER FAILOVER to a replica.
//!
//! ```text
//!   replica                                       primary
//!     MFSTART ───────────────────────────────────> pauses writes
//!     <──── PING with the flag PAUSED and the offset, once all earlier writes are in the stream
//!     has applied that offset ──> election, which voters accept although the primary is alive
//! ```
//!
//! With FORCE the replica does not ask the primary, with TAKEOVER it does not ask the voters either.

use engine::time::SteadyMillis;
use replication::version::Comparison;

use super::election::{Cause, Election};
use super::{Action, FailoverMode, Level, Machine};
use crate::bus::Body;
use crate::nodes::NodeKey;

/// Time in milliseconds in which the replica must be elected.
const TIME: i64 = 5000;
/// Longest pause of the writes. After [`TIME`] they resume as soon as the replica confirms that it was not elected.
const LONGEST_PAUSE: i64 = 10_000;

/// State of a manual failover.
#[derive(Clone, Copy, Debug, Default)]
pub(super) enum ManualFailover {
    /// None.
    #[default]
    None,
    /// This primary holds back writes for a replica.
    Pausing {
        replica: NodeKey,
        since: SteadyMillis,
        /// End of the stream, once it is final.
        offset: Option<u64>,
    },
    /// This replica waits until it has everything that its primary has written.
    Waiting {
        until: SteadyMillis,
        /// End of the primary's stream, once it is final.
        offset: Option<u64>,
    },
}

impl Machine {
    /// Handles CLUSTER FAILOVER. The preconditions are checked.
    pub(super) fn begin_failover(&mut self, primary: NodeKey, mode: FailoverMode) {
        self.reset_failover();
        let until = SteadyMillis(self.now.steady.0 + TIME);
        match mode {
            FailoverMode::Normal => {
                let offset = None;
                self.manual_failover = ManualFailover::Waiting { until, offset };
                self.send_to(primary, Body::MfStart);
            }
            FailoverMode::Force => self.stand(Cause::Operator { until }),
            FailoverMode::TakeOver => {
                self.epochs.current = self.epochs.current.saturating_add(1);
                self.replace_primary(self.epochs.current, Cause::TakeOver);
            }
        }
    }

    /// Handles the request of a replica to pause writes.
    pub(super) fn take_pause_request(&mut self, replica: NodeKey) {
        if !self.me().is_primary() || self.table[replica].primary() != Some(NodeKey::ME) {
            return;
        }
        self.reset_failover();
        let line = format!(
            "{} replaces this node: writes are paused",
            self.label(replica)
        );
        self.log_about(replica, Level::Notice, line);
        self.manual_failover = ManualFailover::Pausing {
            replica,
            since: self.now.steady,
            offset: None,
        };
        self.out.push(Action::PauseWrites);
    }

    /// The stream has its final end: informs the replica.
    pub(super) fn writes_paused(&mut self, end: u64) {
        if let ManualFailover::Pausing {
            replica, offset, ..
        } = &mut self.manual_failover
        {
            *offset = Some(end);
            let replica = *replica;
            self.ping(replica);
        }
    }

    /// Offset for the headers of a primary that has paused writes.
    pub(super) fn paused_offset(&self) -> Option<u64> {
        match self.manual_failover {
            // The replica has to know first which slots it takes over.
            ManualFailover::Pausing { offset, .. } if self.running_job().is_none() => offset,
            _ => None,
        }
    }

    /// Handles the final offset of this replica's primary.
    pub(super) fn take_final_offset(&mut self, end: u64) {
        if let ManualFailover::Waiting { offset, .. } = &mut self.manual_failover {
            offset.get_or_insert(end);
        }
    }

    /// Begins the election once this replica has everything, and ends what takes too long.
    pub(super) fn step_manual_failover(&mut self) {
        let now = self.now.steady;
        match self.manual_failover {
            ManualFailover::None => {}
            ManualFailover::Waiting { until, .. } if now > until => {
                self.log(Level::Warning, "Manual failover timed out.".to_owned());
                self.reset_failover();
            }
            ManualFailover::Waiting { until, offset } => {
                let primary = self.me().primary().map(|key| &self.table[key]);
                let lacks_writes = primary.is_some_and(|node| {
                    node.contact.data.is_some() && self.compare_with(node) == Comparison::Older
                });
                if offset.is_some_and(|offset| self.has_stream_up_to(offset)) && !lacks_writes {
                    self.manual_failover = ManualFailover::None;
                    self.stand(Cause::Operator { until });
                }
            }
            ManualFailover::Pausing { replica, since, .. } => {
                // A replica that has been elected is silent until its claim is known.
                let is_over = now.0 - since.0 > TIME
                    && self.table.get(replica).is_none_or(|node| {
                        node.contact
                            .received_at
                            .is_some_and(|received_at| received_at.0 > since.0 + TIME)
                    });
                let is_unclear = !is_over && now.0 - since.0 > LONGEST_PAUSE;
                if is_over || is_unclear {
                    self.log_about(
                        replica,
                        Level::Warning,
                        "Manual failover timed out.".to_owned(),
                    );
                    self.reset_failover();
                }
                if is_unclear {
                    self.fence_silent_winner();
                }
            }
        }
    }

    /// Sends PINGs to the replica for which writes are paused, so that it learns the offset, and this node its answer.
    pub(super) fn ping_successor(&mut self) {
        if let ManualFailover::Pausing { replica, .. } = self.manual_failover
            && self.table.get(replica).is_some()
        {
            self.ping(replica);
        }
    }

    /// Ends a failover of any kind.
    pub(super) fn reset_failover(&mut self) {
        if let ManualFailover::Pausing { .. } = self.manual_failover {
            self.out.push(Action::ResumeWrites);
        }
        self.manual_failover = ManualFailover::None;
        self.election = Election::default();
        self.collisions = 0;
    }
}
