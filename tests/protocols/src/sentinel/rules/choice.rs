//! The last part of rule 3: a leader selects the best eligible replica.
//!
//! The record and the state machine may see an event in a different tick. So a replica is certainly eligible only if it is so
//! with a margin, and certainly not eligible only in the same way.

use std::cmp::Reverse;

use super::View;
use crate::sentinel::address::Address;
use crate::sentinel::around::Around;
use crate::sentinel::failure::Rule;
use crate::sentinel::server::{Facts, ReportedRole};

/// Longest age of a valid reply to PING, and of INFO while the primary is down, in milliseconds.
const REPLY_AGE: i64 = 5000;
/// Differences in time that don't matter.
const MARGIN: i64 = 300;

/// Rank of a replica: the lowest is the best.
fn rank(facts: &Facts) -> (u32, Reverse<u64>) {
    let priority = facts.priority.unwrap_or(100);
    (priority, Reverse(facts.offset.unwrap_or(0)))
}

impl View {
    /// Contents of INFO, if the replica is certainly eligible. One that has never had a link to the `primary` may be stale.
    fn eligible(&self, now: i64, down_after: i64, primary: Address) -> Option<Facts> {
        let (read_at, facts) = self.info?;
        let is_eligible = facts.role == Some(ReportedRole::Replica)
            && facts.primary == Some(primary)
            && facts.link_down >= 0
            && facts.priority.is_some_and(|priority| priority != 0)
            && facts.offset.is_some()
            && facts.is_link_up.is_some()
            && facts.link_down < 10 * down_after
            && now - self.valid_at < REPLY_AGE.min(down_after) - MARGIN
            && now - self.gap_at > MARGIN
            && now - read_at < REPLY_AGE - MARGIN
            && self
                .connected_since
                .is_some_and(|since| now - since > MARGIN);
        is_eligible.then_some(facts)
    }
}

impl Around {
    /// One of our Sentinels reads INFO of a server.
    pub(in crate::sentinel) fn info_received(
        &mut self,
        sentinel: usize,
        server: usize,
        text: &str,
    ) {
        if server >= self.settings.first_sentinel() {
            return;
        }
        let now = self.now;
        let facts = Facts::read(text, &mut self.ids);
        // A text that ends before the role is no report.
        if facts.role.is_none() {
            return;
        }
        let view = &mut self.record(sentinel).views[server];
        let last = view.info.map(|(_, facts)| facts).unwrap_or_default();
        // Lines that were cut off keep their last values.
        let facts = Facts {
            priority: facts.priority.or(last.priority),
            offset: facts.offset.or(last.offset),
            is_link_up: facts.is_link_up.or(last.is_link_up),
            ..facts
        };
        view.info = Some((now, facts));
    }

    /// The connections of one of our Sentinels to a server changed.
    pub(in crate::sentinel) fn connected(
        &mut self,
        sentinel: usize,
        server: usize,
        is_complete: bool,
    ) {
        let now = self.now;
        if server >= self.settings.first_sentinel() {
            return;
        }
        let view = &mut self.record(sentinel).views[server];
        view.connected_since = is_complete.then(|| view.connected_since.unwrap_or(now));
    }

    /// A Sentinel creates the servers of a group anew, so that it knows nothing about them.
    pub(in crate::sentinel) fn forget_views(&mut self, sentinel: usize, group: usize) {
        let first = self.settings.server(group, 0);
        let servers = first..first + self.settings.servers;
        for view in &mut self.record(sentinel).views[servers] {
            view.info = None;
            view.connected_since = None;
        }
    }

    /// One of our Sentinels selected a replica for promotion.
    pub(in crate::sentinel) fn selected(&mut self, sentinel: usize, group: usize, chosen: usize) {
        let (now, down_after) = (self.now, self.settings.down_after);
        let first = self.settings.server(group, 0);
        let servers = first..first + self.settings.servers;
        let address = self.record(sentinel).groups[group].primary;
        let primary = self.owner(address);
        let views = &self.record(sentinel).views;
        let Some((_, facts)) = views[chosen].info else {
            let what = format_args!("Sentinel {sentinel} selects {chosen} without its INFO");
            self.fail(Rule::Promotion, what);
            return;
        };
        let age = now - views[chosen].valid_at;
        let others = servers.filter(|other| *other != chosen && Some(*other) != primary);
        let better = others.filter(|other| {
            let other = views[*other].eligible(now, down_after, address);
            other.is_some_and(|other| rank(&other) < rank(&facts))
        });
        let mut better: Vec<usize> = better.collect();
        // A planned switch prefers a replica whose link both ends report.
        let is_online = |node: usize| {
            let (own, listing) = (views[node].info, views[address.node()].info);
            own.is_some_and(|(_, own)| own.is_link_up == Some(true))
                && listing.is_some_and(|(_, listing)| listing.has_online(node))
        };
        better.retain(|other| is_online(*other) || !is_online(chosen));
        // One that was down and has less data may not have caught up since.
        better.retain(|other| {
            let view = views[*other];
            view.gap_at == 0 || view.info.is_some_and(|(_, own)| own.offset >= facts.offset)
        });
        let followed = primary.and_then(|primary| views[primary].info?.1.primary);
        // No server has the old primary's address any more, so its last INFO can't be looked up. A replica that already reports
        // the role of a primary is then taken for its successor.
        let may_be_followed = primary.is_none() && facts.role == Some(ReportedRole::Primary);
        if may_be_followed || followed.and_then(|followed| self.owner(followed)) == Some(chosen) {
            // The primary has handed over its role to this one.
            better.clear();
        }
        if facts.priority == Some(0) {
            let what = format_args!("Sentinel {sentinel} selects {chosen}, whose priority is 0");
            self.fail(Rule::Promotion, what);
        } else if age > REPLY_AGE + MARGIN {
            let what = format_args!("Sentinel {sentinel} selects {chosen}, silent for {age} ms");
            self.fail(Rule::Promotion, what);
        } else if !better.is_empty() {
            let what =
                format_args!("Sentinel {sentinel} selects {chosen}, but {better:?} is better");
            self.fail(Rule::Promotion, what);
        }
    }
}
