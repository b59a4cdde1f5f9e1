//! Links of the bus. Each pair of nodes has two, one opened by each of them.

use engine::ordered::OrderedMap;
use std::net::{IpAddr, SocketAddr};

use engine::time::{SteadyMillis, UnixMillis};

use super::{Action, LogSubject, Machine};
use crate::bus::{Frames, LinkId, Message};
use crate::nodes::{Address, Endpoint, NodeId, NodeKey};

/// Time in milliseconds after which an accepted link is closed if its peer sends nothing and is no known node.
const STRANGER_TIMEOUT: i64 = 60_000;

/// Node at the other end of a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Peer {
    /// Accepted from a node that has not introduced itself, or is not known.
    Stranger,
    /// Opened to learn the id of a node.
    Handshake(u32),
    /// Opened to learn whether a missing node has this address.
    Probe(SocketAddr),
    /// A known node.
    Node(NodeKey),
}

/// A link.
#[derive(Clone, Debug)]
pub(super) struct Link {
    pub(super) peer: Peer,
    /// Time at which it was requested or accepted.
    pub(super) since: SteadyMillis,
    /// The same on the wall clock. Operators tell links apart by it, so it must not vary as a converted time does.
    pub(super) created: UnixMillis,
    /// False until a requested connection is open.
    pub(super) is_open: bool,
    /// Address of this end.
    pub(super) local: Option<IpAddr>,
    /// Address of the other end of an accepted link.
    pub(super) remote: Option<IpAddr>,
    /// Sender of the last message, while that is no known node.
    pub(super) stranger: Option<NodeId>,
    /// Time of the last message.
    received_at: SteadyMillis,
    frames: Frames,
    /// A malformed message was logged. Later ones are not.
    has_fault: bool,
}

/// All links.
#[derive(Clone, Debug, Default)]
pub(super) struct Links {
    pub(super) all: OrderedMap<LinkId, Link>,
    last: u64,
}

impl Machine {
    /// Requests a connection to a node. None if its address is unknown.
    pub(super) fn open_link(&mut self, peer: Peer, endpoint: &Endpoint) -> Option<LinkId> {
        let address = endpoint.address.clone()?;
        let port = endpoint.bus_port;
        self.links.last += 1;
        let link = LinkId::Opened(self.links.last);
        self.add_link(link, peer, false);
        self.out.push(Action::Connect {
            link,
            address,
            port,
        });
        Some(link)
    }

    fn add_link(&mut self, id: LinkId, peer: Peer, is_open: bool) {
        let link = Link {
            peer,
            since: self.now.steady,
            created: self.now.wall,
            is_open,
            local: None,
            remote: None,
            stranger: None,
            received_at: self.now.steady,
            frames: Frames::default(),
            has_fault: false,
        };
        self.links.all.insert(id, link);
    }

    /// Handles an established connection: its first message is a PING or a MEET.
    pub(super) fn connected(&mut self, id: LinkId, local: IpAddr) {
        let Some(link) = self.links.all.get_mut(&id) else {
            return;
        };
        (link.is_open, link.local) = (true, Some(local));
        match link.peer {
            Peer::Stranger => {}
            Peer::Handshake(number) => self.greet(number),
            Peer::Probe(_) => self.send_probe(id),
            Peer::Node(key) => self.ping(key),
        }
    }

    /// Handles a connection of another node.
    pub(super) fn accepted(&mut self, id: LinkId, local: IpAddr, remote: IpAddr) {
        self.add_link(id, Peer::Stranger, true);
        if let Some(link) = self.links.all.get_mut(&id) {
            (link.local, link.remote) = (Some(local), Some(remote));
        }
    }

    /// Closes a link.
    pub(super) fn close_link(&mut self, id: LinkId) {
        if self.links.all.contains_key(&id) {
            self.out.push(Action::Close { link: id });
            self.forget_link(id);
        }
    }

    /// Handles a closed link. The next tick opens a new one.
    pub(super) fn forget_link(&mut self, id: LinkId) {
        let Some(link) = self.links.all.remove(&id) else {
            return;
        };
        match link.peer {
            Peer::Stranger | Peer::Probe(_) => {}
            Peer::Handshake(number) => self.handshakes.link_closed(number),
            Peer::Node(key) => {
                let Some(node) = self.table.get_mut(key) else {
                    return;
                };
                // The node may restart, and count from 0 again.
                node.moves.version = 0;
                let contact = &mut node.contact;
                if contact.link == Some(id) {
                    contact.link = None;
                    (contact.unanswered, contact.outdated) = (0, 0);
                    contact.is_refusing |= !link.is_open;
                    // A node that can't be connected must become suspected, too.
                    contact.asked.get_or_insert(self.now.steady);
                }
                if contact.accepted == Some(id) {
                    contact.accepted = None;
                }
            }
        }
    }

    /// Closes accepted links whose peers are not known and send nothing.
    pub(super) fn close_silent_strangers(&mut self) {
        let now = self.now.steady;
        let is_silent = |link: &Link| {
            link.peer == Peer::Stranger && now.0 - link.received_at.0 > STRANGER_TIMEOUT
        };
        let all = self.links.all.iter();
        let silent: Vec<LinkId> = all
            .filter(|(_, link)| is_silent(link))
            .map(|(id, _)| *id)
            .collect();
        silent.into_iter().for_each(|id| self.close_link(id));
    }

    /// True if messages can be sent on the link.
    pub(super) fn is_open(&self, id: LinkId) -> bool {
        self.links.all.get(&id).is_some_and(|link| link.is_open)
    }

    /// Handles received bytes.
    pub(super) fn take_bytes(&mut self, id: LinkId, bytes: &[u8]) {
        let Some(link) = self.links.all.get_mut(&id) else {
            return;
        };
        link.received_at = self.now.steady;
        let mut frames = std::mem::take(&mut link.frames);
        frames.push(bytes);
        loop {
            match frames.next(self.settings.longest_message) {
                Ok(None) => break,
                Ok(Some(frame)) => match Message::decode(frame) {
                    Ok(message) => self.take_message(id, message),
                    Err(fault) => {
                        if let Some(kind) = Message::kind_of(frame) {
                            self.received.add(kind);
                        }
                        self.note_fault(id, &fault.to_string());
                    }
                },
                Err(fault) => {
                    self.note_fault(id, &fault.to_string());
                    return self.close_link(id);
                }
            }
            // A message can end its link.
            if !self.links.all.contains_key(&id) {
                return;
            }
        }
        if let Some(link) = self.links.all.get_mut(&id) {
            link.frames = frames;
        }
    }

    /// Logs the first malformed message of a link.
    fn note_fault(&mut self, id: LinkId, fault: &str) {
        let Some(link) = self.links.all.get_mut(&id) else {
            return;
        };
        if !std::mem::replace(&mut link.has_fault, true) {
            let peer = link.peer;
            let from = match (peer, link.remote) {
                (Peer::Node(key), _) => self.label(key),
                (Peer::Probe(address), _) => address.to_string(),
                (_, Some(remote)) => remote.to_string(),
                _ => "a new node".to_owned(),
            };
            let node = match peer {
                Peer::Node(key) => self.table.get(key).map(|node| node.id),
                _ => None,
            };
            let line = format!("A message on the cluster bus from {from} is ignored: {fault}");
            self.warn_about(node.map_or(LogSubject::Peer(from), LogSubject::Node), line);
        }
    }

    /// Address of this node as the other end of a link sees it.
    pub(super) fn local_address(&self, id: LinkId) -> Option<Address> {
        self.links.all.get(&id)?.local.map(Address::from)
    }
}
