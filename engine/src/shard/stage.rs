//! Data that is loaded while the shard serves its old data, and replaces it when the load is complete.
//!
//! Invariant: between two calls `databases` holds the data that is served, whatever has been loaded so far.

use super::databases::Databases;
use super::{DbIndex, Shard, presence};
use crate::keyspace::database::Database;
use crate::keyspace::key::Key;
use crate::time::UnixMillis;

impl Shard {
    pub(super) fn empty_databases(&self) -> Databases {
        let partitioning = self.owned_slots.placement().partitioning();
        Databases::new((0..self.databases.len()).map(|_| {
            let mut database = Database::partitioned(self.seed, partitioning);
            drop(database.set_census_rule(self.eviction.census_rule.as_ref()));
            database
        }))
    }

    /// Runs `work` on the data being loaded, which `work` sees as the shard's databases. It must only load keys.
    pub fn on_stage<T>(&mut self, work: impl FnOnce(&mut Shard) -> T) -> T {
        if self.stage.is_empty() {
            self.stage = self.empty_databases();
        }
        assert_eq!(
            self.stage.len(),
            self.databases.len(),
            "the stage has a place for each database"
        );
        std::mem::swap(&mut self.databases, &mut self.stage);
        self.indexes.swap_stage();
        let result = work(self);
        self.indexes.swap_stage();
        std::mem::swap(&mut self.databases, &mut self.stage);
        result
    }

    /// Drops the data loaded so far. Later calls of [`Shard::free_some`] free the memory.
    pub fn clear_stage(&mut self) {
        self.indexes.clear_stage();
        for mut database in std::mem::take(&mut self.stage).into_vec() {
            self.add_garbage(database.take_all());
        }
        self.forgive_overdraft();
    }

    /// Replaces all served data by the loaded data. If nothing was loaded, the databases are empty afterwards.
    pub fn take_stage(&mut self, now: UnixMillis) {
        let staged = match self.stage.is_empty() {
            true => self.empty_databases(),
            false => std::mem::take(&mut self.stage),
        };
        assert_eq!(staged.len(), self.databases.len());
        for (index, database) in staged.into_vec().into_iter().enumerate() {
            let (db, seed) = (DbIndex(index as u32), self.seed);
            let before = &self.databases[index];
            self.watch.replace(
                db,
                |key| presence(before, Key::new(key, seed), now),
                |key| presence(&database, Key::new(key, seed), now),
            );
            self.clear(db, true);
            self.databases[index] = database;
            self.waiting.touch_all(db, self.log.position);
        }
        self.indexes.take_stage();
        self.forgive_overdraft();
        self.tracking.flushed();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keyspace::key::HashSeed;
    use crate::limits::Limits;
    use crate::value::Value;
    use crate::value::string::StringValue;

    const DB: DbIndex = DbIndex(0);

    fn shard() -> Shard {
        let mut shard = Shard::new(HashSeed(1), 1, Limits::default());
        load(&mut shard, b"old");
        shard
    }

    fn load(shard: &mut Shard, key: &[u8]) {
        let value = Value::String(StringValue::Raw(b"1".to_vec()));
        shard.load(0, key, value, None, 0);
    }

    fn holds(shard: &Shard, key: &[u8]) -> bool {
        let key = Key::new(key, shard.seed());
        shard.database(DB).get(key).is_some()
    }

    #[test]
    fn loaded_data_is_served_when_it_is_complete() {
        let mut shard = shard();
        shard.on_stage(|shard| load(shard, b"new"));
        assert!(holds(&shard, b"old") && !holds(&shard, b"new"));
        shard.take_stage(UnixMillis(0));
        assert!(!holds(&shard, b"old") && holds(&shard, b"new"));
    }

    #[test]
    fn dropped_data_is_never_served() {
        let mut shard = shard();
        shard.on_stage(|shard| load(shard, b"new"));
        shard.clear_stage();
        assert!(holds(&shard, b"old"));
        shard.take_stage(UnixMillis(0));
        assert!(shard.database(DB).is_empty());
        while shard.free_some(10) {}
    }
}
