//! Connections of a Sentinel to a server or another Sentinel, and whether it answers.

use std::collections::VecDeque;
use std::rc::Rc;

use super::{PING_PERIOD, PUBLISH_PERIOD};
use crate::network::SocketId;
use crate::sentinel::address::Address;
use crate::sentinel::around::Around;
use crate::sentinel::message::{Message, Request};

/// Shortest life of a connection that is replaced because it is silent.
const LEAST_LIFE: i64 = 15_000;
/// Largest number of unanswered commands.
const PENDING: usize = 100;

/// A command without a reply yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Asked {
    Ping,
    Info,
    IsDown,
    Other,
}

/// Connections to one process.
#[derive(Debug)]
pub(super) struct Link {
    pub(super) commands: Option<SocketId>,
    pub(super) messages: Option<SocketId>,
    pub(super) pending: VecDeque<Asked>,
    tried_at: i64,
    commands_at: i64,
    messages_at: i64,
    /// Time of the last message of the subscription.
    pub(super) received_at: i64,
    pinged_at: i64,
    /// Time of the first PING without a valid reply.
    pub(super) unanswered_since: Option<i64>,
    pub(super) replied_at: i64,
    /// Time of the last valid reply.
    pub(super) valid_at: i64,
    pub(super) greeted_at: i64,
}

impl Link {
    pub(super) fn new(now: i64) -> Self {
        Link {
            commands: None,
            messages: None,
            pending: VecDeque::new(),
            tried_at: i64::MIN / 2,
            commands_at: now,
            messages_at: now,
            received_at: now,
            pinged_at: i64::MIN / 2,
            // Without a connection, silence counts from here.
            unanswered_since: Some(now),
            replied_at: now,
            valid_at: now,
            greeted_at: now,
        }
    }

    /// Connects what is not connected, at most once per second.
    pub(super) fn connect(
        &mut self,
        node: usize,
        address: Address,
        subscribes: bool,
        now: i64,
        around: &mut Around,
    ) {
        let is_complete = self.commands.is_some() && (self.messages.is_some() || !subscribes);
        if is_complete || now - self.tried_at < PING_PERIOD {
            return;
        }
        self.tried_at = now;
        let Some(ip) = around.resolve(address.host) else {
            return;
        };
        if self.commands.is_none() {
            self.commands = Some(around.connect(node, ip, address.port));
            self.commands_at = now;
            self.pending.clear();
            self.ask(Request::Accepted, Asked::Other, around);
            self.ping(now, around);
        }
        if subscribes && self.messages.is_none() {
            let socket = around.connect(node, ip, address.port);
            around.send(socket, Message::Ask(Request::Subscribe));
            self.messages = Some(socket);
            self.messages_at = now;
            self.received_at = now;
        }
    }

    pub(super) fn is_connected(&self, subscribes: bool) -> bool {
        self.commands.is_some() && (self.messages.is_some() || !subscribes)
    }

    /// Sends a command if the connection has room for it.
    pub(super) fn ask(&mut self, request: Request, asked: Asked, around: &mut Around) -> bool {
        let Some(socket) = self.commands.filter(|_| self.pending.len() < PENDING) else {
            return false;
        };
        self.pending.push_back(asked);
        around.send(socket, Message::Ask(request));
        true
    }

    fn ping(&mut self, now: i64, around: &mut Around) {
        if self.ask(Request::Ping, Asked::Ping, around) {
            self.pinged_at = now;
            self.unanswered_since.get_or_insert(now);
        }
    }

    /// Sends PING and a hello if they are due.
    pub(super) fn send_periodic(
        &mut self,
        down_after: i64,
        hello: &Rc<str>,
        now: i64,
        around: &mut Around,
    ) {
        let period = PING_PERIOD.min(down_after);
        if now - self.replied_at > period && now - self.pinged_at > period / 2 {
            self.ping(now, around);
        }
        if now - self.greeted_at > PUBLISH_PERIOD {
            let request = Request::Publish(Rc::clone(hello));
            if self.ask(request, Asked::Other, around) {
                self.greeted_at = now;
            }
        }
    }

    /// Closes connections that are silent for too long. Returns the duration of the silence.
    pub(super) fn silence(&mut self, down_after: i64, now: i64, around: &mut Around) -> i64 {
        let waited = self.unanswered_since.map(|since| now - since);
        let is_stuck = waited.is_some_and(|waited| waited > down_after / 2)
            && now - self.replied_at > down_after / 2;
        if is_stuck && now - self.commands_at > LEAST_LIFE {
            self.commands
                .take()
                .into_iter()
                .for_each(|it| around.close(it));
        }
        if now - self.messages_at > LEAST_LIFE && now - self.received_at > 3 * PUBLISH_PERIOD {
            self.messages
                .take()
                .into_iter()
                .for_each(|it| around.close(it));
        }
        match waited {
            Some(waited) => waited,
            None if self.commands.is_none() => now - self.valid_at,
            None => 0,
        }
    }

    pub(super) fn forget(&mut self, socket: SocketId) {
        if self.commands == Some(socket) {
            self.commands = None;
            self.pending.clear();
        }
        self.messages = self.messages.filter(|it| *it != socket);
    }

    pub(super) fn close(&mut self, around: &mut Around) {
        let sockets = self.commands.take().into_iter().chain(self.messages.take());
        sockets.for_each(|socket| around.close(socket));
        self.pending.clear();
    }
}
