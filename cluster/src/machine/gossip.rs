//! Gossip of other nodes: new nodes, addresses, signs of life and failure reports. Only known nodes are believed.

use engine::time::SteadyMillis;

use super::{Level, Machine};
use crate::bus::Gossip;
use crate::nodes::{Endpoint, Forgotten, Node, NodeFlags, NodeId, NodeKey, Report, Role};

/// Largest number of milliseconds by which the clock of another node may be ahead. Later signs of life are not believed.
const CLOCK_TOLERANCE: i64 = 500;
/// Milliseconds by which the time of a removal may seem later: each node that passes it on rounds it up to a second.
const ROUNDING: i64 = 2000;

impl Machine {
    /// Handles the gossip of a known node. Returns true if the sender takes this node for failed.
    pub(super) fn take_gossip(&mut self, sender: NodeKey, gossip: &[Gossip]) -> bool {
        let mut doubts_me = false;
        for entry in gossip {
            match self.table.find(&entry.id) {
                Some(NodeKey::ME) => doubts_me |= entry.flags.contains(NodeFlags::FAILED),
                Some(known) => self.take_entry(sender, known, entry),
                None => self.add_by_gossip(entry),
            }
        }
        if doubts_me {
            self.doubt_myself();
        }
        doubts_me
    }

    fn take_entry(&mut self, sender: NodeKey, key: NodeKey, entry: &Gossip) {
        let is_failing = entry
            .flags
            .intersects(NodeFlags::SUSPECTED | NodeFlags::FAILED);
        if self.table[sender].is_primary() {
            if is_failing {
                self.add_report(key, sender);
            } else {
                self.table[key].reports.retain(|report| report.by != sender);
            }
        }
        if is_failing {
            return;
        }
        self.table[key].contact.vouched = Some(self.now.steady);
        let is_alert = entry.ping_sent != 0 && self.table[sender].primary() == Some(key);
        if is_alert && self.is_voter() && self.table[key].contact.asked.is_none() {
            self.ping(key);
        }
        if self.table[key].contact.asked.is_none() && self.count_reports(key) == 0 {
            let alive = self.steady_time(entry.pong_received);
            let contact = &mut self.table[key].contact;
            contact.alive = alive.max(contact.alive);
        }
        // The sender reaches a node that this one can't reach: it may have another address.
        let node = &self.table[key];
        let is_lost = !node.is_reachable() || node.flags().contains(NodeFlags::NO_ADDRESS);
        if is_lost && !entry.flags.contains(NodeFlags::NO_ADDRESS) && entry.address.is_some() {
            self.move_node(key, self.endpoint_of(entry));
        }
    }

    fn endpoint_of(&self, entry: &Gossip) -> Endpoint {
        let (ports, bus_port) = (entry.ports, entry.bus_port);
        Endpoint::from_message(
            entry.address.clone(),
            ports,
            bus_port,
            self.settings.uses_tls,
        )
    }

    /// Time of a sign of life that is known in seconds of the wall clock.
    fn steady_time(&self, seconds: u32) -> Option<SteadyMillis> {
        let age = self.now.wall.0 - i64::from(seconds) * 1000;
        let is_known = seconds > 0 && age >= -CLOCK_TOLERANCE;
        is_known.then(|| SteadyMillis(self.now.steady.0 - age.max(0)))
    }

    fn add_report(&mut self, key: NodeKey, sender: NodeKey) {
        let report = Report {
            by: sender,
            at: self.now.steady,
        };
        let reports = &mut self.table[key].reports;
        match reports.iter_mut().find(|report| report.by == sender) {
            Some(known) => *known = report,
            None => {
                reports.push(report);
                let line = format!(
                    "Node {} reported node {} as not reachable.",
                    self.label(sender),
                    self.label(key)
                );
                self.log_about(key, Level::Verbose, line);
            }
        }
        self.consider_failed(key);
    }

    /// Adds a node that another one knows.
    fn add_by_gossip(&mut self, entry: &Gossip) {
        let now = self.now.steady;
        let unusable = NodeFlags::NO_ADDRESS | NodeFlags::HANDSHAKE;
        let is_usable = entry.address.is_some() && !entry.flags.intersects(unusable);
        if !is_usable || self.forgotten.contains(&entry.id, now) {
            return;
        }
        let mut node = Node::new(entry.id, entry.id, self.endpoint_of(entry), now);
        // Its first message says of which primary.
        if entry.flags.contains(NodeFlags::REPLICA) {
            node.role = Role::Replica { of: None };
        }
        let key = self.table.add(node);
        let line = format!("{} is known by gossip now", self.label(key));
        self.log_about(key, Level::Verbose, line);
        self.connect(key);
        self.touch();
    }

    /// Removes a node because an operator has sent CLUSTER FORGET to another one.
    pub(super) fn forget_by_gossip(&mut self, id: &NodeId, seconds: u64) {
        let Some(key) = self.table.find(id) else {
            return self.note_forgotten(*id);
        };
        if key == NodeKey::ME || self.me().primary() == Some(key) {
            return;
        }
        let millis = i64::try_from(seconds)
            .unwrap_or(i64::MAX)
            .saturating_mul(1000)
            .min(Forgotten::TIME);
        // The sender may still spread a removal that the operator has undone since.
        let removed = self.now.steady.0 + millis - Forgotten::TIME;
        let readmitted = self.table[key].readmitted;
        if readmitted.is_none_or(|readmitted| removed > readmitted.0 + ROUNDING) {
            self.forget(key, millis);
        }
    }

    /// Removes a node, and does not add it again for some time.
    pub(super) fn forget(&mut self, key: NodeKey, millis: i64) {
        let until = SteadyMillis(self.now.steady.0 + millis);
        self.forgotten.add(self.table[key].id, until);
        self.note_forgotten(self.table[key].id);
        self.remove_node(key);
    }

    /// Removes a node with its links, slots and reports.
    pub(super) fn remove_node(&mut self, key: NodeKey) {
        let contact = &self.table[key].contact;
        for link in [contact.link, contact.accepted].into_iter().flatten() {
            self.close_link(link);
        }
        self.owners.release_all(key);
        self.open.forget(key);
        self.table.remove(key);
        self.touch();
    }
}
