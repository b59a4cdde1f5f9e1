//! The numbered databases of a shard. Most of them are never used, and there may be thousands. So expiry, eviction, snapshots and
//! INFO visit only those **in use**: a database is in use from its first change until expiry finds it vacant.
//!
//! Invariant: a database that is not in use [is vacant](Database::is_vacant).

use super::DbIndex;
use crate::keyspace::database::Database;
use crate::keyspace::long_entries::Progress;
use crate::memory::Allocated;
use crate::time::UnixMillis;
use std::ops::{Index, IndexMut};

/// All databases, and their memory. Repeated changes of one database cost only a comparison.
pub(super) struct Databases {
    all: Box<[Database]>,
    /// In ascending order.
    in_use: Vec<DbIndex>,
    /// Index of the database that was last borrowed for changes, or [`SEVERAL`].
    changed: usize,
    /// Memory of the other databases in bytes.
    unchanged_bytes: usize,
    /// Time of the last pass of expiry.
    time: UnixMillis,
    /// Index of the database that a snapshot has chosen last, unless another one has a partly saved entry.
    walked: Option<usize>,
}

/// Stands for an index after several databases were borrowed for changes.
const SEVERAL: usize = usize::MAX;

/// Order of the databases in a snapshot. A partly saved entry comes first, as the writer takes one entry at a time. Cold values
/// come last.
pub(super) fn walk_rank(database: &Database) -> impl Ord + use<> {
    (database.walk_progress(), database.awaits_cold())
}

impl Databases {
    /// Takes vacant databases.
    pub(super) fn new(all: impl Iterator<Item = Database>) -> Self {
        Databases {
            all: all.collect(),
            in_use: Vec::new(),
            changed: SEVERAL,
            unchanged_bytes: 0,
            time: UnixMillis::default(),
            walked: None,
        }
    }

    /// Number of all databases.
    pub(super) fn len(&self) -> usize {
        self.all.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// The numbers of the databases in use, in ascending order.
    pub(super) fn numbers(&self) -> &[DbIndex] {
        &self.in_use
    }

    /// The databases that have keys.
    pub(super) fn filled(&self) -> impl Iterator<Item = (DbIndex, &Database)> {
        self.in_use
            .iter()
            .copied()
            .zip(self.in_use())
            .filter(|(_, database)| !database.is_empty())
    }

    pub(super) fn in_use(&self) -> impl Iterator<Item = &Database> {
        self.in_use.iter().map(|db| &self.all[db.0 as usize])
    }

    pub(super) fn in_use_mut(&mut self) -> impl Iterator<Item = &mut Database> {
        self.numbered_mut(0).map(|(database, _)| database)
    }

    /// The databases in use, each with its number plus `offset`.
    pub(super) fn numbered_mut(
        &mut self,
        offset: u32,
    ) -> impl Iterator<Item = (&mut Database, u32)> {
        self.changed = SEVERAL;
        let mut later = self.all.iter_mut();
        let mut next = 0;
        self.in_use.iter().filter_map(move |db| {
            let skipped = db.0 - std::mem::replace(&mut next, db.0 + 1);
            Some((later.nth(skipped as usize)?, offset + db.0))
        })
    }

    /// The database with which a snapshot goes on. It stays with one database, and then takes the following one, as a search of all
    /// would cost the square of their number.
    pub(super) fn next_to_walk(&mut self) -> Option<&mut Database> {
        let is_ready = |index: &usize| {
            let database = &self.all[*index];
            database.is_walking() && !database.awaits_cold()
        };
        let following = |walked: usize| {
            let place = self.in_use.partition_point(|db| (db.0 as usize) < walked);
            let mut indexes = self.in_use[place..].iter().map(|db| db.0 as usize);
            let is_between_entries = self.all[walked].walk_progress() == Progress::BetweenEntries;
            indexes
                .find(is_ready)
                .filter(|index| *index == walked || is_between_entries)
        };
        if let Some(index) = self.walked.and_then(following) {
            self.walked = Some(index);
            return Some(&mut self[index]);
        }
        let indexes = self.in_use.iter().map(|db| db.0 as usize);
        let mut walking = indexes.filter(|index| self.all[*index].is_walking());
        let next = (walking.clone()).min_by_key(|index| walk_rank(&self.all[*index]));
        let is_alone = walking.all(|index| {
            Some(index) == next || self.all[index].walk_progress() == Progress::BetweenEntries
        });
        self.walked = next.filter(|_| is_alone);
        Some(&mut self[next?])
    }

    /// Tells whether a snapshot is in the middle of a long entry of any database.
    pub(super) fn walk_progress(&self) -> Progress {
        if let Some(walked) = self.walked {
            return self.all[walked].walk_progress();
        }
        let progress = self.in_use().map(Database::walk_progress).min();
        progress.unwrap_or(Progress::BetweenEntries)
    }

    /// To be called when a database gets a partly saved entry from elsewhere.
    pub(super) fn choose_walk_anew(&mut self) {
        self.walked = None;
    }

    /// All databases, for changes that leave vacant ones vacant.
    pub(super) fn all_mut(&mut self) -> std::slice::IterMut<'_, Database> {
        self.changed = SEVERAL;
        self.all.iter_mut()
    }

    /// Stops visiting the databases that have become vacant, and frees their lists.
    pub(super) fn forget_vacant(&mut self, now: UnixMillis) {
        self.time = now;
        self.in_use.retain(|db| {
            let database = &mut self.all[db.0 as usize];
            let stays = db.0 as usize == self.changed || !database.is_vacant();
            if !stays {
                database.free_overhead();
            }
            stays
        });
    }

    pub(super) fn swap(&mut self, one: usize, other: usize) {
        self.turn_to(one);
        self.turn_to(other);
        self.all.swap(one, other);
        self.walked = None;
        self.changed = SEVERAL;
    }

    pub(super) fn into_vec(self) -> Vec<Database> {
        self.all.into_vec()
    }

    #[cold]
    fn turn_to(&mut self, index: usize) {
        let db = DbIndex(index as u32);
        if let Err(place) = self.in_use.binary_search(&db) {
            self.in_use.insert(place, db);
            self.all[index].catch_up(self.time);
        }
        self.unchanged_bytes = self.allocated() - self.all[index].allocated();
        self.changed = index;
    }
}

impl Default for Databases {
    fn default() -> Self {
        Databases::new(std::iter::empty())
    }
}

impl Allocated for Databases {
    #[inline]
    fn allocated(&self) -> usize {
        match self.all.get(self.changed) {
            Some(changed) => self.unchanged_bytes + changed.allocated(),
            None => self.in_use().map(Database::allocated).sum(),
        }
    }
}

impl Index<usize> for Databases {
    type Output = Database;

    #[inline]
    fn index(&self, index: usize) -> &Database {
        &self.all[index]
    }
}

impl IndexMut<usize> for Databases {
    #[inline]
    fn index_mut(&mut self, index: usize) -> &mut Database {
        if index != self.changed {
            self.turn_to(index);
        }
        &mut self.all[index]
    }
}
