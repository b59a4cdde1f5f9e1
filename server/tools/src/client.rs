//! A blocking client, which waits for each reply. Works with Darter and with other servers.

use data::resp::value::Value;
use data::resp::value_reader::ValueLimits;
use engine::resp::reply::{Protocol, ReplyWriter};
use peers::blocking::{BlockingPeer, PeerOptions};
use peers::resolve::resolve;
use std::fmt;
use std::io::{self, BufRead, ErrorKind, Write};
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;
use tls::Connector;

/// Time without data after which a server is given up.
const TIMEOUT: Duration = Duration::from_secs(60);
/// Default port.
const PORT: u16 = 6379;
/// The buffer is large because snapshots are received through it.
const PEER_OPTIONS: PeerOptions = PeerOptions {
    timeout: TIMEOUT,
    buffer: 256 << 10,
    // The reply to DUMP is a whole value.
    limits: ValueLimits {
        bytes: 2 << 30,
        elements: 16 << 20,
        ..ValueLimits::DEFAULT
    },
};

/// Address of a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Address {
    Tcp(String, u16),
    Unix(PathBuf),
}

impl Default for Address {
    fn default() -> Self {
        Address::Tcp("127.0.0.1".to_owned(), PORT)
    }
}

impl FromStr for Address {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text.contains('/') {
            return Ok(Address::Unix(text.into()));
        }
        // Only the part after the closing bracket of an IPv6 address is a port.
        let (host, port) = match text.rsplit_once(':') {
            Some((host, port)) if !host.contains(':') || host.ends_with(']') => (host, Some(port)),
            _ => (text, None),
        };
        let host = host.trim_start_matches('[').trim_end_matches(']');
        let port = port.map_or(Ok(PORT), str::parse);
        match port {
            Ok(port) if !host.is_empty() => Ok(Address::Tcp(host.to_owned(), port)),
            _ => Err(format!(
                "{text} is no address: HOST:PORT, or the path of a socket"
            )),
        }
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Address::Tcp(host, port) if host.contains(':') => write!(f, "[{host}]:{port}"),
            Address::Tcp(host, port) => write!(f, "{host}:{port}"),
            Address::Unix(path) => write!(f, "{}", path.display()),
        }
    }
}

/// User name, password and certificates.
#[derive(Clone, Debug, Default)]
pub(super) struct Credentials {
    pub(super) user: Option<String>,
    pub(super) password: Option<Password>,
    /// None for a plain connection.
    pub(super) tls: Option<Connector>,
    /// The name in the certificates of nodes that announce only their IP addresses.
    pub(super) domain: Option<String>,
}

#[derive(Clone, Debug)]
pub(super) enum Password {
    Fixed(Vec<u8>),
    /// Read at each login, as the tokens of managed services expire.
    File(PathBuf),
}

impl Password {
    pub(super) fn read(&self) -> Result<Vec<u8>, String> {
        match self {
            Password::Fixed(bytes) => Ok(bytes.clone()),
            Password::File(path) => match std::fs::read(path) {
                Ok(bytes) => Ok(bytes.trim_ascii_end().to_vec()),
                Err(error) => Err(format!("can't read {}: {error}", path.display())),
            },
        }
    }
}

/// Text of a status or string.
///
/// # Errors
/// The error reply of the server, or the unexpected reply.
pub(super) fn text_of(reply: Value) -> Result<String, String> {
    match (reply.text(), &reply) {
        (Some(text), _) => Ok(String::from_utf8_lossy(text).into_owned()),
        (None, Value::Error(why)) => Err(refused(why)),
        (None, other) => Err(format!("unexpected reply of the server: {other:?}")),
    }
}

fn refused(why: &[u8]) -> String {
    let hint = if why.starts_with(b"NOAUTH") {
        " Use --password-file or DARTER_PASSWORD."
    } else {
        ""
    };
    format!("the server refuses: {}{hint}", String::from_utf8_lossy(why))
}

/// A blocking connection to a server.
pub(super) struct Client {
    peer: BlockingPeer,
}

impl Client {
    /// Connects and authenticates.
    ///
    /// # Errors
    /// The final message for the user.
    pub(super) fn connect(address: &Address, credentials: &Credentials) -> Result<Client, String> {
        Client::connect_within(address, credentials, TIMEOUT)
    }

    /// As [`Client::connect`], but gives up after `timeout` without data, also in later commands.
    pub(super) fn connect_within(
        address: &Address,
        credentials: &Credentials,
        timeout: Duration,
    ) -> Result<Client, String> {
        let options = PeerOptions {
            timeout,
            ..PEER_OPTIONS
        };
        let peer = match address {
            Address::Unix(_) if credentials.tls.is_some() => {
                Err(io::Error::other("--tls needs HOST:PORT"))
            }
            Address::Unix(path) => BlockingPeer::connect_unix(path, options),
            Address::Tcp(host, port) => resolve(host, *port).and_then(|addresses| {
                let name = credentials
                    .domain
                    .as_ref()
                    .filter(|_| host.parse::<std::net::IpAddr>().is_ok())
                    .unwrap_or(host);
                let session = credentials.tls.as_ref().map(|tls| tls.session(name));
                BlockingPeer::connect(&addresses, session.transpose()?, options)
            }),
        };
        let peer = peer.map_err(|error| format!("can't connect to {address}: {error}"))?;
        let mut client = Client { peer };
        let Some(password) = &credentials.password else {
            return Ok(client);
        };
        let password = password.read()?;
        let user = credentials.user.as_deref().map(str::as_bytes);
        let words = [b"AUTH"]
            .into_iter()
            .map(|name| &name[..])
            .chain(user)
            .chain([&password[..]]);
        let words: Vec<&[u8]> = words.collect();
        text_of(client.ask(&words)?).map(|_| client)
    }

    /// Sends a command and reads its reply.
    ///
    /// # Errors
    /// The connection is lost.
    pub(super) fn ask(&mut self, words: &[impl AsRef<[u8]>]) -> Result<Value, String> {
        self.send(words)?;
        self.peer.reply().map_err(lost)
    }

    /// Sends several commands at once, and reads their replies.
    pub(super) fn ask_all<const WORDS: usize>(
        &mut self,
        commands: &[[&[u8]; WORDS]],
    ) -> Result<Vec<Value>, String> {
        let mut bytes = Vec::new();
        commands.iter().for_each(|words| encode(words, &mut bytes));
        self.peer.write_all(&bytes).map_err(lost)?;
        commands
            .iter()
            .map(|_| self.peer.reply().map_err(lost))
            .collect()
    }

    /// Sends a command whose reply is an array, and returns its elements.
    pub(super) fn list(&mut self, words: &[&str]) -> Result<Vec<Value>, String> {
        match self.ask(words)? {
            Value::Array(elements) => Ok(elements),
            other => Err(format!(
                "unexpected reply of the server: {:?}",
                text_of(other)?
            )),
        }
    }

    /// Sends a command.
    pub(super) fn send(&mut self, words: &[impl AsRef<[u8]>]) -> Result<(), String> {
        let mut bytes = Vec::new();
        encode(words, &mut bytes);
        self.peer.write_all(&bytes).map_err(lost)
    }

    /// Sends commands that [`encode`] has made.
    pub(super) fn send_encoded(&mut self, commands: &[u8]) -> io::Result<()> {
        self.peer.write_all(commands)
    }

    /// Reads the next reply or message. After a timeout it goes on with the same one.
    pub(super) fn reply(&mut self) -> io::Result<Value> {
        self.peer.reply()
    }

    /// Value of a field of INFO.
    pub(super) fn info(&mut self, section: &str, field: &str) -> Result<Option<String>, String> {
        let text = text_of(self.ask(&["INFO", section])?)?;
        let mut lines = text.lines().filter_map(|line| line.split_once(':'));
        let found = lines.find(|(name, _)| *name == field);
        Ok(found.map(|(_, value)| value.to_owned()))
    }

    /// Value of a parameter.
    ///
    /// # Errors
    /// The parameter does not exist or can't be read.
    pub(super) fn parameter(&mut self, name: &str) -> Result<String, String> {
        match self.ask(&["CONFIG", "GET", name])? {
            Value::Array(mut words) if words.len() == 2 => text_of(words.remove(1)),
            Value::Error(why) => Err(refused(&why)),
            _ => Err(format!("the server has no parameter {name}")),
        }
    }

    /// Reads a line without its end. An empty one is a heartbeat.
    pub(super) fn line(&mut self) -> io::Result<String> {
        self.peer.line()
    }

    /// Data that the server sends after its last reply.
    pub(super) fn stream(&mut self) -> &mut impl BufRead {
        self.peer.stream()
    }

    /// Ends the shorter time limit of [`Client::connect_within`].
    pub(super) fn with_usual_timeout(self) -> Result<Client, String> {
        self.set_timeout(TIMEOUT).map_err(lost).map(|()| self)
    }

    /// Sets the time without data after which reads fail.
    pub(super) fn set_timeout(&self, timeout: Duration) -> io::Result<()> {
        self.peer.set_timeout(timeout, TIMEOUT)
    }
}

/// Final message for the user when a connection is lost.
pub(super) fn lost(error: io::Error) -> String {
    match error.kind() {
        ErrorKind::WouldBlock | ErrorKind::TimedOut => "the server does not answer".to_owned(),
        ErrorKind::UnexpectedEof => "the server closed the connection".to_owned(),
        _ => format!("the connection to the server is lost: {error}"),
    }
}

pub(super) fn encode(words: &[impl AsRef<[u8]>], out: &mut Vec<u8>) {
    let mut writer = ReplyWriter::new(out, Protocol::Resp2);
    writer.array(words.len());
    words.iter().for_each(|word| writer.bulk(word.as_ref()));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_hosts_or_sockets() {
        let tcp = |host: &str, port| Ok(Address::Tcp(host.to_owned(), port));
        for (text, address) in [
            ("localhost", tcp("localhost", 6379)),
            ("10.0.0.1:7000", tcp("10.0.0.1", 7000)),
            ("[::1]:7000", tcp("::1", 7000)),
            ("::1", tcp("::1", 6379)),
            (
                "/run/darter.sock",
                Ok(Address::Unix("/run/darter.sock".into())),
            ),
        ] {
            assert_eq!(text.parse(), address, "{text}");
        }
        for text in ["", ":1", "a:b", "a:70000"] {
            assert!(text.parse::<Address>().is_err(), "{text}");
        }
    }
}
