//! Simulated hosts and connections. Messages of a connection arrive in order and once, or not at all.
//!
//! A path that loses packets stalls its connections: as TCP sends again, everything arrives when the path works again, unless
//! the connection was closed in the meantime. A host that is off answers nothing; a host without the process refuses.
//!
//! ```text
//!   socket 2n  <──messages──  socket 2n + 1        the socket with the even number opened the connection
//! ```

use std::collections::VecDeque;

use super::address::{Address, Host};
use super::around::Around;
use super::message::Message;
use super::queue::Event;

/// Longest time after which packets are sent again on a path that works again.
const RETRANSMISSION: u64 = 200;
/// Process of a socket that no process has accepted yet.
const NOT_ACCEPTED: u8 = u8::MAX;

/// One end of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SocketId(u32);

impl SocketId {
    pub(super) fn peer(self) -> SocketId {
        SocketId(self.0 ^ 1)
    }

    pub(super) fn number(self) -> u64 {
        u64::from(self.0)
    }

    /// The socket with this number.
    pub(super) fn numbered(number: u64) -> SocketId {
        SocketId(number as u32)
    }
}

#[derive(Debug)]
struct Socket {
    process: u8,
    is_open: bool,
    /// True while messages wait for the path or the process. Then no event examines them.
    is_stalled: bool,
    /// Arrival time of the last message.
    last: i64,
    incoming: VecDeque<(i64, Message)>,
}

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
    /// Bits of the processes that its packets don't reach.
    pub(super) lost_to: u32,
}

/// All hosts and connections.
#[derive(Debug, Default)]
pub(super) struct Network {
    pub(super) processes: Vec<Process>,
    sockets: Vec<Socket>,
}

/// Answer of a host to a request for a connection.
enum Door {
    Open(usize),
    Refused(usize),
    Silent,
}

impl Network {
    pub(super) fn add_process(&mut self) {
        let node = self.processes.len();
        let address = Address::of(node, Host::Ip(node as u8 + 1));
        self.processes.push(Process {
            ip: node as u8 + 1,
            port: address.port,
            is_up: false,
            is_host_up: true,
            paused_until: 0,
            life: 0,
            wake: i64::MAX,
            delay: 0,
            lost_to: 0,
        });
    }

    fn socket(&mut self, id: SocketId) -> &mut Socket {
        &mut self.sockets[id.0 as usize]
    }

    /// True if packets of `from` reach `to`, whose host is on.
    fn passes(&self, from: usize, to: usize) -> bool {
        self.processes[from].lost_to & 1 << to == 0 && self.processes[to].is_host_up
    }

    /// Process with this address, whether it runs or not.
    pub(super) fn owner(&self, ip: u8, port: u16) -> Option<usize> {
        let mut processes = self.processes.iter();
        processes.position(|process| (process.ip, process.port) == (ip, port))
    }

    fn door(&self, from: usize, ip: u8, port: u16) -> Door {
        let Some(node) = self.owner(ip, port) else {
            return Door::Silent;
        };
        if !self.passes(from, node) || !self.passes(node, from) {
            Door::Silent
        } else if self.processes[node].is_up {
            Door::Open(node)
        } else {
            Door::Refused(node)
        }
    }
}

impl Around {
    /// Opens a connection. Messages can be sent at once.
    pub(super) fn connect(&mut self, from: usize, ip: u8, port: u16) -> SocketId {
        let id = SocketId(self.network.sockets.len() as u32);
        for process in [from as u8, NOT_ACCEPTED] {
            self.network.sockets.push(Socket {
                process,
                is_open: true,
                is_stalled: false,
                last: self.now,
                incoming: VecDeque::new(),
            });
        }
        self.push(id.peer(), Message::Open { ip, port });
        id
    }

    /// Sends a message from this end.
    pub(super) fn send(&mut self, id: SocketId, message: Message) {
        if self.network.socket(id).is_open {
            self.push(id.peer(), message);
        }
    }

    fn push(&mut self, to: SocketId, message: Message) {
        let processes = &self.network.processes;
        let delay_at = |id: SocketId| {
            let process = usize::from(self.network.sockets[id.0 as usize].process);
            processes.get(process).map_or(0, |process| process.delay)
        };
        let delay = self.settings.latency + delay_at(to) + delay_at(to.peer());
        let delay = delay + self.dice.below(self.settings.jitter) as i64;
        let now = self.now;
        let socket = self.network.socket(to);
        socket.last = socket.last.max(now + delay);
        socket.incoming.push_back((socket.last, message));
        let time = socket.last;
        self.queue.push(time, Event::Arrive(to));
    }

    /// Takes the next message that has arrived at a socket, and the process that receives it.
    pub(super) fn take(&mut self, id: SocketId) -> Option<(usize, Message)> {
        loop {
            let now = self.now;
            let from = usize::from(self.network.socket(id.peer()).process);
            let socket = self.network.socket(id);
            let (time, message) = socket.incoming.front()?;
            if socket.is_stalled || *time > now {
                return None;
            }
            if let Message::Open { ip, port } = *message {
                if !self.network.socket(id.peer()).is_open {
                    // No further packets request the connection.
                    self.network.socket(id).is_open = false;
                    self.network.socket(id).incoming.clear();
                    return None;
                }
                match self.network.door(from, ip, port) {
                    Door::Open(node) => {
                        let socket = self.network.socket(id);
                        socket.process = node as u8;
                        socket.incoming.pop_front();
                        continue;
                    }
                    Door::Refused(node) => {
                        self.network.socket(id).process = node as u8;
                        self.reset(id);
                    }
                    Door::Silent => self.network.socket(id).is_stalled = true,
                }
                return None;
            }
            let node = usize::from(socket.process);
            if !self.network.passes(from, node) || now < self.network.processes[node].paused_until {
                self.network.socket(id).is_stalled = true;
                return None;
            }
            let socket = self.network.socket(id);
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

    /// Refuses a connection, or reports to the other end that this one does not exist any more.
    fn reset(&mut self, id: SocketId) {
        let socket = self.network.socket(id);
        socket.is_open = false;
        socket.incoming.clear();
        self.push(id.peer(), Message::End);
    }

    /// Closes a connection. Messages that were sent still arrive.
    pub(super) fn close(&mut self, id: SocketId) {
        if self.network.socket(id).is_open {
            self.reset(id);
        }
    }

    /// Sends the waiting messages again, after a path, a host or a process works again.
    pub(super) fn release(&mut self) {
        for index in 0..self.network.sockets.len() {
            let socket = &mut self.network.sockets[index];
            if socket.is_stalled {
                socket.is_stalled = false;
                let time = self.now + self.dice.below(RETRANSMISSION) as i64;
                self.queue.push(time, Event::Arrive(SocketId(index as u32)));
            }
        }
    }

    /// Ends all connections of a process. If this is silent, the peers notice it only when they send something.
    pub(super) fn close_all(&mut self, node: usize, is_silent: bool) {
        for index in 0..self.network.sockets.len() {
            let socket = &mut self.network.sockets[index];
            if usize::from(socket.process) != node || !socket.is_open {
                continue;
            }
            if is_silent {
                socket.is_open = false;
                socket.incoming.clear();
            } else {
                self.reset(SocketId(index as u32));
            }
        }
    }

    /// Breaks the connections between two processes. Everything in transit is lost. Unless `is_noticed`, only one end notices.
    pub(super) fn cut(&mut self, one: usize, other: usize, is_noticed: bool) {
        for index in (0..self.network.sockets.len()).step_by(2) {
            let opener = SocketId(index as u32);
            let process = |id: SocketId| usize::from(self.network.sockets[id.0 as usize].process);
            let ends = (process(opener), process(opener.peer()));
            if ends != (one, other) && ends != (other, one) {
                continue;
            }
            let first = if process(opener) == one {
                opener
            } else {
                opener.peer()
            };
            self.network.socket(first.peer()).incoming.clear();
            self.network.socket(first).incoming.clear();
            self.push(first, Message::End);
            if is_noticed {
                self.push(first.peer(), Message::End);
            }
        }
    }
}
