//! `darter restore --server`: writes the keys of a snapshot to a running server, or to the owners of
//! their slots. Its AOF, replicas and tier treat them as any other writes.

use super::client::{Address, Client, Credentials, text_of};
use super::cluster::primaries::Finder;
use super::coverage::Coverage;
use super::identity::{Identity, Role, is_plain_port, others_at};
use super::key_list::KeyList;
use super::progress::ProgressLine;
use cluster::nodes::NodeId;
use cluster::slots::{Slot, SlotSet};
use data::ordered::OrderedMap;
use data::resp::value::Value;
use persistence::disk::Disk;
use persistence::snapshot::LoadFault;
use persistence::snapshot::reader::{Record, SnapshotReader};
use runtime::clock::Instant;
use std::io::Read;
use std::path::Path;
use std::time::Duration;

/// Limits of the keys that are sent before their replies are read.
const BATCH_KEYS: usize = 2000;
const BATCH_BYTES: usize = 1 << 20;
/// Time for which keys are sent again after errors that pass, and the pause in between.
const PATIENCE: Duration = Duration::from_secs(60);
const PAUSE: Duration = Duration::from_millis(100);
const PASSING: [&str; 5] = ["MOVED", "ASK", "TRYAGAIN", "CLUSTERDOWN", "NOREPLICAS"];

/// The server or cluster that gets the keys.
pub(super) struct Upload<'a> {
    /// None for a single server.
    finder: Option<Finder<'a>>,
    replaces: bool,
    /// The slots to restore. None for the whole backup, with its functions and indexes.
    only_slots: Option<&'a SlotSet>,
    /// The primaries so far, by their IDs. A single server has none.
    receivers: OrderedMap<Option<NodeId>, Receiver>,
    db: u32,
    batch: Vec<Key>,
    batch_bytes: usize,
    /// The libraries so far. The files of a cluster's nodes all have the same.
    libraries: Vec<Vec<u8>>,
}

struct Receiver {
    address: Address,
    client: Client,
    slots: SlotSet,
    /// Its number of evicted keys before the first write.
    evicted: Option<String>,
}

struct Key {
    name: Vec<u8>,
    expiry: String,
    payload: Vec<u8>,
}

/// An RDB file.
#[derive(Clone, Copy)]
pub(super) struct Snapshot<'s> {
    pub(super) disk: &'s dyn Disk,
    pub(super) path: &'s Path,
    /// True to leave out the keys of types that Darter lacks, instead of refusing the file.
    pub(super) drops_missing_types: bool,
}

impl Snapshot<'_> {
    fn open(&self) -> Result<(SnapshotReader<Box<dyn Read + Send>>, u64), LoadFault> {
        let size = self.disk.size(self.path)?;
        let mut reader = SnapshotReader::new(self.disk.open(self.path)?, size, u32::MAX, true)?;
        if self.drops_missing_types {
            reader.drop_missing_types();
        }
        Ok((reader, size))
    }
}

fn unreadable(fault: LoadFault) -> String {
    format!("can't read the snapshot: {fault}")
}

/// A server closes the connection in the middle of a value that exceeds its limit of at least 1 MB.
fn size_hint(keys: &[Key]) -> String {
    match keys.iter().max_by_key(|it| it.payload.len()) {
        Some(Key { name, payload, .. }) if payload.len() > 1 << 20 => format!(
            ". \"{}\" has {} bytes, which may exceed proto-max-bulk-len",
            name.escape_ascii(),
            payload.len()
        ),
        _ => String::new(),
    }
}

/// A connection to the primary among the servers that `address` leads to. `client` has reached one of them.
fn primary_at(
    address: &Address,
    credentials: &Credentials,
    mut client: Client,
) -> Result<Client, String> {
    // There any server passes the keys on to their primary.
    if is_plain_port(&mut client)? {
        return Ok(client);
    }
    let Some(reached) = Identity::of(&mut client)? else {
        return Ok(client);
    };
    let mut primaries = others_at(address, credentials, &reached);
    primaries.retain(|server| server.role == Role::Primary);
    match (reached.role, &primaries[..]) {
        (Role::Primary, []) => Ok(client),
        (Role::Replica | Role::DetachedReplica, [primary]) => {
            primary.reconnect(address, credentials)
        }
        (_, []) => Err(format!("{address} is a replica: name its primary")),
        _ => Err(format!(
            "{address} leads to several primaries: name one by its own address"
        )),
    }
}

impl Receiver {
    fn has_keys(&mut self) -> Result<bool, String> {
        // On plain-port, only DBSIZE covers the other nodes.
        Ok(
            text_of(self.client.ask(&["INFO", "keyspace"])?)?.contains(":keys=")
                || matches!(self.client.ask(&["DBSIZE"])?, Value::Integer(1..)),
        )
    }

    /// True if this node has keys in those of `slots` that it owns.
    fn has_keys_in(&mut self, slots: &SlotSet) -> Result<bool, String> {
        let numbers: Vec<String> = slots
            .intersection(&self.slots)
            .iter()
            .map(|slot| slot.index().to_string())
            .collect();
        for batch in numbers.chunks(BATCH_KEYS) {
            let questions: Vec<[&[u8]; 3]> = batch
                .iter()
                .map(|slot| [b"CLUSTER", &b"COUNTKEYSINSLOT"[..], slot.as_bytes()])
                .collect();
            for reply in self.client.ask_all(&questions)? {
                match reply {
                    Value::Integer(0) => {}
                    Value::Integer(_) => return Ok(true),
                    other => return text_of(other).map(|_| true),
                }
            }
        }
        Ok(false)
    }
}

impl<'a> Upload<'a> {
    /// Connects to all primaries. They must be empty, or at least `only_slots` must be, unless the upload `replaces` keys.
    pub(super) fn begin(
        address: &'a Address,
        credentials: &'a Credentials,
        replaces: bool,
        only_slots: Option<&'a SlotSet>,
    ) -> Result<Self, String> {
        let mut client = Client::connect(address, credentials)?;
        let mut upload = Upload {
            finder: None,
            replaces,
            only_slots,
            receivers: OrderedMap::new(),
            db: 0,
            batch: Vec::new(),
            batch_bytes: 0,
            libraries: Vec::new(),
        };
        if Coverage::of(&mut client)? == Coverage::Standalone {
            let client = primary_at(address, credentials, client)?;
            upload.add_receiver(None, address.clone(), client, SlotSet::all())?;
        } else {
            upload.finder = Some(Finder::new(&mut client, address, credentials)?);
            upload.find_owners()?;
        }
        for receiver in upload.receivers.values_mut().filter(|_| !replaces) {
            let has_keys = match only_slots {
                Some(slots) if upload.finder.is_some() => receiver.has_keys_in(slots)?,
                _ => receiver.has_keys()?,
            };
            if has_keys {
                return Err(format!(
                    "{} has keys, and nothing is overwritten without --replace",
                    receiver.address
                ));
            }
        }
        Ok(upload)
    }

    fn add_receiver(
        &mut self,
        id: Option<NodeId>,
        address: Address,
        mut client: Client,
        slots: SlotSet,
    ) -> Result<(), String> {
        let evicted = client.info("stats", "evicted_keys")?;
        // The first connection stays: its end shows a restart, which may have lost keys.
        let receiver = Receiver {
            address,
            client,
            evicted,
            slots: SlotSet::default(),
        };
        self.receivers.entry(id).or_insert(receiver).slots = slots;
        Ok(())
    }

    fn find_owners(&mut self) -> Result<(), String> {
        let Some(finder) = &mut self.finder else {
            return Ok(());
        };
        for receiver in self.receivers.values_mut() {
            receiver.slots = SlotSet::default();
        }
        for mut primary in finder.primaries()? {
            let (slots, _) = primary.whole_slots()?;
            self.add_receiver(Some(primary.id), primary.address, primary.client, slots)?;
        }
        Ok(())
    }

    /// Sends the snapshot of a backup. Returns the number of its keys.
    pub(super) fn run(
        mut self,
        disk: &dyn Disk,
        path: &Path,
        progress: &mut ProgressLine,
    ) -> Result<u64, String> {
        let snapshot = Snapshot {
            disk,
            path,
            drops_missing_types: false,
        };
        for what in self.examine(snapshot, progress)? {
            progress.say(format_args!("Not restored: {what}"));
        }
        self.send(snapshot, progress)
    }

    /// Checks that a snapshot is whole, and that the server has its databases. Returns a line for each kind of data that is left out.
    pub(super) fn examine(
        &mut self,
        snapshot: Snapshot<'_>,
        progress: &mut ProgressLine,
    ) -> Result<Vec<String>, String> {
        let (mut reader, size) = snapshot.open().map_err(unreadable)?;
        let mut last_db = 0;
        let mut left_out = OrderedMap::<String, KeyList>::new();
        loop {
            match reader.next_record().map_err(unreadable)? {
                Record::Key(key) => last_db = last_db.max(key.db),
                Record::Dropped(what, key) => {
                    let keys = left_out.entry(what).or_default();
                    if let Some((name, db)) = key {
                        keys.add(&name, db);
                    }
                }
                Record::End => break,
                Record::Aux(..)
                | Record::Function(_)
                | Record::Indexes(_)
                | Record::Dictionaries(_) => {}
            }
            progress.show("reading", reader.offset(), size);
        }
        if reader.offset() < size {
            left_out
                .entry("the bytes after the snapshot, such as the commands of an AOF".to_owned())
                .or_default();
        }
        self.select(last_db)
            .map_err(|why| format!("the backup has keys in database {last_db}, but {why}"))?;
        Ok(left_out
            .iter()
            .map(|(what, keys)| format!("{what}{keys}"))
            .collect())
    }

    /// Sends a snapshot that was examined. Returns the number of its keys.
    pub(super) fn send(
        &mut self,
        snapshot: Snapshot<'_>,
        progress: &mut ProgressLine,
    ) -> Result<u64, String> {
        self.send_records(snapshot, progress).map_err(|why| {
            format!(
                "{}. Only a part is restored: mend that, and repeat with --replace",
                why.trim_end_matches('.')
            )
        })
    }

    fn send_records(
        &mut self,
        snapshot: Snapshot<'_>,
        progress: &mut ProgressLine,
    ) -> Result<u64, String> {
        let ((mut reader, size), mut keys) = (snapshot.open().map_err(unreadable)?, 0);
        let version = reader.version();
        loop {
            match reader.next_record().map_err(unreadable)? {
                Record::Key(key)
                    if self
                        .only_slots
                        .is_some_and(|slots| !slots.contains(Slot::of(&key.key))) => {}
                // All slots share these, so the older ones of a backup would set the other slots back.
                Record::Indexes(_) | Record::Dictionaries(_) | Record::Function(_)
                    if self.only_slots.is_some() => {}
                Record::Key(key) => {
                    self.select(key.db)?;
                    let expiry = key.expiry.map_or(0, |it| it.0.max(1)).to_string();
                    self.batch.push(Key {
                        name: key.key.to_vec(),
                        expiry,
                        payload: key.payload(version),
                    });
                    self.batch_bytes += key.key.len() + key.value.len();
                    keys += 1;
                }
                Record::Indexes(all) => all.iter().try_for_each(|it| self.define(it))?,
                Record::Dictionaries(all) => self.add_words(&all)?,
                Record::Function(source) if self.replaces => {
                    self.on_all(&[b"FUNCTION", b"LOAD", b"REPLACE", &source])?;
                }
                Record::Function(source) if self.libraries.contains(&source) => {}
                Record::Function(source) => {
                    self.on_all(&[b"FUNCTION", b"LOAD", &source])?;
                    self.libraries.push(source);
                }
                Record::End => break,
                Record::Aux(..) | Record::Dropped(..) => {}
            }
            if self.batch.len() >= BATCH_KEYS || self.batch_bytes >= BATCH_BYTES {
                self.flush()?;
                progress.show("restoring", reader.offset(), size);
            }
        }
        self.flush()?;
        for receiver in self.receivers.values_mut() {
            let address = &receiver.address;
            if receiver.client.info("stats", "evicted_keys")? != receiver.evicted {
                return Err(format!(
                    "{address} has evicted keys, as its maxmemory is too small"
                ));
            }
        }
        Ok(keys)
    }

    /// Creates a search index. In a cluster any node passes that on to the others.
    fn define(&mut self, index: &engine::search::schema::Definition) -> Result<(), String> {
        self.select(0)?;
        let Some(Receiver { client, .. }) = self.receivers.values_mut().next() else {
            return Ok(());
        };
        // An index without keys is no data to protect, and its absence is no error.
        client
            .ask_all(&[[&b"FT.DROPINDEX"[..], &index.name]])
            .map_err(|why| why.to_string())?;
        index
            .commands()
            .iter()
            .try_for_each(|it| text_of(client.ask(&Vec::from_iter(it.as_args().iter()))?).map(drop))
    }

    /// Adds the words of dictionaries. In a cluster any node passes them on to the others.
    fn add_words(&mut self, all: &engine::search::schema::WordLists) -> Result<(), String> {
        let Some(Receiver { client, .. }) = self.receivers.values_mut().next() else {
            return Ok(());
        };
        for command in all.commands() {
            if let Value::Error(why) = client.ask(&Vec::from_iter(command.as_args().iter()))? {
                return Err(format!("FT.DICTADD is refused: {}", why.escape_ascii()));
            }
        }
        Ok(())
    }

    fn on_all(&mut self, words: &[&[u8]]) -> Result<(), String> {
        self.receivers
            .values_mut()
            .try_for_each(|it| text_of(it.client.ask(words)?).map(drop))
    }

    fn select(&mut self, db: u32) -> Result<(), String> {
        if std::mem::replace(&mut self.db, db) == db {
            return Ok(());
        }
        self.flush()?;
        self.on_all(&[b"SELECT", db.to_string().as_bytes()])
    }

    /// Sends the batch, until each of its keys has found its owner.
    fn flush(&mut self) -> Result<(), String> {
        let (began, mut obstacle) = (Instant::now(), "a slot is open, or has no owner".to_owned());
        self.batch_bytes = 0;
        loop {
            for Receiver {
                address,
                client,
                slots,
                ..
            } in self.receivers.values_mut()
            {
                let own = Vec::from_iter(
                    self.batch
                        .extract_if(.., |it| slots.contains(Slot::of(&it.name))),
                );
                let commands = Vec::from_iter(own.iter().map(|it| {
                    [
                        &b"RESTORE"[..],
                        &it.name,
                        it.expiry.as_bytes(),
                        &it.payload,
                        b"REPLACE",
                        b"ABSTTL",
                    ]
                }));
                let replies = client
                    .ask_all(&commands)
                    .map_err(|why| format!("{address}: {why}{}", size_hint(&own)))?;
                for (key, reply) in own.into_iter().zip(replies) {
                    let Value::Error(why) = reply else { continue };
                    obstacle = format!(
                        "{address} refuses \"{}\": {}",
                        key.name.escape_ascii(),
                        String::from_utf8_lossy(&why).replace(char::is_control, " ")
                    );
                    if !PASSING.iter().any(|code| why.starts_with(code.as_bytes())) {
                        return Err(obstacle);
                    }
                    self.batch.push(key);
                }
            }
            if self.batch.is_empty() {
                return Ok(());
            } else if began.elapsed() > PATIENCE {
                return Err(obstacle);
            }
            std::thread::sleep(PAUSE);
            obstacle = self.find_owners().err().unwrap_or(obstacle);
        }
    }
}
