//! One side of a copy: a pipeline to each primary of a server or cluster. Replies are taken in the order of their commands,
//! whichever nodes ran them.
//!
//! Invariant: a side belongs to one layout and one set of connections. After any change it fails, and is replaced as a whole.

use super::layout::Layout;
use super::reply::{counts, field, integer, printable};
use super::{Key, Result, Trouble};
use crate::client::{Address, Client, encode, lost, text_of};
use crate::identity::{Identity, is_plain_port};
use crate::login::Endpoint;
use data::ordered::OrderedMap;
use data::resp::value::Value;
use runtime::clock::Instant;
use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::num::NonZeroU32;
use std::time::Duration;

/// Codes of errors after which new connections may succeed.
const PASSING: [&str; 10] = [
    "MOVED ",
    "ASK ",
    "TRYAGAIN",
    "CLUSTERDOWN",
    "LOADING",
    "READONLY",
    "MASTERDOWN",
    "BUSY ",
    "NOREPLICAS",
    "NOAUTH",
];
/// Commands are sent when a node's have this many bytes, or when a reply is needed.
const FLUSH_BYTES: usize = 256 << 10;
/// Number of keys that are handled together.
const BATCH_KEYS: usize = 2000;
/// Number of databases that are tried if INFO does not list them.
const TRIED_DATABASES: u32 = 256;

pub(crate) struct Side {
    pub(super) endpoint: Endpoint,
    pub(super) rules: super::series::Rules,
    layout: Layout,
    nodes: Vec<Node>,
    awaited: VecDeque<Awaited>,
    /// Number of commands at the end of `awaited` that are not sent yet.
    unsent: usize,
    /// The limit of keys a second, and the time until which it is used up.
    rate: Option<NonZeroU32>,
    busy_until: Instant,
    /// Number of calls of [`Side::write`].
    pub(crate) writes: u64,
    pub(crate) is_dragonfly: bool,
    /// True if it has PEXPIRETIME. Otherwise expiries are only known to within the delay of a reply.
    pub(crate) has_exact_expiries: bool,
    pub(crate) has_memory_usage: bool,
}

struct Node {
    client: Client,
    identity: Option<Identity>,
    db: u32,
    output: Vec<u8>,
}

struct Awaited {
    node: usize,
    purpose: Purpose,
}

enum Purpose {
    /// The caller takes the reply.
    Question,
    Select(u32),
    Write(Key),
}

impl Side {
    pub(crate) fn connect(endpoint: &Endpoint) -> Result<Side> {
        let Endpoint {
            address,
            credentials,
        } = endpoint;
        let mut first = Client::connect(address, credentials)?;
        first
            .ask(&["PING"])
            .and_then(text_of)
            .map_err(|why| format!("{address}: {why}"))?;
        let info = text_of(first.ask(&["INFO", "server"])?).unwrap_or_default();
        if field(&info, "darter_version").is_some() && is_plain_port(&mut first)? {
            return Err(Trouble::Final(format!(
                "{address} is a plain-port: use the server's main port"
            )));
        }
        let layout = Layout::read(&mut first, address)?;
        let connect = |address| {
            let mut client = Client::connect(address, credentials)?;
            // A copy should not make all keys look used. Servers before 7.2 refuse this.
            client.ask(&["CLIENT", "NO-TOUCH", "ON"])?;
            Ok(Node {
                identity: Identity::of(&mut client)?,
                client,
                db: 0,
                output: Vec::new(),
            })
        };
        let mut side = Side {
            endpoint: endpoint.clone(),
            nodes: layout
                .primaries
                .iter()
                .map(connect)
                .collect::<Result<_>>()?,
            layout,
            awaited: VecDeque::new(),
            rules: Default::default(),
            unsent: 0,
            writes: 0,
            rate: None,
            busy_until: Instant::now(),
            is_dragonfly: field(&info, "dragonfly_version").is_some(),
            has_exact_expiries: false,
            has_memory_usage: false,
        };
        let any = Key {
            db: 0,
            name: b"darter".to_vec(),
        };
        side.has_exact_expiries = !matches!(
            side.ask(&any, &[b"PEXPIRETIME", &any.name])?,
            Value::Error(_)
        );
        side.has_memory_usage = !matches!(
            side.ask(&any, &[b"MEMORY", b"USAGE", &any.name])?,
            Value::Error(_)
        );
        side.check_layout()?;
        Ok(side)
    }

    /// The numbers of the primaries.
    pub(crate) fn nodes(&self) -> std::ops::Range<usize> {
        0..self.nodes.len()
    }

    pub(crate) fn address(&self, node: usize) -> &Address {
        &self.layout.primaries[node]
    }

    pub(crate) fn owner(&self, key: &[u8]) -> usize {
        self.layout.owner(key)
    }

    /// The names of its processes, as far as they tell them.
    pub(crate) fn run_ids(&self) -> Vec<&str> {
        self.nodes
            .iter()
            .filter_map(|node| Some(node.identity.as_ref()?.run_id.as_str()))
            .collect()
    }

    /// A further connection to a primary.
    pub(crate) fn open(&self, node: usize) -> Result<Client> {
        let (address, credentials) = (self.address(node), &self.endpoint.credentials);
        Ok(match &self.nodes[node].identity {
            Some(identity) => identity.reconnect(address, credentials)?,
            None => Client::connect(address, credentials)?,
        })
    }

    /// Fails if a slot has moved or is moving, as a scan may then have missed its keys.
    pub(crate) fn check_layout(&mut self) -> Result<()> {
        self.settle()?;
        let named = &self.endpoint.address;
        for Node { client, .. } in self.nodes.iter_mut().filter(|_| self.layout.is_cluster()) {
            let is_moving = text_of(client.ask(&["CLUSTER", "NODES"])?)
                .is_ok_and(|nodes| nodes.contains("->-"));
            if is_moving || Layout::read(client, named)? != self.layout {
                return Err(Trouble::Passing(format!(
                    "slots change their owners in the cluster of {named}"
                )));
            }
        }
        Ok(())
    }

    /// Fails if one of its servers is a replica.
    pub(crate) fn check_roles(&mut self) -> Result<()> {
        for node in self.nodes() {
            if matches!(
                field(&self.info(node, "replication")?, "role"),
                Some("slave" | "replica")
            ) {
                return Err(Trouble::Passing(format!(
                    "{} is a replica: name its primary",
                    self.address(node)
                )));
            }
        }
        Ok(())
    }

    /// A section of INFO. Empty if the server hides it.
    pub(crate) fn info(&mut self, node: usize, section: &str) -> Result<String> {
        Ok(text_of(self.ask_node(node, &[b"INFO", section.as_bytes()])?).unwrap_or_default())
    }

    /// The number of keys in database 0, and in each other one that has any.
    pub(crate) fn databases(&mut self) -> Result<OrderedMap<u32, u64>> {
        let mut sizes = OrderedMap::from_iter([(0, 0)]);
        for node in self.nodes() {
            let info = self.info(node, "keyspace")?;
            let mut add = |db, keys: u64| {
                if keys > 0 {
                    let size = sizes.entry(db).or_default();
                    *size = keys.saturating_add(*size);
                }
            };
            for (db, keys) in counts(&info, "db") {
                add(db.parse().unwrap_or(0), keys);
            }
            for db in (0..TRIED_DATABASES).filter(|_| !info.contains("# Keyspace")) {
                if db > 0 && !self.has_database(node, db)? {
                    break;
                }
                self.send_to(node, db, &[b"DBSIZE"]);
                add(db, integer(self.reply()?).map_or(1, i64::unsigned_abs));
            }
        }
        Ok(sizes)
    }

    pub(crate) fn count_keys(&mut self) -> Result<u64> {
        Ok(self
            .databases()?
            .values()
            .copied()
            .fold(0, u64::saturating_add))
    }

    pub(crate) fn has_database(&mut self, node: usize, db: u32) -> Result<bool> {
        match self.ask_node(node, &[b"SELECT", db.to_string().as_bytes()])? {
            Value::Error(why) if why.starts_with(b"NOPERM") && !self.layout.is_cluster() => {
                Err(Trouble::Final(format!(
                    "{} may have further databases: allow this user INFO and SELECT",
                    self.address(node)
                )))
            }
            Value::Error(_) => Ok(false),
            _ => {
                self.nodes[node].db = db;
                Ok(true)
            }
        }
    }

    pub(crate) fn limit_rate(&mut self, rate: Option<NonZeroU32>) {
        self.rate = rate;
    }

    pub(crate) fn is_rate_limited(&self) -> bool {
        self.rate.is_some()
    }

    pub(crate) fn batch_keys(&self) -> usize {
        self.rate.map_or(BATCH_KEYS, |rate| {
            (rate.get() as usize / 10).clamp(1, BATCH_KEYS)
        })
    }

    /// Waits until the rate limit allows more reads, and counts this many keys against it.
    pub(crate) fn pace(&mut self, keys: usize) {
        if let Some(rate) = self.rate.filter(|_| keys > 0) {
            let now = Instant::now();
            std::thread::sleep(self.busy_until.saturating_duration_since(now));
            self.busy_until =
                self.busy_until.max(now) + Duration::from_secs(keys as u64) / rate.get();
        }
    }

    /// Queues a command whose reply the caller takes with [`Side::reply`].
    pub(crate) fn send_to(&mut self, node: usize, db: u32, words: &[&[u8]]) {
        self.queue(node, db, words, Purpose::Question);
    }

    /// As [`Side::send_to`], for the owner of a key.
    pub(crate) fn send(&mut self, key: &Key, words: &[&[u8]]) {
        self.send_to(self.owner(&key.name), key.db, words);
    }

    pub(crate) fn ask(&mut self, key: &Key, words: &[&[u8]]) -> Result<Value> {
        self.send(key, words);
        self.reply()
    }

    pub(crate) fn ask_node(&mut self, node: usize, words: &[&[u8]]) -> Result<Value> {
        self.send_to(node, 0, words);
        self.reply()
    }

    /// Queues a write. If it fails, so does the next call that reads replies.
    pub(crate) fn write(&mut self, key: &Key, words: &[&[u8]]) -> Result<()> {
        let node = self.owner(&key.name);
        self.queue(node, key.db, words, Purpose::Write(key.clone()));
        self.writes += 1;
        if self.nodes[node].output.len() >= FLUSH_BYTES {
            self.flush()?;
        }
        Ok(())
    }

    fn queue(&mut self, node: usize, db: u32, words: &[&[u8]], purpose: Purpose) {
        if std::mem::replace(&mut self.nodes[node].db, db) != db {
            self.queue(
                node,
                db,
                &[b"SELECT", db.to_string().as_bytes()],
                Purpose::Select(db),
            );
        }
        encode(words, &mut self.nodes[node].output);
        self.awaited.push_back(Awaited { node, purpose });
        self.unsent += 1;
    }

    pub(crate) fn flush(&mut self) -> Result<()> {
        for (node, address) in self.nodes.iter_mut().zip(&self.layout.primaries) {
            node.client
                .send_encoded(&node.output)
                .map_err(|error| broken(address, error))?;
            node.output.clear();
            node.output.shrink_to(2 * FLUSH_BYTES);
        }
        self.unsent = 0;
        Ok(())
    }

    /// The reply to the oldest question. It may be an error that will not pass.
    pub(crate) fn reply(&mut self) -> Result<Value> {
        Ok(self.next_answer()?.expect("a question is open"))
    }

    /// Waits until all writes are done.
    pub(crate) fn settle(&mut self) -> Result<()> {
        let answer = self.next_answer()?;
        assert!(answer.is_none(), "no question is open");
        Ok(())
    }

    fn next_answer(&mut self) -> Result<Option<Value>> {
        while let Some(Awaited { node, purpose }) = self.awaited.pop_front() {
            if self.awaited.len() < self.unsent {
                self.flush()?;
            }
            let address = &self.layout.primaries[node];
            let reply = self.nodes[node]
                .client
                .reply()
                .map_err(|error| broken(address, error))?;
            let (what, why) = match (purpose, reply) {
                (_, Value::Error(why))
                    if PASSING.iter().any(|code| why.starts_with(code.as_bytes())) =>
                {
                    return Err(Trouble::Passing(format!(
                        "{address} answers {}",
                        printable(&why)
                    )));
                }
                (Purpose::Question, reply) => return Ok(Some(reply)),
                (Purpose::Select(db), Value::Error(why)) => (format!("database {db}"), why),
                (Purpose::Write(key), Value::Error(why)) => (key.to_string(), why),
                _ => continue,
            };
            return Err(Trouble::Final(format!(
                "{address} refuses {what}: {}",
                printable(&why)
            )));
        }
        Ok(None)
    }
}

fn broken(address: &Address, error: io::Error) -> Trouble {
    match error.kind() {
        ErrorKind::InvalidData => Trouble::Final(format!("{address}: {error}")),
        _ => Trouble::Passing(format!("{address}: {}", lost(error))),
    }
}
