//! Periodic work: connections, PINGs, timeouts.

use engine::time::SteadyMillis;

use super::links::Peer;
use super::{Machine, TICK};
use crate::nodes::{Health, NodeKey};

/// Pause between attempts to connect to a node that has failed, in milliseconds. Others are tried with each tick.
const RETRY: i64 = 1000;
/// Pause between the PINGs that repeat a question, in milliseconds.
const REPETITION: i64 = 200;
/// Number of random nodes of which the one with the oldest sign of life gets a PING each second.
const SAMPLE: usize = 5;
/// Pause between a replica's PINGs to the nodes that it hears of only by gossip, in milliseconds.
const REFRESH: i64 = 5000;
/// Time between two ticks, in ticks, from which on this process was not running.
const PAUSE: i64 = 5;

impl Machine {
    /// Does the periodic work.
    pub(super) fn tick(&mut self) {
        let now = self.now.steady;
        self.ticks += 1;
        self.discount_pause();
        self.last_tick = now;
        self.forgotten.expire(now);
        self.tend_handshakes();
        self.close_silent_strangers();
        for key in self.table.other_keys() {
            self.tend_node(key);
        }
        self.tend_search();
        self.tend_definitions();
        match self.me().primary() {
            Some(primary) => {
                self.watch_primary(primary);
                if self.ticks.is_multiple_of((REFRESH / TICK) as u64) {
                    self.ping_longest_silent();
                }
            }
            None if self.ticks.is_multiple_of(1000 / TICK as u64) => self.ping_random(),
            None => {}
        }
        self.leave_replaced_primary();
        self.spread_suspicion();
        self.review_probation();
        self.ping_majority();
        self.ping_successor();
        self.consider_migration();
        self.tend_absent();
        self.tend_members();
        self.review_doubt();
        self.explain_downtime();
    }

    /// While this process was not running, it could not receive answers. That time does not count against the others.
    fn discount_pause(&mut self) {
        let now = self.now.steady;
        let pause = now.0 - self.last_tick.0;
        if pause < PAUSE * TICK {
            return;
        }
        for key in self.table.other_keys() {
            let asked = &mut self.table[key].contact.asked;
            *asked = asked.map(|asked| SteadyMillis((asked.0 + pause).min(now.0)));
        }
        for handshake in &mut self.handshakes.all {
            handshake.since = SteadyMillis((handshake.since.0 + pause).min(now.0));
        }
    }

    /// Connects to a node, sends a PING if it is time, and suspects it if it does not answer.
    fn tend_node(&mut self, key: NodeKey) {
        let now = self.now.steady;
        let half = self.settings.node_timeout / 2;
        let node = &self.table[key];
        let is_unanswered = node
            .contact
            .asked
            .is_some_and(|asked| now.0 - asked.0 > half);
        match node.contact.link {
            None => self.connect(key),
            Some(id) => {
                let is_old = self
                    .links
                    .all
                    .get(&id)
                    .is_none_or(|link| now.0 - link.since.0 > self.settings.node_timeout);
                if is_old && (!self.is_open(id) || is_unanswered && node.silence(now) > half) {
                    // The connection may be broken, or stuck in its start, although the node is alive. The next tick
                    // opens a new one.
                    self.close_link(id);
                } else if node.contact.asked.is_none() && self.is_ping_due(key) {
                    self.table[key].contact.may_miss_our_link = false;
                    self.ping(key);
                } else if is_unanswered
                    && node.silence(now) <= half
                    && node.contact.pinged.is_none_or(|at| now.0 - at.0 > half)
                {
                    // Repeat a PING that a live node has not answered. An elected replica ignores PINGs until its claim is saved.
                    self.ping(key);
                }
            }
        }
        self.suspect_silent(key);
        self.consider_displaced(key);
    }

    /// True if the last sign of life of a node is old, or if the node may not know this one yet.
    fn is_ping_due(&self, key: NodeKey) -> bool {
        let (now, node) = (self.now.steady, &self.table[key]);
        let age = |time: SteadyMillis| now.0 - time.0;
        let is_unknown_there =
            node.contact.meets_left > 0 && age(node.added) > self.settings.handshake_timeout();
        let is_old = |alive| age(alive) > self.settings.ping_age();
        // Redis needs a second PING: the one sent when it connected may have arrived before it knew this node.
        let is_unlinked_redis = node.contact.may_miss_our_link && node.contact.delays_elections;
        // Only an answer ends a failure; the node's own PINGs don't.
        let awaits_answer = match node.health {
            Health::Reachable => false,
            Health::Suspected => true,
            Health::Failed { since } => self.may_recover(key, since),
        };
        let has_question = self.awaits_offset_of(key)
            || self.awaits_acknowledgement_of(key)
            || self.awaits_report_of(key);
        // The answer may be no for a long time, and nothing else tells this node when that changes.
        let repeats_question = (self.awaits_confidence_of(key)
            || self.awaits_backing_of(key)
            || self.awaits_source(key))
            && node.contact.pinged.is_none_or(|at| age(at) >= REPETITION);
        is_unknown_there
            || is_unlinked_redis
            || awaits_answer
            || has_question
            || repeats_question
            || node.contact.alive.is_none_or(is_old)
    }

    /// Opens the link to a node.
    pub(super) fn connect(&mut self, key: NodeKey) {
        let now = self.now.steady;
        let node = &self.table[key];
        let contact = &node.contact;
        // A node that has sent a message again is connected at once.
        let is_silent = contact.received_at <= contact.tried;
        let is_hopeless = node.is_failed() || contact.wrong_address_since.is_some();
        let is_early = contact.tried.is_some_and(|tried| now.0 - tried.0 < RETRY);
        if is_hopeless && is_silent && is_early {
            return;
        }
        let endpoint = node.endpoint.clone();
        let contact = &mut self.table[key].contact;
        contact.tried = Some(now);
        contact.asked.get_or_insert(now);
        let link = self.open_link(Peer::Node(key), &endpoint);
        self.table[key].contact.link = link;
    }

    /// Gossip alone can keep two replicas alive for each other. But it has no offsets, by which CLUSTER SLOTS lists replicas.
    fn ping_longest_silent(&mut self) {
        let now = self.now.steady;
        let silent = self.table.others().filter(|(_, node)| {
            node.contact.link.is_some()
                && node.contact.asked.is_none()
                && node.silence(now) > 2 * REFRESH
        });
        if let Some((key, _)) = silent.max_by_key(|(_, node)| node.silence(now)) {
            self.ping(key);
        }
    }

    /// Sends a PING to the one of a few random nodes whose last sign of life is the oldest.
    fn ping_random(&mut self) {
        let keys = self.table.other_keys();
        let mut oldest = None;
        for _ in 0..SAMPLE.min(keys.len()) {
            let key = keys[self.random.below(keys.len() as u64) as usize];
            let contact = &self.table[key].contact;
            if contact.link.is_some() && contact.asked.is_none() {
                let candidate = (contact.alive, key);
                oldest = Some(oldest.map_or(candidate, |oldest: (_, _)| candidate.min(oldest)));
            }
        }
        if let Some((_, key)) = oldest {
            self.ping(key);
        }
    }
}
