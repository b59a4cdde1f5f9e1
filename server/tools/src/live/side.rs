//! One side of a copy: a pipeline to each primary of a server, a cluster, or a pool of servers. Replies are taken in the order of
//! their commands, whichever nodes ran them.
//!
//! Invariant: a side belongs to one layout and one set of processes. After any change it fails, and is replaced as a whole.

use super::measure::Scripts;
use super::selection::Selection;
use super::throttle::{Memory, Throttle};
use super::{Key, Result, Trouble};
use crate::reach::client::{Client, encode, lost, text_of};
use crate::reach::identity::Identity;
use crate::reach::layout::Layout;
use crate::reach::location::Address;
use crate::reach::locator::{Locator, Primaries};
use crate::reach::reply::{integer, printable};
use cluster::slots::{Slot, SlotSet};
use data::ordered::OrderedSet;
use data::resp::info::field;
use data::resp::value::Value;
use engine::time::UnixMillis;
use std::collections::{HashMap, VecDeque};
use std::io::{self, ErrorKind};
use std::num::NonZeroU32;

/// Codes of errors after which new connections may succeed.
const UNSETTLED: [&str; 10] = [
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

/// The end of a copy at which a side is.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum End {
    Source,
    Target,
}

/// What a write does if its key exists.
#[derive(Clone, Copy)]
pub(crate) enum Existing {
    Replace,
    Refuse,
}

pub(crate) struct Side {
    locators: Vec<Locator>,
    end: End,
    pub(crate) selection: Selection,
    routing: Routing,
    nodes: Vec<Node>,
    awaited: VecDeque<Awaited>,
    /// Number of commands at the end of `awaited` that are not sent yet.
    unsent: usize,
    pub(crate) throttle: Throttle,
    pub(crate) features: Features,
    /// Number of calls of [`Side::write`].
    pub(crate) writes: u64,
}

/// The way to the node that has a key.
enum Routing {
    Single,
    PlainPort,
    Cluster {
        layout: Layout,
        /// The index of each slot's node.
        owners: Vec<usize>,
    },
    /// Independent servers, among which a proxy has divided the keys by a hash of its own. So each is asked for each key.
    Pool {
        /// The nodes of the keys that were located last.
        owners: HashMap<Key, usize>,
        /// The keys that several servers have. The first server counts.
        duplicates: OrderedSet<Key>,
    },
}

/// The optional commands that the servers support. All fields are false until [`Side::for_reading`] has probed the servers.
#[derive(Default)]
pub(crate) struct Features {
    /// True if any server is one.
    pub(crate) is_dragonfly: bool,
    /// True if all servers are Darters.
    pub(crate) is_darter: bool,
    /// True if it has PEXPIRETIME. Otherwise expiries are only known to within the delay of a reply.
    pub(crate) has_exact_expiries: bool,
    /// True if it has HPEXPIRETIME.
    pub(super) has_field_expiries: bool,
    /// False if the versions of all servers show that no field expires. A refusal of HPEXPIRETIME does not show that.
    pub(super) may_expire_fields: bool,
    /// True once a server has refused one.
    pub(super) refuses_transactions: bool,
    pub(super) scripts: Scripts,
    pub(super) has_memory_usage: bool,
    /// True if MEMORY USAGE takes SAMPLES.
    pub(super) has_samples: bool,
    /// True for a Darter that gives this user the exact definitions of its search indexes.
    pub(crate) shows_catalog: bool,
}

struct Node {
    client: Client,
    identity: Option<Identity>,
    /// The database that is selected after the commands in `output`, and their number.
    db: u32,
    output: Vec<u8>,
    output_commands: usize,
    /// Bytes that the tool's scripts have left in Lua since their last collection.
    lua_garbage: u64,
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
    /// Connects to all primaries. Several locators make a pool.
    pub(crate) fn connect(locators: &[Locator], end: End, selection: &Selection) -> Result<Side> {
        let mut clients = Vec::new();
        let mut routing = Routing::Pool {
            owners: HashMap::new(),
            duplicates: OrderedSet::new(),
        };
        for locator in locators {
            let (own_routing, own_clients) = match locator.connect()? {
                Primaries::Single(client) => (Routing::Single, vec![client]),
                Primaries::PlainPort(client) => (Routing::PlainPort, vec![client]),
                Primaries::Cluster(layout, clients) => {
                    let owners = layout.owner_of_each_slot();
                    (Routing::Cluster { layout, owners }, clients)
                }
            };
            match own_routing {
                _ if locators.len() == 1 => routing = own_routing,
                Routing::Single => {}
                _ => {
                    return Err(Trouble::Final(format!(
                        "several sources must be single servers, and {} is none. Of a cluster, name one node",
                        locator.endpoint
                    )));
                }
            }
            clients.extend(own_clients);
        }
        Side::new(locators, end, selection, routing, clients)
    }

    /// The source that consists of the one server which `client` has reached, also if that is a replica.
    pub(crate) fn of_server(locator: Locator, client: Client) -> Result<Side> {
        Side::new(
            &[locator],
            End::Source,
            &Selection::default(),
            Routing::Single,
            vec![client],
        )
    }

    fn new(
        locators: &[Locator],
        end: End,
        selection: &Selection,
        routing: Routing,
        clients: Vec<Client>,
    ) -> Result<Side> {
        let nodes = clients.into_iter().map(|mut client| {
            Ok(Node {
                identity: client.identify()?,
                client,
                db: 0,
                output: Vec::new(),
                output_commands: 0,
                lua_garbage: 0,
            })
        });
        Ok(Side {
            locators: locators.to_vec(),
            end,
            selection: selection.clone(),
            routing,
            nodes: nodes.collect::<Result<_>>()?,
            awaited: VecDeque::new(),
            unsent: 0,
            throttle: Throttle::new(None),
            features: Features::default(),
            writes: 0,
        })
    }

    /// Prepares a side whose keys are read, at most at this rate.
    pub(crate) fn for_reading(mut self, rate: Option<NonZeroU32>) -> Result<Side> {
        if self.is_plain_port() {
            let address = self.address(0);
            return Err(Trouble::Final(format!(
                "{address} is a plain-port: use the server's main port"
            )));
        }
        self.throttle = Throttle::new(rate);
        self.check_layout()?;
        // A copy should not make all keys look used. Servers before 7.2 refuse this.
        self.prefer(&["CLIENT", "NO-TOUCH", "ON"])?;
        let (mut is_dragonfly, mut is_darter) = (false, true);
        let mut expiring_nodes = 0;
        for node in self.nodes() {
            let info = self.info(node, "server")?.unwrap_or_default();
            is_dragonfly |= field(&info, "dragonfly_version").is_some();
            is_darter &= field(&info, "darter_version").is_some();
            if may_expire_fields(&info) {
                expiring_nodes += 1;
            }
        }
        // A cluster is probed at one node, which may be newer than the others.
        let is_mixed = self.is_cluster() && (1..self.nodes.len()).contains(&expiring_nodes);
        self.features = Features {
            is_dragonfly,
            is_darter,
            has_exact_expiries: self.offers(&[b"PEXPIRETIME", b"darter"])?,
            has_field_expiries: !is_mixed
                && self.offers(&[b"HPEXPIRETIME", b"darter", b"FIELDS", b"1", b"field"])?,
            may_expire_fields: expiring_nodes > 0,
            refuses_transactions: false,
            scripts: Scripts::default(),
            has_memory_usage: self.offers(&[b"MEMORY", b"USAGE", b"darter"])?,
            has_samples: self.offers(&[b"MEMORY", b"USAGE", b"darter", b"SAMPLES", b"1"])?,
            shows_catalog: self.shows_catalog()?,
        };
        self.look_at_memory()?;
        Ok(self)
    }

    /// Asks for [`Features::shows_catalog`].
    pub(crate) fn shows_catalog(&mut self) -> Result<bool> {
        let reply = self.ask_node(0, &[b"_FT.DEFINITIONS", b"DUMP"])?;
        Ok(matches!(reply, Value::Array(_)))
    }

    /// True if all servers have this command for the key `darter`.
    fn offers(&mut self, words: &[&[u8]]) -> Result<bool> {
        let nodes = match self.routing {
            Routing::Pool { .. } => self.nodes(),
            _ => {
                let owner = self.owner(&Key {
                    db: 0,
                    name: b"darter".to_vec(),
                });
                owner..owner + 1
            }
        };
        let mut is_offered = true;
        for node in nodes {
            // A user may be limited to the keys that are copied.
            let concerns_key = |why: &[u8]| {
                why.starts_with(b"WRONGTYPE") || printable(why).contains("permissions to access")
            };
            is_offered &=
                !matches!(self.ask_node(node, words)?, Value::Error(why) if !concerns_key(&why));
        }
        Ok(is_offered)
    }

    /// Runs [`Client::prefer`] on all connections.
    pub(crate) fn prefer(&mut self, words: &[&str]) -> Result<()> {
        self.settle()?;
        Ok(self
            .nodes
            .iter_mut()
            .try_for_each(|node| node.client.prefer(words))?)
    }

    /// Tells the throttle the room of a source, if its last look is too old. No question may be open.
    pub(super) fn look_at_memory(&mut self) -> Result<()> {
        if self.is_source() && self.throttle.wants_look() {
            self.look_at_memory_now()?;
        }
        Ok(())
    }

    pub(crate) fn look_at_memory_now(&mut self) -> Result<()> {
        let mut servers = Vec::new();
        for node in self.nodes() {
            let info = text_of(self.ask_node(node, &[b"INFO"])?);
            servers.push(info.ok().as_deref().and_then(Memory::of));
        }
        self.throttle.note_memory(servers)
    }

    /// [`Throttle::max_reply_bytes`] of the key's server.
    pub(crate) fn max_reply_bytes(&self, key: &Key) -> u64 {
        self.throttle.max_reply_bytes(self.owner(key))
    }

    /// The connection to the key's server.
    pub(super) fn client_of(&self, key: &Key) -> &Client {
        &self.nodes[self.owner(key)].client
    }

    /// Bytes that the tool's scripts have left in Lua on the key's server.
    pub(super) fn lua_garbage(&mut self, key: &Key) -> &mut u64 {
        let node = self.owner(key);
        &mut self.nodes[node].lua_garbage
    }

    /// Number of times that one of its connections was replaced.
    pub(super) fn reconnects(&self) -> u64 {
        self.nodes.iter().map(|node| node.client.reconnects).sum()
    }

    /// The numbers of the primaries.
    pub(crate) fn nodes(&self) -> std::ops::Range<usize> {
        0..self.nodes.len()
    }

    pub(crate) fn address(&self, node: usize) -> &Address {
        self.nodes[node].client.address()
    }

    /// None if the server hides it.
    pub(crate) fn identity(&self, node: usize) -> Option<&Identity> {
        self.nodes[node].identity.as_ref()
    }

    /// The names of its processes, as far as they tell them.
    pub(crate) fn run_ids(&self) -> Vec<&str> {
        let identities = self.nodes().filter_map(|node| self.identity(node));
        identities
            .map(|identity| identity.run_id.as_str())
            .collect()
    }

    /// As [`Side::run_ids`], without the nodes of a cluster that have no slots.
    pub(crate) fn owner_ids(&self) -> OrderedSet<String> {
        let has_slots = |node: &usize| self.slots(*node).is_none_or(|slots| !slots.is_empty());
        let owners = self.nodes().filter(has_slots);
        owners
            .filter_map(|node| Some(self.identity(node)?.run_id.clone()))
            .collect()
    }

    /// The slots of a node. None if the side is no cluster.
    pub(crate) fn slots(&self, node: usize) -> Option<&SlotSet> {
        match &self.routing {
            Routing::Cluster { layout, .. } => Some(&layout.primaries[node].slots),
            _ => None,
        }
    }

    pub(super) fn is_source(&self) -> bool {
        self.end == End::Source
    }

    pub(crate) fn is_cluster(&self) -> bool {
        matches!(self.routing, Routing::Cluster { .. })
    }

    pub(crate) fn is_plain_port(&self) -> bool {
        matches!(self.routing, Routing::PlainPort)
    }

    pub(crate) fn is_pool(&self) -> bool {
        matches!(self.routing, Routing::Pool { .. })
    }

    /// True for a cluster that does not show this user whether keys are on their way to another node.
    pub(crate) fn hides_moves(&self) -> bool {
        matches!(&self.routing, Routing::Cluster { layout, .. } if layout.is_moving.is_none())
    }

    /// The keys that several servers of a pool had when they were last read.
    pub(crate) fn duplicates(&self) -> Option<&OrderedSet<Key>> {
        match &self.routing {
            Routing::Pool { duplicates, .. } => Some(duplicates),
            _ => None,
        }
    }

    /// In a pool, the key must have been located.
    pub(crate) fn owner(&self, key: &Key) -> usize {
        match &self.routing {
            Routing::Single | Routing::PlainPort => 0,
            Routing::Cluster { owners, .. } => owners[Slot::of(&key.name).index()],
            Routing::Pool { owners, .. } => owners.get(key).copied().unwrap_or(0),
        }
    }

    /// Begins the work on these keys. In a pool it finds their servers, and forgets those of earlier keys.
    pub(crate) fn begin_batch(&mut self, keys: &[Key]) -> Result<()> {
        if let Routing::Pool { owners, .. } = &mut self.routing {
            owners.clear();
        }
        self.look_at_memory()?;
        self.locate(keys)
    }

    /// In a pool, finds the servers of these keys.
    pub(super) fn locate(&mut self, keys: &[Key]) -> Result<()> {
        if !self.is_pool() {
            return Ok(());
        }
        for key in keys {
            self.nodes()
                .for_each(|node| self.send_to(node, key.db, &[b"EXISTS", &key.name]));
        }
        for key in keys {
            let mut holders = Vec::new();
            for node in self.nodes() {
                holders.extend((integer(self.reply()?)? > 0).then_some(node));
            }
            if let Routing::Pool { owners, duplicates } = &mut self.routing {
                owners.insert(key.clone(), holders.first().copied().unwrap_or(0));
                if holders.len() < 2 {
                    duplicates.remove(key);
                } else if duplicates.len() < super::losses::MAX_COUNTED {
                    duplicates.insert(key.clone());
                }
            }
        }
        Ok(())
    }

    /// A further connection to a primary.
    pub(crate) fn open(&self, node: usize) -> Result<Client> {
        Ok(self.nodes[node].client.another()?)
    }

    /// Fails if a slot has no owner, has moved or is moving, as a scan may then miss its keys.
    pub(crate) fn check_layout(&mut self) -> Result<()> {
        self.settle()?;
        let Routing::Cluster { layout, .. } = &self.routing else {
            return Ok(());
        };
        let endpoint = &self.locators[0].endpoint;
        if let Some(slot) = layout.unowned_slot() {
            return Err(Trouble::Unsettled(format!(
                "{endpoint} knows no owner of the slot {}",
                slot.index()
            )));
        }
        for Node { client, .. } in &mut self.nodes {
            let now = Layout::read(client, &endpoint.credentials)?.required()?;
            if now.is_moving == Some(true) || !now.has_same_owners(layout) {
                return Err(Trouble::Unsettled(format!(
                    "slots change their owners in the cluster of {endpoint}"
                )));
            }
        }
        Ok(())
    }

    /// Fails if a node knows that another has lost all its slots, which that one may not have heard. Unlike [`Side::check_layout`],
    /// it lets slots move.
    pub(crate) fn check_owners(&mut self) -> Result<()> {
        self.settle()?;
        let Routing::Cluster { layout, .. } = &self.routing else {
            return Ok(());
        };
        for (Node { client, .. }, primary) in self.nodes.iter_mut().zip(&layout.primaries) {
            // It may be a replaced one, whose view is outdated.
            if primary.slots.is_empty() {
                continue;
            }
            let now = Layout::read(client, &self.locators[0].endpoint.credentials)?.required()?;
            if let Some(former) = layout.owner_missing_from(&now) {
                return Err(Trouble::Unsettled(format!(
                    "{} knows {} as no owner of slots",
                    client.address(),
                    former.address
                )));
            }
        }
        Ok(())
    }

    /// Fails if one of its servers has been replaced as a primary.
    pub(crate) fn check_roles(&mut self) -> Result<()> {
        self.settle()?;
        for (index, Node { client, .. }) in self.nodes.iter_mut().enumerate() {
            let locator = self.locators.get(index).unwrap_or(&self.locators[0]);
            if let Some(server) = Identity::of(client)? {
                locator.confirm(client.address(), server)?;
            }
        }
        Ok(())
    }

    /// A section of INFO. None if the server hides it.
    pub(crate) fn info(&mut self, node: usize, section: &str) -> Result<Option<String>> {
        Ok(text_of(self.ask_node(node, &[b"INFO", section.as_bytes()])?).ok())
    }

    /// The number that a selected database has on this side.
    pub(crate) fn own_db(&self, db: u32) -> u32 {
        match self.end {
            End::Source => db,
            End::Target => self.selection.target_db(db).unwrap_or(db),
        }
    }

    /// The inverse of [`Side::own_db`]. None for a database that is not selected.
    pub(super) fn selected_db(&self, own: u32) -> Option<u32> {
        match self.end {
            End::Source => self.selection.target_db(own).map(|_| own),
            End::Target => self.selection.source_db(own),
        }
    }

    /// True if a node has a database with this number of its own. The check must precede the commands for that database: in a
    /// pipeline, those after a refused SELECT would go to another one.
    pub(crate) fn has_own_db(&mut self, node: usize, own: u32) -> Result<bool> {
        if own == 0 {
            return Ok(true);
        }
        match self.ask_node(node, &[b"SELECT", own.to_string().as_bytes()])? {
            Value::Error(why) if why.starts_with(b"NOPERM") && !self.is_cluster() => {
                Err(Trouble::Final(format!(
                    "{} may have further databases: allow this user INFO and SELECT",
                    self.address(node)
                )))
            }
            Value::Error(_) => Ok(false),
            _ => {
                self.nodes[node].db = own;
                self.nodes[node].client.db = own;
                Ok(true)
            }
        }
    }

    /// Queues a command whose reply the caller takes with [`Side::reply`].
    pub(crate) fn send_to(&mut self, node: usize, db: u32, words: &[&[u8]]) {
        self.queue(node, self.own_db(db), words, Purpose::Question);
    }

    /// As [`Side::send_to`], for the owner of a key.
    pub(crate) fn send(&mut self, key: &Key, words: &[&[u8]]) {
        self.send_to(self.owner(key), key.db, words);
    }

    /// As [`Side::send_to`], for a command about the server. A user may be limited to the databases that are copied, so it selects none.
    pub(crate) fn send_node(&mut self, node: usize, words: &[&[u8]]) {
        self.queue(node, self.nodes[node].db, words, Purpose::Question);
    }

    pub(crate) fn ask(&mut self, key: &Key, words: &[&[u8]]) -> Result<Value> {
        self.send(key, words);
        self.reply()
    }

    pub(crate) fn ask_node(&mut self, node: usize, words: &[&[u8]]) -> Result<Value> {
        self.send_node(node, words);
        self.reply()
    }

    /// Runs a command about search indexes, which belong to the server's own database 0.
    pub(crate) fn ask_indexes(&mut self, node: usize, words: &[&[u8]]) -> Result<Value> {
        self.queue(node, 0, words, Purpose::Question);
        self.reply()
    }

    /// Queues a write. If it fails, so does the next call that reads replies.
    pub(crate) fn write(&mut self, key: &Key, words: &[&[u8]]) -> Result<()> {
        let node = self.owner(key);
        self.queue(
            node,
            self.own_db(key.db),
            words,
            Purpose::Write(key.clone()),
        );
        self.writes += 1;
        if self.nodes[node].output.len() >= FLUSH_BYTES {
            self.flush()?;
        }
        Ok(())
    }

    /// Queues a write that gives a key this value.
    pub(crate) fn restore(
        &mut self,
        key: &Key,
        payload: &[u8],
        expiry: Option<UnixMillis>,
        existing: Existing,
    ) -> Result<()> {
        let at = expiry.map_or(0, |UnixMillis(at)| at.max(1)).to_string();
        let words: [&[u8]; 6] = [
            b"RESTORE",
            &key.name,
            at.as_bytes(),
            payload,
            b"ABSTTL",
            b"REPLACE",
        ];
        match existing {
            Existing::Replace => self.write(key, &words),
            Existing::Refuse => self.write(key, &words[..5]),
        }
    }

    fn queue(&mut self, node: usize, own_db: u32, words: &[&[u8]], purpose: Purpose) {
        if std::mem::replace(&mut self.nodes[node].db, own_db) != own_db {
            let select: [&[u8]; 2] = [b"SELECT", &own_db.to_string().into_bytes()];
            self.queue(node, own_db, &select, Purpose::Select(own_db));
        }
        encode(words, &mut self.nodes[node].output);
        self.nodes[node].output_commands += 1;
        self.awaited.push_back(Awaited { node, purpose });
        self.unsent += 1;
    }

    pub(crate) fn flush(&mut self) -> Result<()> {
        for node in self
            .nodes
            .iter_mut()
            .filter(|node| node.output_commands > 0)
        {
            let sent = node
                .client
                .send_encoded(&node.output, std::mem::take(&mut node.output_commands));
            sent.map_err(|error| broken(node.client.address(), error))?;
            node.client.db = node.db;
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

    /// After an error, waits for the commands that are still under way. One of them could otherwise overtake the writes of the
    /// side that replaces this one.
    pub(crate) fn discard_replies(&mut self) {
        while !self.awaited.is_empty() && !matches!(self.next_answer(), Err(Trouble::Cut(_))) {}
    }

    fn next_answer(&mut self) -> Result<Option<Value>> {
        while let Some(Awaited { node, purpose }) = self.awaited.pop_front() {
            if self.awaited.len() < self.unsent {
                self.flush()?;
            }
            let reply = self.nodes[node].client.reply();
            let address = self.address(node);
            let (what, why) = match (purpose, reply.map_err(|error| broken(address, error))?) {
                (_, Value::Error(why))
                    if UNSETTLED
                        .iter()
                        .any(|code| why.starts_with(code.as_bytes())) =>
                {
                    return Err(Trouble::Unsettled(format!(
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

/// Fields expire from Redis 7.4 and Valkey 9 on, and in Darter.
fn may_expire_fields(info: &str) -> bool {
    let version = |name| {
        let mut numbers = field(info, name)?
            .split('.')
            .map(|number| number.parse::<u32>().ok());
        Some([numbers.next()??, numbers.next()??])
    };
    match version("valkey_version") {
        _ if field(info, "darter_version").is_some() => true,
        Some(version) => version >= [9, 0],
        None => version("redis_version").is_none_or(|version| version >= [7, 4]),
    }
}

fn broken(address: &Address, error: io::Error) -> Trouble {
    match error.kind() {
        ErrorKind::InvalidData => Trouble::Final(format!("{address}: {error}")),
        _ => Trouble::Cut(format!("{address}: {}", lost(error))),
    }
}
