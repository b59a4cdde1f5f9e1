//! A blocking client, which waits for each reply. Works with Darter and with other servers.
//!
//! Servers and balancers close connections that are idle, and a tool's connections are idle while it waits for a snapshot or works
//! on the other side. So a client that knows its server connects again by itself, but only to that very process, and only if no
//! command is under way.

use super::Answer;
use super::identity::Identity;
use super::location::Address;
use super::reply::printable;
use data::resp::info::field;
use data::resp::value::Value;
use data::resp::value_reader::ValueLimits;
use engine::resp::reply::{Protocol, ReplyWriter};
use peers::blocking::{BlockingPeer, Closer, PeerOptions};
use peers::resolve::resolve;
use runtime::clock::Instant;
use std::fmt;
use std::io::{self, BufRead, ErrorKind, Write};
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;
use tls::Connector;

/// Time without data after which a server is given up.
const TIMEOUT: Duration = Duration::from_secs(60);
/// Idle time after which a connection is tested before its next use. The shortest `timeout` of a server is a second.
const MAX_IDLE: Duration = Duration::from_millis(500);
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

/// User name, password and certificates.
#[derive(Clone, Debug, Default)]
pub(crate) struct Credentials {
    pub(crate) user: Option<String>,
    pub(crate) password: Option<Password>,
    pub(crate) password_source: PasswordSource,
    /// None for a plain connection.
    pub(crate) tls: Option<Connector>,
    /// The name in the certificates of nodes that announce only their IP addresses.
    pub(crate) domain: Option<String>,
}

/// The places in which a user can put the password of a server.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PasswordSource {
    pub(crate) flag: Option<&'static str>,
    pub(crate) variable: &'static str,
}

impl PasswordSource {
    pub(crate) const USUAL: PasswordSource = PasswordSource {
        flag: Some("--password-file"),
        variable: "DARTER_PASSWORD",
    };

    pub(crate) fn read_variable(self) -> Option<Vec<u8>> {
        std::env::var(self.variable).ok().map(String::into_bytes)
    }
}

impl Default for PasswordSource {
    fn default() -> Self {
        PasswordSource::USUAL
    }
}

impl fmt::Display for PasswordSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.flag
            .iter()
            .try_for_each(|flag| write!(f, "{flag} or "))?;
        f.write_str(self.variable)
    }
}

#[derive(Clone, Debug)]
pub(crate) enum Password {
    Fixed(Vec<u8>),
    /// Read at each login, as the tokens of managed services expire.
    File(PathBuf),
}

impl Password {
    pub(crate) fn read(&self) -> Result<Vec<u8>, String> {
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
pub(crate) fn text_of(reply: Value) -> Result<String, String> {
    match (reply.text(), &reply) {
        (Some(text), _) => Ok(String::from_utf8_lossy(text).into_owned()),
        (None, Value::Error(why)) => Err(refused(why)),
        (None, other) => Err(format!("unexpected reply of the server: {other:?}")),
    }
}

pub(super) fn refused(why: &[u8]) -> String {
    format!("the server refuses: {}", printable(why))
}

/// A blocking connection to a server.
pub(crate) struct Client {
    peer: BlockingPeer,
    address: Address,
    credentials: Credentials,
    timeout: Duration,
    /// The process to which it may connect again. None if it must not.
    server: Option<Identity>,
    /// The commands that give a new connection the state of this one, apart from its database.
    settings: Vec<Vec<u8>>,
    /// The database that the commands so far have selected. Whoever sends SELECT sets it.
    pub(crate) db: u32,
    /// Number of times that it has connected again.
    pub(crate) reconnects: u64,
    awaited_replies: usize,
    last_sent: Instant,
    is_cut: bool,
    /// True once the server has sent a reply, and so has shown that it speaks RESP in this way.
    has_replied: bool,
}

impl Client {
    /// Connects and authenticates.
    ///
    /// # Errors
    /// The final message for the user.
    pub(crate) fn connect(address: &Address, credentials: &Credentials) -> Result<Client, String> {
        Client::connect_within(address, credentials, TIMEOUT)
    }

    /// As [`Client::connect`], but gives up after `timeout` without data, also in later commands.
    pub(crate) fn connect_within(
        address: &Address,
        credentials: &Credentials,
        timeout: Duration,
    ) -> Result<Client, String> {
        let mut client = Client::open(address, credentials, timeout)?;
        client.log_in().map(|()| client)
    }

    /// Connects without a login.
    pub(super) fn open(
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
                let domain = credentials.domain.as_ref();
                let name = domain
                    .filter(|_| host.parse::<IpAddr>().is_ok())
                    .unwrap_or(host);
                let session = credentials.tls.as_ref().map(|tls| tls.session(name));
                BlockingPeer::connect(&addresses, session.transpose()?, options)
            }),
        };
        Ok(Client {
            peer: peer.map_err(|error| format!("can't connect to {address}: {error}"))?,
            address: address.clone(),
            credentials: credentials.clone(),
            timeout,
            server: None,
            settings: Vec::new(),
            db: 0,
            reconnects: 0,
            awaited_replies: 0,
            last_sent: Instant::now(),
            is_cut: false,
            has_replied: false,
        })
    }

    pub(super) fn log_in(&mut self) -> Result<(), String> {
        let Some(password) = &self.credentials.password else {
            return Ok(());
        };
        let mut words = vec![b"AUTH".to_vec()];
        words.extend(self.credentials.user.clone().map(String::into_bytes));
        words.push(password.read()?);
        match self.ask(&words)? {
            // The rest of this error repeats the arguments.
            Value::Error(why) if why.starts_with(b"ERR unknown") => {
                Err("the server has no command AUTH".to_owned())
            }
            reply => text_of(reply).map(drop),
        }
    }

    /// The address at which it has reached its server.
    pub(crate) fn address(&self) -> &Address {
        &self.address
    }

    /// True if the connection has failed.
    pub(super) fn is_cut(&self) -> bool {
        self.is_cut
    }

    /// Asks the server who it is. If it tells, the client from now on outlasts the server's idle timeout.
    pub(crate) fn identify(&mut self) -> Result<Option<Identity>, String> {
        self.server = Identity::of(self)?;
        Ok(self.server.clone())
    }

    /// Opens another connection to the same server, which never connects again by itself.
    pub(crate) fn another(&self) -> Result<Client, String> {
        match &self.server {
            Some(server) => server.reconnect(&self.address, &self.credentials),
            None => Client::connect(&self.address, &self.credentials),
        }
    }

    /// Runs a command that changes the state of the connection, now and after each new connect. Servers that refuse it do without.
    pub(crate) fn prefer(&mut self, words: &[&str]) -> Result<(), String> {
        self.ask(words)?;
        let mut command = Vec::new();
        encode(words, &mut command);
        self.settings.push(command);
        Ok(())
    }

    /// Connects again if the server has closed the connection while it was idle.
    fn wake_up(&mut self) -> io::Result<()> {
        if self.server.is_none() || self.awaited_replies > 0 || self.last_sent.elapsed() < MAX_IDLE
        {
            return Ok(());
        }
        let Err(error) = self.peer.send(&[b"PING"]).and_then(|()| self.peer.reply()) else {
            return Ok(());
        };
        // If another process answers now, the caller has to learn that its connection was lost.
        let mut peer = self.another().map_err(|_| error)?.peer;
        peer.set_timeout(self.timeout, TIMEOUT)?;
        for command in &self.settings {
            peer.write_all(command).and_then(|()| peer.reply())?;
        }
        if self.db != 0 {
            peer.send(&[b"SELECT", self.db.to_string().as_bytes()])?;
            text_of(peer.reply()?).map_err(io::Error::other)?;
        }
        self.peer = peer;
        self.reconnects += 1;
        Ok(())
    }

    /// Sends a command and reads its reply.
    ///
    /// # Errors
    /// The connection is lost.
    pub(crate) fn ask(&mut self, words: &[impl AsRef<[u8]>]) -> Result<Value, String> {
        let mut command = Vec::new();
        encode(words, &mut command);
        self.send_encoded(&command, 1)
            .and_then(|()| self.reply())
            .map_err(|error| {
                let may_need_tls = self.credentials.tls.is_none()
                    && !self.has_replied
                    && matches!(self.address, Address::Tcp(..));
                let hint = if may_need_tls {
                    ". If this port has TLS, add --tls"
                } else {
                    ""
                };
                lost(error) + hint
            })
    }

    /// Sends several commands at once, and reads their replies.
    pub(crate) fn ask_all<const WORDS: usize>(
        &mut self,
        commands: &[[&[u8]; WORDS]],
    ) -> Result<Vec<Value>, String> {
        let mut bytes = Vec::new();
        commands.iter().for_each(|words| encode(words, &mut bytes));
        self.send_encoded(&bytes, commands.len()).map_err(lost)?;
        commands
            .iter()
            .map(|_| self.reply().map_err(lost))
            .collect()
    }

    /// Sends a command whose reply is an array, and returns its elements.
    pub(crate) fn list(&mut self, words: &[&str]) -> Result<Vec<Value>, String> {
        match self.ask(words)? {
            Value::Array(elements) => Ok(elements),
            other => Err(format!(
                "unexpected reply of the server: {:?}",
                text_of(other)?
            )),
        }
    }

    /// Sends a command on a connection that carries messages or a replication stream. No other connection could go on with those.
    pub(crate) fn send(&mut self, words: &[impl AsRef<[u8]>]) -> Result<(), String> {
        let mut bytes = Vec::new();
        encode(words, &mut bytes);
        self.peer.write_all(&bytes).map_err(lost)
    }

    /// Sends `count` commands that [`encode`] has made.
    pub(crate) fn send_encoded(&mut self, commands: &[u8], count: usize) -> io::Result<()> {
        self.wake_up()?;
        self.awaited_replies += count;
        self.last_sent = Instant::now();
        self.peer
            .write_all(commands)
            .inspect_err(|_| self.is_cut = true)
    }

    /// Reads the next reply or message. After a timeout it goes on with the same one.
    pub(crate) fn reply(&mut self) -> io::Result<Value> {
        let reply = self.peer.reply().inspect_err(|_| self.is_cut = true)?;
        self.has_replied = true;
        self.awaited_replies = self.awaited_replies.saturating_sub(1);
        Ok(reply)
    }

    /// A section of INFO.
    pub(crate) fn info_section(&mut self, section: &str) -> Result<Answer<String>, String> {
        match self.ask(&["INFO", section])? {
            Value::Error(why) if why.starts_with(b"NOAUTH") => Err(format!(
                "{} Use {}.",
                refused(&why),
                self.credentials.password_source
            )),
            reply => Ok(text_of(reply).map_or_else(Answer::Refused, Answer::Given)),
        }
    }

    /// Value of a field of INFO.
    ///
    /// # Errors
    /// The connection is lost, or the server refuses.
    pub(crate) fn info(&mut self, section: &str, name: &str) -> Result<Option<String>, String> {
        let text = self.info_section(section)?.required()?;
        Ok(field(&text, name).map(str::to_owned))
    }

    /// Value of a parameter.
    ///
    /// # Errors
    /// The parameter does not exist or can't be read.
    pub(crate) fn parameter(&mut self, name: &str) -> Result<String, String> {
        match self.ask(&["CONFIG", "GET", name])? {
            Value::Array(mut words) if words.len() == 2 => text_of(words.remove(1)),
            Value::Error(why) => Err(refused(&why)),
            _ => Err(format!("the server has no parameter {name}")),
        }
    }

    /// Reads a line without its end. An empty one is a heartbeat.
    pub(crate) fn line(&mut self) -> io::Result<String> {
        self.peer.line()
    }

    /// Data that the server sends after its last reply.
    pub(crate) fn stream(&mut self) -> &mut impl BufRead {
        self.peer.stream()
    }

    /// A handle with which another thread can end the connection.
    pub(crate) fn closer(&self) -> Result<Closer, String> {
        self.peer.closer().map_err(lost)
    }

    /// Ends the shorter time limit of [`Client::connect_within`].
    pub(crate) fn with_usual_timeout(mut self) -> Result<Client, String> {
        self.set_timeout(TIMEOUT).map_err(lost).map(|()| self)
    }

    /// Sets the time without data after which reads fail.
    pub(crate) fn set_timeout(&mut self, timeout: Duration) -> io::Result<()> {
        self.timeout = timeout;
        self.peer.set_timeout(timeout, TIMEOUT)
    }
}

/// Final message for the user when a connection is lost.
pub(crate) fn lost(error: io::Error) -> String {
    match error.kind() {
        ErrorKind::WouldBlock | ErrorKind::TimedOut => "the server does not answer".to_owned(),
        ErrorKind::UnexpectedEof => "the server closed the connection".to_owned(),
        _ => format!("the connection to the server is lost: {error}"),
    }
}

pub(crate) fn encode(words: &[impl AsRef<[u8]>], out: &mut Vec<u8>) {
    let mut writer = ReplyWriter::new(out, Protocol::Resp2);
    writer.array(words.len());
    words.iter().for_each(|word| writer.bulk(word.as_ref()));
}
