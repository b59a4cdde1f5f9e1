//! Loading of snapshots: a reader thread, which is no core, reads the file and sends each key to the core of its partition.

use crate::Storage;
use crate::functions::read_library;
use crate::log::json_source::Author;
use crate::snapshot::loading::{Began, Destination, Input, Summary};
use crate::snapshot::long_values::LongValues;
use config::Settings;
use engine::command::error::CommandError;
use engine::key::partition::{Partition, Partitioning};
use engine::keyspace::key::HashSeed;
use engine::limits::Limits;
use engine::order::ShardId;
use engine::search::schema::{self, Catalog, Definition};
use engine::user_data::UserData;
use engine::value::json::Source;
use lua::{Libraries, Library};
use persistence::rdb::format::Version;
use persistence::rdb::values::stored_rounding;
use persistence::snapshot::LoadFault;
use persistence::snapshot::batch::{Batch, Duplicates};
use persistence::snapshot::reader::{Portion, Record, SnapshotReader};
use persistence::snapshot::shared_names::{self, NamesReader};
use replication::position;
use replication::position::Position;
use runtime::clock::unix_now;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

/// The server into which a thread loads a file.
pub struct Loader<'l> {
    /// The files, and the queues to the cores.
    pub storage: &'l Arc<Storage>,
    /// The parameters in force.
    pub settings: &'l Settings,
    /// The limits of commands and values that follow from the parameters.
    pub limits: Limits,
    /// Seed of the key hashes of all shards.
    pub seed: HashSeed,
    /// The division of the keys among the cores.
    pub partitioning: Partitioning,
    /// Returns the core that holds a partition now.
    pub holder: Box<dyn Fn(Partition) -> ShardId + 'l>,
    /// The function libraries, to which those of the file are added.
    pub libraries: &'l Libraries,
    /// The bytes of all field names that hashes share.
    pub shape_bytes: &'l Arc<AtomicU64>,
}

/// Contents of a snapshot besides its keys.
#[derive(Debug, Default)]
pub struct Brought {
    /// Source code of function libraries.
    pub functions: Vec<Vec<u8>>,
    /// Offset in the file at which the snapshot ends.
    pub end: u64,
    /// Length of the snapshot, unpacked if the file is compressed.
    pub length: u64,
    /// Replication position in the header.
    pub position: position::Read,
    /// True if it has a key, a function library or a search index.
    pub has_data: bool,
    /// The server that wrote it.
    pub author: Author,
}

/// Loads a snapshot into all shards. Blocks until all keys are stored, so the cores must be running. Clients get LOADING
/// meanwhile.
///
/// # Errors
/// The file is missing or invalid. A part of it may have been loaded.
pub fn load(
    loader: &Loader<'_>,
    path: &Path,
    duplicates: Duplicates,
) -> Result<Brought, LoadFault> {
    begin(loader.storage, path);
    let result = load_front(loader, path, duplicates);
    loader.storage.loading.end();
    result
}

/// Begins the load of a file, whose progress INFO shows.
pub(super) fn begin(storage: &Storage, path: &Path) {
    // If the file can't be read, `load_front` reports it, and the load ends for the clients, too.
    let size = storage.disk.size(path).unwrap_or(0);
    storage.loading.begin(Began::now(size), Destination::Data);
}

/// Loads the snapshot at the beginning of a file, after which other data may follow. The caller starts and ends the load in
/// `storage.loading`.
///
/// # Errors
/// See [`load`].
pub fn load_front(
    loader: &Loader<'_>,
    path: &Path,
    duplicates: Duplicates,
) -> Result<Brought, LoadFault> {
    loader.storage.loading.set_file(path);
    let size = loader.storage.disk.size(path)?;
    let source = loader.storage.disk.open(path)?;
    let brought = load_keys(loader, source, size, duplicates)?;
    take_functions(loader, &brought, duplicates)?;
    Ok(brought)
}

/// Loads the keys of a snapshot from any source, for example a socket. Returns its functions without adding them. `size` is the
/// maximum number of bytes to read.
///
/// # Errors
/// See [`load`].
pub fn load_keys(
    loader: &Loader<'_>,
    source: impl std::io::Read,
    size: u64,
    duplicates: Duplicates,
) -> Result<Brought, LoadFault> {
    // The load of an AOF has offered them, as it may have no snapshot.
    if !loader.storage.append_only.replay.is_under_way() {
        super::graphs::offer(loader.storage, loader.settings);
    }
    let storage = loader.storage;
    let settings = loader.settings;
    storage.loading.expect_keys(duplicates);
    let verifies = settings.snapshot.rdbchecksum;
    let reader = SnapshotReader::new(source, size, settings.general.databases, verifies);
    let result = reader.and_then(|mut reader| {
        if settings.tier.dir.is_some() {
            reader.split_long_values_and_modules();
        }
        std::thread::scope(|scope| {
            let long = LongValues::new(scope, loader);
            Router::new(loader).run(reader, long)
        })
    });
    match &result {
        Ok(_) => tell(storage.loading.summary(), storage.loading.input()),
        Err(_) => storage.loading.give_up(),
    }
    result
}

/// Reads the replication position from the header of a snapshot. Returns `None` if there is none, or if the file is unreadable.
pub fn position(storage: &Storage, settings: &Settings, path: &Path) -> Option<Position> {
    let size = storage.disk.size(path).ok()?;
    let source = storage.disk.open(path).ok()?;
    let reader = SnapshotReader::new(source, size, settings.general.databases, false);
    let (mut reader, mut position) = (reader.ok()?, position::Read::default());
    while let Some((name, text)) = reader.next_aux().ok()? {
        position.take(&name, &String::from_utf8_lossy(&text));
    }
    position.position()
}

impl Brought {
    /// Compiles the function libraries.
    ///
    /// # Errors
    /// One of the sources is invalid.
    pub fn libraries(&self) -> Result<Vec<Arc<Library>>, LoadFault> {
        let sources = self.functions.iter();
        let libraries = sources.map(|source| read_library(source).map_err(library_fault));
        libraries.collect()
    }
}

fn library_fault(why: CommandError) -> LoadFault {
    LoadFault::Library(why.line().to_owned())
}

/// Adds the file's function libraries to those of the server.
fn take_functions(
    loader: &Loader<'_>,
    brought: &Brought,
    duplicates: Duplicates,
) -> Result<(), LoadFault> {
    let replaces = duplicates != Duplicates::Refuse;
    let mut libraries = brought.libraries()?.into_iter();
    let added = libraries.try_for_each(|library| loader.libraries.add(library, replaces));
    added.map_err(library_fault)
}

fn tell(summary: Summary, Input { file, peer }: Input) {
    let Summary {
        kept,
        expired,
        empty,
    } = summary;
    if empty > 0 {
        tracing::info!(
            file,
            peer,
            "Done loading RDB, keys loaded: {kept}, keys expired: {expired}, empty keys skipped: {empty}."
        );
    } else {
        tracing::info!(
            file,
            peer,
            "Done loading RDB, keys loaded: {kept}, keys expired: {expired}."
        );
    }
}

/// Collects keys in one batch per partition, and sends full batches to the cores.
struct Router<'p> {
    loader: &'p Loader<'p>,
    batches: Vec<Batch>,
    brought: Brought,
    /// Value of `key-load-delay`: microseconds to sleep after each key. With a negative value `-n` the reader sleeps 1 µs after
    /// every `n` keys.
    delay: i32,
    keys: u64,
    /// The version of the search indexes, from its auxiliary field.
    definitions: Option<schema::Version>,
    /// The indexes and dictionaries of the records so far.
    catalog: Catalog,
    /// The last catalog that the shards were sent.
    sent: Option<Arc<Catalog>>,
}

impl<'p> Router<'p> {
    fn new(loader: &'p Loader<'p>) -> Self {
        Router {
            loader,
            batches: (0..loader.storage.threads.cores)
                .map(|_| Batch::default())
                .collect(),
            brought: Brought::default(),
            delay: loader.settings.testing.key_load_delay,
            keys: 0,
            definitions: None,
            catalog: Catalog::default(),
            sent: None,
        }
    }

    fn run<R: std::io::Read>(
        mut self,
        mut reader: SnapshotReader<R>,
        mut long: LongValues<'_, '_>,
    ) -> Result<Brought, LoadFault> {
        let Input { file, peer } = self.loader.storage.loading.input();
        let mut names = NamesReader::new(self.loader.seed, self.loader.shape_bytes.clone());
        let mut dropped = std::collections::HashSet::new();
        loop {
            let (mut full, mut is_within_value) = (None, false);
            match reader.next_record()? {
                Record::Key(key) => {
                    is_within_value = matches!(key.portion, Portion::FirstNodes | Portion::Nodes);
                    self.keys += u64::from(!is_within_value);
                    if self.brought.author.of_stream() == Source::ValkeyJson
                        && let Some(warning) = stored_rounding(&key.key, key.layout, key.value)
                    {
                        tracing::warn!(file, peer, "{warning}");
                    }
                    let partition = self.loader.partitioning.of_key(&key.key);
                    let is_whole = key.portion == Portion::Whole;
                    let shared_names = (!is_within_value).then(|| names.of_next_key()).flatten();
                    if is_whole && LongValues::takes(&key) {
                        while let Some((partition, batch)) = long.make_room(&key) {
                            self.send(partition, batch)?;
                        }
                        long.begin(partition, &key);
                    } else {
                        let batch = &mut self.batches[partition.index()];
                        batch.push(&key);
                        if let Some(shared_names) = shared_names {
                            batch.share_names(shared_names);
                        }
                        full = (batch.is_full() || !is_whole).then_some(partition);
                    }
                }
                Record::Aux(name, chunk) if name == super::graphs::AUX_FIELD.as_bytes() => {
                    if !self.loader.storage.graphs.registry.offer_graph(chunk)
                        && dropped.insert("graphs".into())
                    {
                        tracing::info!(
                            file,
                            peer,
                            "The snapshot has graphs of another release, so their vectors are linked again"
                        );
                    }
                }
                Record::Aux(name, field) if name == shared_names::AUX_FIELD.as_bytes() => {
                    if names.take(&field).is_none() && dropped.insert("shared names".into()) {
                        tracing::warn!(
                            file,
                            peer,
                            "The snapshot's lists of shared field names are malformed. All hashes are loaded, but may take more memory"
                        );
                    }
                }
                Record::Aux(name, text) => self.aux(&name, &text, reader.version()),
                Record::Dropped(what, _) => {
                    if dropped.insert(what.clone()) {
                        tracing::warn!(
                            file,
                            peer,
                            "The snapshot contains {what}, which this server drops"
                        );
                    }
                }
                Record::Indexes(all) => self.send_indexes(&all)?,
                Record::Dictionaries(all) => self.catalog.restore_dictionaries(&all),
                Record::Function(source) => self.brought.functions.push(source),
                Record::End => {
                    // The dictionaries are still to be sent, and without indexes also the version.
                    self.send_catalog()?;
                    let has_definitions =
                        !self.brought.functions.is_empty() || self.catalog.all().next().is_some();
                    self.brought.has_data = self.keys > 0 || has_definitions;
                    self.brought.end = reader.offset();
                    self.brought.length = reader.parsed();
                    break;
                }
            }
            if let Some(partition) = full {
                self.send_own(partition)?;
                self.loader.storage.loading.note_progress(reader.offset());
            }
            if self.delay != 0 && !is_within_value {
                self.dawdle()?;
                self.loader.storage.loading.note_progress(reader.offset());
            }
        }
        while let Some((partition, batch)) = long.next() {
            self.send(partition, batch)?;
        }
        for partition in self.loader.partitioning.all() {
            self.send_own(partition)?;
        }
        self.loader.storage.loading.drain()?;
        Ok(self.brought)
    }

    fn send_indexes(&mut self, definitions: &[Definition]) -> Result<(), LoadFault> {
        let Input { file, peer } = self.loader.storage.loading.input();
        for definition in definitions {
            self.catalog
                .restore(definition)
                .map_err(|why| LoadFault::Indexes(why.0))?;
            if let Err(why) = definition.check_support() {
                tracing::warn!(
                    file,
                    peer,
                    "Some queries of the index \"{}\" will fail: {}",
                    UserData(definition.name.escape_ascii()),
                    why.0
                );
            }
        }
        self.send_catalog()
    }

    /// Sends all indexes and dictionaries that were read so far, unless the shards have them already.
    fn send_catalog(&mut self) -> Result<(), LoadFault> {
        if let Some(version) = self.definitions {
            self.catalog.set_version(version);
        }
        let is_news = match &self.sent {
            Some(sent) => !self.catalog.is_like(sent),
            None => self.definitions.is_some() || !self.catalog.is_like(&Catalog::default()),
        };
        if !is_news {
            return Ok(());
        }
        let catalog = Arc::new(self.catalog.clone());
        self.sent = Some(catalog.clone());
        self.loader
            .partitioning
            .all()
            .try_for_each(|it| self.send(it, Batch::of_indexes(it, catalog.clone())))
    }

    /// Sends the batch that was collected for a partition.
    fn send_own(&mut self, partition: Partition) -> Result<(), LoadFault> {
        let batch = std::mem::take(&mut self.batches[partition.index()]);
        self.send(partition, batch)
    }

    fn send(&self, partition: Partition, batch: Batch) -> Result<(), LoadFault> {
        if !batch.is_empty() {
            self.loader.storage.loading.send(partition, batch)?;
            self.loader
                .storage
                .threads
                .wake((self.loader.holder)(partition));
            self.loader.storage.threads.allocations.note_thread();
        }
        Ok(())
    }

    /// Sleeps according to `key-load-delay`. Before a sleep of more than 1 ms it sends all batches, so that the keys read so
    /// far become visible.
    fn dawdle(&mut self) -> Result<(), LoadFault> {
        let pause = match self.delay {
            delay @ 0.. => delay as u64,
            often => u64::from(self.keys.is_multiple_of(u64::from(often.unsigned_abs()))),
        };
        if pause > 1000 {
            for partition in self.loader.partitioning.all() {
                self.send_own(partition)?;
            }
        }
        runtime::thread::sleep(Duration::from_micros(pause));
        Ok(())
    }

    fn aux(&mut self, name: &[u8], text: &[u8], format: Version) {
        if name == schema::Version::AUX_FIELD.as_bytes() {
            self.definitions = schema::Version::parse(text);
        }
        let text = String::from_utf8_lossy(text);
        self.brought.position.take(name, &text);
        self.brought.author.take(name, &text, format);
        let Input { file, peer } = self.loader.storage.loading.input();
        match name {
            b"redis-ver" | b"valkey-ver" => {
                tracing::info!(file, peer, "Loading RDB produced by version {text}")
            }
            b"ctime" => {
                let now = unix_now().0 / 1000;
                let age = now.saturating_sub(text.parse().unwrap_or_default());
                tracing::info!(file, peer, "RDB age {} seconds", age.max(0));
            }
            b"used-mem" => {
                let bytes: f64 = text.parse().unwrap_or_default();
                tracing::info!(
                    file,
                    peer,
                    "RDB memory usage when created {:.2} Mb",
                    bytes / 1048576.0
                );
            }
            _ => {}
        }
    }
}
