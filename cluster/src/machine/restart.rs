//! Restart of a primary: it may have lost data that its replicas have.
//!
//! ```text
//!   Loading ──> Comparing ── no replica has more ──────────────────────────> Done: serves, and lets replicas copy
//!                   └─ one has more: sends FAIL about itself until a replica is elected ──> Done, as a replica
//! ```
//!
//! Invariant: before `Done` a primary serves no slot and refuses PSYNC. So replicas of Redis keep their data, too.

use engine::time::SteadyMillis;
use replication::restart::REUNION;

use super::role::{StoredPosition, UNKNOWN_OFFSET};
use super::{Level, Machine, Stored};
use crate::nodes::NodeKey;

/// Time in milliseconds between two FAILs of a primary about itself.
pub(super) const REMINDER: i64 = 1000;
/// Time in node timeouts, and least time in milliseconds, that a primary with data waits for a replica that may never stand.
const CANDIDATE_TIMEOUT: (i64, i64) = (4, 10_000);

/// Progress of the start.
#[derive(Clone, Copy, Debug)]
pub(super) enum Restart {
    /// The stored data is being loaded.
    Loading,
    /// The replicas are asked for their offsets.
    Comparing(Comparison),
    /// The node works in its role.
    Done,
}

/// State of a primary that has loaded its data.
#[derive(Clone, Copy, Debug)]
pub(super) struct Comparison {
    has_keys: bool,
    is_from_log: bool,
    /// See [`Stored::snapshot_end`].
    snapshot_end: u64,
    /// Time since which all replicas that are present have replied.
    complete_since: Option<SteadyMillis>,
    yielding: Option<Yielding>,
}

/// Summary of the replication offsets that a restarted primary has received from its replicas.
#[derive(Default)]
struct Replies {
    has_replicas: bool,
    /// A replica has not replied.
    lacks_any: bool,
    /// A replica that is still awaited has not replied. One that is dead, or silent for a node timeout, is not awaited.
    lacks_present: bool,
    /// A replica has keys, but no offset yet.
    has_unknown_offset: bool,
    /// An awaited replica has more data than this primary.
    is_ahead: bool,
    /// Such a replica is sure to stand for election.
    will_stand: bool,
}

/// State of a primary that waits to be replaced.
#[derive(Clone, Copy, Debug)]
struct Yielding {
    since: SteadyMillis,
    /// Time of the last FAIL.
    reminded: SteadyMillis,
}

impl Machine {
    /// Handles the end of the load at the start.
    pub(super) fn loaded(&mut self, stored: &Stored) {
        if !matches!(self.restart, Restart::Loading) {
            return;
        }
        self.note_own_keys(&stored.slots);
        self.data.stored = stored.position.map(|position| StoredPosition {
            position,
            is_of_primary: stored.is_of_primary,
        });
        let has_keys = !stored.slots.is_empty();
        // The node's own append-only file counts as complete, so it waits for no replica's offset.
        self.restart = match stored.is_from_log && (has_keys || stored.may_be_empty) {
            true => Restart::Done,
            false => Restart::Comparing(Comparison {
                has_keys,
                is_from_log: stored.is_from_log,
                snapshot_end: stored.snapshot_end,
                complete_since: None,
                yielding: None,
            }),
        };
        self.view_is_old = true;
    }

    /// True until this node has loaded its data and, as a primary, knows that no replica has more.
    pub(super) fn is_starting(&self) -> bool {
        !matches!(self.restart, Restart::Done)
    }

    /// True if this primary waits for a replica with more data to replace it.
    pub(super) fn is_yielding(&self) -> bool {
        matches!(self.restart, Restart::Comparing(it) if it.yielding.is_some())
    }

    /// The offset of the loaded snapshot, while this primary compares it with those of its replicas.
    pub(super) fn compared_offset(&self) -> Option<u64> {
        match self.restart {
            Restart::Comparing(comparison) => Some(comparison.snapshot_end),
            Restart::Loading | Restart::Done => None,
        }
    }

    /// True if this primary has restarted with less data than a replica with this offset has.
    pub(super) fn yields_to(&self, offset: u64) -> bool {
        let Restart::Comparing(comparison) = self.restart else {
            return self.is_outdated();
        };
        // Keys without an offset are more than nothing.
        offset > comparison.snapshot_end.max(comparison.has_keys.into())
    }

    /// True if `key` is a replica whose offset this primary needs.
    pub(super) fn compares_with(&self, key: NodeKey) -> bool {
        matches!(self.restart, Restart::Comparing(_))
            && self.table[key].primary() == Some(NodeKey::ME)
    }

    /// Compares this primary's data with that of its replicas.
    pub(super) fn step_restart(&mut self) {
        let Restart::Comparing(mut comparison) = self.restart else {
            return;
        };
        // Members compare their data when they connect.
        if !self.me().is_primary() || !self.holds_data(NodeKey::ME) || self.is_bound(NodeKey::ME) {
            return self.end_restart();
        }
        let replies = self.replies_of_replicas(comparison.has_keys);
        let now = self.now.steady;
        let complete_since = comparison.complete_since.unwrap_or(now);
        comparison.complete_since = (!replies.lacks_present).then_some(complete_since);
        self.restart = Restart::Comparing(comparison);
        // A replica that has loaded its AOF compares its position only when it connects.
        let awaits_position =
            comparison.has_keys && replies.has_unknown_offset && now.0 - complete_since.0 < REUNION;
        // Until the end of the delay nothing is served anyway, and replicas that the file lacks have time to show up.
        let is_due = !self.is_in_start_delay();
        let is_unanimous = replies.has_replicas && !replies.lacks_any;
        if replies.is_ahead {
            if is_due {
                self.yield_to_replica(comparison, replies.will_stand);
            }
        } else if !replies.lacks_present && !awaits_position && (is_due || is_unanimous) {
            if replies.lacks_any {
                let line = "A replica does not reply, so it may have more data than this node has loaded. This node stays the primary";
                self.log(Level::Warning, line.to_owned());
            }
            self.end_restart();
        }
    }

    fn replies_of_replicas(&self, has_keys: bool) -> Replies {
        let mut replies = Replies::default();
        for (_, node) in self.table.replicas_of(NodeKey::ME) {
            let offset = node.contact.replied_offset;
            replies.has_replicas = true;
            replies.lacks_any |= offset.is_none();
            replies.has_unknown_offset |= offset == Some(UNKNOWN_OFFSET);
            // A refusal at its former address says nothing about a replica that may have moved.
            let is_dead = has_keys && node.contact.is_refusing && !self.is_searchable(node);
            // A replica that only others take for failed may just have returned.
            if is_dead || node.silence(self.now.steady) > self.settings.node_timeout {
                continue;
            }
            replies.lacks_present |= offset.is_none();
            if offset.is_some_and(|offset| self.yields_to(offset)) {
                replies.is_ahead = true;
                replies.will_stand |= !node.contact.delays_elections && !node.is_passive;
            }
        }
        replies
    }

    /// Has the replicas begin an election. `will_stand` is false if those with more data may be unable to.
    fn yield_to_replica(&mut self, mut comparison: Comparison, will_stand: bool) {
        let now = self.now.steady;
        let since = match comparison.yielding {
            Some(Yielding { reminded, .. }) if now.0 - reminded.0 < REMINDER => return,
            Some(Yielding { since, .. }) => since,
            None => {
                let line = "A replica has more data than this node has loaded, and is asked to take over. If it does not, send it \
                    CLUSTER FAILOVER FORCE, or stop it to give its data up";
                self.log(Level::Warning, line.to_owned());
                self.view_is_old = true;
                now
            }
        };
        let timeout = (CANDIDATE_TIMEOUT.0 * self.settings.node_timeout).max(CANDIDATE_TIMEOUT.1);
        let has_data = comparison.has_keys || comparison.is_from_log;
        if has_data && !will_stand && now.0 - since.0 > timeout {
            let line = "No replica has taken over: this node serves its older data, and the newer writes are lost";
            self.log(Level::Warning, line.to_owned());
            return self.end_restart();
        }
        let reminded = now;
        comparison.yielding = Some(Yielding { since, reminded });
        self.restart = Restart::Comparing(comparison);
        self.send_fail(NodeKey::ME);
    }

    fn end_restart(&mut self) {
        self.restart = Restart::Done;
        self.view_is_old = true;
    }
}
