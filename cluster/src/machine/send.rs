//! Messages of this node.

use std::sync::Arc;

use engine::time::{SteadyMillis, UnixMillis};

use super::claim::Announced;
use super::{Action, Machine};
use crate::bus::{
    Body, Extensions, Gossip, Header, Heartbeat, Kind, LinkId, Message, MessageFlags, Publication,
};
use crate::nodes::{Health, Node, NodeFlags, NodeKey};

/// Least number of gossip entries, if there are enough nodes. Larger clusters send a tenth of all nodes.
const LEAST_GOSSIP: usize = 3;

impl Machine {
    /// Header of a message that is sent now.
    pub(super) fn header(&self) -> Header {
        let me = self.me();
        let Announced {
            primary,
            config_epoch,
            slots,
        } = self.announced();
        let mut flags = me.flags() | NodeFlags::MYSELF | NodeFlags::READS_EXTENSIONS;
        flags.remove(NodeFlags::NO_ADDRESS);
        flags.set(NodeFlags::PRIMARY, primary.is_none());
        flags.set(NodeFlags::REPLICA, primary.is_some());
        let paused_at = self.paused_offset();
        let mut message_flags = MessageFlags::READS_EXTENSIONS | MessageFlags::ELECTS_AT_ONCE;
        message_flags.set(MessageFlags::PAUSED, paused_at.is_some());
        message_flags.set(
            MessageFlags::UNACKNOWLEDGED,
            self.now.steady > self.probation_end(),
        );
        Header {
            sender: me.id,
            primary,
            address: self.settings.address.clone(),
            ports: me.endpoint.ports_in_message(self.settings.uses_tls),
            bus_port: me.endpoint.bus_port,
            current_epoch: self.epochs.current,
            config_epoch,
            offset: paused_at.unwrap_or_else(|| self.data_offset()),
            slots,
            flags,
            is_failed: !self.service.is_ok(),
            message_flags,
        }
    }

    /// Sends a message on a link.
    pub(super) fn send(&mut self, link: LinkId, body: Body) {
        let header = self.header();
        self.send_message(link, Message { header, body });
    }

    pub(super) fn send_message(&mut self, link: LinkId, message: Message) {
        self.sent.add(message.body.kind());
        let message = Arc::from(message.encode());
        self.out.push(Action::Send { link, message });
    }

    /// Link on which a node gets messages: the one that this node has opened, else the accepted one. A primary that this node
    /// replaces receives nothing until the claim is durable: it would take any message for the end of the failover, and write again.
    pub(super) fn link_to(&self, key: NodeKey) -> Option<LinkId> {
        if self.is_taking_over(key) {
            return None;
        }
        let contact = &self.table.get(key)?.contact;
        let links = [contact.link, contact.accepted];
        links.into_iter().flatten().find(|link| self.is_open(*link))
    }

    /// Sends a message to a node, if there is a link to it.
    pub(super) fn send_to(&mut self, key: NodeKey, body: Body) {
        if let Some(link) = self.link_to(key) {
            self.send(link, body);
        }
    }

    /// Sends the same message to all nodes that `is_receiver` selects, by themselves or by their link.
    pub(super) fn broadcast(
        &mut self,
        message: Message,
        is_receiver: impl Fn(&Node, LinkId) -> bool,
    ) {
        let kind = message.body.kind();
        let message: Arc<[u8]> = Arc::from(message.encode());
        for key in self.table.other_keys() {
            let node = &self.table[key];
            if let Some(link) = self.link_to(key).filter(|link| is_receiver(node, *link)) {
                self.sent.add(kind);
                let message = Arc::clone(&message);
                self.out.push(Action::Send { link, message });
            }
        }
    }

    /// Sends a PING to a node, or a MEET if it may not know this node yet.
    pub(super) fn ping(&mut self, key: NodeKey) {
        let now = self.now.steady;
        let link = self.table[key].contact.link;
        let Some(link) = link.filter(|link| self.is_open(*link) && !self.is_taking_over(key))
        else {
            return;
        };
        let beat = self.heartbeat(Some(key));
        let contact = &mut self.table[key].contact;
        contact.asked.get_or_insert(now);
        contact.pinged = Some(now);
        contact.unanswered = contact.unanswered.saturating_add(1);
        let body = if contact.meets_left > 0 {
            contact.meets_left -= 1;
            Body::Meet(beat)
        } else {
            Body::Ping(beat)
        };
        self.send(link, body);
    }

    /// Sends a PING after a change of this node's role or of its replication link. Replies to earlier ones are outdated from now on.
    pub(super) fn ping_in_new_role(&mut self, key: NodeKey) {
        let contact = &mut self.table[key].contact;
        contact.outdated = contact.unanswered;
        self.ping(key);
    }

    /// Sends a PONG to all nodes, because something has changed that they should know at once.
    pub(super) fn announce_change(&mut self) {
        self.announce_to(|_| true);
    }

    /// Sends a PONG to the nodes that `is_receiver` selects.
    pub(super) fn announce_to(&mut self, is_receiver: impl Fn(&Node) -> bool) {
        for key in self.table.other_keys() {
            if self.link_to(key).is_some() && is_receiver(&self.table[key]) {
                let beat = self.heartbeat(Some(key));
                self.send_to(key, Body::Pong(beat));
            }
        }
    }

    /// Sends a published message to all nodes, or only to this node's group.
    pub(super) fn publish(&mut self, publication: Publication, is_sharded: bool) {
        let group = self.me().group;
        let body = if is_sharded {
            Body::PublishShard(publication)
        } else {
            self.receipts.note_message(self.now.steady);
            Body::Publish(publication)
        };
        let is_concerned = |node: &Node| !is_sharded || node.group == group;
        // The header takes 2 KiB, however short the message is.
        if !self.table.others().any(|(_, node)| is_concerned(node)) {
            return;
        }
        let header = self.header();
        // On two links, later messages could overtake earlier ones.
        self.broadcast(Message { header, body }, |node, link| {
            matches!(link, LinkId::Opened(_)) && is_concerned(node)
        });
    }

    /// Gossip and extensions for a node; None if it is not known.
    pub(super) fn heartbeat(&mut self, to: Option<NodeKey>) -> Heartbeat {
        self.heartbeat_with(to, (self.table.len() / 10).max(LEAST_GOSSIP))
    }

    /// Content of the PONG that answers a message. The sender of a MEET learns all nodes at once.
    pub(super) fn reply_to_heartbeat(&mut self, kind: Kind, to: Option<NodeKey>) -> Heartbeat {
        match kind {
            Kind::Meet => self.heartbeat_with(to, self.table.len()),
            _ => self.heartbeat(to),
        }
    }

    fn heartbeat_with(&mut self, to: Option<NodeKey>, gossip: usize) -> Heartbeat {
        let reads_extensions = to.is_some_and(|to| self.table[to].contact.reads_extensions);
        // Redis 7.0 knows only the host name, and older versions refuse messages with extensions.
        let mut extensions = Extensions {
            host_name: self.me().host_name.clone(),
            ..Extensions::default()
        };
        if reads_extensions {
            extensions.name = self.me().name.clone();
            if to.is_some_and(|to| self.table[to].contact.reads_client_addresses) {
                extensions.for_clients = self.me().for_clients;
            }
            extensions.forgotten = self.forgotten.seconds_left(self.now.steady);
            extensions.group = Some(self.me().group);
            let is_darter = to.is_some_and(|to| !self.table[to].contact.delays_elections);
            extensions.definitions = self.definitions.own.filter(|_| is_darter);
            extensions.fingerprints = self.me().contact.fingerprints.clone().filter(|_| is_darter);
            extensions.moves = is_darter.then(|| self.moves.clone());
            extensions.data = is_darter.then(|| Box::new(self.own_data_report()));
            extensions.report = self
                .own_report()
                .filter(|_| is_darter)
                .cloned()
                .map(Box::new);
            extensions.member_records =
                to.filter(|_| is_darter).and_then(|to| self.records_for(to));
            extensions.note = to
                .filter(|_| is_darter)
                .and_then(|to| self.standing_note(to));
        }
        Heartbeat {
            gossip: self.gossip(to, gossip),
            extensions,
        }
    }

    /// Up to `wanted` random nodes, and all suspected ones, so that a majority agrees fast. A node that has failed here learns it from its
    /// own entry.
    fn gossip(&mut self, to: Option<NodeKey>, wanted: usize) -> Vec<Gossip> {
        let (mut some, mut suspected) = (Vec::new(), Vec::new());
        for (key, node) in self.table.others() {
            let is_receiver = Some(key) == to;
            let is_lost = node.flags().contains(NodeFlags::NO_ADDRESS);
            // Otherwise the entry of a node whose address has another owner would pass for a sign of life.
            let is_listed = !is_receiver && (!is_lost || node.is_failed());
            let is_urgent = node.health == Health::Suspected
                || is_receiver && node.is_failed()
                || is_listed && self.is_overdue(key);
            if is_urgent {
                suspected.push(key);
            } else if is_listed && (node.contact.link.is_some() || self.owners.has_slots(key)) {
                some.push(key);
            }
        }
        let wanted = wanted.min(some.len());
        for index in 0..wanted {
            let mut draw = || index + self.random.below((some.len() - index) as u64) as usize;
            let mut other = draw();
            // In a large cluster most PINGs only renew signs of life, so the later of two saves the receiver more of them.
            if wanted > LEAST_GOSSIP {
                let news = |at: &usize| {
                    let node = &self.table[some[*at]];
                    (node.is_failed(), node.contact.alive)
                };
                other = std::cmp::max_by_key(other, draw(), news);
            }
            some.swap(index, other);
        }
        some.truncate(wanted);
        some.extend(suspected);
        some.into_iter()
            .map(|key| self.gossip_about(&self.table[key]))
            .collect()
    }

    fn gossip_about(&self, node: &Node) -> Gossip {
        let seconds = |time: Option<SteadyMillis>| {
            let seconds = time.map_or(0, |time| self.wall_time(time).seconds());
            u32::try_from(seconds).unwrap_or(0)
        };
        Gossip {
            id: node.id,
            ping_sent: seconds(node.contact.asked),
            pong_received: seconds(node.contact.alive),
            address: node.endpoint.address.clone(),
            ports: node.endpoint.ports_in_message(self.settings.uses_tls),
            bus_port: node.endpoint.bus_port,
            flags: node.flags(),
        }
    }

    /// Wall clock at a moment of the monotonic clock, according to the current time.
    pub(super) fn wall_time(&self, time: SteadyMillis) -> UnixMillis {
        UnixMillis(self.now.wall.0 - (self.now.steady.0 - time.0))
    }
}
