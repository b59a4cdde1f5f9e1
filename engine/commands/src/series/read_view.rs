//! Shows a query all series as they were at one position: that of its first subtasks, which have one timestamp on all shards.
//!
//! A series that is about to change before the search has reached it is examined early, and skipped later.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard};

use engine::key::partition::Partition;
use engine::keyspace::key::Key;
use engine::search::Fetch;
use engine::series::Name;
use engine::series::options::Request;
use engine::shard::indexes::Observer;
use engine::shard::{DbIndex, Shard};
use engine::time::UnixMillis;
use engine::value::Type;
use engine::value::collection::Variant;
use engine::value::series::Series;

use super::shard_search::{Match, examine};

/// Most bytes of deleted cold series that a query reads into memory. Other originals share nearly all memory with their keys.
const MAX_COLD_BYTES: usize = 16 << 20;

/// The value that a key had at the view's position.
#[derive(Clone)]
pub(super) enum Original {
    Hot(Series),
    Cold(Fetch),
}

#[derive(Default)]
pub(super) struct ViewState {
    /// The ids that the search has yet to pass, for the partitions in which it has paused.
    pub unsearched: BTreeMap<Partition, Range<u64>>,
    /// The series that were examined early.
    pub examined: BTreeSet<Name>,
    /// The matches among them that the query has not taken yet.
    pub matches: Vec<Match>,
    /// The keys of the matches whose values are still to be read.
    pub unread: BTreeSet<Name>,
    /// Bytes of the cold values that it has fetched.
    cold_bytes: usize,
    /// Changed series that a match may still [await](Match::awaited).
    pub originals: BTreeMap<Name, Original>,
    /// True if the whole database was replaced, or too much has changed, so that the query has to begin again.
    pub is_lost: bool,
}

pub(super) struct ReadView {
    pub request: Arc<Request>,
    pub db: DbIndex,
    /// Keys that expire up to this time are hidden.
    pub due_by: UnixMillis,
    state: Mutex<ViewState>,
}

impl std::fmt::Debug for ReadView {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("ReadView")
    }
}

impl ReadView {
    pub(super) fn new(request: Arc<Request>, db: DbIndex, due_by: UnixMillis) -> Arc<ReadView> {
        Arc::new(ReadView {
            request,
            db,
            due_by,
            state: Mutex::default(),
        })
    }

    pub(super) fn state(&self) -> MutexGuard<'_, ViewState> {
        self.state.lock().expect("a panic ends the process")
    }
}

impl Observer for ReadView {
    fn before_change(&self, shard: &mut Shard, db: DbIndex, key: Key<'_>) {
        let database = shard.database(db);
        let partition = database.partitioning().of_slot(key.slot());
        let entry = database
            .get(key)
            .filter(|entry| db == self.db && entry.value_type() == Type::Series);
        let Some(entry) = entry else { return };
        let Some((id, settings)) = database
            .series_index(partition)
            .and_then(|index| index.get(key.bytes()))
        else {
            return;
        };
        let request = &self.request;
        let state = &mut *self.state();
        if state
            .unsearched
            .get(&partition)
            .is_some_and(|ids| ids.contains(&id))
            && state.examined.insert(settings.key.clone())
            && request.filter.admits(&settings.labels)
            && let Some(found) = examine(shard, self, settings.clone())
        {
            if found.awaited().is_some() {
                state.unread.insert(settings.key.clone());
            }
            state.matches.push(found);
        }
        let may_be_awaited = request.is_latest && settings.related().next().is_some()
            || state.unread.contains(&settings.key);
        if may_be_awaited && !state.is_lost && !state.originals.contains_key(&settings.key) {
            let name = settings.key.clone();
            let original = match entry.hot_value().and_then(Series::of) {
                Some(series) => Original::Hot(series.clone()),
                None => {
                    state.cold_bytes += entry
                        .cold()
                        .map_or(0, |cold| shard.bytes_on_disk(cold.extent));
                    state.is_lost = state.cold_bytes > MAX_COLD_BYTES;
                    Original::Cold(shard.fetch_copy(db, key, false))
                }
            };
            state.originals.insert(name, original);
        }
    }

    fn before_replacement(&self, db: Option<DbIndex>) {
        self.state().is_lost |= db.is_none_or(|db| db == self.db);
    }
}
