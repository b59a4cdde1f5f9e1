//! Notices that this primary has missed a change of the search indexes, or has lost its function
//! libraries in a restart. [`crate::definitions`] has the rules.

use engine::time::SteadyMillis;
use replication::lifecycle::Service;

use super::{Action, Machine};
use crate::definitions::{Fetch, Summary, Version};
use crate::nodes::{Node, NodeKey};

/// Milliseconds for which a change may be on its way to this node, which then needs no fetch.
const FIRST_PAUSE: i64 = 200;
/// Longest pause between fetches that have no effect, in milliseconds.
const LONGEST_PAUSE: i64 = 4000;
/// Milliseconds for which a flushed node does not take its indexes back. A client that flushes a
/// cluster sends FLUSHALL to one primary after the other, and expects the indexes to be gone.
const FLUSH_GRACE: i64 = 5000;
/// Least time between two announcements to all nodes, in milliseconds.
const ANNOUNCEMENT_PAUSE: i64 = 1000;

/// State of catching up.
#[derive(Clone, Debug, Default)]
pub(super) struct Definitions {
    /// None until the data is loaded.
    pub(super) own: Option<Summary>,
    /// The time at which the own version has changed.
    changed_at: SteadyMillis,
    /// The summary that was last sent to all primaries.
    announced: Summary,
    /// The earliest time at which a changed summary is sent again.
    next_announcement: SteadyMillis,
    /// True from a start as an owner of slots, until it has libraries or knows that no owner has any.
    may_lack_libraries: bool,
    lag: Option<Lag>,
}

/// A difference from an owner's definitions.
#[derive(Clone, Copy, Debug)]
struct Lag {
    /// The version that the owner has announced.
    wanted: Version,
    next_fetch: SteadyMillis,
    /// Milliseconds from that fetch to the one after it.
    pause: i64,
}

impl Machine {
    /// Handles a report of this node's definitions.
    pub(super) fn take_definitions(&mut self, summary: Summary) {
        let is_voter = self.is_voter();
        let state = &mut self.definitions;
        let before = state.own.replace(summary);
        if before.is_none() {
            state.may_lack_libraries = is_voter;
        }
        if before.is_none_or(|before| before.version != summary.version) {
            state.changed_at = self.now.steady;
            state.lag = None;
        }
    }

    /// Announces a change, and asks for a fetch if one is due.
    pub(super) fn tend_definitions(&mut self) {
        let Some(own) = self.definitions.own else {
            return;
        };
        if own.has_libraries || !self.me().is_primary() {
            self.definitions.may_lack_libraries = false;
        }
        if !self.may_take_definitions() {
            return;
        }
        // Not decided on the first heartbeats after a start: an owner's may lag behind its FUNCTION LOAD.
        if !self.is_in_start_delay() && self.knows_of_no_libraries() {
            self.definitions.may_lack_libraries = false;
        }
        self.announce_summary(own);
        let Some((owner, wanted)) = self.better_owner(own.version) else {
            return self.definitions.lag = None;
        };
        let now = self.now.steady;
        let known = self.definitions.lag.filter(|lag| lag.wanted == wanted);
        let mut lag = known.unwrap_or(Lag {
            wanted,
            // A stream of changes must not put the fetch off for ever.
            next_fetch: self
                .definitions
                .lag
                .map_or(SteadyMillis(i64::MAX), |lag| lag.next_fetch)
                .min(SteadyMillis(now.0 + FIRST_PAUSE)),
            pause: 2 * FIRST_PAUSE,
        });
        if now >= lag.next_fetch {
            lag.next_fetch = SteadyMillis(now.0 + lag.pause);
            lag.pause = LONGEST_PAUSE.min(2 * lag.pause);
            self.out.push(Action::Fetch(Fetch {
                from: self.target(owner),
                is_owner: self.is_voter(),
                wants_libraries: self.definitions.may_lack_libraries,
            }));
        }
        self.definitions.lag = Some(lag);
    }

    /// A fetch writes to the log. That must wait while a replica may have more data than this
    /// node, or may have replaced it.
    fn may_take_definitions(&self) -> bool {
        self.me().is_primary()
            && !self.is_starting()
            && !self.is_outdated()
            && self.now.steady <= self.served_until()
    }

    fn announce_summary(&mut self, summary: Summary) {
        let now = self.now.steady;
        let state = &mut self.definitions;
        if state.announced != summary && now >= state.next_announcement {
            state.announced = summary;
            state.next_announcement = SteadyMillis(now.0 + ANNOUNCEMENT_PAUSE);
            self.announce_to(|node| node.is_primary() && node.contact.definitions.is_some());
        }
    }

    fn other_owners(&self) -> impl Iterator<Item = (NodeKey, &Node)> {
        let others = self.table.others();
        others.filter(|(key, _)| self.owners.has_slots(*key))
    }

    /// True if all other owners that have not failed have loaded their data, and have no library.
    fn knows_of_no_libraries(&self) -> bool {
        self.other_owners().all(|(_, node)| {
            let contact = &node.contact;
            // Redis sends no summary. A heartbeat of Darter without one says nothing.
            let has_none = match contact.definitions {
                Some(summary) => !summary.has_libraries,
                None => contact.delays_elections,
            };
            node.is_failed()
                || contact.received_at.is_some()
                    && contact.service() == Service::Serving
                    && has_none
        })
    }

    /// The owner from which this node has something to fetch, with its version.
    fn better_owner(&self, own: Version) -> Option<(NodeKey, Version)> {
        let summaries = || {
            let reachable = self.other_owners().filter(|(_, node)| node.is_reachable());
            reachable.filter_map(|(key, node)| Some((key, node.contact.definitions?)))
        };
        let (key, newest) = summaries().max_by_key(|(_, summary)| summary.version)?;
        let is_just_flushed = own != newest.version
            && own == newest.version.flushed()
            && self.now.steady.0 - self.definitions.changed_at.0 < FLUSH_GRACE;
        if self.is_voter() && is_just_flushed {
            return None;
        }
        if newest.version > own || !self.is_voter() && newest.version != own {
            return Some((key, newest.version));
        }
        let mut donors = summaries().filter(|(_, summary)| summary.has_libraries);
        let (key, donor) = donors
            .next()
            .filter(|_| self.definitions.may_lack_libraries)?;
        Some((key, donor.version))
    }
}
