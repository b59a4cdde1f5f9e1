//! A shard's side of the search indexes, which all shards share: it reports its changed keys to them. Each partition has
//! its own [`Feed`], which moves between cores like its keys.
//!
//! | Change of database 0 | Reported by |
//! |---|---|
//! | a command, expiry, eviction | `Shard::commit` |
//! | a script is undone, a key is loaded, a value that was moved out returns | `Shard::index_key` |
//! | FLUSHDB, SWAPDB, a full sync | `Indexes::flush`, `Indexes::take_stage` |

mod observers;
mod source;

use std::sync::Arc;

use search::schema::{Catalog, Serial};
use search::{Access, Cursors, Edition, Feed, Fetch, Patience, Registry, Write};

use super::{DbIndex, Shard};
use crate::budget::Budget;
use crate::effect::log_form::EntryPosition;
use crate::effect::log_position::LogPosition;
use crate::key::partition::Partition;
use crate::key::placement::ShardId;
use crate::keyspace::cold::Extent;
use crate::keyspace::key::Key;
use crate::ordered::OrderedMap;
use crate::time::Stamp;
use crate::value::collection::Collection;
use crate::value::{Value, ValueRef};
pub use observers::Observer;
pub use source::Disk;

/// Only this database has indexes, as in Redis.
pub const INDEXED: DbIndex = DbIndex(0);

/// The state of search that all shards share: cursors, the epoch of stamps, and the other shards' progress. The server sets it.
pub struct Common {
    /// The same table on all shards.
    pub cursors: Arc<Cursors>,
    /// Nanoseconds from 1970 to the start of logical time. Stamps of several nodes are thus comparable.
    pub epoch: u64,
    /// The latest horizon that the first so many shards have passed, without the one that asks.
    pub passed_by_others: Box<dyn Fn(u16, ShardId) -> Stamp + Send + Sync>,
}

impl Default for Common {
    fn default() -> Common {
        Common {
            cursors: Arc::default(),
            epoch: 0,
            passed_by_others: Box::new(|_, _| Stamp(u64::MAX)),
        }
    }
}

/// A cold value that an index has to read. A write of the key removes it. Comparing
/// extents is not enough, as the new value may reuse the extent of the old value.
struct Awaited {
    serial: Serial,
    key: Vec<u8>,
    extent: Extent,
    fetch: Fetch,
}

/// The feeds of one data set.
#[derive(Default)]
struct Feeds {
    /// Those of this shard's partitions. Empty until there is a first definition.
    by_partition: OrderedMap<Partition, Feed>,
    /// True if a feed has an index.
    is_active: bool,
    awaited: Vec<Awaited>,
}

/// The reason why a key is reported.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Cause {
    Write,
    /// It was loaded from a snapshot.
    Load,
    /// It has its former value again. Queries must not see the state in between.
    Undo,
}

/// The indexes as a shard sees them.
#[derive(Default)]
pub struct Indexes {
    /// The server's part.
    pub common: Common,
    /// The same on all shards.
    pub registry: Arc<Registry>,
    served: Feeds,
    /// Those of data that is being loaded, see [`Shard::on_stage`].
    staged: Feeds,
    /// True once this shard has had a time series with labels or rules.
    has_series: bool,
    /// Running queries of time series. They are told of changed keys only while `reports_keys` is set.
    observers: Vec<std::sync::Weak<dyn Observer>>,
    /// True with such series or with an index. Other writes check only this.
    reports_keys: bool,
    /// True while the two have changed places.
    is_on_stage: bool,
    /// Memory of both.
    bytes: usize,
    /// False only if this shard has no scan, and the registry had no work when it last looked.
    has_work: bool,
    /// For each index whose documents are being deleted, the cursor of the next batch.
    pub deletions: OrderedMap<Serial, u32>,
    /// True if a query has taken a step on this core since the journal last looked.
    pub were_read: bool,
    /// The logical time of the tick.
    pub tick: Stamp,
    /// The horizon of the last write that an index has got.
    pub(crate) last_write: Stamp,
    last_stamp: u64,
}

impl Indexes {
    /// Memory of this shard's feeds in bytes.
    #[inline]
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// True if this shard has partitions, and there is an index.
    #[inline]
    pub fn is_active(&self) -> bool {
        self.served.is_active
    }

    /// Lets this shard join the background work that other shards have caused.
    pub fn look_for_work(&mut self) {
        self.has_work |= self.registry.has_work();
    }

    /// Begins to free the garbage of indexes and queries, if there is any, and leaves the rest to background work.
    pub fn look_for_garbage(&mut self) {
        self.has_work |= self.registry.free_some(1);
    }

    /// True if [`Shard::index_some`] may have something to do.
    #[inline]
    pub fn has_work(&self) -> bool {
        self.has_work
    }

    /// About the stamp that a write would get now.
    pub fn next_stamp(&self) -> u64 {
        self.stamp_at(self.tick.0)
    }

    fn stamp_at(&self, nanos: u64) -> u64 {
        nanos
            .wrapping_add(self.common.epoch)
            .max(self.last_stamp + 1)
    }

    fn change<T>(&mut self, partition: Partition, change: impl FnOnce(&mut Feed) -> T) -> T {
        let feed = self.served.by_partition.entry(partition).or_default();
        self.bytes -= feed.bytes();
        let result = change(feed);
        self.bytes += feed.bytes();
        result
    }

    /// Computes the sums again after feeds or definitions have changed.
    fn recount(&mut self) {
        self.bytes = 0;
        for feeds in [&mut self.served, &mut self.staged] {
            self.bytes += feeds.by_partition.values().map(Feed::bytes).sum::<usize>();
            feeds.is_active = feeds
                .by_partition
                .values()
                .any(|feed| !feed.edition().catalog().is_empty());
            self.has_work |= !feeds.by_partition.is_empty();
        }
        if let Some(first) = self
            .served
            .by_partition
            .get(&Partition(0))
            .filter(|_| !self.is_on_stage)
        {
            self.registry.set_current(first.edition().clone());
        }
        self.deletions.clear();
        self.reports_keys = self.has_series || self.served.is_active;
    }

    /// From now on any write may concern the index of time series.
    pub(super) fn report_all_keys(&mut self) {
        self.has_series = true;
        self.reports_keys = true;
    }

    /// Drops all indexes with their definitions.
    pub(super) fn flush(&mut self) {
        self.served.awaited.clear();
        for feed in self.served.by_partition.values_mut() {
            std::mem::replace(feed, feed.flushed()).discard(&self.registry);
        }
        self.recount();
    }

    /// Replaces all indexes by those of the loaded data.
    pub(super) fn take_stage(&mut self) {
        self.announce_replacement(None);
        std::mem::swap(&mut self.served, &mut self.staged);
        // The registry has to hear of data without definitions, too.
        for partition in self.staged.by_partition.keys() {
            self.served.by_partition.entry(*partition).or_default();
        }
        self.clear_stage();
    }

    pub(super) fn swap_stage(&mut self) {
        std::mem::swap(&mut self.served, &mut self.staged);
        self.is_on_stage = !self.is_on_stage;
        self.reports_keys = self.has_series || self.served.is_active;
    }

    pub(super) fn clear_stage(&mut self) {
        for feed in std::mem::take(&mut self.staged).by_partition.into_values() {
            feed.discard(&self.registry);
            self.has_work = true;
        }
        self.recount();
    }

    pub(super) fn move_partition(&mut self, partition: Partition, other: &mut Indexes) {
        for (own, others) in [
            (&mut self.served, &mut other.served),
            (&mut self.staged, &mut other.staged),
        ] {
            if let Some(feed) = own.by_partition.remove(&partition) {
                others.by_partition.insert(partition, feed);
            }
            others.awaited.extend(
                own.awaited
                    .extract_if(.., |awaited| awaited.extent.partition == partition),
            );
        }
        for observer in &self.observers {
            other.add_observer(observer.clone());
        }
        other.has_series |= self.has_series;
        other.last_stamp = other.last_stamp.max(self.last_stamp);
        self.recount();
        other.recount();
    }
}

impl Shard {
    fn partitions(&self) -> Vec<Partition> {
        self.owned_slots
            .placement()
            .partitions_of(self.owned_slots.me())
            .collect()
    }

    /// The latest time up to which all shards have finished their commands. `own` is that time for this shard alone.
    pub fn settled(&self, own: Stamp) -> u64 {
        let placement = self.owned_slots.placement();
        let me = self.owned_slots.me();
        let others = || (self.indexes.common.passed_by_others)(placement.shards(), me);
        if !placement.is_holder(me) {
            others().0
        } else if placement.shards() == 1 {
            own.0
        } else {
            own.min(others()).0
        }
    }

    /// Applies updates to the indexes until the budget is spent, or the others are not [settled](Shard::settled).
    pub fn update_indexes(&self, finished_until: Stamp, budget: &mut Budget) {
        let access = Access {
            settled: &|| self.settled(finished_until),
            patience: Patience::Brief,
        };
        self.indexes.registry.apply_some(access, budget);
    }

    /// None if it holds no keys.
    pub fn first_partition(&self) -> Option<Partition> {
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

    /// All indexes. A shard without partitions takes no part in their changes, and may see these a little early or late.
    pub fn edition(&self) -> Arc<Edition> {
        match self.indexes.served.by_partition.first_key_value() {
            Some((_, feed)) => feed.edition().clone(),
            None if self.first_partition().is_some() => Arc::default(),
            None => self.indexes.registry.current(),
        }
    }

    /// The definitions of its [edition](Shard::edition).
    pub fn catalog(&self) -> Arc<Catalog> {
        self.edition().catalog().clone()
    }

    /// Puts a changed [catalog](Shard::catalog) into force. All shards must do so at one position.
    pub fn adopt_catalog(&mut self, catalog: Catalog) {
        for partition in self.partitions() {
            self.adopt_in(partition, &catalog, None);
        }
        // The writes of this very tick need their positions already.
        self.log.has_subscribers = true;
        self.indexes.recount();
    }

    fn adopt_in(&mut self, partition: Partition, catalog: &Catalog, loaded: Option<&Arc<Catalog>>) {
        let has_keys = self.database(INDEXED).partition_len(partition) > 0;
        let partitions = self.owned_slots.placement().partitioning().count();
        let Indexes {
            served, registry, ..
        } = &mut self.indexes;
        let feed = served.by_partition.entry(partition).or_default();
        let edition = registry.next_edition(partition, partitions, feed.edition(), catalog, loaded);
        feed.adopt(partition, edition, has_keys);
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
        let catalog = self.indexes.change(partition, |feed| {
            feed.edition().catalog().with_loaded(loaded)
        })?;
        self.adopt_in(partition, &catalog, Some(loaded));
        self.indexes.recount();
        Ok(())
    }

    /// Builds all indexes anew, as the database has other keys now.
    pub(super) fn rebuild_indexes(&mut self) {
        if self.indexes.served.is_active {
            let catalog = self.catalog().rebuilt();
            self.indexes.flush();
            self.adopt_catalog(catalog);
        }
    }

    /// Notes that an index is used now, by this number of queries.
    pub fn note_index_use(&mut self, serial: Serial, queries: u64) {
        if let Some(shared) = self.edition().shared(serial) {
            self.indexes.last_stamp = self.indexes.next_stamp();
            shared.note_use(queries, self.indexes.last_stamp);
        }
    }

    /// Lets running queries keep the value of a key. To be called before the key changes in any way.
    #[inline(always)]
    pub(super) fn keep_for_queries(&mut self, db: DbIndex, key: Key<'_>) {
        if self.indexes.reports_keys {
            self.keep_reported_key(db, key);
        }
    }

    #[inline(never)]
    fn keep_reported_key(&mut self, db: DbIndex, key: Key<'_>) {
        if db == INDEXED && self.indexes.registry.has_keepers() {
            self.keep_document(key);
        }
        if !self.indexes.observers.is_empty() && !self.indexes.is_on_stage {
            self.announce_change(db, key);
        }
    }

    fn keep_document(&mut self, key: Key<'_>) {
        let feed = self
            .indexes
            .served
            .by_partition
            .get(&self.partition_of(key));
        let (Some(feed), Some(entry)) = (feed, self.database(INDEXED).get(key)) else {
            return;
        };
        // An empty hash is in the middle of its deletion, and no longer has the value of its version.
        if matches!(entry.hot_value(), Some(ValueRef::Hash(hash)) if hash.is_empty()) {
            return;
        }
        let all_keepers = feed.keepers(key.bytes(), key.hash());
        if all_keepers.is_empty() {
            return;
        }
        if let Some(cold) = entry.cold() {
            let bytes = self.bytes_on_disk(cold.extent);
            for keepers in all_keepers {
                keepers.keep_fetched(bytes, || self.fetch_copy(INDEXED, key, false));
            }
            return;
        }
        let expanded = entry.is_compressed().then(|| entry.copy_value());
        let value = expanded
            .as_ref()
            .map_or_else(|| entry.value(), Value::as_ref);
        let bytes = expanded
            .as_ref()
            .map_or_else(|| entry.allocated(), |_| value.collection_bytes());
        all_keepers
            .into_iter()
            .for_each(|keepers| keepers.keep(value, bytes));
        self.heavy_work += bytes;
    }

    /// Reports the state of a key.
    #[inline]
    pub(super) fn index_key(&mut self, db: DbIndex, key: Key<'_>, cause: Cause) {
        if self.indexes.reports_keys {
            self.report_key(db, key, cause);
        }
    }

    #[inline(never)]
    fn report_key(&mut self, db: DbIndex, key: Key<'_>, cause: Cause) {
        if self.indexes.has_series {
            self.report_to_series(db, key, cause);
        }
        if self.indexes.served.is_active && db == INDEXED {
            self.report_to_indexes(key, cause);
        }
    }

    fn report_to_indexes(&mut self, key: Key<'_>, cause: Cause) {
        let partition = self.partition_of(key);
        let feed = self.indexes.served.by_partition.get(&partition);
        if feed.is_none_or(|feed| {
            feed.edition()
                .catalog()
                .of_key(key.bytes())
                .next()
                .is_none()
        }) {
            return;
        }
        // Only undoing its deletion makes a cold value new. A failure is logged.
        let read = match cause {
            Cause::Write => None,
            Cause::Load | Cause::Undo => self.read_blocking(INDEXED, key).unwrap_or_default(),
        };
        let indexes = &mut self.indexes;
        let position = match self.log.position {
            EntryPosition::Unit(unit, _)
            | EntryPosition::Within(unit, _)
            | EntryPosition::Behind(unit, _)
                if cause == Cause::Write =>
            {
                unit
            }
            _ => LogPosition::of_local(indexes.tick, self.owned_slots.me(), 0),
        };
        let horizon = if cause == Cause::Undo {
            Stamp(0)
        } else {
            position.horizon()
        };
        let entry = self.databases[0].get(key);
        let write = Write {
            key: key.bytes(),
            key_hash: key.hash(),
            value: entry
                .and_then(|entry| entry.hot_value())
                .or(read.as_ref().map(Value::as_ref)),
            expiry: entry.and_then(|entry| entry.expiry()),
            stamp: if cause == Cause::Write {
                indexes.stamp_at(position.nanos())
            } else {
                0
            },
            position: horizon.0,
            now: self.command_time,
        };
        indexes.last_stamp = indexes.last_stamp.max(write.stamp);
        let work = if cause == Cause::Write && entry.is_some_and(|entry| !entry.is_hot()) {
            indexes.change(partition, |feed| feed.set_expiry(&write))
        } else {
            indexes
                .served
                .awaited
                .retain(|awaited| awaited.key != write.key);
            indexes.change(partition, |feed| feed.set(&write, None))
        };
        if work > 0 {
            indexes.has_work = true;
            indexes.last_write = indexes.last_write.max(horizon);
            self.heavy_work += work;
            if self.has_memory_limit() {
                self.read_ledger();
            }
        }
    }
}
