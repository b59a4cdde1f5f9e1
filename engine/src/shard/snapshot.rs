//! A shard's part in a snapshot. After the cut, which fixes the state to save, all databases are walked in slices; see
//! [`crate::keyspace::walk`].
//!
//! Invariant: a snapshot begins only after the previous one has ended on this shard, even if that was cancelled.

use super::databases::walk_rank;
use super::parcel::Parcel;
use super::tiering::tier_of;
use super::{DbIndex, Shard};
use crate::keyspace::Retired;
use crate::keyspace::database::{Database, Discarded};
use crate::keyspace::key::Key;
use crate::keyspace::long_entries::{Progress, Save};
use crate::keyspace::walk::Sink;
use std::sync::{Arc, Weak};

/// Keeps a shard's part in a snapshot open. The shard has one until its walk ends, and so has each unsaved value that leaves it.
#[derive(Clone, Debug, Default)]
pub(super) struct Walker(Arc<()>);

/// Tells other threads when a shard's part in a snapshot is over. An unsaved value that leaves stays in this part, unless it arrives at
/// a shard that is still walking. So when all parts are over, no shard walks.
#[derive(Debug)]
pub struct WalkWatch(Weak<()>);

impl WalkWatch {
    /// True if this part is over. It does not begin again.
    pub fn is_over(&self) -> bool {
        self.0.strong_count() == 0
    }
}

/// The state of an unfinished save. It moves with its value, so that the snapshot can continue under the new key.
#[derive(Debug)]
pub(crate) struct Unsaved {
    save: Save,
    walker: Walker,
}

impl Shard {
    /// Starts a snapshot of the current data. `sink` creates the receiver for each database that is not empty.
    pub fn begin_snapshot(&mut self, mut sink: impl FnMut(DbIndex) -> Box<dyn Sink>) -> WalkWatch {
        assert!(!self.is_walking(), "one snapshot at a time");
        let walker = Walker::default();
        debug_assert!(
            self.set_aside.is_empty(),
            "the last snapshot has walked all databases that were set aside"
        );
        for (index, database) in self.databases.all_mut().enumerate() {
            if database.is_empty() {
                database.skip_walk();
            } else {
                database.begin_walk(sink(DbIndex(index as u32)));
                self.walker = Some(walker.clone());
            }
        }
        if let Some(tier) = self.tier.as_mut().filter(|_| self.walker.is_some()) {
            tier.begin_scan();
        }
        WalkWatch(Arc::downgrade(&walker.0))
    }

    /// True while a snapshot is running on this shard, even if it was cancelled.
    #[inline]
    pub fn is_walking(&self) -> bool {
        self.walker.is_some()
    }

    /// Tells whether the running snapshot is in the middle of a long entry of any database.
    pub fn walk_progress(&self) -> Progress {
        let aside = self.set_aside.iter().map(Database::walk_progress);
        aside.fold(self.databases.walk_progress(), Progress::min)
    }

    /// Moves a value out of its key; see [`Database::remove_with_save`].
    pub(super) fn remove_with_save(&mut self, db: DbIndex, key: Key<'_>) -> Option<Parcel> {
        let (detached, save) = self.database_mut(db).remove_with_save(key)?;
        let mut parcel = Parcel::from(detached);
        parcel.unsaved = save.map(|save| {
            let walker = self.walker.clone().expect("a walk has kept the value");
            Box::new(Unsaved { save, walker })
        });
        Some(parcel)
    }

    /// Takes over the saving of the value that was just put under `key`. If the walk had ended here, it goes on.
    #[cold]
    pub(super) fn resume_save(&mut self, db: DbIndex, key: Key<'_>, unsaved: Unsaved) {
        self.walker.get_or_insert(unsaved.walker);
        self.database_mut(db).resume_save(key, unsaved.save);
        self.databases.choose_walk_anew();
    }

    /// See [`Database::is_kept_for_walk`].
    #[inline]
    pub fn is_kept_for_walk(&self, db: DbIndex, key: Key<'_>) -> bool {
        self.is_walking() && self.database(db).is_kept_for_walk(key)
    }

    /// Number of bytes that are in use only because a snapshot has not saved them yet: values deleted or replaced since
    /// the cut.
    #[inline]
    pub fn bytes_for_snapshot(&self) -> usize {
        if !self.is_walking() {
            return 0;
        }
        let databases = self.databases.in_use().chain(&self.set_aside);
        databases.map(Database::bytes_for_walk).sum()
    }

    /// Saves some entries, or a part of one. Returns true if there are more.
    pub fn walk_some(&mut self) -> bool {
        // Among equals the former databases come first, as their memory can be freed afterwards.
        let aside = self.set_aside.iter_mut().rev();
        let walked = aside
            .chain(self.databases.next_to_walk())
            .filter(|db| db.is_walking());
        let next = walked.min_by_key(|db| walk_rank(db));
        self.walker.take_if(|_| next.is_none());
        let mut saved = Vec::new();
        match next {
            Some(database) if database.awaits_cold() => self.scan_some(),
            Some(database) => {
                match &mut self.tier {
                    Some(tier) => tier.walk_some(database),
                    None => _ = database.walk_some(),
                }
                while let Some(discarded) = database.take_discarded() {
                    match discarded {
                        Discarded::Value(value) => saved.push(Retired::of_value(value)),
                        Discarded::Extent(extent) => tier_of(&mut self.tier).release(extent),
                    }
                }
            }
            None => self.tier.iter_mut().for_each(|tier| tier.end_scan()),
        }
        let seen = self.set_aside.extract_if(.., |aside| !aside.is_walking());
        saved.extend(seen.map(|mut aside| aside.take_all()));
        for retired in saved {
            self.add_garbage(retired);
            self.forgive_overdraft();
        }
        debug_assert!(
            self.is_walking() || self.set_aside.is_empty(),
            "nothing is set aside without a snapshot"
        );
        self.is_walking()
    }

    /// Cancels the snapshot.
    pub fn give_up_snapshot(&mut self) {
        let databases = self.databases.in_use_mut().chain(&mut self.set_aside);
        databases.for_each(Database::give_up_walk);
        self.tier.iter_mut().for_each(|tier| tier.end_scan());
    }
}
