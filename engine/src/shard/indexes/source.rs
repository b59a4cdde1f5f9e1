//! The reads of indexes: the tasks of queries, and the scans with which a new index finds the keys that
//! exist already. Cold values are read without returning to memory.

use std::sync::Arc;

use crate::budget::Budget;
use search::schema::{Index, Serial};
use search::{Content, Fetch, Readiness, ShardWork, SharedIndex, Source, Write};

use super::{Awaited, INDEXED};
use crate::key::partition::Partition;
use crate::key::slot::Slot;
use crate::keyspace::key::Key;
use crate::shard::Shard;
use crate::shard::eviction::Room;
use crate::time::UnixMillis;
use crate::value::Value;

/// A scan pauses while this many cold values are under way.
const MAX_AWAITED: usize = 64;
/// The work of passing a key.
const PASS: usize = 100;
/// The work of beginning a read from the disk.
const FETCH: usize = 4000;

/// The cursor of a scan that has passed all keys, and waits for cold values.
const PASSED_ALL: u64 = u64::MAX;

/// The way to read cold values.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Disk {
    /// The step ends, and a later one finds the value.
    Later,
    /// The whole shard waits, as it has to in a transaction.
    Blocks,
}

struct Reads<'a> {
    shard: &'a mut Shard,
    now: UnixMillis,
    disk: Disk,
    /// True if the documents are read to be deleted, which has to work when memory is full.
    frees_memory: bool,
}

impl Source for Reads<'_> {
    fn shared(&self, serial: Serial) -> Option<&Arc<SharedIndex>> {
        let (_, feed) = self.shard.indexes.served.by_partition.first_key_value()?;
        feed.edition().shared(serial)
    }

    fn scan(&mut self, partition: Partition, serial: Serial, budget: &mut Budget) -> Readiness {
        self.take_awaited(budget);
        loop {
            let feeds = &self.shard.indexes.served;
            // A load may not have brought the definitions to all partitions yet.
            let Some(feed) = feeds.by_partition.get(&partition) else {
                return Readiness::Waiting;
            };
            let Some(&cursor) = feed.scans().get(&serial) else {
                return Readiness::Ready;
            };
            let is_own = |awaited: &Awaited| {
                awaited.serial == serial && awaited.extent.partition == partition
            };
            let readiness = if cursor == PASSED_ALL && !feeds.awaited.iter().any(is_own) {
                self.shard
                    .indexes
                    .change(partition, |feed| feed.note_scan(partition, serial, None));
                return Readiness::Ready;
            } else if cursor != PASSED_ALL
                && !self.frees_memory
                && self.shard.lacks_room_for_scans()
            {
                match self.shard.tier_makes_room() && self.disk == Disk::Later {
                    true => Readiness::Waiting,
                    false => Readiness::Starved,
                }
            } else if budget.is_spent()
                || !self.frees_memory
                    && feed
                        .edition()
                        .shared(serial)
                        .is_some_and(|shared| shared.holds_scans())
            {
                Readiness::Behind
            } else if cursor == PASSED_ALL || feeds.awaited.len() >= MAX_AWAITED {
                Readiness::Waiting
            } else {
                self.read_keys(partition, serial, cursor, budget);
                continue;
            };
            feed.note_share(
                partition,
                serial,
                self.shard.share_before(partition, cursor) as f32,
            );
            return readiness;
        }
    }

    fn refresh(
        &mut self,
        key: &[u8],
        serial: Serial,
        now: UnixMillis,
        budget: &mut Budget,
    ) -> Readiness {
        let is_awaited = |reads: &Self| {
            reads
                .shard
                .indexes
                .served
                .awaited
                .iter()
                .any(|awaited| awaited.serial == serial && awaited.key == key)
        };
        self.now = self.now.max(now);
        if is_awaited(self) {
            self.take_awaited(budget);
        } else {
            self.index(serial, key.into(), None, budget);
        }
        if is_awaited(self) {
            Readiness::Waiting
        } else {
            Readiness::Ready
        }
    }

    fn version(&self, key: &[u8], serial: Serial) -> search::KeyVersion {
        let key = Key::new(key, self.shard.seed);
        let version_in = |feed: &search::Feed| feed.version(serial, key.bytes(), key.hash());
        let feed = self
            .shard
            .indexes
            .served
            .by_partition
            .get(&self.shard.partition_of(key));
        feed.map_or_else(|| version_in(&search::Feed::default()), version_in)
    }

    fn content(&self, key: &[u8], now: UnixMillis) -> Content<'_> {
        let entry = self
            .shard
            .database(INDEXED)
            .get(Key::new(key, self.shard.seed));
        match entry.filter(|entry| entry.expiry().is_none_or(|expiry| expiry > now)) {
            Some(entry) => entry.hot_value().map_or(Content::Cold, Content::Hot),
            None => Content::Gone,
        }
    }

    fn fetch(&mut self, key: &[u8]) -> Fetch {
        self.shard.fetch_copy(
            INDEXED,
            Key::new(key, self.shard.seed),
            self.disk == Disk::Blocks,
        )
    }

    fn now(&self) -> UnixMillis {
        self.now
    }
}

impl Reads<'_> {
    /// Reads a few keys from `cursor` on.
    fn read_keys(
        &mut self,
        partition: Partition,
        serial: Serial,
        cursor: u64,
        budget: &mut Budget,
    ) {
        let database = self.shard.database(INDEXED);
        let index = self.shard.indexes.served.by_partition[&partition]
            .edition()
            .catalog()
            .get(serial);
        let run = database
            .partitioning()
            .runs(partition, (cursor >> 48) as u16)
            .next();
        let mut keys = Vec::new();
        let next = run.map_or(0, |run| {
            database.scan_many(
                cursor.max(u64::from(run.start) << 48),
                run.end,
                1,
                &mut |entry| {
                    budget.spend(PASS);
                    if index.is_some_and(|index| {
                        index.definition.covers(entry.key(), entry.value_type())
                    }) {
                        keys.push(entry.key().to_vec());
                    }
                },
            )
        });
        budget.spend(PASS);
        keys.into_iter()
            .for_each(|key| self.index(serial, key, None, budget));
        let next = if next == 0 { PASSED_ALL } else { next };
        self.shard.indexes.change(partition, |feed| {
            feed.note_scan(partition, serial, Some(next))
        });
    }

    /// Shows a key to one index. If it is cold and has not been `read`, that begins.
    fn index(
        &mut self,
        serial: Serial,
        name: Vec<u8>,
        read: Option<Result<Value, search::Error>>,
        budget: &mut Budget,
    ) {
        self.shard.indexes.has_work = true;
        let key = Key::new(&name, self.shard.seed);
        let (partition, entry) = (
            self.shard.partition_of(key),
            self.shard.databases[0].get(key),
        );
        if let (Some(cold), None) = (entry.and_then(|it| it.cold()), &read) {
            budget.spend(FETCH);
            let fetch = self.fetch(&name);
            return match fetch.take() {
                None => self.shard.indexes.served.awaited.push(Awaited {
                    serial,
                    key: name,
                    extent: cold.extent,
                    fetch,
                }),
                read => self.index(serial, name, read, budget),
            };
        }
        let read = entry
            .filter(|entry| entry.is_compressed())
            .map(|entry| Ok(entry.copy_value()))
            .or(read);
        let value = match &read {
            Some(Ok(value)) => Some(value.as_ref()),
            _ => entry.and_then(|it| it.hot_value()),
        };
        let write = Write {
            key: &name,
            value,
            expiry: entry.and_then(|it| it.expiry()),
            key_hash: key.hash(),
            stamp: 0,
            position: self.shard.indexes.tick.0,
            now: self.now,
        };

        self.shard.indexes.change(partition, |feed| match &read {
            Some(Err(error)) => feed.note_failure(serial, &write, error.clone()),
            _ => budget.spend(feed.set(&write, Some(serial))),
        });
    }

    fn take_awaited(&mut self, budget: &mut Budget) {
        for awaited in std::mem::take(&mut self.shard.indexes.served.awaited) {
            let read = if budget.is_spent() {
                None
            } else {
                awaited.fetch.take()
            };
            if read.is_some() || self.disk == Disk::Blocks {
                // The value may have moved since, in the file or into memory.
                let key = Key::new(&awaited.key, self.shard.seed);
                let is_current = self
                    .shard
                    .database(INDEXED)
                    .cold_at(key, awaited.extent)
                    .is_some();
                self.index(
                    awaited.serial,
                    awaited.key,
                    read.filter(|_| is_current),
                    budget,
                );
            } else {
                self.shard.indexes.served.awaited.push(awaited);
            }
        }
    }
}

impl Shard {
    /// True if new indexes have to wait for memory. They may exceed the limit a little, as the last write did. An
    /// index that has filled the memory could otherwise not be built again after a restart.
    pub fn lacks_room_for_scans(&self) -> bool {
        self.room() == Room::Exhausted
            && self.settled_memory() - self.limits.max_memory > self.limits.max_memory / 16
    }

    /// The share of a partition's slots that a scan has passed.
    fn share_before(&self, partition: Partition, cursor: u64) -> f64 {
        let partitioning = self.owned_slots.placement().partitioning();
        let slots_from = |first: u16| {
            partitioning
                .runs(partition, first)
                .map(|it| f64::from(it.end - it.start.max(first)))
                .sum::<f64>()
        };
        match cursor {
            PASSED_ALL => 0.999,
            _ => 1.0 - slots_from((cursor >> 48) as u16) / slots_from(0),
        }
    }

    /// About the number of keys that scans have yet to read.
    pub fn unscanned_keys(&self) -> u64 {
        let feeds = self.indexes.served.by_partition.iter();
        let counts = feeds.map(|(partition, feed)| {
            let left: f64 = feed
                .scans()
                .values()
                .map(|cursor| 1.0 - self.share_before(*partition, *cursor))
                .sum();
            (left * self.database(INDEXED).partition_len(*partition) as f64).ceil() as u64
        });
        counts.sum()
    }

    /// Runs the step of a query's task.
    pub fn read_for_query(
        &mut self,
        task: &mut ShardWork,
        now: UnixMillis,
        disk: Disk,
        budget: &mut Budget,
    ) {
        self.read_ledger_for_scans();
        task.step(
            &mut Reads {
                shard: self,
                now,
                disk,
                frees_memory: false,
            },
            budget,
        );
    }

    /// The indexes grow outside this shard, also within a tick.
    fn read_ledger_for_scans(&mut self) {
        if self.has_memory_limit() {
            self.read_ledger();
        }
    }

    /// Lets an index whose documents are to be deleted read the keys that it lacks. Returns true if it has all of this shard's.
    pub fn complete_index(
        &mut self,
        serial: Serial,
        now: UnixMillis,
        disk: Disk,
        budget: &mut Budget,
    ) -> bool {
        let partitions = self.partitions();
        let mut reads = Reads {
            shard: self,
            now,
            disk,
            frees_memory: true,
        };
        partitions
            .iter()
            .all(|partition| reads.scan(*partition, serial, budget) == Readiness::Ready)
    }

    /// The next `count` or fewer documents of this shard that go with an index. None once it has passed them all.
    pub fn documents_to_delete(
        &mut self,
        index: &Index,
        count: usize,
        now: UnixMillis,
    ) -> Option<Vec<Vec<u8>>> {
        let cursor = self
            .indexes
            .deletions
            .get(&index.serial)
            .copied()
            .unwrap_or(0);
        let mut feeds = self.indexes.served.by_partition.values();
        let feed = feeds
            .find(|feed| feed.may_have_documents(index.serial))
            .filter(|_| cursor < u32::MAX)?;
        let owned = &self.owned_slots;
        let is_own = |slot: Slot| {
            owned.placement().of_slot(slot) == owned.me()
                && self.hidden.slots.binary_search(&slot).is_err()
        };
        let found = feed
            .edition()
            .shared(index.serial)?
            .keys_to_delete(index, cursor, count, now, &is_own);
        self.indexes
            .deletions
            .insert(index.serial, found.next.unwrap_or(u32::MAX));
        Some(found.keys)
    }

    /// Takes a step of the background work besides updates: scans first, and then the links of vectors.
    pub fn index_some(&mut self, now: UnixMillis, budget: &mut Budget) {
        self.read_ledger_for_scans();
        let feeds = self.indexes.served.by_partition.iter();
        let busy = Vec::from_iter(
            feeds
                .filter(|(_, feed)| feed.has_work())
                .map(|(partition, _)| *partition),
        );
        let mut reads = Reads {
            shard: self,
            now,
            disk: Disk::Later,
            frees_memory: false,
        };
        reads.take_awaited(budget);
        for &partition in &busy {
            reads
                .shard
                .indexes
                .change(partition, |feed| feed.forget_dropped(budget));
            while !budget.is_spent()
                && let Some(&serial) = reads.shard.indexes.served.by_partition[&partition]
                    .scans()
                    .keys()
                    .next()
                && reads.scan(partition, serial, budget) == Readiness::Ready
            {}
        }
        let indexes = &mut self.indexes;
        indexes.registry.link_some(budget);
        indexes.has_work =
            !busy.is_empty() || !indexes.served.awaited.is_empty() || indexes.registry.has_work();
    }
}
