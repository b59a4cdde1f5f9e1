//! Writes the keys of a snapshot to a running server, or to the owners of their slots: `darter restore --server`, and the import of
//! files. Its AOF, replicas and tier treat them as any other writes.

use super::key_list::KeyList;
use super::live::definitions::{Definitions, Detail, INDEXES_LEFT_BEHIND};
use super::live::selection::Selection;
use super::live::side::{End, Existing, Side};
use super::live::{Key, census};
use super::progress::ProgressLine;
use super::reach::client::{Credentials, text_of};
use super::reach::endpoint::Endpoint;
use super::reach::identity::{Identity, Role};
use super::reach::location::Address;
use super::reach::locator::Locator;
use super::reach::reply::{figure, printable};
use super::reach::{Result, Trouble};
use data::ordered::{OrderedMap, OrderedSet};
use data::resp::value::Value;
use engine::command::args::OwnedArgs;
use engine::search::schema::{Definition, WordLists};
use engine::time::UnixMillis;
use persistence::disk::Disk;
use persistence::rdb::FaultKind;
use persistence::rdb::format::ValueType;
use persistence::snapshot::LoadFault;
use persistence::snapshot::reader::{RawKey, Record, SnapshotReader, is_empty_or_mark};
use runtime::clock::Instant;
use std::collections::HashSet;
use std::hash::BuildHasher;
use std::io::Read;
use std::path::Path;
use std::time::Duration;

/// Limits of the keys that are sent before their replies are read.
const BATCH_KEYS: usize = 2000;
const BATCH_BYTES: usize = 1 << 20;
/// Time for which a step is repeated while a cluster is unsettled, and the pause in between.
const PATIENCE: Duration = Duration::from_secs(60);
const PAUSE: Duration = Duration::from_millis(100);
/// Number of failovers of the target at which an upload gives up.
const MAX_FAILOVERS: usize = 3;

/// The server or cluster that gets the keys.
pub(super) struct Upload {
    locator: Locator,
    target: Side,
    replaces: bool,
    /// All primaries so far, by their run IDs.
    receivers: OrderedMap<String, Receiver>,
    /// The run IDs of those that were meant to have keys.
    owners: OrderedSet<String>,
    batch: Vec<Entry>,
    batch_bytes: usize,
    /// The libraries that the target has. The files of a cluster's nodes all have the same.
    libraries: Vec<Vec<u8>>,
    /// The names of the indexes so far.
    indexes: OrderedSet<Vec<u8>>,
    /// True if a key is in several files, so that the later one has to replace it.
    has_duplicates: bool,
    /// The names of the indexes that the target has already, with the same definition, and perhaps with other keys.
    kept_indexes: OrderedSet<Vec<u8>>,
    /// Hashes of the keys that were examined. None unless there are several files.
    examined: Option<HashSet<u64>>,
    /// True if a file has an empty collection. Servers skip these when they load it, but RESTORE refuses them.
    has_empty_values: bool,
}

/// The result of [`Upload::run`].
pub(super) struct Uploaded {
    pub(super) keys: u64,
    /// A line for each kind of data that the snapshot has, and the server did not get.
    pub(super) left_out: Vec<String>,
}

struct Receiver {
    address: Address,
    identity: Identity,
    /// Its number of evicted keys before the first write.
    evicted: Option<u64>,
}

struct Entry {
    key: Key,
    expiry: Option<UnixMillis>,
    payload: Vec<u8>,
}

/// An RDB file.
#[derive(Clone, Copy)]
pub(super) struct Snapshot<'s> {
    pub(super) disk: &'s dyn Disk,
    pub(super) path: &'s Path,
    /// True to leave out the values of modules that Darter can't hold, instead of refusing the file.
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

    fn may_drop(&self, raw: &RawKey<'_>) -> bool {
        self.drops_missing_types && raw.layout == ValueType::Module
    }
}

fn unreadable(fault: impl Into<LoadFault>) -> String {
    format!("can't read the snapshot: {}", fault.into())
}

/// True if a file of `size` bytes has data after the snapshot that was read.
fn has_further_data(reader: SnapshotReader<impl Read>, size: u64) -> std::io::Result<bool> {
    if reader.offset() >= size {
        return Ok(false);
    }
    let (buffered, rest) = reader.into_rest();
    Ok(!is_empty_or_mark(buffered.as_slice().chain(rest))?)
}

fn key_of(raw: &RawKey<'_>) -> Key {
    Key {
        db: raw.db,
        name: raw.key.to_vec(),
    }
}

/// A server closes the connection in the middle of a value that exceeds its limit of at least 1 MB.
fn size_hint(batch: &[Entry]) -> String {
    match batch.iter().max_by_key(|entry| entry.payload.len()) {
        Some(Entry { key, payload, .. }) if payload.len() > 1 << 20 => {
            format!(
                ". {key} has {} bytes, which may exceed proto-max-bulk-len",
                payload.len()
            )
        }
        _ => String::new(),
    }
}

impl Receiver {
    /// Fails if it may have lost keys that it got. Returns false if it is no primary any more, as its successor may lack some.
    fn check(&self, credentials: &Credentials) -> Result<bool, String> {
        let address = &self.address;
        let client = self.identity.reconnect(address, credentials);
        let mut client =
            client.map_err(|why| format!("{address} has ended or restarted ({why})"))?;
        if figure(&client.info_section("stats")?.required()?, "evicted_keys") != self.evicted {
            return Err(format!(
                "{address} has evicted keys, as its maxmemory is too small"
            ));
        }
        Ok(Identity::of(&mut client)?.is_some_and(|server| server.role == Role::Primary))
    }
}

impl Upload {
    /// Connects to all primaries. No selected key may exist, unless the upload `replaces` keys.
    pub(super) fn begin(
        endpoint: Endpoint,
        selection: Selection,
        replaces: bool,
    ) -> Result<Self, String> {
        let locator = Locator::new(endpoint);
        let mut upload = Upload {
            target: Side::connect(std::slice::from_ref(&locator), End::Target, &selection)?,
            locator,
            replaces,
            receivers: OrderedMap::new(),
            owners: OrderedSet::new(),
            batch: Vec::new(),
            batch_bytes: 0,
            libraries: Vec::new(),
            indexes: OrderedSet::new(),
            has_duplicates: false,
            kept_indexes: OrderedSet::new(),
            examined: None,
            has_empty_values: false,
        };
        upload.note_receivers()?;
        upload.persist(Side::check_roles)?;
        if !replaces && upload.persist(has_keys)? {
            return Err(format!(
                "{} has keys, and nothing is overwritten without --replace",
                upload.locator.endpoint
            ));
        }
        Ok(upload)
    }

    /// Makes [`Upload::examine`] name the keys that an earlier file has had.
    pub(super) fn expect_several_files(&mut self) {
        self.examined = Some(HashSet::new());
    }

    fn note_receivers(&mut self) -> Result<()> {
        for node in self.target.nodes() {
            let address = self.target.address(node).clone();
            let stats = self.target.info(node, "stats")?;
            let Some((identity, stats)) = self.target.identity(node).cloned().zip(stats) else {
                return Err(Trouble::Final(format!(
                    "{address} must allow INFO, which shows whether it keeps all keys"
                )));
            };
            self.receivers
                .entry(identity.run_id.clone())
                .or_insert(Receiver {
                    address,
                    identity,
                    evicted: figure(&stats, "evicted_keys"),
                });
        }
        self.owners.extend(self.target.owner_ids());
        Ok(())
    }

    /// Runs a step that may be done twice. While slots move or a failover runs, it is repeated with the new owners.
    fn persist<T>(&mut self, mut step: impl FnMut(&mut Side) -> Result<T>) -> Result<T> {
        let began = Instant::now();
        let mut result = step(&mut self.target);
        while matches!(result, Err(Trouble::Unsettled(_))) && began.elapsed() < PATIENCE {
            std::thread::sleep(PAUSE);
            let connected = Side::connect(
                std::slice::from_ref(&self.locator),
                End::Target,
                &self.target.selection,
            );
            result = match connected {
                Ok(target) => {
                    self.target = target;
                    self.note_receivers().and_then(|()| step(&mut self.target))
                }
                Err(Trouble::Cut(why)) => Err(Trouble::Unsettled(why)),
                Err(trouble) => Err(trouble),
            };
        }
        result
    }

    /// Sends the snapshot of a backup.
    pub(super) fn run(
        mut self,
        disk: &dyn Disk,
        path: &Path,
        progress: &mut ProgressLine,
    ) -> Result<Uploaded, String> {
        let snapshot = Snapshot {
            disk,
            path,
            drops_missing_types: false,
        };
        let left_out = self.examine(snapshot, progress)?;
        let keys = self.send(&[snapshot], progress)?.iter().sum();
        Ok(Uploaded { keys, left_out })
    }

    /// Checks each value of a snapshot, and that the server has its databases. Returns a line for each kind of data that is left out.
    pub(super) fn examine(
        &mut self,
        snapshot: Snapshot<'_>,
        progress: &mut ProgressLine,
    ) -> Result<Vec<String>, String> {
        let (mut reader, size) = snapshot.open().map_err(unreadable)?;
        let selection = &self.target.selection;
        let mut databases = OrderedSet::new();
        let mut indexes = Vec::new();
        let mut libraries = Vec::new();
        let mut dictionaries = WordLists::default();
        let mut left_out = OrderedMap::<String, KeyList>::new();
        loop {
            match reader.next_record().map_err(unreadable)? {
                Record::Key(raw) if selection.has(&key_of(&raw)) => match raw.decode() {
                    Ok(_) => {
                        databases.insert(raw.db);
                        if let Some(examined) = &mut self.examined
                            && !examined.insert(examined.hasher().hash_one((raw.db, &raw.key)))
                        {
                            self.has_duplicates = true;
                            left_out
                                .entry(
                                    "the values that earlier files have for the same keys"
                                        .to_owned(),
                                )
                                .or_default()
                                .add(&raw.key, raw.db);
                        }
                    }
                    Err(fault) if fault.kind == FaultKind::Empty => self.has_empty_values = true,
                    Err(fault) if snapshot.may_drop(&raw) => {
                        let what = format!("values that Darter can't read ({})", fault.kind);
                        left_out.entry(what).or_default().add(&raw.key, raw.db);
                    }
                    Err(fault) => return Err(unreadable(fault)),
                },
                Record::Dropped(what, None) => drop(left_out.entry(what).or_default()),
                Record::Dropped(what, Some((name, db))) => {
                    let key = Key { db, name };
                    if selection.has(&key) {
                        left_out.entry(what).or_default().add(&key.name, db);
                    }
                }
                Record::Indexes(all) if selection.leaves_indexes_behind() && !all.is_empty() => {
                    left_out.entry(INDEXES_LEFT_BEHIND.to_owned()).or_default();
                }
                Record::Indexes(all) if selection.has_indexes() => indexes.extend(all),
                Record::Dictionaries(all) if selection.has_indexes() => dictionaries = all,
                Record::Function(source) => libraries.push(source),
                Record::End => break,
                Record::Key(_) | Record::Aux(..) | Record::Indexes(_) | Record::Dictionaries(_) => {
                }
            }
            progress.show("reading", reader.offset(), size);
        }
        if has_further_data(reader, size).map_err(unreadable)? {
            if !snapshot.drops_missing_types {
                return Err("further bytes follow the snapshot. If they are the commands of an AOF, start a server with that file".to_owned());
            }
            left_out
                .entry("the bytes after the snapshot, such as the commands of an AOF".to_owned())
                .or_default();
        }
        self.protect_definitions(&Definitions::of_snapshot(libraries, indexes, dictionaries))?;
        for db in databases {
            self.persist(|target| check_database(target, db))?;
        }
        Ok(left_out
            .iter()
            .map(|(what, keys)| format!("{what}{keys}"))
            .collect())
    }

    /// Fails if a snapshot's definitions would change some of the server's, unless the upload replaces them. Notes those that the
    /// server has already.
    fn protect_definitions(&mut self, wanted: &Definitions) -> Result<(), String> {
        if wanted.is_empty() || self.target.selection.slots().is_some() {
            return Ok(());
        }
        let detail = if self.persist(Side::shows_catalog)? {
            Detail::Catalog
        } else {
            Detail::Info
        };
        let present = self.persist(|target| Definitions::read(target, detail))?;
        let conflicts = self.persist(|target| {
            wanted.conflicts(&present, &Definitions::default(), target, detail)
        })?;
        if !self.replaces && !conflicts.is_empty() {
            return Err(format!(
                "{} has another version of {}, and nothing is overwritten without --replace",
                self.locator.endpoint,
                Vec::from_iter(conflicts).join(", ")
            ));
        }
        for index in &wanted.indexes {
            if present.has_index_like(index, detail) {
                self.kept_indexes.insert(index.name.to_vec());
            }
        }
        self.libraries.extend(present.libraries.values().cloned());
        Ok(())
    }

    /// Sends snapshots that were examined. Returns the number of keys of each.
    pub(super) fn send(
        &mut self,
        snapshots: &[Snapshot<'_>],
        progress: &mut ProgressLine,
    ) -> Result<Vec<u64>, String> {
        if self.target.is_plain_port() {
            progress.say(format_args!(
                "{} is a plain-port, which hides whether other servers fail over or evict keys. At its main port the tool checks that",
                self.locator.endpoint
            ));
        }
        self.send_to_lasting_primaries(snapshots, progress)
            .map_err(|why| {
                format!(
                    "{}. Only a part may be restored: mend that, and repeat with --replace",
                    why.trim_end_matches('.')
                )
            })
    }

    /// A replica that takes over may be behind by any number of snapshots, so all of them are sent again then.
    fn send_to_lasting_primaries(
        &mut self,
        snapshots: &[Snapshot<'_>],
        progress: &mut ProgressLine,
    ) -> Result<Vec<u64>, String> {
        for _ in 0..MAX_FAILOVERS {
            let mut keys = Vec::new();
            for &snapshot in snapshots {
                let sent = self.send_records(snapshot, progress);
                keys.push(sent.map_err(|why| match snapshots {
                    [_] => why,
                    _ => format!("{}: {why}", snapshot.path.display()),
                })?);
            }
            if self.have_primaries_lasted()? {
                return Ok(keys);
            }
            progress.say("A primary was replaced, and may have taken its last writes with it. All keys are sent again");
            self.replaces = true;
            self.receivers.clear();
            self.owners.clear();
            self.note_receivers()?;
        }
        Err(format!("{} keeps failing over", self.locator.endpoint))
    }

    /// False if a server that got keys was replaced. Fails if one has lost keys otherwise.
    fn have_primaries_lasted(&mut self) -> Result<bool, String> {
        // This finds the successor of a primary that has not yet heard of its replacement.
        self.persist(|target| target.check_roles().and_then(|()| target.check_owners()))?;
        let mut have_lasted = self.owners == self.target.owner_ids();
        for receiver in self.receivers.values() {
            have_lasted &= receiver.check(&self.locator.endpoint.credentials)?;
        }
        Ok(have_lasted)
    }

    fn send_records(
        &mut self,
        snapshot: Snapshot<'_>,
        progress: &mut ProgressLine,
    ) -> Result<u64, String> {
        let (mut reader, size) = snapshot.open().map_err(unreadable)?;
        let version = reader.version();
        let selection = self.target.selection.clone();
        let mut keys = 0;
        loop {
            match reader.next_record().map_err(unreadable)? {
                Record::Key(raw) => {
                    let key = key_of(&raw);
                    let may_skip = self.has_empty_values || snapshot.may_drop(&raw);
                    if selection.has(&key) && !(may_skip && raw.decode().is_err()) {
                        self.batch_bytes += raw.key.len() + raw.value.len();
                        self.batch.push(Entry {
                            key,
                            expiry: raw.expiry,
                            payload: raw.payload(version),
                        });
                        keys += 1;
                    }
                }
                // All slots share these, so the older ones of a backup would set the other slots back.
                Record::Indexes(_) | Record::Dictionaries(_) | Record::Function(_)
                    if selection.slots().is_some() => {}
                Record::Indexes(_) | Record::Dictionaries(_) if !selection.has_indexes() => {}
                Record::Indexes(all) => all
                    .iter()
                    .try_for_each(|index| self.define(index, progress))?,
                Record::Dictionaries(all) => self.run_on_any(&all.commands())?,
                Record::Function(source) => self.load_library(source)?,
                Record::End => break,
                Record::Aux(..) | Record::Dropped(..) => {}
            }
            if self.batch.len() >= BATCH_KEYS || self.batch_bytes >= BATCH_BYTES {
                self.flush()?;
                progress.show("restoring", reader.offset(), size);
            }
        }
        self.flush()?;
        Ok(keys)
    }

    fn define(&mut self, index: &Definition, progress: &mut ProgressLine) -> Result<(), String> {
        if self.kept_indexes.contains(&index.name) {
            return Ok(());
        }
        let is_new = self.indexes.insert(index.name.to_vec());
        // Otherwise FT.CREATE fails for an index that the server has hidden, or that a program has created meanwhile.
        if self.replaces || !is_new {
            // If the name is an alias, FT.DROPINDEX would drop an index that the snapshot does not have.
            self.persist(|target| target.ask_indexes(0, &[b"FT.ALIASDEL", &index.name]))?;
            let dropped =
                self.persist(|target| target.ask_indexes(0, &[b"FT.DROPINDEX", &index.name]))?;
            if is_new && !matches!(dropped, Value::Error(_)) {
                progress.say(format_args!(
                    "The server's index {} gets the definition in the snapshot",
                    printable(&index.name)
                ));
            }
        }
        self.run_on_any(&index.commands())
    }

    /// Runs commands for indexes or dictionaries. In a cluster any node passes them on to the others.
    fn run_on_any(&mut self, commands: &[OwnedArgs]) -> Result<(), String> {
        for command in commands {
            let words = Vec::from_iter(command.as_args().iter());
            if let Value::Error(why) = self.persist(|target| target.ask_indexes(0, &words))? {
                return Err(format!(
                    "{} is refused: {}",
                    printable(words[0]),
                    printable(&why)
                ));
            }
        }
        Ok(())
    }

    fn load_library(&mut self, source: Vec<u8>) -> Result<(), String> {
        if !self.replaces && self.libraries.contains(&source) {
            return Ok(());
        }
        let mut replaces = self.replaces;
        self.persist(|target| {
            let words: &[&[u8]] = if replaces {
                &[b"FUNCTION", b"LOAD", b"REPLACE", &source]
            } else {
                &[b"FUNCTION", b"LOAD", &source]
            };
            // A second attempt meets the library of the first.
            replaces = true;
            target.nodes().try_for_each(|node| {
                text_of(target.ask_node(node, words)?)
                    .map(drop)
                    .map_err(with_remedy)
                    .map_err(Trouble::Final)
            })
        })?;
        self.libraries.push(source);
        Ok(())
    }

    fn flush(&mut self) -> Result<(), String> {
        let batch = std::mem::take(&mut self.batch);
        self.batch_bytes = 0;
        // A client may have written a key since the server was found empty.
        let mut next_attempt = if self.replaces || self.has_duplicates {
            Existing::Replace
        } else {
            Existing::Refuse
        };
        let sent = self.persist(|target| {
            // A second attempt meets the keys of the first.
            let existing = std::mem::replace(&mut next_attempt, Existing::Replace);
            let queued = batch.iter().try_for_each(|entry| {
                target.restore(&entry.key, &entry.payload, entry.expiry, existing)
            });
            queued
                .and_then(|()| target.settle())
                .inspect_err(|_| target.discard_replies())
        });
        sent.map_err(|trouble| String::from(trouble) + &size_hint(&batch))
    }
}

/// Adds the remedy to a refusal of FUNCTION LOAD.
fn with_remedy(why: String) -> String {
    if why.contains("Function ") && why.contains("already exists") {
        format!(
            "{why} in another library: find that with FUNCTION LIST, and remove it with FUNCTION DELETE"
        )
    } else {
        why
    }
}

fn has_keys(target: &mut Side) -> Result<bool> {
    match target
        .selection
        .slots()
        .cloned()
        .filter(|_| target.is_cluster())
    {
        Some(slots) => Ok(census::slots(target, &slots)?
            .required()?
            .iter()
            .any(|keys| *keys > 0)),
        None => Ok(census::count_selected(target)? > 0),
    }
}

/// Fails if the target can't hold the keys of the source's database `db`.
pub(super) fn check_database(target: &mut Side, db: u32) -> Result<()> {
    let own = target.own_db(db);
    if target.has_own_db(0, own)? {
        return Ok(());
    }
    Err(Trouble::Final(format!(
        "there are keys for database {own}, which the target lacks. A cluster has only database 0, into which `darter import --db {db}:0` copies them"
    )))
}
