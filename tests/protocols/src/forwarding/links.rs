//! The network. Each end of a broken link notices that at its own time, and the owner may run
//! requests long after the sender has given up.

use cluster::forwarding::{Event, LinkId, Node};
use engine::time::SteadyMillis;

use super::changes::FIRST_PORT;
use super::owner::Session;
use super::world::World;

/// A link between two servers, or of a server to itself.
pub(super) struct Wire {
    from: usize,
    to: usize,
    /// None once the sender has closed its end.
    link: Option<LinkId>,
    /// None once the owner has closed its end.
    session: Option<Box<Session>>,
    is_connected: bool,
    /// True if it takes no more bytes.
    is_cut: bool,
    stalls_until: SteadyMillis,
    requests: Vec<u8>,
    replies: Vec<u8>,
}

impl World {
    pub(super) fn open_link(&mut self, from: usize, link: LinkId, node: &Node) {
        let to = match node {
            Node::Here => from,
            Node::At(address) => usize::from(address.port - FIRST_PORT),
        };
        self.trace(format_args!("server {from} opens {link:?} to {to}"));
        self.wires.push(Wire {
            from,
            to,
            link: Some(link),
            session: (!self.servers[to].is_down).then(Box::default),
            is_connected: false,
            is_cut: self.servers[to].is_down,
            stalls_until: self.now,
            requests: Vec::new(),
            replies: Vec::new(),
        });
    }

    fn wire(&mut self, from: usize, link: LinkId) -> &mut Wire {
        let mut wires = self.wires.iter_mut();
        let wire = wires.find(|it| it.from == from && it.link == Some(link));
        wire.expect("the machine uses only links that it has opened and not closed")
    }

    pub(super) fn send(&mut self, from: usize, link: LinkId, bytes: &[u8]) {
        let text = bytes.escape_ascii();
        self.trace(format_args!("server {from} {link:?} > {text}"));
        let wire = self.wire(from, link);
        assert!(wire.is_connected, "only an established link takes bytes");
        if !wire.is_cut {
            wire.requests.extend_from_slice(bytes);
        }
    }

    pub(super) fn close_link(&mut self, from: usize, link: LinkId) {
        self.trace(format_args!("server {from} closes {link:?}"));
        let wire = self.wire(from, link);
        (wire.link, wire.is_cut) = (None, true);
    }

    /// Closes the owner's end of a link, with the requests that it has not run.
    pub(super) fn end_session(&mut self, server: usize, id: u64) {
        for wire in self.wires.iter_mut().filter(|wire| wire.to == server) {
            if wire.session.take_if(|session| session.id == id).is_some() {
                assert!(wire.link.is_none(), "an abandoned link is closed");
            }
        }
    }

    pub(super) fn drop_links_of(&mut self, server: usize) {
        for wire in &mut self.wires {
            if wire.from == server {
                (wire.link, wire.is_cut) = (None, true);
            }
            if wire.to == server {
                (wire.session, wire.is_cut) = (None, true);
            }
        }
    }

    /// Stalls or cuts a link that has bytes under way.
    pub(super) fn disturb_link(&mut self) {
        let first = self.below(self.wires.len() + 1);
        let (until, stalls, kept) = (self.soon(1500), self.one_in(3), self.below(200));
        let mut wires = self.wires.iter_mut().skip(first);
        match wires.find(|it| it.requests.len() + it.replies.len() > 0) {
            Some(wire) if stalls => wire.stalls_until = until,
            Some(wire) => {
                wire.is_cut = true;
                wire.requests.truncate(kept);
                wire.replies.truncate(kept / 10);
            }
            None => {}
        }
    }

    pub(super) fn carry_bytes(&mut self) {
        for at in 0..self.wires.len() {
            let wire = &self.wires[at];
            let is_quiet = wire.is_connected
                && !wire.is_cut
                && wire.requests.is_empty()
                && wire.replies.is_empty()
                && !matches!(&wire.session, Some(session) if session.is_blocked());
            if is_quiet || wire.stalls_until > self.now {
                continue;
            }
            let (from, to) = (wire.from, wire.to);
            if self.is_running(to) && !self.one_in(3) {
                self.carry_requests(at);
            }
            if self.is_running(from) && !self.one_in(3) {
                self.carry_replies(at);
            }
        }
        self.wires
            .retain(|it| it.link.is_some() || it.session.is_some());
    }

    /// Number of bytes that arrive now, of `len` that are under way.
    fn portion(&mut self, len: usize) -> usize {
        if self.one_in(4) {
            self.below(len + 1)
        } else {
            len
        }
    }

    fn carry_requests(&mut self, at: usize) {
        let len = self.portion(self.wires[at].requests.len());
        let Some(mut session) = self.wires[at].session.take() else {
            return;
        };
        session.input.extend(self.wires[at].requests.drain(..len));
        let replies = self.serve_link(self.wires[at].to, &mut session);
        let wire = &mut self.wires[at];
        if !wire.is_cut {
            wire.replies.extend(replies);
        }
        wire.session = (!wire.is_cut || !wire.requests.is_empty()).then_some(session);
    }

    fn carry_replies(&mut self, at: usize) {
        let len = self.portion(self.wires[at].replies.len());
        let wire = &mut self.wires[at];
        let (Some(link), from) = (wire.link, wire.from) else {
            return;
        };
        let facts = self.servers[from].replica;
        if wire.is_cut && wire.replies.is_empty() {
            self.handle(from, Event::Closed(link, "the connection was reset"));
        } else if !std::mem::replace(&mut wire.is_connected, true) {
            self.handle(from, Event::Connected(link, &facts));
        } else if len > 0 {
            let bytes: Vec<u8> = wire.replies.drain(..len).collect();
            let text = bytes.escape_ascii();
            self.trace(format_args!("server {from} {link:?} < {text}"));
            self.handle(from, Event::Received(link, &bytes, &facts));
        }
    }
}
