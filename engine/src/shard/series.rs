//! Keeps the [index of time series](crate::series::index) of each partition equal to its keys.

use super::indexes::Cause;
use super::{DbIndex, Shard};
use crate::keyspace::key::Key;
use crate::value::collection::Variant;
use crate::value::series::Series;
use crate::value::{Type, Value};

impl Shard {
    /// Enters a series that is new at its key, or whose labels or rules may have changed.
    pub fn index_series(&mut self, db: DbIndex, key: &[u8]) {
        let key = Key::new(key, self.seed);
        // Only undoing its deletion makes a cold value new. A failure is logged.
        let read = self.read_blocking(db, key).unwrap_or_default();
        let database = &mut self.databases[db.0 as usize];
        let value = read
            .as_ref()
            .map(Value::as_ref)
            .or_else(|| database.get(key)?.hot_value());
        if let Some(settings) = value
            .and_then(Series::of)
            .map(|series| series.settings().clone())
        {
            let partition = database.partitioning().of_slot(key.slot());
            database
                .change_series_index(partition, |index| index.set(&settings, &self.related_keys));
            if database.series_index(partition).is_some() {
                self.indexes.report_all_keys();
            }
        }
    }

    /// Takes any change of a key. Whoever writes or loads a series enters it, so that a mere sample costs nothing here.
    pub(super) fn report_to_series(&mut self, db: DbIndex, key: Key<'_>, cause: Cause) {
        let database = self.database_mut(db);
        let partition = database.partitioning().of_slot(key.slot());
        if database
            .get(key)
            .is_none_or(|entry| entry.value_type() != Type::Series)
        {
            if database.series_index(partition).is_some() {
                database.change_series_index(partition, |index| index.remove(key.bytes()));
            }
        } else if cause == Cause::Undo {
            self.index_series(db, key.bytes());
        }
    }
}

/// The time series in a value that is about to be stored.
pub(super) fn series_in(value: &mut Value) -> Option<&mut Series> {
    Series::of_mut(value.collection_mut()?)
}
