//! Loading of keys from a file. It informs no watchers or blocked clients and sends no notifications; only expired keys
//! are logged as deleted.

use super::{DbIndex, Shard};
use crate::keyspace::key::Key;
use crate::time::UnixMillis;
use crate::value::hash::SharedNames;
use crate::value::{NewValue, Value};

impl Shard {
    /// Gives these names to the hashes that are made with [`Shard::hash_rules`], until the next call.
    #[inline]
    pub fn expect_names(&mut self, names: Option<SharedNames>) {
        self.shapes.expect(names);
    }

    /// Stores a key with its access bits in a database, which must exist. Returns true if the key existed.
    pub fn load(
        &mut self,
        db: u32,
        key: &[u8],
        mut value: Value,
        expiry: Option<UnixMillis>,
        access: u32,
    ) -> bool {
        let (db, key) = (DbIndex(db), Key::new(key, self.seed));
        let is_series = super::series::series_in(&mut value)
            .map(|series| series.set_key(key.bytes()))
            .is_some();
        let value = NewValue::Owned(value);
        self.keep_for_queries(db, key);
        let was_there = self.database_mut(db).put(key, value, expiry, access);
        self.collect_discarded(db);
        self.index_key(db, key, super::indexes::Cause::Load);
        if is_series {
            self.index_series(db, key.bytes());
        }
        self.offload_loaded(db, key);
        self.compress(db, key);
        was_there
    }

    /// Logs the deletion of a key that has expired in the file. The readers of the log still have it.
    pub fn load_expired(&mut self, db: u32, key: &[u8]) {
        let is_lazy = self.limits.lazy_expire;
        self.log.expired(DbIndex(db), key, is_lazy);
    }
}
