//! Handshake of a replica with its primary, before PSYNC.
//!
//! ```text
//!   PING              ──> +PONG, or an error that asks for authentication
//!   AUTH, REPLCONF .. ──> one reply each, in this order
//!   PSYNC             ──> +FULLRESYNC, +CONTINUE, or an error
//! ```

use std::collections::VecDeque;

use engine::resp::command::request;

use crate::members::{Hello, Welcome};
use crate::version::Offer;

/// Properties that this server reports to its primary.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Introduction {
    /// User name for AUTH; None for the default user.
    pub user: Option<Vec<u8>>,
    /// Password for AUTH; None to skip AUTH.
    pub password: Option<Vec<u8>>,
    /// Port at which clients reach this server.
    pub port: u16,
    /// IP address to announce, if it differs from the one the primary sees.
    pub address: Option<Vec<u8>>,
    /// True if the peer is a replica that takes over from this server (FAILOVER).
    pub hands_over: bool,
    /// Introduction as a member, if this server is one.
    pub member: Option<Hello>,
    /// Data of this server, for a primary that may have lost its own.
    pub offer: Option<Offer>,
    /// Id of this server in its cluster. A Valkey primary needs it to hand over at its shutdown.
    pub node_id: Option<Vec<u8>>,
}

/// Request that the next reply answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Request {
    Login,
    Port,
    Address,
    Abilities,
    Version,
    Member,
}

/// Version reported to the primary. A Valkey primary assumes a version before 8.0 if there is none, and then sends no hash with
/// expiring fields. Darter reads the format of Valkey 9.0.
pub const VALKEY_VERSION: &[u8] = b"9.0.0";

/// Reply that ends the attempt, as a log line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Refused(pub String);

impl Introduction {
    /// Requests after PING, and the order of their replies.
    pub(super) fn requests(&self, with_hello: bool) -> (Vec<u8>, VecDeque<Request>) {
        let (mut bytes, mut requests) = (Vec::new(), VecDeque::new());
        let mut say = |words: &[&[u8]], what| {
            bytes.extend_from_slice(&request(words));
            requests.push_back(what);
        };
        if let Some(password) = &self.password {
            match &self.user {
                Some(user) => say(&[b"AUTH", user, password], Request::Login),
                None => say(&[b"AUTH", password], Request::Login),
            }
        }
        let port = self.port.to_string();
        say(
            &[b"REPLCONF", b"listening-port", port.as_bytes()],
            Request::Port,
        );
        if let Some(address) = &self.address {
            say(&[b"REPLCONF", b"ip-address", address], Request::Address);
        }
        let offer = self.offer.map(Offer::to_word);
        let mut abilities: Vec<&[u8]> = vec![b"REPLCONF", b"capa", b"eof", b"capa", b"psync2"];
        if let Some(word) = &offer {
            abilities.extend([&b"capa"[..], word.as_bytes()]);
        }
        abilities.extend([&b"capa"[..], b"darter"]);
        say(&abilities, Request::Abilities);
        say(&[b"REPLCONF", b"version", VALKEY_VERSION], Request::Version);
        if let Some(id) = &self.node_id {
            say(&[b"REPLCONF", b"set-cluster-node-id", id], Request::Version);
        }
        if let Some(hello) = self.hello().filter(|_| with_hello) {
            bytes.extend(hello);
            requests.push_back(Request::Member);
        }
        (bytes, requests)
    }

    /// The request for [`Request::Member`].
    pub(super) fn hello(&self) -> Option<Vec<u8>> {
        // A server that takes over is still a replica, so its answer would be outdated at once.
        let hello = self.member.as_ref().filter(|_| !self.hands_over)?;
        Some(request(&[
            b"REPLCONF",
            b"member",
            hello.to_string().as_bytes(),
        ]))
    }
}

/// Checks the reply to PING. Errors that only require authentication are accepted, as AUTH follows. So is that of a
/// primary that is not elected, which needs votes.
pub(super) fn check_pong(line: &[u8]) -> Result<(), Refused> {
    const SILENT: [&[u8]; 4] = [
        b"-NOAUTH",
        b"-NOPERM",
        b"-ERR operation not permitted",
        b"-OUTDATED",
    ];
    if line.starts_with(b"+") || SILENT.iter().any(|start| line.starts_with(start)) {
        return Ok(());
    }
    let line = String::from_utf8_lossy(line);
    Err(Refused(format!(
        "Error reply to PING from master: '{line}'"
    )))
}

impl Request {
    /// Checks one reply. Ok with a line for the log if the error is harmless.
    pub(super) fn check(self, line: &[u8]) -> Result<Option<String>, Refused> {
        if !line.starts_with(b"-") {
            return Ok(None);
        }
        let line = String::from_utf8_lossy(line);
        let what = match self {
            Request::Login => return Err(Refused(format!("Unable to AUTH to MASTER: {line}"))),
            Request::Port => "listening-port",
            Request::Address => "ip-address",
            Request::Abilities => "capa",
            // Only Valkey knows these options.
            Request::Version => return Ok(None),
            Request::Member => match line.strip_prefix("-NOTMEMBER ") {
                Some(why) => return Err(Refused(format!("The MASTER is not followed: {why}"))),
                None => "member",
            },
        };
        let note = format!("(Non critical) Master does not understand REPLCONF {what}: {line}");
        Ok(Some(note))
    }
}

/// Reads the reply to [`Request::Member`]. None if the primary belongs to no group, or does not know members.
pub(super) fn welcome(line: &[u8]) -> Option<Welcome> {
    let text = line.strip_prefix(b"+MEMBER ")?;
    std::str::from_utf8(text).ok()?.parse().ok()
}
