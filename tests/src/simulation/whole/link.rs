//! A client's connection, which speaks RESP.

use std::time::Duration;

use engine::command::args::OwnedArgs;
use engine::effect::stream::encode;
use engine::random::Random;
use engine::resp::elements::element_len;
use runtime::simulation::{ClientSocket, wait_for};

use crate::simulated_server::SimulatedServer;

/// A connection, with the bytes of replies that were not taken yet.
pub(super) struct Link {
    pub socket: ClientSocket,
    received: Vec<u8>,
}

impl Link {
    pub(super) fn new(socket: ClientSocket) -> Self {
        Link {
            socket,
            received: Vec::new(),
        }
    }

    /// Sends an inline command.
    pub(super) fn send(&self, line: &str) {
        self.socket.send(format!("{line}\r\n").as_bytes());
    }

    pub(super) fn send_words(&self, words: &OwnedArgs) {
        let mut bytes = Vec::new();
        encode(&words.as_args(), &mut bytes);
        self.socket.send(&bytes);
    }

    pub(super) fn send_set(&self, key: &str, value: &str) {
        self.send_words(&["SET", key, value].map(str::as_bytes).into_iter().collect());
    }

    /// Takes the next reply or message, if it is complete.
    pub(super) fn try_reply(&mut self) -> Option<String> {
        if self.socket.has_received() {
            self.received.append(&mut self.socket.take_received());
        }
        let rest = self.received.split_off(element_len(&self.received)?);
        let reply = std::mem::replace(&mut self.received, rest);
        Some(String::from_utf8_lossy(&reply).into_owned())
    }

    /// Takes all complete replies and messages.
    pub(super) fn replies(&mut self) -> impl Iterator<Item = String> {
        std::iter::from_fn(|| self.try_reply())
    }

    /// Lets the calling simulated thread wait for the next reply.
    pub(super) fn reply(&mut self) -> String {
        loop {
            match self.try_reply() {
                Some(reply) => return reply,
                None => wait_for(|| self.socket.has_received().then_some(())),
            }
        }
    }

    /// Sends a command that must succeed, on a simulated thread, and returns its reply.
    pub(super) fn ask(&mut self, line: &str) -> String {
        self.send(line);
        checked(line, self.reply())
    }

    /// As [`Link::ask`], for the test itself, which has to run the server meanwhile.
    pub(super) fn ask_on(&mut self, server: &SimulatedServer, line: &str) -> String {
        self.send(line);
        checked(line, server.run_until(|| self.try_reply()))
    }
}

fn checked(line: &str, reply: String) -> String {
    assert!(!reply.starts_with('-'), "{line:.80}: {reply}");
    reply
}

/// The last line of a reply, which is the text of its last string.
pub(super) fn last_line(reply: &str) -> &str {
    reply.lines().next_back().unwrap_or_default()
}

/// Lets a client's thread do something else for a moment, which is mostly short.
pub(super) fn think(dice: &mut Random) {
    let longest = 1000 >> dice.below(10);
    runtime::thread::sleep(Duration::from_micros(dice.below(longest)));
}
