//! A client's connection. It has its own reader of the protocol, so that it shares no mistake with the servers.

use std::fmt::Write as _;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::SocketAddr;
use std::time::Duration;

use runtime::net::BlockingStream;

use super::now;
use crate::simulation::groups::history::Outcome;

/// The errors that say that a write has not run. Any other error leaves that open.
const REFUSALS: [&str; 12] = [
    "ASK",
    "CLUSTERDOWN",
    "LOADING",
    "MASTERDOWN",
    "MISCONF",
    "MOVED",
    "NOREPLICAS",
    "OUTDATED",
    "READONLY",
    "REDIRECT",
    "TRYAGAIN",
    "UNAVAILABLE",
];

/// A reply in RESP2.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Reply {
    /// A simple string or a bulk string.
    Text(String),
    Error(String),
    Number(i64),
    List(Vec<Reply>),
    Null,
}

impl Reply {
    /// The text of a string, and else none.
    pub(super) fn text(&self) -> &str {
        match self {
            Reply::Text(text) => text,
            _ => "",
        }
    }

    /// The items of a list, and else none.
    pub(super) fn items(&self) -> &[Reply] {
        match self {
            Reply::List(items) => items,
            _ => &[],
        }
    }
}

pub(super) struct Connection(BufReader<BlockingStream>);

impl Connection {
    /// `timeout` limits the wait for the connection and for each reply.
    pub(super) fn open(address: SocketAddr, timeout: Duration) -> io::Result<Self> {
        BlockingStream::connect(address, timeout).map(|stream| Connection(BufReader::new(stream)))
    }

    /// Sends commands whose words are separated by spaces.
    pub(super) fn send(&mut self, commands: &[&str]) -> io::Result<()> {
        let mut request = String::new();
        for command in commands {
            let _ = write!(request, "*{}\r\n", command.split(' ').count());
            for word in command.split(' ') {
                let _ = write!(request, "${}\r\n{word}\r\n", word.len());
            }
        }
        self.0.get_mut().write_all(request.as_bytes())
    }

    pub(super) fn ask(&mut self, command: &str) -> io::Result<Reply> {
        self.send(&[command])?;
        self.reply()
    }

    /// # Panics
    /// If the server breaks the protocol.
    pub(super) fn reply(&mut self) -> io::Result<Reply> {
        let mut line = String::new();
        self.0.read_line(&mut line)?;
        let line = line
            .strip_suffix("\r\n")
            .ok_or(io::ErrorKind::UnexpectedEof)?;
        let (kind, rest) = line.split_at(1);
        let number = || rest.parse::<i64>().expect("the line has a number");
        Ok(match kind {
            "+" => Reply::Text(rest.to_owned()),
            "-" => Reply::Error(rest.to_owned()),
            ":" => Reply::Number(number()),
            "$" | "*" if number() < 0 => Reply::Null,
            "$" => {
                let mut bytes = vec![0; number() as usize + 2];
                self.0.read_exact(&mut bytes)?;
                Reply::Text(String::from_utf8_lossy(&bytes[..bytes.len() - 2]).into_owned())
            }
            "*" => Reply::List(
                (0..number())
                    .map(|_| self.reply())
                    .collect::<Result<_, _>>()?,
            ),
            _ => panic!("a server has sent the line {line:?}"),
        })
    }
}

/// Sends one command on a new connection.
pub(super) fn ask_once(address: SocketAddr, command: &str) -> io::Result<Reply> {
    Connection::open(address, Duration::from_secs(2))?.ask(command)
}

/// The outcome of a write, from its reply. An acknowledgment gets the current time.
pub(super) fn outcome_of(reply: &io::Result<Reply>) -> Outcome {
    let is_refusal = |error: &str| {
        error
            .split(' ')
            .next()
            .is_some_and(|word| REFUSALS.contains(&word))
    };
    match reply {
        Ok(Reply::Error(error)) if is_refusal(error) => Outcome::Refused,
        Ok(Reply::Error(_)) | Err(_) => Outcome::InDoubt,
        Ok(Reply::Number(0)) => Outcome::NothingFound,
        Ok(_) => Outcome::Acknowledged(now()),
    }
}
