//! Joining a cluster: after CLUSTER MEET a node introduces itself to every member, instead of waiting for gossip.
//!
//! Gossip takes seconds, and for a minute after CLUSTER FORGET it is ignored. A MEET is only sent to a node that has just replied
//! with the expected id: a stranger at a reused address would merge its cluster with this one.

use engine::ordered::OrderedSet;
use engine::time::SteadyMillis;

use super::{ClientId, Machine};
use crate::nodes::NodeKey;

/// Longest time in milliseconds for which the reply to CLUSTER MEET waits.
const LONGEST_WAIT: i64 = 1000;

/// State of a node that is being introduced.
#[derive(Clone, Debug)]
pub(super) struct Joining {
    since: SteadyMillis,
    /// This node knew no other one, so it needs their gossip.
    was_alone: bool,
    /// Nodes that got their MEET.
    greeted: OrderedSet<NodeKey>,
    /// Operators whose CLUSTER MEET waits until all members know this node, so that their next command can rely on that.
    waiting: Vec<ClientId>,
}

impl Machine {
    /// Begins or extends the time in which this node introduces itself.
    pub(super) fn begin_joining(&mut self) {
        let (since, was_alone) = (self.now.steady, self.table.len() == 1);
        let joining = self.joining.get_or_insert(Joining {
            since,
            was_alone,
            greeted: OrderedSet::new(),
            waiting: Vec::new(),
        });
        joining.since = since;
        joining.was_alone |= was_alone;
    }

    /// Delays the reply to the first CLUSTER MEET of an empty node. Returns false for other nodes.
    pub(super) fn delay_reply(&mut self, client: ClientId) -> bool {
        let is_new = self.table.len() == 1 && !self.is_voter();
        let joining = self.joining.as_mut().filter(|_| is_new);
        joining.map(|it| it.waiting.push(client)).is_some()
    }

    /// Sends a MEET to a node that has replied, and may not know this one.
    pub(super) fn introduce_myself(&mut self, key: NodeKey) {
        let Some(joining) = &mut self.joining else {
            return;
        };
        let contact = &mut self.table[key].contact;
        if (joining.was_alone || contact.accepted.is_none()) && joining.greeted.insert(key) {
            contact.meets_left = contact.meets_left.max(1);
            self.ping(key);
        }
    }

    /// Replies to waiting operators once all members have connected, and ends the introduction after the time of a handshake.
    pub(super) fn step_joining(&mut self) {
        let Some(joining) = &mut self.joining else {
            return;
        };
        let age = self.now.steady.0 - joining.since.0;
        let is_over = age > self.settings.handshake_timeout();
        let is_met = || {
            let mut contacts = self.table.others().map(|(_, node)| &node.contact);
            let is_shaking = self.handshakes.all.iter().any(|it| it.link.is_some());
            !is_shaking
                && contacts.all(|it| it.is_refusing || it.accepted.is_some() && it.unanswered == 0)
        };
        if !joining.waiting.is_empty() && (age >= LONGEST_WAIT || is_met()) {
            for client in std::mem::take(&mut joining.waiting) {
                self.reply_ok(client);
            }
        }
        if is_over {
            self.joining = None;
        }
    }
}
