//! Client for the target server of MIGRATE. Its calls block, so they run on a separate thread.

use super::idle_links::IdleLinks;
use super::options::{Address, MigrateOptions};
use crate::blocking::{BlockingPeer, PeerOptions};
use crate::resolve::resolve;
use data::resp::value::Value;
use data::resp::value_reader::ValueLimits;
use engine::command::error::CommandError;
use engine::packed::listpack::Backlens;
use engine::resp::command::write_words;
use engine::resp::elements::{bulk, integer};
use engine::resp::reply::{Protocol, ReplyWriter};
use engine::time::UnixMillis;
use persistence::rdb::format::Version;
use persistence::rdb::payload;
use runtime::clock::unix_now;
use std::io::{self, BufWriter, ErrorKind, Write};
use tls::Certificates;

/// Limits of a reply. Every valid one is a single line or string.
const LIMITS: ValueLimits = ValueLimits {
    depth: 0,
    elements: 0,
    bytes: 64 << 10,
};

/// A key to send.
#[derive(Debug)]
pub struct Parcel {
    /// Index of the key among the keys of the MIGRATE.
    number: usize,
    key: Box<[u8]>,
    /// Reply of DUMP: a bulk string, which is inserted into the RESTORE request unchanged.
    dumped: Vec<u8>,
    expiry: Option<UnixMillis>,
    /// True if the key replaces an existing key of the target.
    replaces: bool,
}

/// Reason why a key was not moved.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Failure {
    /// The connection was closed, failed or timed out. The error message names the operation.
    Lost(Act, ErrorKind),
    /// The target replied with this error.
    Refused(String),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Act {
    Connecting,
    Writing,
    Reading,
}

impl Failure {
    fn error(&self) -> CommandError {
        let (doing, whom) = match self {
            Failure::Refused(why) => {
                let line = format!("ERR Target instance replied with error: {why}");
                return CommandError::with(line);
            }
            Failure::Lost(Act::Connecting, _) => ("connecting", "the client"),
            Failure::Lost(Act::Writing, _) => ("writing", "target instance"),
            Failure::Lost(Act::Reading, _) => ("reading", "target instance"),
        };
        CommandError::with(format!("IOERR error or timeout {doing} to {whom}"))
    }
}

/// Result of sending keys.
#[derive(Debug, Default)]
pub struct Delivery {
    /// Indexes of the keys that the target has stored.
    pub taken: Vec<usize>,
    /// The first error.
    failure: Option<Failure>,
}

impl Delivery {
    /// The reply of MIGRATE.
    ///
    /// # Errors
    /// The first failure.
    pub fn reply(&self) -> Result<&'static str, CommandError> {
        match &self.failure {
            None => Ok("OK"),
            Some(failure) => Err(failure.error()),
        }
    }

    fn fail(&mut self, failure: Failure) {
        self.failure.get_or_insert(failure);
    }
}

/// Sends keys to the target, over an idle connection if there is one.
pub fn deliver(
    links: &IdleLinks,
    certificates: &Certificates,
    options: &MigrateOptions,
    parcels: &[Parcel],
) -> Delivery {
    if let Some(link) = links.take(options) {
        let delivery = deliver_by(link, links, options, parcels);
        // Servers close connections that are idle for long. The loss of a reused connection therefore does not mean that a new
        // one fails.
        let is_stale =
            matches!(&delivery.failure, Some(Failure::Lost(_, why)) if !is_timeout(*why));
        if !is_stale || !delivery.taken.is_empty() {
            return delivery;
        }
    }
    match Link::open(options, certificates) {
        Ok(link) => deliver_by(link, links, options, parcels),
        Err(failure) => Delivery {
            taken: Vec::new(),
            failure: Some(failure),
        },
    }
}

fn deliver_by(
    mut link: Link,
    links: &IdleLinks,
    options: &MigrateOptions,
    parcels: &[Parcel],
) -> Delivery {
    let mut delivery = Delivery::default();
    match link.greet(options) {
        Ok(()) => link.hand_over(parcels, options.is_asking, &mut delivery),
        Err(failure) => {
            delivery.fail(failure);
            return delivery;
        }
    }
    if !matches!(delivery.failure, Some(Failure::Lost(..))) {
        links.keep(options, link);
    }
    delivery
}

fn is_timeout(why: ErrorKind) -> bool {
    matches!(why, ErrorKind::WouldBlock | ErrorKind::TimedOut)
}

fn lost(act: Act, target: &Address) -> impl Fn(io::Error) -> Failure {
    move |error| {
        // The reply has Redis's text, which has no room for a reason of TLS.
        if error.kind() == ErrorKind::Other {
            tracing::warn!(peer = %format_args!("{}:{}", target.host, target.port), "MIGRATE has failed: {error}");
        }
        Failure::Lost(act, error.kind())
    }
}

/// A connection to the target server.
#[derive(Debug)]
pub(super) struct Link {
    peer: BlockingPeer,
    pub(super) address: Address,
    /// Database that is selected on the connection, if known.
    db: Option<i64>,
}

impl Link {
    fn open(options: &MigrateOptions, certificates: &Certificates) -> Result<Link, Failure> {
        let peer_options = PeerOptions {
            timeout: options.timeout,
            buffer: 8 << 10,
            limits: LIMITS,
        };
        let addresses = resolve(&options.address.host, options.address.port);
        let addresses = addresses.map_err(lost(Act::Connecting, &options.address))?;
        let session = certificates.session_if(options.is_encrypted, &options.address.host);
        let peer =
            session.and_then(|session| BlockingPeer::connect(&addresses, session, peer_options));
        let peer = peer.map_err(|error| {
            // Redis notices a refused connection only when it writes. A refusal is reported as an error of writing, as there.
            let act = match is_timeout(error.kind()) {
                true => Act::Connecting,
                false => Act::Writing,
            };
            lost(act, &options.address)(error)
        })?;
        Ok(Link {
            peer,
            address: options.address.clone(),
            db: None,
        })
    }

    /// Sends AUTH if there are credentials, and SELECT if the connection has another database selected.
    fn greet(&mut self, options: &MigrateOptions) -> Result<(), Failure> {
        let prepared = self.peer.set_timeout(options.timeout, options.timeout);
        prepared.map_err(lost(Act::Writing, &self.address))?;
        let (mut bytes, mut replies) = (Vec::new(), 0);
        if !options.login.is_empty() {
            let mut words: Vec<&[u8]> = vec![b"AUTH"];
            words.extend(options.login.iter().map(|word| &**word));
            write_words(&mut bytes, &words);
            replies += 1;
        }
        if self.db != Some(options.db) {
            write_words(&mut bytes, &[b"SELECT", options.db.to_string().as_bytes()]);
            replies += 1;
        }
        self.peer
            .write_all(&bytes)
            .map_err(lost(Act::Writing, &self.address))?;
        let answers = (0..replies).map(|_| self.reply());
        let answers: Vec<_> = answers.collect::<Result<_, Failure>>()?;
        answers.into_iter().collect::<Result<(), _>>()?;
        self.db = Some(options.db);
        Ok(())
    }

    fn hand_over(&mut self, parcels: &[Parcel], is_asking: bool, delivery: &mut Delivery) {
        if let Err(error) = self.send(parcels, is_asking) {
            return delivery.fail(lost(Act::Writing, &self.address)(error));
        }
        let mut too_new = Vec::new();
        for parcel in parcels {
            match self.reply() {
                Ok(Ok(())) => delivery.taken.push(parcel.number),
                Ok(Err(Failure::Refused(why))) if why.starts_with("ERR DUMP payload version") => {
                    too_new.push((parcel, Failure::Refused(why)));
                }
                Ok(Err(refusal)) => delivery.fail(refusal),
                Err(loss) => return delivery.fail(loss),
            }
        }
        let mut converted = Vec::new();
        for (parcel, refusal) in too_new {
            match self.convert(parcel) {
                Ok(Some(parcel)) => converted.push(parcel),
                Ok(None) => delivery.fail(refusal),
                Err(loss) => return delivery.fail(loss),
            }
        }
        if !converted.is_empty() {
            self.hand_over(&converted, is_asking, delivery);
        }
    }

    /// Encodes a value anew whose version the target has refused. None if no other encoding keeps all of the value.
    fn convert(&mut self, parcel: &Parcel) -> Result<Option<Parcel>, Failure> {
        let own = bulk(&parcel.dumped).unwrap_or_default();
        let converted = match payload::version_of(own) {
            // Valkey has its own layout for hash fields that expire.
            Some(Version::V12) => payload::convert(own, Version::VALKEY).ok(),
            Some(Version::V14) => self
                .backlens()?
                .and_then(|backlens| payload::convert_ambiguous(own, backlens)),
            _ => None,
        };
        Ok(converted.map(|payload| parcel.with_payload(&payload)))
    }

    /// The form of listpacks that the target reads, given that it is no Redis 8.8 or later. None if it does not tell.
    fn backlens(&mut self) -> Result<Option<Backlens>, Failure> {
        let sent = self.peer.send(&[b"INFO", b"server"]);
        sent.map_err(lost(Act::Writing, &self.address))?;
        let reply = self.peer.reply();
        let Value::Bulk(info) = reply.map_err(lost(Act::Reading, &self.address))? else {
            return Ok(None);
        };
        let info = String::from_utf8_lossy(&info);
        let valkey = data::resp::info::field(&info, "valkey_version").map(str::as_bytes);
        Ok(Some(valkey.map_or(Backlens::Padded, Backlens::of_valkey)))
    }

    fn send(&mut self, parcels: &[Parcel], is_asking: bool) -> io::Result<()> {
        let mut socket = BufWriter::with_capacity(64 << 10, &mut self.peer);
        for parcel in parcels {
            parcel.write(&mut socket, is_asking)?;
        }
        socket.flush()
    }

    /// Reads a reply. The outer error is a lost connection, the inner one an error reply.
    fn reply(&mut self) -> Result<Result<(), Failure>, Failure> {
        match self
            .peer
            .reply()
            .map_err(lost(Act::Reading, &self.address))?
        {
            Value::Simple(_) => Ok(Ok(())),
            Value::Error(why) => {
                let why = String::from_utf8_lossy(&why).into_owned();
                Ok(Err(Failure::Refused(why)))
            }
            _ => Err(Failure::Lost(Act::Reading, ErrorKind::InvalidData)),
        }
    }
}

impl Parcel {
    /// Returns the existing keys with their values and expiry times. `replies` has two replies for each key: of DUMP and of
    /// PEXPIRETIME. `is_there` marks the keys that the target has stored before.
    pub fn all(options: &MigrateOptions, is_there: &[bool], replies: Vec<Vec<u8>>) -> Vec<Parcel> {
        let mut replies = replies.into_iter();
        let mut parcels = Vec::new();
        for (number, key) in options.keys.iter().enumerate() {
            let (Some(dumped), Some(expiry)) = (replies.next(), replies.next()) else {
                break;
            };
            if bulk(&dumped).is_some() {
                parcels.push(Parcel {
                    number,
                    key: key.clone(),
                    dumped,
                    expiry: integer(&expiry).filter(|at| *at >= 0).map(UnixMillis),
                    replaces: options.replaces || is_there[number],
                });
            }
        }
        parcels
    }

    fn with_payload(&self, payload: &[u8]) -> Parcel {
        let mut dumped = Vec::new();
        ReplyWriter::new(&mut dumped, Protocol::Resp2).bulk(payload);
        Parcel {
            key: self.key.clone(),
            dumped,
            ..*self
        }
    }

    /// Writes a RESTORE request. The remaining time to live is computed here, so that the time before the request counts.
    fn write(&self, to: &mut impl Write, is_asking: bool) -> io::Result<()> {
        let left = |at: UnixMillis| (at.0 - unix_now().0).max(1);
        let ttl = self.expiry.map_or(0, left).to_string();
        let mut head = Vec::with_capacity(64 + self.key.len());
        let mut writer = ReplyWriter::new(&mut head, Protocol::Resp2);
        writer.array(if self.replaces { 5 } else { 4 });
        writer.bulk(if is_asking {
            b"RESTORE-ASKING"
        } else {
            b"RESTORE"
        });
        writer.bulk(&self.key);
        writer.bulk(ttl.as_bytes());
        to.write_all(&head)?;
        to.write_all(&self.dumped)?;
        match self.replaces {
            true => to.write_all(b"$7\r\nREPLACE\r\n"),
            false => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use engine::command::args::OwnedArgs;
    use std::io::{BufRead, BufReader};
    use std::net::TcpListener;
    use std::thread::JoinHandle;

    fn options(port: u16, options: &str) -> MigrateOptions {
        let line = format!("migrate 127.0.0.1 {port} a 3 200{options}");
        let args: OwnedArgs = line.split(' ').map(str::as_bytes).collect();
        MigrateOptions::parse(&args.as_args()).expect("right words")
    }

    fn parcels(count: usize) -> Vec<Parcel> {
        let parcel = |number| Parcel {
            number,
            key: Box::from(*b"a"),
            dumped: b"$1\r\nx\r\n".to_vec(),
            expiry: None,
            replaces: number > 0,
        };
        (0..count).map(parcel).collect()
    }

    /// Starts a server that accepts one connection per turn, sends the text, reads that number of lines, and closes the
    /// connection. The thread returns the lines of each connection.
    fn server(turns: Vec<(usize, &'static str)>) -> (u16, JoinHandle<Vec<String>>) {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let port = listener.local_addr().expect("its address").port();
        let serve = move |(lines, says): (usize, &str)| {
            let (mut socket, _) = listener.accept().expect("a connection");
            socket.write_all(says.as_bytes()).expect("it listens");
            let received = BufReader::new(&socket).lines().take(lines);
            received.map_while(Result::ok).collect::<Vec<_>>().join(" ")
        };
        let serve_all = || turns.into_iter().map(serve).collect();
        (port, std::thread::spawn(serve_all))
    }

    #[test]
    fn stored_and_refused_keys_are_reported_singly() {
        let (port, server) = server(vec![(41, "+OK\r\n+OK\r\n+OK\r\n-BUSYKEY no\r\n+OK\r\n")]);
        let links = IdleLinks::default();
        let delivery = deliver(
            &links,
            &Certificates::default(),
            &options(port, " auth p"),
            &parcels(3),
        );
        assert_eq!(delivery.taken, [0, 2]);
        let failure = delivery.failure.expect("one key is refused");
        let line = "ERR Target instance replied with error: BUSYKEY no";
        assert_eq!(failure.error().line(), line);
        assert_eq!(links.count(), 1);
        let received = server.join().expect("it ends").remove(0);
        let greeting =
            "*2 $4 AUTH $1 p *2 $6 SELECT $1 3 *4 $7 RESTORE $1 a $1 0 $1 x *5 $7 RESTORE";
        assert!(received.starts_with(greeting), "{received}");
    }

    #[test]
    fn a_connection_that_was_closed_meanwhile_is_replaced() {
        let answers = "+OK\r\n+OK\r\n";
        let (port, server) = server(vec![(14, answers), (14, answers)]);
        let (links, options) = (IdleLinks::default(), options(port, ""));
        for _ in 0..2 {
            let delivery = deliver(&links, &Certificates::default(), &options, &parcels(1));
            assert_eq!((delivery.taken, delivery.failure), (vec![0], None));
        }
        server.join().expect("both connections were made");
    }

    #[test]
    fn silence_and_refusal_have_redis_errors() {
        let (port, server) = server(vec![(6, "")]);
        let failure = |port| {
            let delivery = deliver(
                &IdleLinks::default(),
                &Certificates::default(),
                &options(port, ""),
                &parcels(1),
            );
            delivery.failure.expect("nobody answers").error()
        };
        let line = "IOERR error or timeout reading to target instance";
        assert_eq!(failure(port).line(), line);
        server.join().expect("it ends");
        let line = "IOERR error or timeout writing to target instance";
        assert_eq!(failure(port).line(), line);
    }
}
