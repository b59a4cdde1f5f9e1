//! Blocking connections to Sentinels and to other servers of the group or cluster, with `masteruser` and `masterauth`.

use crate::blocking::{BlockingPeer, PeerOptions};
use crate::resolve::resolve;
use config::Settings;
use config::topic::replication::Primary;
use config::value::Text;
use data::resp::command::request;
use data::resp::value::Value;
use data::resp::value_reader::ValueLimits;
use std::io::{self, ErrorKind, Write};
use std::net::SocketAddr;
use std::time::Duration;
use tls::Certificates;

/// Longest wait for a connection, and for each reply.
pub(crate) const REPLY: Duration = Duration::from_secs(1);

/// User, password and certificates for other servers of the group.
#[derive(Clone, Debug, Default)]
pub struct Login {
    /// None for the default user.
    pub user: Option<Vec<u8>>,
    /// None if AUTH is never sent.
    pub password: Option<Vec<u8>>,
    /// Certificates for connections with TLS.
    pub certificates: Certificates,
}

impl Login {
    /// The login of a replica.
    pub fn of(settings: &Settings, certificates: &Certificates) -> Login {
        let bytes = |text: &Text| text.as_bytes().to_vec();
        Login {
            user: settings.replication.masteruser.as_ref().map(bytes),
            password: settings.replication.masterauth.as_ref().map(bytes),
            certificates: certificates.clone(),
        }
    }

    /// Connects to the client port of another node, and logs in at once.
    ///
    /// # Errors
    /// The node can't be reached, or refuses the login.
    pub fn connect(
        &self,
        host: &str,
        port: u16,
        uses_tls: bool,
        options: PeerOptions,
    ) -> io::Result<BlockingPeer> {
        let addresses = resolve(host, port)?;
        let session = self.certificates.session_if(uses_tls, host)?;
        let mut peer = BlockingPeer::connect(&addresses, session, options)?;
        // A long request would only close a connection that needs a password.
        peer.write_all(&self.auth().unwrap_or_else(|| request(&[b"PING"])))?;
        match peer.reply()? {
            Value::Error(why) if why.starts_with(b"NOAUTH") => Err(io::Error::other(
                "NOAUTH It needs a password. Set masterauth on all nodes",
            )),
            Value::Error(why) => Err(io::Error::other(String::from_utf8_lossy(&why))),
            _ => Ok(peer),
        }
    }

    /// The request AUTH; None without a password.
    fn auth(&self) -> Option<Vec<u8>> {
        let password = self.password.as_ref()?;
        Some(match &self.user {
            Some(user) => request(&[b"AUTH", user, password]),
            None => request(&[b"AUTH", password]),
        })
    }
}

/// The options of a connection for short questions.
pub(crate) fn brief_options() -> PeerOptions {
    PeerOptions {
        timeout: REPLY,
        buffer: 16 << 10,
        limits: ValueLimits::default(),
    }
}

/// A connection to a Sentinel or a server, which logs in if that is required.
pub(crate) struct Peer {
    pub(crate) link: BlockingPeer,
    /// The request AUTH, until the first reply has shown if it is needed.
    auth: Option<Vec<u8>>,
}

impl Peer {
    pub(crate) fn connect(address: &Primary, login: &Login) -> io::Result<Peer> {
        let (tls, host) = (&login.certificates, address.host.to_string());
        let session = tls.session_if(tls.encrypts_replication(), &host)?;
        Ok(Peer {
            link: BlockingPeer::connect(&addresses(address)?, session, brief_options())?,
            auth: login.auth(),
        })
    }

    /// Sends a command and returns the reply. If the server requires a password, logs in first.
    pub(crate) fn ask(&mut self, words: &[&[u8]]) -> io::Result<Value> {
        let command = request(words);
        let reply = self.exchange(&command)?;
        let is_refused = matches!(&reply, Value::Error(line) if line.starts_with(b"NOAUTH"));
        let Some(auth) = self.auth.take().filter(|_| is_refused) else {
            return Ok(reply);
        };
        match self.exchange(&auth)? {
            refusal @ Value::Error(_) => Ok(refusal),
            _ => self.exchange(&command),
        }
    }

    /// Like [`Peer::ask`], but an error reply is an error, too.
    pub(crate) fn demand(&mut self, words: &[&[u8]]) -> Result<Value, String> {
        match self.ask(words) {
            Ok(Value::Error(line)) => Err(String::from_utf8_lossy(&line).into_owned()),
            other => other.map_err(|error| error.to_string()),
        }
    }

    fn exchange(&mut self, request: &[u8]) -> io::Result<Value> {
        self.link.write_all(request)?;
        self.link.reply()
    }
}

pub(crate) fn addresses(primary: &Primary) -> io::Result<Vec<SocketAddr>> {
    let host = std::str::from_utf8(primary.host.as_bytes());
    let host = host.map_err(|_| io::Error::from(ErrorKind::InvalidInput))?;
    resolve(host, primary.port)
}

/// An address as the log shows it.
pub fn shown(primary: &Primary) -> String {
    let host = String::from_utf8_lossy(primary.host.as_bytes());
    format!("{host}:{}", primary.port)
}
