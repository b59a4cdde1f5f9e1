//! A shard's search indexes, and the feed of changed keys that keeps them current. Each partition has
//! its own [`Store`] with a copy of the definitions, so it moves between cores like its keys.
//!
//! | Change of database 0 | Reported by |
//! |---|---|
//! | a command, expiry, eviction | `Shard::commit` |
//! | a script is undone, a key is loaded, a value that was moved out returns | `Shard::index_again` |
//! | FLUSHDB, SWAPDB, a full sync | `Indexes::replace` |

mod source;

use std::sync::Arc;
use std::time::Duration;

use search::schema::{Catalog, Serial};
use search::{Cursors, Fetch, Garbage, Slots, Store, Write};

use super::caller::{Caller, UserTicket};
use super::{DbIndex, Shard};
use crate::key::partition::Partition;
use crate::keyspace::cold::Extent;
use crate::keyspace::key::Key;
use crate::resp::args::Args;
use crate::time::Stamp;
use crate::value::Value;
pub(crate) use source::Disk;
pub use source::Figures;

/// Only this database has indexes, as in Redis.
pub(crate) const INDEXED: DbIndex = DbIndex(0);

/// Most denials that are logged in one tick. A script could cause any number.
const MAX_DENIALS: usize = 1024;

type Permits = dyn Fn(UserTicket, &Args<'_>, &[u8], bool) -> bool + Send + Sync;

/// What search needs from the server.
pub struct Host {
    /// The same table on all shards.
    pub cursors: Arc<Cursors>,
    /// A steady clock.
    pub clock: fn() -> Duration,
    /// Nanoseconds from 1970 to the start of logical time. Stamps of several nodes are thus comparable.
    pub epoch: u64,
    /// True if a user's command may read all keys with a prefix, or with true, also change them.
    pub permits: Box<Permits>,
}

impl Default for Host {
    fn default() -> Host {
        Host {
            cursors: Arc::default(),
            clock: Duration::default,
            epoch: 0,
            permits: Box::new(|_, _, _, _| false),
        }
    }
}

/// The stores of one data set, by partition.
#[derive(Default)]
struct Stores {
    /// Empty until there is a first index. Those of other shards' partitions stay empty.
    all: Vec<Store>,
    /// True if a store has an index.
    is_active: bool,
    /// Cold values that an index has to read. A write of the key removes its entry. Comparing
    /// extents is not enough, as the new value may reuse the extent of the old value.
    awaited: Vec<(Serial, Vec<u8>, Extent, Fetch)>,
}

/// The indexes of a shard.
#[derive(Default)]
pub struct Indexes {
    /// The server's part.
    pub host: Host,
    /// In a cluster, the slots of this node.
    pub slots: Option<Arc<Slots>>,
    served: Stores,
    /// Those of data that is being loaded, see [`Shard::on_stage`].
    staged: Stores,
    /// Memory of both.
    bytes: usize,
    /// False only if no store has background work.
    has_work: bool,
    garbage: Garbage,
    /// Callers that may not use an index, each with the pattern of the keys that it lacks. The server takes them for ACL LOG.
    pub denials: Vec<(Caller, Vec<u8>)>,
    /// The position of the running command in the order among cores.
    pub(crate) position: Stamp,
    last_stamp: u64,
}

impl Stores {
    fn at(&mut self, partition: Partition) -> &mut Store {
        self.all
            .resize_with(self.all.len().max(partition.index() + 1), Store::default);
        &mut self.all[partition.index()]
    }
}

impl Indexes {
    /// Memory in bytes.
    #[inline]
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// True if [`Shard::index_some`] may have something to do.
    #[inline]
    pub fn has_work(&self) -> bool {
        self.has_work
    }

    /// True if other nodes of a cluster have further documents.
    pub fn are_on_several_nodes(&self) -> bool {
        self.slots
            .as_ref()
            .is_some_and(|it| it.served.len() < it.in_cluster)
    }

    /// The stores of the served data.
    pub fn stores(&self) -> &[Store] {
        &self.served.all
    }

    pub(crate) fn note_denial(&mut self, caller: Caller, prefix: &[u8]) {
        if self.denials.len() < MAX_DENIALS {
            self.denials.push((caller, [prefix, b"*"].concat()));
        }
        self.has_work = true;
    }

    fn stamp(&mut self) -> u64 {
        self.last_stamp = self
            .position
            .0
            .wrapping_add(self.host.epoch)
            .max(self.last_stamp + 1);
        self.last_stamp
    }

    fn change<T>(&mut self, partition: Partition, change: impl FnOnce(&mut Store) -> T) -> T {
        let store = self.served.at(partition);
        self.bytes -= store.bytes();
        let result = change(store);
        self.bytes += store.bytes();
        self.has_work |= store.has_work();
        result
    }

    /// Computes the sums again after stores or definitions have changed.
    fn recount(&mut self) {
        self.bytes = self
            .served
            .all
            .iter()
            .chain(&self.staged.all)
            .map(Store::bytes)
            .sum();
        for stores in [&mut self.served, &mut self.staged] {
            stores.is_active = stores.all.iter().any(|it| !it.catalog().is_empty());
        }
        self.has_work |= self.served.is_active;
    }

    /// Drops all indexes with their definitions. With `by_stage`, those of the loaded data follow.
    pub(super) fn replace(&mut self, by_stage: bool) {
        let mut new = if by_stage {
            std::mem::take(&mut self.staged.all)
        } else {
            self.served.all.iter().map(Store::flushed).collect()
        };
        self.served.awaited.clear();
        new.resize_with(new.len().max(self.served.all.len()), Store::default);
        for (store, partition) in new.into_iter().zip(0..) {
            self.served
                .at(Partition(partition))
                .replace(store, &mut self.garbage);
        }
        self.recount();
    }

    pub(super) fn swap_stage(&mut self) {
        std::mem::swap(&mut self.served, &mut self.staged);
    }

    pub(super) fn clear_stage(&mut self) {
        self.staged
            .all
            .drain(..)
            .for_each(|mut it| it.replace(Store::default(), &mut self.garbage));
        self.recount();
    }

    pub(super) fn move_partition(&mut self, partition: Partition, other: &mut Indexes) {
        for (own, others) in [
            (&mut self.served, &mut other.served),
            (&mut self.staged, &mut other.staged),
        ] {
            if let Some(store) = own.all.get_mut(partition.index()) {
                *others.at(partition) = std::mem::take(store);
            }
            let awaited = own
                .awaited
                .extract_if(.., |(_, _, extent, _)| extent.partition == partition);
            others.awaited.extend(awaited);
        }
        other.last_stamp = other.last_stamp.max(self.last_stamp);
        self.recount();
        other.recount();
    }

    pub(super) fn free_some(&mut self, entries: usize) -> bool {
        self.garbage.free_some(entries)
    }
}

impl Shard {
    fn partitions(&self) -> Vec<Partition> {
        self.owned_slots
            .placement()
            .partitions_of(self.owned_slots.me())
            .collect()
    }

    pub(crate) fn first_partition(&self) -> Option<Partition> {
        self.owned_slots
            .placement()
            .partitions_of(self.owned_slots.me())
            .next()
    }

    fn partition_of(&self, key: Key<'_>) -> Partition {
        self.owned_slots
            .placement()
            .partitioning()
            .of_slot(key.slot())
    }

    /// The definitions of all indexes. A shard without partitions has none.
    pub fn catalog(&self) -> Arc<Catalog> {
        let store = self
            .first_partition()
            .and_then(|it| self.indexes.stores().get(it.index()));
        store.map_or_else(Arc::default, |it| it.catalog().clone())
    }

    /// Puts a changed [catalog](Shard::catalog) into force. All shards must do so at one position.
    pub(crate) fn adopt_catalog(&mut self, catalog: Catalog) {
        let catalog = Arc::new(catalog);
        for partition in &self.partitions() {
            let has_keys = self.database(INDEXED).partition_len(*partition) > 0;
            self.indexes.served.at(*partition).adopt(
                catalog.clone(),
                has_keys,
                &mut self.indexes.garbage,
            );
        }
        self.indexes.recount();
    }

    /// Adds the indexes of a snapshot to a partition.
    ///
    /// # Errors
    /// There are too many now.
    pub fn load_indexes(
        &mut self,
        partition: Partition,
        loaded: &Arc<Catalog>,
    ) -> Result<(), search::Error> {
        let has_keys = self.database(INDEXED).partition_len(partition) > 0;
        let (store, mut catalog) = (self.indexes.served.at(partition), loaded.clone());
        if !store.catalog().is_empty() {
            catalog = store.catalog().clone();
            loaded
                .all()
                .try_for_each(|it| Arc::make_mut(&mut catalog).restore(&it.definition))?;
        }
        store.adopt(catalog, has_keys, &mut self.indexes.garbage);
        self.indexes.recount();
        Ok(())
    }

    /// Builds all indexes anew, as the database has other keys now.
    pub(super) fn rebuild_indexes(&mut self) {
        if self.indexes.served.is_active {
            let old = self.catalog();
            let mut catalog = old.flushed();
            old.all().for_each(|it| {
                catalog
                    .restore(&it.definition)
                    .expect("they were in a catalog before")
            });
            catalog.set_version(old.version());
            self.indexes.replace(false);
            self.adopt_catalog(catalog);
        }
    }

    /// Notes that an index is used now, by this number of queries.
    pub(crate) fn note_index_use(&mut self, serial: Serial, queries: u64) {
        if let Some(partition) = self.first_partition() {
            let stamp = self.indexes.stamp();
            self.indexes
                .served
                .at(partition)
                .note_use(serial, queries, stamp);
        }
    }

    /// Reports a write.
    #[inline]
    pub(super) fn index_write(&mut self, db: DbIndex, key: Key<'_>) {
        if self.indexes.served.is_active {
            self.index_key(db, key, true);
        }
    }

    /// Reports a key that has its value by other means than a write.
    #[inline]
    pub(super) fn index_again(&mut self, db: DbIndex, key: Key<'_>) {
        if self.indexes.served.is_active {
            self.index_key(db, key, false);
        }
    }

    #[inline(never)]
    fn index_key(&mut self, db: DbIndex, key: Key<'_>, is_write: bool) {
        let partition = self.partition_of(key);
        if db != INDEXED
            || self
                .indexes
                .served
                .at(partition)
                .catalog()
                .of_key(key.bytes())
                .next()
                .is_none()
        {
            return;
        }
        // Only undoing its deletion makes a cold value new. A failure is logged.
        let read = if is_write {
            None
        } else {
            self.read_blocking(db, key).unwrap_or_default()
        };
        let entry = self.databases[0].get(key);
        let value = entry
            .and_then(|it| it.hot_value())
            .or(read.as_ref().map(Value::as_ref));
        let stamp = if is_write { self.indexes.stamp() } else { 0 };
        let write = Write {
            key: key.bytes(),
            value,
            expiry: entry.and_then(|it| it.expiry()),
            stamp,
            now: self.command_time,
        };
        let keeps_value = is_write && entry.is_some_and(|entry| !entry.is_hot());
        self.indexes
            .served
            .awaited
            .retain(|(_, name, ..)| keeps_value || name != write.key);
        self.indexes.change(partition, |store| match keeps_value {
            true => store.set_expiry(write.key, write.expiry),
            false => self.heavy_work += store.set(&write, None),
        });
    }
}
