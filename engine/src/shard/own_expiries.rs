//! On a replica, the keys that got an expiry from the replica's own clients. The primary does not know them, so the
//! replica deletes them itself. All other expired keys are only hidden until the primary deletes them.
//!
//! A key has at most one record. It is dropped when the key loses that expiry.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::Shard;
use super::undo_record::Former;
use crate::key::partition::{ByPartition, Partition, Partitioning};
use crate::keyspace::DbIndex;
use crate::keyspace::key::Key;
use crate::time::UnixMillis;

type Due = (UnixMillis, DbIndex, Arc<[u8]>);

/// The records of one database in one partition.
#[derive(Debug, Default)]
struct Records {
    by_key: BTreeMap<Arc<[u8]>, UnixMillis>,
    by_time: BTreeSet<(UnixMillis, Arc<[u8]>)>,
}

/// Keys that a replica expires by itself.
#[derive(Debug, Default)]
pub struct OwnExpiries {
    is_kept: bool,
    due: ByPartition<BTreeMap<DbIndex, Records>>,
}

impl OwnExpiries {
    /// Switches the recording on for replicas. On a primary all keys expire, so nothing is recorded.
    pub fn keep(&mut self, is_kept: bool) {
        self.is_kept = is_kept;
        if !is_kept {
            self.due.take();
        }
    }

    pub(super) fn new(partitioning: Partitioning) -> Self {
        OwnExpiries {
            is_kept: false,
            due: ByPartition::new(partitioning),
        }
    }

    pub(super) fn is_kept(&self) -> bool {
        self.is_kept
    }

    pub(super) fn move_to(&mut self, partition: Partition, other: &mut OwnExpiries) {
        self.due.move_to(partition, &mut other.due);
    }

    /// The number of records.
    pub fn count(&self) -> usize {
        let all = self.due.values().iter().flat_map(BTreeMap::values);
        all.map(|records| records.by_time.len()).sum()
    }

    /// Replaces or drops the record of a key.
    pub(super) fn set(&mut self, db: DbIndex, key: Key<'_>, expiry: Option<UnixMillis>) {
        let records = self.due.at_slot(key.slot()).entry(db).or_default();
        if let Some((name, at)) = records.by_key.remove_entry(key.bytes()) {
            records.by_time.remove(&(at, name));
        }
        if let Some(at) = expiry {
            let name: Arc<[u8]> = key.bytes().into();
            records.by_key.insert(name.clone(), at);
            records.by_time.insert((at, name));
        }
    }

    fn get(&self, db: DbIndex, key: Key<'_>) -> Option<UnixMillis> {
        let partition = self.due.partitioning().of_slot(key.slot());
        let records = self.due.get(partition)?.get(&db)?;
        records.by_key.get(key.bytes()).copied()
    }

    pub(super) fn clear(&mut self, db: DbIndex) {
        for databases in self.due.values_mut() {
            databases.remove(&db);
        }
    }

    pub(super) fn swap(&mut self, one: DbIndex, other: DbIndex) {
        for databases in self.due.values_mut() {
            let moved = [(one, other), (other, one)]
                .map(|(from, to)| databases.remove(&from).map(|records| (to, records)));
            databases.extend(moved.into_iter().flatten());
        }
    }

    fn take_due(&mut self, now: UnixMillis) -> Option<Due> {
        let mut all = self.due.values_mut().iter_mut().flatten();
        let (db, records) =
            all.find(|(_, records)| records.by_time.first().is_some_and(|(at, _)| *at <= now))?;
        let (at, name) = records.by_time.pop_first()?;
        records.by_key.remove(&name);
        Some((at, *db, name))
    }
}

impl Shard {
    /// Updates the record of a key that was written.
    #[inline]
    pub(super) fn note_own_expiry(&mut self, db: DbIndex, key: Key<'_>) {
        if self.own_expiries.is_kept
            && (self.tracking.is_of_client() || !self.own_expiries.due.values().is_empty())
        {
            self.update_own_expiry(db, key);
        }
    }

    #[cold]
    fn update_own_expiry(&mut self, db: DbIndex, key: Key<'_>) {
        let recorded = self.own_expiries.get(db, key);
        let expiry = self.database(db).get(key).and_then(|entry| entry.expiry());
        let own = expiry.filter(|_| self.tracking.is_of_client() || expiry == recorded);
        if own != recorded {
            if let Some(record) = &mut self.undo {
                record.push(db, key, Former::OwnExpiry(recorded));
            }
            self.own_expiries.set(db, key, own);
        }
    }

    /// Deletes up to `most` of the recorded keys that are due. Returns the number of entries checked.
    pub(super) fn expire_own(
        &mut self,
        now: UnixMillis,
        most: usize,
        is_free: &impl Fn(&[u8]) -> bool,
    ) -> usize {
        let (mut seen, mut kept) = (0, Vec::new());
        while seen < most
            && let Some((at, db, bytes)) = self.own_expiries.take_due(now)
        {
            seen += 1;
            if !is_free(&bytes) {
                kept.push((at, db, bytes));
                continue;
            }
            let key = Key::new(&bytes, self.seed);
            let expiry = self.database(db).get(key).and_then(|entry| entry.expiry());
            if expiry == Some(at) {
                self.expire(db, key);
            }
        }
        seen -= kept.len();
        for (at, db, bytes) in kept {
            self.own_expiries
                .set(db, Key::new(&bytes, self.seed), Some(at));
        }
        seen
    }
}
