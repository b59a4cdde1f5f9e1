//! Brings cold values back. All who need a value at the same time share one read.

use std::io;

use super::{Fill, UNREADABLE, tier_of};
use crate::command::error::CommandError;
use crate::key::slot::Slot;
use crate::keyspace::cold::Extent;
use crate::keyspace::database::Discarded;
use crate::keyspace::{DbIndex, Entry, Key};
use crate::shard::Shard;
use crate::tier::LARGE;
use crate::tier::reads::{Arrival, Fetched, Purpose};
use crate::time::UnixMillis;
use crate::value::{Value, ValueRef};

/// A value that is being read.
pub(super) struct Fetch {
    /// For the log.
    key: Box<[u8]>,
    /// True if it stays in memory afterwards.
    promotes: bool,
    /// Start on the clock of the meter.
    began: u64,
    /// Those who get a copy of it.
    copies: Vec<search::Fetch>,
}

impl Shard {
    /// Begins to read the value of `key` at `extent`, unless that is under way.
    pub(crate) fn fetch(&mut self, key: &[u8], extent: Extent, promotes: bool) {
        let tier = tier_of(&mut self.tier);
        let fetch = tier.fetches.entry(extent).or_insert_with(|| {
            tier.store.retain(extent);
            tier.reads
                .request_with(&mut tier.store, Purpose::Value(extent), promotes);
            tier.counts.reads += 1;
            tier.counts.read_bytes += tier.store.size_of(extent) as u64;
            Fetch {
                key: key.into(),
                promotes,
                began: self.meter.now(),
                copies: Vec::new(),
            }
        });
        fetch.promotes |= promotes;
    }

    /// The size of a cold value.
    pub fn bytes_on_disk(&mut self, extent: Extent) -> usize {
        tier_of(&mut self.tier).store.size_of(extent)
    }

    /// Reads a copy of a cold value for an index or a query, or with `blocks` has read it. The key stays cold.
    pub fn fetch_copy(&mut self, db: DbIndex, key: Key<'_>, blocks: bool) -> search::Fetch {
        let copy = search::Fetch::default();
        match self
            .database(db)
            .get(key)
            .and_then(|entry| entry.cold())
            .filter(|_| !blocks)
        {
            Some(cold) => {
                self.fetch(key.bytes(), cold.extent, false);
                tier_of(&mut self.tier)
                    .fetches
                    .entry(cold.extent)
                    .and_modify(|it| it.copies.push(copy.clone()));
            }
            None => copy.finish(
                self.read_blocking(db, key)
                    .unwrap_or_default()
                    .ok_or_else(|| UNREADABLE.line().into()),
            ),
        }
        copy
    }

    /// True if there is a tier, and it can relieve the memory.
    pub fn tier_makes_room(&self) -> bool {
        self.tier
            .as_ref()
            .is_some_and(|it| !it.policy.is_stuck && !it.policy.is_exhausted)
    }

    /// True if a read of a cold value with these access bits should bring it back. A scan over all keys then displaces nothing.
    pub(crate) fn read_promotes(&self, extent: Extent, access: u32, now: UnixMillis) -> bool {
        self.tier
            .as_ref()
            .is_some_and(|tier| match tier.policy.memory {
                Fill::Tight | Fill::Exceeded if tier.policy.is_stuck => false,
                _ if tier.size_of(extent) >= LARGE => true,
                _ if tier.policy.is_always => false,
                Fill::Ample => true,
                Fill::Tight => tier.deserves_memory(access, &self.limits, now),
                Fill::Exceeded => false,
            })
    }

    /// Handles finished reads up to the next fetch, and returns its value unless it has failed. [`Shard::end_fetch`] has to follow.
    pub(crate) fn next_fetched(&mut self) -> Option<(Extent, Option<Fetched>)> {
        loop {
            let tier = self.tier.as_mut()?;
            match tier.reads.arrived.pop_front()? {
                Arrival::Bytes(purpose, bytes) => self.sweep(purpose, bytes),
                Arrival::Value(extent, Ok(_))
                    if tier.policy.refuses_promotions && tier.fetches[&extent].promotes =>
                {
                    let error = io::Error::other("memory is full, and the disk takes no writes");
                    tier.reads
                        .arrived
                        .push_front(Arrival::Value(extent, Err(error)));
                }
                Arrival::Value(extent, Ok(fetched)) => return Some((extent, Some(fetched))),
                Arrival::Value(extent, Err(error)) => {
                    let key = tier.fetches[&extent].key.clone();
                    self.note_unreadable(&key, &error);
                    return Some((extent, None));
                }
            }
        }
    }

    /// Ends a fetch. The value returns to its key if that was requested, and the key has not changed.
    pub(crate) fn end_fetch(&mut self, extent: Extent, fetched: Option<Fetched>, now: UnixMillis) {
        let tier = tier_of(&mut self.tier);
        let fetch = tier.fetches.remove(&extent).expect("a fetch ends once");
        tier.longest_fetch = tier
            .longest_fetch
            .max(self.meter.now().saturating_sub(fetch.began));
        tier.release(extent);
        for copy in &fetch.copies {
            copy.finish(
                fetched
                    .as_ref()
                    .map(|it| it.value.clone())
                    .ok_or_else(|| UNREADABLE.line().into()),
            );
        }
        let Some(Fetched { serial, mut value }) = fetched else {
            return;
        };
        if fetch.promotes {
            self.share_names(&mut value);
        }
        let key = Key::new(&fetch.key, self.seed);
        match self
            .by_serial(extent.partition, serial)
            .filter(|(database, _)| fetch.promotes && database.cold_at(key, extent).is_some())
        {
            Some((database, tier)) => {
                database.promote(key, value, now);
                tier.counts.promotions += 1;
                while let Some(Discarded::Extent(extent)) = database.take_discarded() {
                    tier.release(extent);
                }
            }
            None if value.as_ref().is_large() && value.as_ref().collection_bytes() >= LARGE => {
                self.retire_value(value)
            }
            None => {}
        }
    }

    pub(super) fn note_unreadable(&mut self, key: &[u8], error: &io::Error) -> CommandError {
        tier_of(&mut self.tier).counts.errors += 1;
        self.warn(|| {
            format!(
                "Can't read the value of \"{}\" from tier-dir: {error}",
                shown(key)
            )
        });
        UNREADABLE
    }

    /// Reads the value of a key if it is cold or compressed, while the whole shard waits.
    pub(in crate::shard) fn read_blocking(
        &mut self,
        db: DbIndex,
        key: Key<'_>,
    ) -> Result<Option<Value>, CommandError> {
        let entry = self.database(db).get(key);
        let Some(cold) = entry.and_then(|entry| entry.cold()) else {
            return Ok(entry
                .filter(Entry::is_compressed)
                .map(|entry| entry.copy_value()));
        };
        let tier = tier_of(&mut self.tier);
        tier.counts.blocking_reads += 1;
        let read = tier.reads.read_blocking(
            &tier.store,
            &*tier.files[cold.extent.partition.index()],
            cold.extent,
        );
        read.map(Some)
            .map_err(|error| self.note_unreadable(key.bytes(), &error))
    }

    /// Brings the value of a key into memory at once, for code that can't wait.
    ///
    /// # Errors
    /// The disk did not return it.
    #[inline]
    pub fn fetch_blocking(
        &mut self,
        db: DbIndex,
        key: &[u8],
        now: UnixMillis,
    ) -> Result<(), CommandError> {
        if self.database(db).cold_len() > 0 {
            let key = Key::new(key, self.seed);
            if let Some(mut value) = self.read_blocking(db, key)? {
                self.share_names(&mut value);
                self.database_mut(db).promote(key, value, now);
                self.collect_discarded(db);
            }
        }
        Ok(())
    }

    /// Calls `inspect` with the entry and the value of a key, even an expired one. A cold value is read at once, and stays cold.
    ///
    /// # Errors
    /// The disk did not return it.
    pub fn inspect<T>(
        &mut self,
        db: DbIndex,
        key: &[u8],
        inspect: impl FnOnce(Entry<'_>, ValueRef<'_>) -> T,
    ) -> Result<Option<T>, CommandError> {
        let key = Key::new(key, self.seed);
        let read = self.read_blocking(db, key)?;
        Ok(self.database(db).get(key).map(|entry| {
            inspect(
                entry,
                read.as_ref().map_or_else(|| entry.value(), Value::as_ref),
            )
        }))
    }

    /// As [`Shard::inspect`], for all keys of a database.
    pub fn inspect_all(
        &mut self,
        db: DbIndex,
        mut inspect: impl FnMut(Entry<'_>, ValueRef<'_>) -> Result<(), CommandError>,
    ) -> Result<(), CommandError> {
        for slot in (0..Slot::COUNT).filter_map(Slot::new) {
            let (mut cold, mut result) = (Vec::new(), Ok(()));
            self.database(db)
                .for_each_in_slot(slot, &mut |entry| match entry.hot_value() {
                    Some(_) if result.is_err() => {}
                    Some(value) => result = inspect(entry, value),
                    None => cold.push(entry.key().to_vec()),
                });
            result?;
            cold.iter()
                .try_for_each(|key| self.inspect(db, key, &mut inspect)?.unwrap_or(Ok(())))?;
        }
        Ok(())
    }
}

/// A key for a line of the log.
pub(super) fn shown(key: &[u8]) -> impl std::fmt::Display {
    crate::user_data::UserData(key[..key.len().min(256)].escape_ascii())
}
