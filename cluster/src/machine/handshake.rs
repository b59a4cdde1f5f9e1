//! Handshakes: links to addresses whose nodes are not known yet. The first reply contains the id.
//!
//! ```text
//!   this node                                   the other node
//!   CLUSTER MEET address ──> handshake ── MEET ──> handshake for the sender's address
//!   known <───────────────────────────── PONG ──┘      │
//!                 ┌───────────────────── PING ─────────┘
//!                 └─ PONG ─────────────────────> known
//! ```

use engine::time::SteadyMillis;

use super::links::Peer;
use super::{Level, Machine};
use crate::bus::{Body, Header, LinkId};
use crate::nodes::{Endpoint, Node, NodeId, NodeKey};

/// Number of MEETs that are repeated if a new node does not connect back.
const MEETS: u8 = 3;

/// An address whose node is not known yet.
#[derive(Clone, Debug)]
pub(super) struct Handshake {
    number: u32,
    /// Id in CLUSTER NODES until the real one is known.
    pub(super) id: NodeId,
    pub(super) endpoint: Endpoint,
    pub(super) since: SteadyMillis,
    pub(super) link: Option<LinkId>,
    /// An operator has sent CLUSTER MEET here. False if the other node has sent a MEET.
    is_ours: bool,
}

/// All handshakes.
#[derive(Clone, Debug, Default)]
pub(super) struct Handshakes {
    pub(super) all: Vec<Handshake>,
    last: u32,
}

impl Handshakes {
    fn get(&mut self, number: u32) -> Option<&mut Handshake> {
        self.all
            .iter_mut()
            .find(|handshake| handshake.number == number)
    }

    pub(super) fn link_closed(&mut self, number: u32) {
        if let Some(handshake) = self.get(number) {
            handshake.link = None;
        }
    }
}

impl Machine {
    /// Starts a handshake, unless there is one with this address.
    pub(super) fn meet(&mut self, endpoint: Endpoint, is_ours: bool) {
        let is_same = |known: &Endpoint| {
            known.address == endpoint.address && known.bus_port == endpoint.bus_port
        };
        if self.handshakes.all.iter().any(|it| is_same(&it.endpoint)) {
            return;
        }
        self.handshakes.last += 1;
        let handshake = Handshake {
            number: self.handshakes.last,
            id: NodeId::draw(&mut self.random),
            endpoint,
            since: self.now.steady,
            link: None,
            is_ours,
        };
        self.handshakes.all.push(handshake);
        self.connect_handshakes();
    }

    /// Starts a handshake with the unknown sender of a MEET.
    pub(super) fn shake_hands_with(&mut self, link: LinkId, header: &Header) {
        if let Some(endpoint) = self.endpoint_of_sender(link, header) {
            self.meet(endpoint, false);
        }
    }

    /// Ends handshakes that take too long, and connects the others.
    pub(super) fn tend_handshakes(&mut self) {
        let oldest = self.now.steady.0 - self.settings.handshake_timeout();
        let is_old = |handshake: &Handshake| handshake.since.0 < oldest;
        let old: Vec<u32> = self
            .handshakes
            .all
            .iter()
            .filter(|it| is_old(it))
            .map(|it| it.number)
            .collect();
        old.into_iter()
            .for_each(|number| self.end_handshake(number));
        self.connect_handshakes();
    }

    fn connect_handshakes(&mut self) {
        for index in 0..self.handshakes.all.len() {
            let Handshake {
                number,
                link: None,
                ref endpoint,
                ..
            } = self.handshakes.all[index]
            else {
                continue;
            };
            let endpoint = endpoint.clone();
            let link = self.open_link(Peer::Handshake(number), &endpoint);
            self.handshakes.all[index].link = link;
        }
    }

    /// Removes a handshake and its link.
    fn end_handshake(&mut self, number: u32) {
        let link = self.handshakes.get(number).and_then(|it| it.link);
        self.handshakes.all.retain(|it| it.number != number);
        if let Some(link) = link {
            self.close_link(link);
        }
    }

    /// Removes all handshakes.
    pub(super) fn end_handshakes(&mut self) {
        while let Some(Handshake { number, .. }) = self.handshakes.all.first() {
            self.end_handshake(*number);
        }
    }

    /// Sends the first message to an unknown node.
    pub(super) fn greet(&mut self, number: u32) {
        let Some((Some(link), is_ours)) =
            self.handshakes.get(number).map(|it| (it.link, it.is_ours))
        else {
            return;
        };
        let beat = self.heartbeat(None);
        let body = if is_ours {
            Body::Meet(beat)
        } else {
            Body::Ping(beat)
        };
        self.send(link, body);
    }

    /// Handles the first reply: the node at the other end is known from now on. Returns None if it was known already, or is this
    /// node itself. Then the link is closed.
    pub(super) fn complete_handshake(
        &mut self,
        number: u32,
        link: LinkId,
        sender: Option<NodeKey>,
        header: &Header,
    ) -> Option<NodeKey> {
        let handshake = self.handshakes.get(number)?.clone();
        let address = header.address.clone().or(handshake.endpoint.address);
        let uses_tls = self.settings.uses_tls;
        let endpoint = Endpoint::from_message(address, header.ports, header.bus_port, uses_tls);
        if sender.is_some() || header.sender == self.id() {
            self.end_handshake(number);
            let is_lost = |key: &NodeKey| handshake.is_ours || !self.table[*key].is_reachable();
            if let Some(known) = sender.filter(is_lost) {
                self.move_node(known, endpoint);
            }
            return None;
        }
        self.handshakes.all.retain(|it| it.number != number);
        if self.table.len() == 1 {
            self.begin_joining();
        }
        let mut node = Node::new(header.sender, header.sender, endpoint, self.now.steady);
        node.note_message(self.now.steady);
        node.contact.link = Some(link);
        node.contact.asked = Some(self.now.steady);
        node.contact.meets_left = if handshake.is_ours { MEETS } else { 0 };
        if self.forgotten.remove(&header.sender) {
            node.readmitted = Some(self.now.steady);
        }
        let key = self.table.add(node);
        if let Some(link) = self.links.all.get_mut(&link) {
            link.peer = Peer::Node(key);
        }
        let line = format!("{} has joined", self.label(key));
        self.log_about(key, Level::Notice, line);
        self.touch();
        self.note_sender(key, header);
        Some(key)
    }
}
