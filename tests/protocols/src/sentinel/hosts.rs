//! Processes and their hosts on the [simulated network](crate::network): addresses, delays, and the opening and closing of connections.
//!
//! A path that loses packets stalls its connections: as TCP sends again, everything arrives when the path works again, unless
//! the connection was closed in the meantime. A host that is off answers nothing; a host without the process refuses.

use super::address::{Address, Host};
use super::around::Around;
use super::event::Event;
use super::message::Message;
use crate::network::SocketId;

/// Longest time after which packets are sent again on a path that works again.
const RETRANSMISSION: u64 = 200;
/// Process of a socket that no process has accepted yet.
const NOT_ACCEPTED: usize = usize::MAX;

/// A process and its host.
#[derive(Debug)]
pub(super) struct Process {
    pub(super) ip: u8,
    pub(super) port: u16,
    pub(super) is_up: bool,
    pub(super) is_host_up: bool,
    pub(super) paused_until: i64,
    /// Number of starts. Events for an earlier run of the process are ignored.
    pub(super) life: u32,
    /// Time of its next timer event.
    pub(super) wake: i64,
    /// Additional delay of its messages in milliseconds.
    pub(super) delay: i64,
}

impl Process {
    pub(super) fn new(node: usize) -> Process {
        let ip = node as u8 + 1;
        Process {
            ip,
            port: Address::of(node, Host::Ip(ip)).port,
            is_up: false,
            is_host_up: true,
            paused_until: 0,
            life: 0,
            wake: i64::MAX,
            delay: 0,
        }
    }
}

impl Around {
    /// True if packets of `from` reach `to`, whose host is on.
    fn passes(&self, from: usize, to: usize) -> bool {
        !self.network.is_cut(from, to) && self.processes[to].is_host_up
    }

    /// Process with this address, whether it runs or not.
    pub(super) fn process_at(&self, ip: u8, port: u16) -> Option<usize> {
        let mut processes = self.processes.iter();
        processes.position(|process| (process.ip, process.port) == (ip, port))
    }

    /// Opens a connection. Messages can be sent at once.
    pub(super) fn connect(&mut self, from: usize, ip: u8, port: u16) -> SocketId {
        let id = self.network.connect(from, NOT_ACCEPTED).opener();
        self.send(id, Message::Open { ip, port });
        id
    }

    /// Sends a message from this end.
    pub(super) fn send(&mut self, id: SocketId, message: Message) {
        if self.network[id].is_open {
            self.push(id.peer(), message);
        }
    }

    fn push(&mut self, to: SocketId, message: Message) {
        let delay_at = |id: SocketId| {
            let process = self.processes.get(self.network[id].host);
            process.map_or(0, |process| process.delay)
        };
        let delay = self.settings.latency + delay_at(to) + delay_at(to.peer());
        let delay = delay + self.dice.below(self.settings.jitter) as i64;
        let time = self.network.arrival(to, self.now + delay);
        self.network[to].incoming.push_back((time, message));
        self.queue.push(time, Event::Arrive(to));
    }

    /// Takes the next message that has arrived at a socket, and the process that receives it.
    pub(super) fn take(&mut self, id: SocketId) -> Option<(usize, Message)> {
        loop {
            let (time, message) = self.network[id].incoming.front()?;
            if *time > self.now || self.stalled.contains(&id) {
                return None;
            }
            if let Message::Open { ip, port } = *message {
                self.accept(id, ip, port);
                continue;
            }
            let (from, node) = (self.network[id.peer()].host, self.network[id].host);
            if !self.passes(from, node) || self.now < self.processes[node].paused_until {
                self.stalled.insert(id);
                return None;
            }
            let socket = &mut self.network[id];
            let (_, message) = socket.incoming.pop_front()?;
            let is_end = matches!(message, Message::End);
            if socket.is_open {
                socket.is_open = !is_end;
                return Some((node, message));
            }
            if !is_end {
                self.push(id.peer(), Message::End);
            }
        }
    }

    /// Accepts or refuses the request for a connection that has arrived at a socket. It stalls if no host answers.
    fn accept(&mut self, id: SocketId, ip: u8, port: u16) {
        if !self.network[id.peer()].is_open {
            // No further packets request the connection.
            return self.network.close(id);
        }
        let from = self.network[id.peer()].host;
        let answers = |node: &usize| self.passes(from, *node) && self.passes(*node, from);
        let Some(node) = self.process_at(ip, port).filter(answers) else {
            self.stalled.insert(id);
            return;
        };
        self.network[id].host = node;
        self.network[id].incoming.pop_front();
        if !self.processes[node].is_up {
            self.close(id);
        }
    }

    /// Closes a connection, and reports that to the other end. Messages that were sent still arrive.
    pub(super) fn close(&mut self, id: SocketId) {
        if self.network[id].is_open {
            self.network.close(id);
            self.push(id.peer(), Message::End);
        }
    }

    /// Sends the waiting messages again, after a path, a host or a process works again.
    pub(super) fn release(&mut self) {
        for id in std::mem::take(&mut self.stalled) {
            let time = self.now + self.dice.below(RETRANSMISSION) as i64;
            self.queue.push(time, Event::Arrive(id));
        }
    }

    /// Ends all connections of a process. If this is silent, the peers notice it only when they send something.
    pub(super) fn close_all(&mut self, node: usize, is_silent: bool) {
        for id in self.network.sockets_of(node) {
            if !is_silent {
                self.close(id);
            } else if self.network[id].is_open {
                self.network.close(id);
            }
        }
    }

    /// Breaks the connections between two processes. Everything in transit is lost. Unless `is_noticed`, only `one` notices.
    pub(super) fn cut(&mut self, one: usize, other: usize, is_noticed: bool) {
        for id in self.network.sockets_of(one) {
            if self.network[id.peer()].host != other {
                continue;
            }
            self.network[id].incoming.clear();
            self.network[id.peer()].incoming.clear();
            self.push(id, Message::End);
            if is_noticed {
                self.push(id.peer(), Message::End);
            }
        }
    }
}
