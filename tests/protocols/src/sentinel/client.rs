//! A client that asks Sentinels for the primary, writes to it, and records what was acknowledged.

use super::address::Address;
use super::around::Around;
use super::message::{Answer, Message, Request};
use crate::network::SocketId;

/// Time after which a client gives up a connection that does not answer, in milliseconds.
const REPLY_TIMEOUT: i64 = 1500;

#[derive(Debug)]
enum State {
    Idle,
    /// Asks a Sentinel for the primary.
    Asking {
        socket: SocketId,
        since: i64,
    },
    Connected {
        socket: SocketId,
    },
    /// Waits for the reply to a write.
    Writing {
        socket: SocketId,
        since: i64,
    },
}

/// A client of a group.
#[derive(Debug)]
pub(super) struct Client {
    pub(super) node: usize,
    group: usize,
    state: State,
}

impl Client {
    pub(super) fn new(node: usize, group: usize) -> Self {
        Client {
            node,
            group,
            state: State::Idle,
        }
    }

    fn socket(&self) -> Option<SocketId> {
        match self.state {
            State::Idle => None,
            State::Asking { socket, .. }
            | State::Connected { socket }
            | State::Writing { socket, .. } => Some(socket),
        }
    }

    fn give_up(&mut self, around: &mut Around) {
        if let Some(socket) = self.socket() {
            around.close(socket);
        }
        self.state = State::Idle;
    }

    pub(super) fn on_timer(&mut self, around: &mut Around) {
        let now = around.now;
        match self.state {
            State::Idle => self.ask(around),
            State::Connected { socket } => self.write(socket, around),
            State::Asking { since, .. } | State::Writing { since, .. } => {
                if now - since > REPLY_TIMEOUT {
                    self.give_up(around);
                }
            }
        }
        around.wake(self.node, now + around.settings.writes_every);
    }

    fn ask(&mut self, around: &mut Around) {
        let count = around.settings.sentinels.len() as u64;
        let sentinel = around.settings.first_sentinel() + around.dice.below(count) as usize;
        let process = &around.processes[sentinel];
        let (ip, port) = (process.ip, process.port);
        let socket = around.connect(self.node, ip, port);
        let request = Request::PrimaryOf(self.group as u8);
        around.send(socket, Message::Ask(request));
        let since = around.now;
        self.state = State::Asking { socket, since };
    }

    fn write(&mut self, socket: SocketId, around: &mut Around) {
        around.send(socket, Message::Ask(Request::Write));
        let since = around.now;
        self.state = State::Writing { socket, since };
    }

    fn connect(&mut self, primary: Address, around: &mut Around) {
        if let Some(ip) = around.resolve(primary.host) {
            let socket = around.connect(self.node, ip, primary.port);
            self.write(socket, around);
        }
    }

    pub(super) fn receive(&mut self, socket: SocketId, message: Message, around: &mut Around) {
        if self.socket() != Some(socket) {
            return;
        }
        match message {
            Message::Answer(Answer::Address(Some(primary))) => {
                self.give_up(around);
                self.connect(primary, around);
            }
            Message::Answer(Answer::Written(position)) => {
                around.rules.acknowledged(self.group, position);
                around.figures.writes += 1;
                self.state = State::Connected { socket };
            }
            _ => self.give_up(around),
        }
    }
}
