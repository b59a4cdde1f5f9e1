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
use engine::series::settings::{Labels, Settings};
use engine::shard::indexes::Observer;
use engine::shard::{DbIndex, Shard};
use engine::time::UnixMillis;
use engine::value::Type;
use engine::value::collection::Variant;
use engine::value::paged::PagedType;
use engine::value::series::Series;

use super::shard_search::{Match, examine};

/// Most bytes of deleted cold series that a query reads into memory.
const MAX_COLD_BYTES: usize = 16 << 20;

/// The value that a key had at the view's position.
#[derive(Clone)]
pub(super) enum Original {
    Hot(Series),
    Cold(Fetch),
}

/// The memory of a match that the view keeps.
struct Held {
    bytes: usize,
    /// The part that its key no longer shares.
    dropped: usize,
}

/// A held series before its latest change.
struct Change {
    settings: Arc<Settings>,
    bytes: usize,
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
    /// The changed matches whose hot samples the query has yet to read, each with the bytes that its key has dropped since.
    /// The other bytes are shared with the key, except for rewritten chunks.
    held: BTreeMap<Name, Held>,
    /// The sum of these bytes.
    dropped_bytes: usize,
    /// An observer is only called before a change. So it measures the effect before the next change in the same partition.
    unmeasured: BTreeMap<Partition, Change>,
    /// True if the whole database was replaced, or too much has changed, so that the query has to begin again.
    pub is_lost: bool,
}

impl ViewState {
    /// Counts the bytes that a change has left to the view alone.
    fn measure(&mut self, change: &Change, shard: &Shard, db: DbIndex) {
        let name = &change.settings.key;
        let Some(held) = self.held.get_mut(name) else {
            return;
        };
        let entry = shard.database(db).get(Key::new(name, shard.seed()));
        let shared = entry
            .and_then(|entry| Series::of(entry.hot_value()?))
            // With other settings it may be another series, as after RENAME.
            .filter(|series| Arc::ptr_eq(series.settings(), &change.settings))
            .map_or(0, Series::heap_bytes);
        let bytes = change
            .bytes
            .saturating_sub(shared)
            .min(held.bytes - held.dropped);
        held.dropped += bytes;
        self.dropped_bytes += bytes;
        self.is_lost |= self.dropped_bytes > shard.limits.search.cursor_bytes;
    }

    /// Lets go of the samples of a match that the query reads now.
    pub(super) fn release(&mut self, key: &[u8]) {
        self.dropped_bytes -= self.held.remove(key).map_or(0, |held| held.dropped);
        if let Some(Original::Hot(series)) = self.originals.get_mut(key) {
            *series = without_samples(series);
        }
    }
}

/// The rules of a series with their open buckets. LATEST needs no more of a source.
fn without_samples(series: &Series) -> Series {
    let settings = series.settings();
    let mut copy = Series::new(&settings.key, settings.tuning, Labels::default());
    for (rule, bucket) in settings.rules().iter().zip(series.buckets()) {
        copy.add_rule(rule.clone(), *bucket);
    }
    copy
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
        if let Some(change) = state.unmeasured.remove(&partition) {
            state.measure(&change, shard, db);
        }
        if state.is_lost {
            return;
        }
        let mut is_cloned = false;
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
            is_cloned = matches!(found, Match::Cloned(_));
            state.matches.push(found);
        }
        let is_unread = state.unread.contains(&settings.key);
        let hot = entry.hot_value().and_then(Series::of);
        if let Some(series) = hot
            && (is_cloned || is_unread || state.held.contains_key(&settings.key))
        {
            state.held.entry(settings.key.clone()).or_insert(Held {
                bytes: series.heap_bytes(),
                dropped: 0,
            });
            let change = Change {
                settings: series.settings().clone(),
                bytes: series.heap_bytes(),
            };
            state.unmeasured.insert(partition, change);
        }
        let may_be_awaited = is_unread || request.is_latest && settings.related().next().is_some();
        if may_be_awaited && !state.originals.contains_key(&settings.key) {
            let name = settings.key.clone();
            let original = match hot {
                Some(series) if is_unread => Original::Hot(series.clone()),
                Some(series) => Original::Hot(without_samples(series)),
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
