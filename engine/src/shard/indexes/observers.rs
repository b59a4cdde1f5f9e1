//! Lets a task that reads many keys in steps see them as they were at its start.

use std::sync::{Arc, Weak};

use super::Indexes;
use crate::keyspace::key::Key;
use crate::shard::{DbIndex, Shard};

/// Hears of changes before they happen, until it is dropped.
pub trait Observer: Send + Sync {
    /// A key is about to be written, deleted or given another expiry. It may also stay as it is.
    fn before_change(&self, shard: &mut Shard, db: DbIndex, key: Key<'_>);

    /// All keys of a database are about to be replaced, or with None those of all databases.
    fn before_replacement(&self, db: Option<DbIndex>);
}

impl Indexes {
    /// Adds an observer of this shard's partitions. It follows them to other shards.
    pub fn add_observer(&mut self, observer: Weak<dyn Observer>) {
        self.observers
            .retain(|other| other.strong_count() > 0 && !other.ptr_eq(&observer));
        self.observers.push(observer);
    }

    pub(in crate::shard) fn announce_replacement(&self, db: Option<DbIndex>) {
        for observer in self.observers.iter().filter_map(Weak::upgrade) {
            observer.before_replacement(db);
        }
    }
}

impl Shard {
    pub(super) fn announce_change(&mut self, db: DbIndex, key: Key<'_>) {
        let mut observers = std::mem::take(&mut self.indexes.observers);
        let mut announce = |observer: Arc<dyn Observer>| observer.before_change(self, db, key);
        observers.retain(|observer| observer.upgrade().map(&mut announce).is_some());
        self.indexes.observers = observers;
    }
}
