//! Restart of a primary: it may have lost data that its replicas have.
//!
//! ```text
//!   Loading ──> Comparing ── no replica has more ──────────────────────────> Done: serves, and lets replicas copy
//!                   └─ one has more: sends FAIL about itself until a replica is elected ──> Done, as a replica
//! ```
//!
//! Invariant: before `Done` a primary serves no slot and refuses PSYNC. So replicas of Redis keep their data, too.

use engine::time::SteadyMillis;

use super::role::UNKNOWN_OFFSET;
use super::{Level, Machine, Stored};
use crate::nodes::{Node, NodeKey};

/// Time in milliseconds between two FAILs of a primary about itself.
pub(super) const REMINDER: i64 = 1000;
/// Time in node timeouts, and least time in milliseconds, that a primary with data waits for a replica that may never stand.
const CANDIDATE_TIMEOUT: (i64, i64) = (4, 10_000);
/// Time in milliseconds within which a replica that has loaded its AOF connects, and compares its position. It tries once a second.
const CONNECTION_TIME: i64 = 2500;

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
    /// Time since which all replicas that are present have replied.
    complete_since: Option<SteadyMillis>,
    yielding: Option<Yielding>,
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
        self.data.stored = stored.position;
        self.data.is_stored_by_primary = stored.is_of_primary;
        let has_keys = !stored.slots.is_empty();
        // An append-only file has every write, but no offset to compare.
        self.restart = match stored.is_from_log && (has_keys || stored.may_be_empty) {
            true => Restart::Done,
            false => Restart::Comparing(Comparison {
                has_keys,
                is_from_log: stored.is_from_log,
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

    /// True if this primary has restarted with less data than a replica with this offset has.
    pub(super) fn yields_to(&self, offset: u64) -> bool {
        let Restart::Comparing(comparison) = self.restart else {
            return self.is_outdated();
        };
        // Keys without an offset are more than nothing.
        offset > self.data_offset().max(comparison.has_keys.into())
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
        let replicas = self.table.replicas_of(NodeKey::ME).map(|(_, node)| node);
        let replicas: Vec<&Node> = replicas.collect();
        // A replica that only others take for failed may just have returned.
        let timeout = self.settings.node_timeout;
        let present = replicas.iter().filter(|node| {
            // A refusal at its former address says nothing about a replica that may have moved.
            let is_dead =
                comparison.has_keys && node.contact.is_refusing && !self.is_searchable(node);
            node.silence(self.now.steady) <= timeout && !is_dead
        });
        let (mut is_complete, mut is_ahead, mut will_stand) = (true, false, false);
        for node in present {
            match node.contact.replied_offset {
                None => is_complete = false,
                Some(offset) if self.yields_to(offset) => {
                    is_ahead = true;
                    will_stand |= !node.contact.delays_elections && !node.is_passive;
                }
                Some(_) => {}
            }
        }
        let now = self.now.steady;
        comparison.complete_since = is_complete.then(|| comparison.complete_since.unwrap_or(now));
        self.restart = Restart::Comparing(comparison);
        let is_unknown = |node: &&Node| node.contact.replied_offset == Some(UNKNOWN_OFFSET);
        let is_early = |since: SteadyMillis| now.0 - since.0 < CONNECTION_TIME;
        let awaits_position = comparison.has_keys
            && replicas.iter().any(is_unknown)
            && comparison.complete_since.is_some_and(is_early);
        // Until the end of the delay nothing is served anyway, and replicas that the file lacks have time to show up.
        let is_due = !self.is_in_start_delay();
        let has_replied = |node: &&Node| node.contact.replied_offset.is_some();
        let is_unanimous = !replicas.is_empty() && replicas.iter().all(has_replied);
        if is_ahead && is_due {
            self.yield_to_replica(comparison, will_stand);
        } else if !is_ahead && is_complete && !awaits_position && (is_due || is_unanimous) {
            if !is_unanimous && !replicas.is_empty() {
                let line = "A replica does not reply, so it may have more data than this node has loaded. This node stays the primary";
                self.log(Level::Warning, line.to_owned());
            }
            self.end_restart();
        }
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
