//! Failure detection: a node that does not reply is suspected here, and has failed if a majority suspects it.

use engine::time::SteadyMillis;
use replication::lifecycle::Service;

use super::{Level, Machine, TICK};
use crate::bus::{Body, Message};
use crate::nodes::{Health, Node, NodeKey};

/// Time for which a failure report counts, in node timeouts.
const REPORT_VALIDITY: i64 = 2;
/// Least time for which a primary with slots counts as failed, in node timeouts. A replica needs it for its election.
const LEAST_FAILURE: i64 = 2;
/// Ticks between two inquiries about a new suspicion at the other primaries. Redis does not report one by itself.
const INQUIRY_TICKS: u64 = 2;
/// Time in milliseconds for which inquiries continue, besides the half node timeout by which Redis may suspect a node later.
const INQUIRY_TIME: i64 = 800;
/// Least wait of a replica of Redis before its election, in milliseconds.
const REDIS_ELECTION_DELAY: i64 = 500;

/// Time in milliseconds between the PINGs of a replica to its primary, and after which a reply is overdue.
const WATCH: (i64, i64) = (700, 100);

impl Machine {
    /// Sends frequent PINGs to this replica's primary, and alerts the other primaries once if a reply is overdue. A primary that
    /// hangs closes no link, so their timeouts would begin with their next regular PING, up to half a node timeout later.
    pub(super) fn watch_primary(&mut self, primary: NodeKey) {
        let (now, is_overdue) = (self.now.steady, self.is_overdue(primary));
        let contact = &mut self.table[primary].contact;
        if contact.asked.is_none() && contact.pinged.is_none_or(|at| now.0 - at.0 >= WATCH.0) {
            self.ping(primary);
        } else if is_overdue && contact.alerted != contact.asked {
            contact.alerted = contact.asked;
            self.announce_to(|node| node.is_primary() && !node.contact.delays_elections);
        }
    }

    /// True if `key` is this replica's primary, and its reply to a PING is overdue.
    pub(super) fn is_overdue(&self, key: NodeKey) -> bool {
        let is_late = |asked: SteadyMillis| self.now.steady.0 - asked.0 >= WATCH.1;
        self.me().primary() == Some(key) && self.table[key].contact.asked.is_some_and(is_late)
    }

    /// Suspects a node if an answer has been missing for the node timeout, and nothing else came from it.
    pub(super) fn suspect_silent(&mut self, key: NodeKey) {
        let now = self.now.steady;
        let (node, timeout) = (&self.table[key], self.timeout_for(key));
        let is_late = node
            .contact
            .asked
            .is_some_and(|asked| now.0 - asked.0 > timeout);
        if node.health == Health::Reachable && is_late && node.silence(now) > timeout {
            self.table[key].health = Health::Suspected;
            self.suspected_at = self.ticks;
            self.touch();
            self.consider_failed(key);
        }
    }

    /// Time without an answer after which a node is suspected: the node timeout, with one exception. If a primary refuses
    /// connections and only replicas of Redis can replace it, their least wait overlaps with the end of the timeout. They still
    /// take over after the timeout at the earliest.
    fn timeout_for(&self, key: NodeKey) -> i64 {
        let timeout = self.settings.node_timeout;
        if !self.table[key].contact.is_refusing {
            return timeout;
        }
        let mut replicas = self.table.replicas_of(key).peekable();
        let is_delayed = replicas.peek().is_some()
            && replicas.all(|(_, replica)| replica.contact.delays_elections);
        match is_delayed {
            true => timeout - REDIS_ELECTION_DELAY.min(timeout / 4),
            false => timeout,
        }
    }

    /// Exchanges new suspicions with the other primaries. The regular PINGs would take up to half a node timeout for that.
    pub(super) fn spread_suspicion(&mut self) {
        let ticks = self.ticks - self.suspected_at;
        let last = (self.settings.node_timeout / 2 + INQUIRY_TIME) / TICK;
        if !ticks.is_multiple_of(INQUIRY_TICKS) || ticks > last as u64 || !self.is_voter() {
            return;
        }
        let suspects = self.table.others().map(|(_, node)| node);
        let suspects: Vec<&Node> = suspects
            .filter(|node| node.health == Health::Suspected)
            .collect();
        let has_reported = |key| {
            let mut suspects = suspects.iter();
            suspects.all(|node| node.reports.iter().any(|report| report.by == key))
        };
        // The first round also goes to primaries that have reported already, so that they receive this node's suspicion.
        let is_asked = |key: &NodeKey| {
            let is_open = !has_reported(*key) || ticks == 0 && !suspects.is_empty();
            *key != NodeKey::ME && self.table[*key].is_reachable() && is_open
        };
        let asked: Vec<NodeKey> = self
            .owners
            .iter()
            .map(|(key, _)| key)
            .filter(is_asked)
            .collect();
        asked.into_iter().for_each(|key| self.ping(key));
    }

    /// Number of valid failure reports about a node.
    pub(super) fn count_reports(&mut self, key: NodeKey) -> usize {
        let validity = REPORT_VALIDITY * self.settings.node_timeout;
        self.table.count_reports(key, self.now.steady, validity)
    }

    /// Marks a suspected node as failed if a majority of the primaries with slots suspects it, and informs all others.
    pub(super) fn consider_failed(&mut self, key: NodeKey) {
        if self.table[key].health != Health::Suspected {
            return;
        }
        self.count_reports(key);
        let reports = self.table[key].reports.iter();
        let others = reports
            .filter(|report| self.owners.has_slots(report.by))
            .count();
        if others + usize::from(self.is_voter()) < self.majority() {
            return;
        }
        let line = format!("A majority can't reach {}: it has failed", self.label(key));
        self.log_about(key, Level::Notice, line);
        self.mark_failed(key);
        self.send_fail(key);
    }

    /// Marks a suspected node as failed if its address has another owner, and no node reaches it elsewhere. Redis stops reporting
    /// such a node, so with Redis among the primaries a majority of reports may never come.
    pub(super) fn consider_displaced(&mut self, key: NodeKey) {
        let node = &self.table[key];
        if node.health != Health::Suspected || node.contact.wrong_address_since.is_none() {
            return;
        }
        let oldest = SteadyMillis(self.now.steady.0 - self.settings.node_timeout);
        let (mut in_contact, mut has_redis) = (0, false);
        for (owner, _) in self.owners.iter() {
            let contact = &self.table[owner].contact;
            if owner == NodeKey::ME || contact.received_at > Some(oldest) {
                in_contact += 1;
                has_redis |= contact.delays_elections;
            }
        }
        if has_redis && in_contact >= self.majority() && node.contact.vouched < Some(oldest) {
            let line = format!(
                "Another node has the address of {}: it has failed",
                self.label(key)
            );
            self.log_about(key, Level::Notice, line);
            self.mark_failed(key);
            self.send_fail(key);
        }
    }

    /// Informs all other nodes, and the node itself, that it has failed.
    pub(super) fn send_fail(&mut self, failed: NodeKey) {
        let (header, body) = (self.header(), Body::Fail(self.table[failed].id));
        self.broadcast(Message { header, body }, |_, _| true);
    }

    /// Marks a node as failed.
    pub(super) fn mark_failed(&mut self, key: NodeKey) {
        let since = self.now.steady;
        self.table[key].health = Health::Failed { since };
        self.touch();
        if self.me().primary() == Some(key) {
            self.exchange_offsets(key);
        }
    }

    /// True if an answer ends the failure of a node. Replicas and primaries without slots are reachable again at once.
    pub(super) fn may_recover(&self, key: NodeKey, since: SteadyMillis) -> bool {
        let least = LEAST_FAILURE * self.settings.node_timeout;
        !self.owners.has_slots(key) || self.now.steady.0 - since.0 > least
    }

    /// Handles the answer of a node that has failed.
    pub(super) fn consider_recovery(&mut self, key: NodeKey, since: SteadyMillis) {
        // A primary that yields answers, but stays failed until it is replaced.
        let contact = &self.table[key].contact;
        if !self.may_recover(key, since) || contact.service() == Service::Yielding {
            return;
        }
        self.table[key].health = Health::Reachable;
        let line = format!("{} is reachable again", self.label(key));
        self.log_about(key, Level::Notice, line);
        self.touch();
    }
}
