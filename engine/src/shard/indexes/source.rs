//! The reads of indexes: the steps of queries, and the scans with which a new index finds the keys that
//! exist already. Cold values are read without returning to memory.

use std::sync::Arc;

use search::schema::Serial;
use search::{Budget, Content, Fetch, Readiness, Slots, Source, Store, Task, Write};

use super::INDEXED;
use crate::key::partition::Partition;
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

/// The way to read cold values.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Disk {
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
    fn store(&self, number: u16) -> &Store {
        &self.shard.indexes.served.all[usize::from(number)]
    }

    fn catch_up(&mut self, store: u16, serial: Serial, budget: &mut Budget) -> Readiness {
        let (partition, now) = (Partition(store), self.now);
        if !self.shard.indexes.served.awaited.is_empty() {
            self.take_awaited(budget);
        }
        loop {
            let (awaited, cursor) = (
                &self.shard.indexes.served.awaited,
                self.store(store).scans.get(&serial).copied(),
            );
            let has_work = cursor.is_some() || self.store(store).is_outdated(serial, now);
            if !has_work && awaited.iter().all(|it| it.0 != serial) {
                return Readiness::Ready;
            }
            if cursor.is_some() && !self.frees_memory && self.shard.lacks_room_for_scans() {
                let share = self.shard.share_before(partition, cursor);
                return match self.shard.tier_makes_room() && self.disk == Disk::Later {
                    true => Readiness::Waiting(share),
                    false => Readiness::Starved(share),
                };
            }
            if budget.is_spent() {
                return Readiness::Behind(self.shard.share_before(partition, cursor));
            }
            if !has_work || awaited.len() >= MAX_AWAITED {
                return Readiness::Waiting(self.shard.share_before(partition, cursor));
            }
            match cursor {
                Some(cursor) => self.scan(partition, serial, cursor, budget),
                None => {
                    if let Some(key) = self
                        .shard
                        .indexes
                        .change(partition, |it| it.take_outdated(serial, now))
                    {
                        self.index(serial, key, None, budget);
                    }
                }
            }
        }
    }

    fn content(&self, key: &[u8]) -> Content<'_> {
        let entry = self
            .shard
            .database(INDEXED)
            .get(Key::new(key, self.shard.seed));
        entry.map_or(Content::Gone, |it| {
            it.hot_value().map_or(Content::Cold, Content::Hot)
        })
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

    fn stamp(&mut self) -> u64 {
        self.shard.indexes.stamp()
    }

    fn slots(&self) -> Option<&Arc<Slots>> {
        self.shard.indexes.slots.as_ref()
    }
}

impl Reads<'_> {
    /// Reads a few keys from `cursor` on.
    fn scan(&mut self, partition: Partition, serial: Serial, cursor: u64, budget: &mut Budget) {
        let (database, index) = (
            self.shard.database(INDEXED),
            self.store(partition.0).catalog().get(serial),
        );
        let (run, mut keys) = (
            database
                .partitioning()
                .runs(partition, (cursor >> 48) as u16)
                .next(),
            Vec::new(),
        );
        let next = run.map_or(0, |run| {
            database.scan_many(
                cursor.max(u64::from(run.start) << 48),
                run.end,
                1,
                &mut |entry| {
                    budget.spend(PASS);
                    if index.is_some_and(|it| it.definition.covers(entry.key(), entry.value_type()))
                    {
                        keys.push(entry.key().to_vec());
                    }
                },
            )
        });
        budget.spend(PASS);
        keys.into_iter()
            .for_each(|key| self.index(serial, key, None, budget));
        self.shard.indexes.change(partition, |it| {
            if next == 0 {
                it.scans.remove(&serial)
            } else {
                it.scans.insert(serial, next)
            }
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
        let key = Key::new(&name, self.shard.seed);
        let (partition, entry) = (
            self.shard.partition_of(key),
            self.shard.databases[0].get(key),
        );
        if let (Some(cold), None) = (entry.and_then(|it| it.cold()), &read) {
            budget.spend(FETCH);
            let fetch = self.fetch(&name);
            return match fetch.take() {
                None => self
                    .shard
                    .indexes
                    .served
                    .awaited
                    .push((serial, name, cold.extent, fetch)),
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
            stamp: 0,
            now: self.now,
        };

        self.shard.indexes.change(partition, |store| match &read {
            Some(Err(error)) => store.note_failure(serial, &write, &error.0),
            _ => budget.spend(store.set(&write, Some(serial))),
        });
    }

    fn take_awaited(&mut self, budget: &mut Budget) {
        for (serial, name, extent, fetch) in std::mem::take(&mut self.shard.indexes.served.awaited)
        {
            let read = if budget.is_spent() {
                None
            } else {
                fetch.take()
            };
            if read.is_some() || self.disk == Disk::Blocks {
                // The value may have moved since, in the file or into memory.
                let is_current = self
                    .shard
                    .database(INDEXED)
                    .cold_at(Key::new(&name, self.shard.seed), extent)
                    .is_some();
                self.index(serial, name, read.filter(|_| is_current), budget);
            } else {
                self.shard
                    .indexes
                    .served
                    .awaited
                    .push((serial, name, extent, fetch));
            }
        }
        self.shard.indexes.has_work = true;
    }
}

/// The state of all indexes of a shard.
#[derive(Default)]
pub struct Figures {
    /// Number of the indexes.
    pub indexes: u64,
    /// Number of their documents.
    pub documents: u64,
    /// Writes whose documents they have refused.
    pub failures: u64,
    /// Vectors that wait for their place in a graph.
    pub unlinked: u64,
    /// About the number of keys that scans have yet to read.
    pub unscanned: u64,
}

impl Shard {
    /// True if new indexes have to wait for memory. They may exceed the limit a little, as the last write did. An
    /// index that has filled the memory could otherwise not be built again after a restart.
    pub fn lacks_room_for_scans(&self) -> bool {
        self.room() == Room::Exhausted
            && self.used_memory() - self.limits.max_memory > self.limits.max_memory / 16
    }

    /// The share of a partition's slots that a scan has passed.
    fn share_before(&self, partition: Partition, cursor: Option<u64>) -> f64 {
        let partitioning = self.owned_slots.placement().partitioning();
        let slots_from = |first: u16| {
            partitioning
                .runs(partition, first)
                .map(|it| f64::from(it.end - it.start.max(first)))
                .sum::<f64>()
        };
        cursor.map_or(1.0, |cursor| {
            1.0 - slots_from((cursor >> 48) as u16) / slots_from(0)
        })
    }

    /// The figures for INFO.
    pub fn index_figures(&self) -> Figures {
        let mut sum = Figures::default();
        for (store, partition) in self.indexes.stores().iter().zip((0..).map(Partition)) {
            let search::Counts {
                documents,
                failures,
                unlinked,
            } = store.counts();
            let left: f64 = store
                .scans
                .values()
                .map(|cursor| 1.0 - self.share_before(partition, Some(*cursor)))
                .sum();
            sum.indexes = sum.indexes.max(store.catalog().all().len() as u64);
            sum.unscanned +=
                (left * self.database(INDEXED).partition_len(partition) as f64).ceil() as u64;
            (sum.documents, sum.failures, sum.unlinked) = (
                sum.documents + documents,
                sum.failures + failures,
                sum.unlinked + unlinked,
            );
        }
        sum
    }

    /// Runs one step of a query's task.
    pub(crate) fn step(
        &mut self,
        task: &mut Task,
        now: UnixMillis,
        disk: Disk,
        budget: &mut Budget,
    ) {
        // A load may not have brought the definitions to all partitions yet.
        self.indexes.served.at(Partition(
            self.owned_slots.placement().partitioning().count() - 1,
        ));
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

    /// Lets an index whose documents are to be deleted read the keys that it lacks. Returns true if it has all.
    pub(crate) fn complete_index(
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
            .all(|it| reads.catch_up(it.0, serial, budget) == Readiness::Ready)
    }

    /// Takes a step of the background work: scans first, and then the links of vectors. Returns false
    /// if there was less to do, or if the rest waits for the disk or for memory.
    pub fn index_some(&mut self, now: UnixMillis) -> bool {
        let (budget, stores) = (
            &mut Budget::new(self.limits.search.step),
            0..self.indexes.stores().len() as u16,
        );
        let mut reads = Reads {
            shard: self,
            now,
            disk: Disk::Later,
            frees_memory: false,
        };
        reads.take_awaited(budget);
        for store in stores.clone() {
            while !budget.is_spent()
                && let Some(&serial) = reads.store(store).scans.keys().next()
                && reads.catch_up(store, serial, budget) == Readiness::Ready
            {}
        }
        self.indexes.has_work = !self.indexes.served.awaited.is_empty();
        stores.for_each(|store| {
            self.indexes
                .change(Partition(store), |it| it.link_some(budget))
        });
        budget.is_spent()
    }
}
