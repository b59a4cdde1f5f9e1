//! Compresses the least used values of a shard when memory is nearly full (`maxmemory-compression`).
//!
//! If only victims of eviction were compressed, at most a fifth of the keys would be. So a shard compresses by samples of its own,
//! until plain values that would compress have a tenth of its memory. Eviction waits meanwhile. This also works where nothing is
//! evicted: on a replica, during a load, and under `noeviction`.
//!
//! Invariants:
//! - No handler sees a compressed value. A write makes it plain. A read gets a copy, until the value has proved hot.
//! - A value that looks compressible stays compressed even if that gains nothing, so no value is tried twice.

mod backlogs;
mod survey;

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

pub(crate) use backlogs::Backlog;
pub(super) use backlogs::Backlogs;
use survey::{Shares, Survey};

use super::eviction::Room;
use super::eviction::sample::{Names, Scored, sort_by_score};
use super::{DbIndex, Shard};
use crate::keyspace::entry::{Dictionary, EntryMut, PlainCopy};
use crate::keyspace::{Database, Entry, Key};
use crate::limits::Compress;
use crate::order::ShardId;
use crate::packed::element::Element;
use crate::time::UnixMillis;
use crate::value::ValueRef;
use crate::value::collection::Collection;
use crate::value::hash::Hash;
use crate::value::string::StringRef;

/// Bytes of the values that are compressed. A smaller one gains too little, and a larger one takes too long.
const SIZES: std::ops::RangeInclusive<usize> = 200..=1 << 20;
/// Bytes above which a value is **long**: its buffers are not kept, and it is not compressed again right after a write.
const LONG_BYTES: usize = 64 << 10;
/// Number of long values that are remembered for that.
const RECENT_LONG_VALUES: usize = 8;
/// Most fields of a hash table that is compressed. A larger one would come back with its fields in another order.
const MAX_TABLE_FIELDS: usize = 8;
/// Bytes that a step compresses, unless it is a single value.
pub const STEP_BYTES: u64 = 16 << 10;
/// Number of keys that a step samples.
const SAMPLE: usize = 192;
/// Number of neighbours that it takes together.
const SAMPLE_RUN: usize = 48;
/// Share of memory that compressible values keep in their plain form.
const PLAIN_SHARE: f64 = 0.1;
/// The same if full memory means refused writes.
const PLAIN_SHARE_WITHOUT_EVICTION: f64 = 0.02;
/// Share of plain or new bytes from which a shard has a [`Backlog::Large`].
const LARGE_BACKLOG_SHARE: f64 = 0.25;
/// Number of keys that a step takes from the index of large entries.
const LARGE_SAMPLE: usize = 16;
/// After the plain share is reached, steps pause until this part of the data is new.
const PAUSE_PARTS: u64 = 64;
/// With a smaller share of plain and compressed values, the data counts as incompressible. Then victims are not examined, and the pause is longer.
const NEGLIGIBLE_SHARE: f64 = 0.001;
const LONG_PAUSE_PARTS: u64 = 16;
/// Number of the latest scores of plain values, whose worse half is compressed.
const SCORES: usize = 32;
/// Number of reads after which a value becomes plain. Compressing it again costs about as much as four.
const HOT_READS: u8 = 16;

/// Compresses the values of one shard.
pub trait Compressor: Send {
    /// Returns the compressed bytes, and the dictionary that restores the value from them.
    fn compress(&mut self, value: ValueRef<'_>) -> (&[u8], Arc<Dictionary>);

    /// Frees its buffers, which have grown to the longest value.
    fn free_buffers(&mut self);

    /// Bytes of its buffers.
    fn buffer_bytes(&self) -> usize;
}

/// A shard's state of compression.
#[derive(Default)]
pub(super) struct Compression {
    compressor: Option<Box<dyn Compressor>>,
    /// Bytes of data from which the next step is due.
    resumes_at: u64,
    survey: Survey,
    /// The result of the last complete survey.
    shares: Option<Shares>,
    /// Bytes of data at its start.
    surveyed_bytes: u64,
    /// [`Shard::changes`] at its end.
    surveyed_changes: u64,
    scores: VecDeque<u64>,
    /// Hashes of the keys of the long values that were compressed last.
    recent_long_values: VecDeque<u64>,
    /// The compressed value that was read last.
    copy: Option<PlainCopy>,
    /// The last key that a write has made plain while memory was overfull.
    expanded: Option<(DbIndex, Box<[u8]>)>,
}

impl Compression {
    /// True if the latest samples had next to no value that compresses.
    pub(super) fn is_futile(&self) -> bool {
        self.shares
            .is_some_and(|shares| shares.plain + shares.compressed < NEGLIGIBLE_SHARE)
    }

    pub(super) fn free_buffers(&mut self) {
        if let Some(compressor) = &mut self.compressor {
            compressor.free_buffers();
        }
    }

    fn has_more_plain_than(&self, share: f64) -> bool {
        self.shares.is_some_and(|shares| shares.plain > share)
    }

    /// Evicted keys make room for new ones, which count towards the end of the pause.
    pub(super) fn note_evicted(&mut self, bytes: u64) {
        self.resumes_at = self.resumes_at.saturating_sub(bytes);
    }

    /// Adds the scores of plain values, and returns the median of the latest.
    fn median_score(&mut self, plain: &[Scored<'_>]) -> Option<u64> {
        self.scores.extend(plain.iter().map(|key| key.score));
        self.scores
            .drain(..self.scores.len().saturating_sub(SCORES));
        let mut scores = Vec::from(self.scores.clone());
        (!scores.is_empty()).then(|| *scores.select_nth_unstable(self.scores.len() / 2).1)
    }
}

/// False for bytes that are compressed or encrypted already. Of 64 such bytes about 57 differ, and of text about 25.
fn looks_compressible(bytes: &[u8]) -> bool {
    const PROBE: usize = 64;
    const MOST_DISTINCT: u8 = 46;
    let mut is_seen = [0u8; 256];
    for byte in bytes[bytes.len() / 2..].iter().take(PROBE) {
        is_seen[usize::from(*byte)] = 1;
    }
    is_seen.iter().sum::<u8>() <= MOST_DISTINCT
}

/// True if many of the bytes are such as text does not have. Commands use a bitmap in small parts, and each would expand all of it.
fn looks_like_bitmap(bytes: &[u8]) -> bool {
    const PROBES: usize = 256;
    let probes = bytes.iter().step_by(bytes.len() / PROBES + 1);
    probes.filter(|byte| matches!(byte, 0..=8 | 0xf8..)).count() > PROBES / 8
}

/// True for a hash table of a few fields, at least half of whose bytes look compressible.
fn is_compressible_table(hash: &Hash) -> bool {
    if !hash.is_table() || hash.len() > MAX_TABLE_FIELDS {
        return false;
    }
    let mut all_bytes = 0;
    let mut compressible_bytes = 0;
    hash.for_each_timed(&mut |_, value, _| {
        if let Element::Bytes(bytes) = value {
            all_bytes += bytes.len();
            if looks_compressible(bytes) {
                compressible_bytes += bytes.len();
            }
        }
    });
    compressible_bytes >= (all_bytes / 2).max(*SIZES.start())
}

/// True for a plain value that should be compressed when its turn comes.
fn is_compressible(database: &Database, entry: Entry<'_>, when: Compress) -> bool {
    let bytes = match entry.hot_value() {
        Some(ValueRef::String(StringRef::Raw(bytes) | StringRef::Embedded(bytes))) => Some(bytes),
        Some(ValueRef::Hash(hash)) if !hash.is_table() => hash.packed_bytes(),
        Some(ValueRef::Hash(hash)) if is_compressible_table(hash) => None,
        // A larger document is a tree, of which commands use only a small part.
        Some(ValueRef::Json(_)) if entry.allocated() <= LONG_BYTES => None,
        _ => return false,
    };
    let len = bytes.map_or_else(|| entry.allocated(), <[u8]>::len);
    let gains = match when {
        Compress::Always => len <= *SIZES.end(),
        _ if len > LONG_BYTES && bytes.is_some_and(looks_like_bitmap) => false,
        _ => SIZES.contains(&len) && bytes.is_none_or(looks_compressible),
    };
    gains
        && !(database.is_walking()
            && database.is_kept_for_walk(Key::new(entry.key(), database.seed())))
}

impl Shard {
    /// Lets this shard compress values whenever its limits say so.
    pub fn set_compressor(&mut self, compressor: Box<dyn Compressor>) {
        self.compression.compressor = Some(compressor);
    }

    /// The bytes of all shards above which values are compressed. None if compression is off.
    #[inline]
    pub fn compression_threshold(&self) -> Option<u64> {
        match self.limits.compress {
            Compress::Never => None,
            Compress::Above(bytes) => Some(bytes),
            Compress::IfBegun(bytes) => {
                let has_begun = self.backlogs().has_compressed.load(Relaxed);
                (has_begun && self.tier.is_none()).then_some(bytes)
            }
            Compress::Always => Some(0),
        }
    }

    /// See [`Compressor::buffer_bytes`].
    pub fn compressor_bytes(&self) -> usize {
        let compressor = self.compression.compressor.as_ref();
        compressor.map_or(0, |compressor| compressor.buffer_bytes())
    }

    fn backlogs(&self) -> &Backlogs {
        &self.eviction.ledger.compression
    }

    /// True if compression is on, and memory is full enough for it.
    #[inline]
    fn wants_compression(&self) -> bool {
        self.compression_threshold()
            .is_some_and(|bytes| self.used_memory() > bytes)
    }

    /// True if the data is about halfway from the threshold to `maxmemory`.
    fn is_compression_urgent(&self) -> bool {
        self.compression_threshold()
            .is_some_and(|bytes| self.used_memory().saturating_sub(bytes) > bytes / 32)
    }

    /// True if this shard has to compress, or another shard has at least this backlog.
    pub(crate) fn awaits_compression(&self, least: Backlog) -> bool {
        self.is_compression_due() || self.others_with(least).next().is_some()
    }

    /// The other shards that have to compress now. An idle core would not notice that memory is full.
    pub fn shards_behind_with_compression(&self) -> impl Iterator<Item = ShardId> {
        self.others_with(Backlog::Small)
    }

    fn others_with(&self, least: Backlog) -> impl Iterator<Item = ShardId> {
        let shards = self
            .is_compression_urgent()
            .then(|| self.backlogs().shards_with(least));
        shards
            .into_iter()
            .flatten()
            .filter(|shard| *shard != self.eviction.me)
    }

    /// Tells the other shards what this shard may still gain.
    pub fn publish_backlog(&self) {
        let state = &self.compression;
        let bytes = self.data_bytes();
        let new_bytes = bytes.saturating_sub(state.surveyed_bytes);
        let backlog = if self.limits.compress == Compress::Always
            || bytes <= state.resumes_at
            || self.databases.filled().next().is_none()
        {
            Backlog::None
        } else if state.has_more_plain_than(LARGE_BACKLOG_SHARE)
            || new_bytes as f64 > bytes as f64 * LARGE_BACKLOG_SHARE
        {
            Backlog::Large
        } else {
            Backlog::Small
        };
        self.backlogs().set(self.eviction.me, backlog);
    }

    /// Ends the pause if its survey may be wrong by now: values can change while the data does not grow. To be called about once a second.
    pub fn review_compression(&mut self) {
        self.compression.recent_long_values.clear();
        if self.changes != self.compression.surveyed_changes || self.is_compression_urgent() {
            self.compression.resumes_at = 0;
        }
    }

    /// True if [`Shard::compress_some`] has work.
    #[inline]
    pub fn is_compression_due(&self) -> bool {
        self.wants_compression() && self.data_bytes() > self.compression.resumes_at
    }

    /// Shortens the pause after the data has shrunk. To be called in each tick.
    pub fn follow_data_size(&mut self) {
        let bytes = self.data_bytes();
        let parts = if self.compression.is_futile() {
            LONG_PAUSE_PARTS
        } else {
            PAUSE_PARTS
        };
        self.compression.resumes_at = self.compression.resumes_at.min(bytes + bytes / parts);
        self.compression.copy = None;
        self.compression.expanded = None;
        self.publish_backlog();
    }

    /// Takes a sample, and compresses the less used of its plain values. Begins a pause if these are few enough.
    pub fn compress_some(&mut self, now: UnixMillis) {
        let refuses_writes = self.has_memory_limit() && !self.has_evictable_keys();
        let goal = if refuses_writes {
            PLAIN_SHARE_WITHOUT_EVICTION
        } else {
            PLAIN_SHARE
        };
        if refuses_writes && self.is_compression_urgent() {
            self.compression.recent_long_values.clear();
        }
        let databases = self.databases.numbered_mut(0);
        let large_keys = databases.map(|(database, _)| database.large_len()).sum();
        let chosen = self.sample_plain_values(large_keys, now);
        let state = &mut self.compression;
        let result = state.survey.result(large_keys);
        if result.is_some() {
            state.shares = result;
            state.surveyed_bytes = std::mem::take(&mut state.survey).data_bytes;
            state.surveyed_changes = self.changes;
        }
        let is_always = self.limits.compress == Compress::Always;
        let compresses = is_always || state.has_more_plain_than(goal);
        let goes_on = if is_always {
            chosen.iter().next().is_some()
        } else {
            compresses || result.is_none()
        };
        state.resumes_at = if goes_on { 0 } else { u64::MAX };
        if compresses {
            for (db, key) in chosen.iter() {
                self.compress(db, Key::new(key, self.seed));
            }
        }
        self.follow_data_size();
    }

    /// Names about this share of the large entries. Returns with them the share that each has been drawn with.
    fn draw_large_keys(&mut self, share: f64) -> (Names, Vec<f64>) {
        let mut names = Names::default();
        let mut shares = Vec::new();
        for (database, db) in self.databases.numbered_mut(0) {
            let len = database.large_len() as f64;
            let count = (len * share).ceil();
            self.compression.survey.large_keys += count as usize;
            database.visit_large(count as usize, 0, &mut |entry| {
                names.push(DbIndex(db), entry.key());
                shares.push(count / len);
            });
        }
        (names, shares)
    }

    /// Adds a sample to the survey. Returns the less used of its plain values, as many as a step compresses.
    fn sample_plain_values(&mut self, large_keys: usize, now: UnixMillis) -> Names {
        let when = self.limits.compress;
        let keys: usize = self.databases.in_use().map(Database::len).sum();
        let share = SAMPLE as f64 / keys.max(SAMPLE) as f64;
        let data_bytes = self.data_bytes();
        self.compression.survey.begin_sample(share, data_bytes);
        let (large, large_shares) =
            self.draw_large_keys(LARGE_SAMPLE as f64 / large_keys.max(LARGE_SAMPLE) as f64);
        let state = &mut self.compression;
        let mut sampled = Vec::with_capacity(2 * SAMPLE);
        for ((db, name), share) in large.iter().zip(large_shares) {
            let key = Key::new(name, self.seed);
            // Each SETBIT or APPEND to a long value would otherwise pay for expanding and compressing it.
            if !state.recent_long_values.contains(&key.hash()) {
                sampled.extend(
                    self.databases[db.0 as usize]
                        .get(key)
                        .map(|entry| (db, entry, share)),
                );
            }
        }
        let mut entries = Vec::with_capacity(2 * SAMPLE);
        for (db, database) in self.databases.filled() {
            database.sample_in_runs(share, SAMPLE_RUN, &mut self.random, &mut entries);
            for entry in entries.drain(..) {
                state.survey.count(entry);
                if !entry.is_listed_as_large() {
                    sampled.push((db, entry, share));
                }
            }
        }
        let mut plain = Vec::new();
        for (db, entry, share) in sampled {
            if entry.is_compressed() {
                state.survey.compressed_bytes += entry.allocated() as f64 / share;
            } else if is_compressible(&self.databases[db.0 as usize], entry, when) {
                state.survey.plain_bytes += entry.allocated() as f64 / share;
                let random = self.random.next_u64();
                let score = self.eviction.score_of_use(entry, &self.limits, now, random);
                plain.push(Scored { score, db, entry });
            }
        }
        let median = state.median_score(&plain);
        plain.retain(|key| when == Compress::Always || Some(key.score) <= median);
        sort_by_score(&mut plain);
        let mut bytes = 0;
        let fitting = plain.iter().take_while(|key| {
            bytes += key.entry.allocated() as u64;
            bytes <= STEP_BYTES
        });
        plain.truncate(fitting.count().max(1));
        Names::of(&plain)
    }

    /// Compresses the value of a key if memory is nearly full, and the value suits. Returns true if it has.
    #[inline]
    pub(super) fn compress(&mut self, db: DbIndex, key: Key<'_>) -> bool {
        self.wants_compression() && self.compress_now(db, key).is_some()
    }

    fn compress_now(&mut self, db: DbIndex, key: Key<'_>) -> Option<()> {
        let database = &mut self.databases[db.0 as usize];
        let plain = database
            .get(key)
            .filter(|entry| is_compressible(database, *entry, self.limits.compress))?;
        let compressor = self
            .compression
            .compressor
            .as_mut()
            .expect("a shard that compresses has a compressor");
        let (bytes, dictionary) = compressor.compress(plain.value());
        // A hash has its shared names among the compressed bytes.
        if bytes.len() >= plain.allocated() && self.limits.compress != Compress::Always {
            return None;
        }
        let is_long = plain.allocated() > LONG_BYTES;
        self.stats.compression_input += plain.allocated() as u64;
        database.make_alarm_exact(key);
        let mut entry = database.get_to_resize(key)?;
        entry.set_compressed(bytes, dictionary);
        self.stats.compression_output += entry.entry().allocated() as u64;
        if is_long {
            compressor.free_buffers();
            let recent = &mut self.compression.recent_long_values;
            recent.truncate(RECENT_LONG_VALUES - 1);
            recent.push_front(key.hash());
        }
        if !self.backlogs().has_compressed.load(Relaxed) {
            self.backlogs().has_compressed.store(true, Relaxed);
        }
        Some(())
    }

    /// Makes the compressed value of a key plain.
    #[cold]
    pub(super) fn expand_for_write(&mut self, db: DbIndex, key: Key<'_>) -> Option<EntryMut<'_>> {
        self.limit_expansion(db, key);
        self.database_mut(db).get_mut(key)
    }

    /// The bytes of all shards above which memory is **overfull**: about 5 % above `maxmemory`. It also applies after compression
    /// is turned off, as the plain data may not fit.
    #[inline]
    pub(super) fn expansion_limit(&self) -> Option<u64> {
        if let Some(threshold) = self.compression_threshold() {
            return Some(threshold.saturating_add(threshold / 8));
        }
        let limit = self.limits.max_memory;
        (limit > 0 && self.tier.is_none() && self.backlogs().has_compressed.load(Relaxed))
            .then_some(limit.saturating_add(limit / 20))
    }

    /// Exchanges figures with the other shards first, which may be expanding values in the same tick.
    fn is_overfull(&mut self) -> bool {
        self.expansion_limit().is_some_and(|limit| {
            self.publish_growth();
            self.used_memory() > limit
        })
    }

    /// To be called before a write leaves a plain value at `key`. If memory is overfull, compresses that of the
    /// previous call. A transaction, a script or a batch of a log could otherwise expand all data within one tick.
    #[cold]
    pub(super) fn limit_expansion(&mut self, db: DbIndex, key: Key<'_>) {
        if self.is_overfull()
            && let Some((last_db, last_key)) =
                self.compression.expanded.replace((db, key.bytes().into()))
            && (last_db != db || *last_key != *key.bytes())
        {
            self.compress_now(last_db, Key::new(&last_key, self.seed));
        }
    }

    /// The entry of a key in a form that can be read, unless it is cold.
    #[inline]
    pub fn readable(&mut self, db: DbIndex, key: Key<'_>) -> Option<Entry<'_>> {
        match self.databases[db.0 as usize].get(key)? {
            entry if entry.is_compressed() => {
                Some(self.compression.copy.insert(entry.plain_copy()).entry())
            }
            entry => Some(entry),
        }
    }

    /// As [`Shard::readable`], for a use of a compressed value. It becomes plain if it is hot, or if there is room for all.
    #[cold]
    pub(super) fn read_compressed(&mut self, db: DbIndex, key: Key<'_>) -> Option<Entry<'_>> {
        self.stats.compressed_reads += 1;
        let is_overfull = self.limits.compress != Compress::Always && self.is_overfull();
        let used = self.used_memory();
        let least_reads = match self.compression_threshold() {
            Some(bytes) if used > bytes - bytes / 8 => HOT_READS,
            _ => 0,
        };
        let has_room = !is_overfull && self.room() == Room::Available;
        let mut entry = self.database_mut(db).get_to_resize(key)?;
        let (len, stored) = (entry.entry().outline().len, entry.entry().allocated());
        if entry.count_compressed_read() >= least_reads && has_room {
            entry.expand();
        }
        if len.max(stored) > LONG_BYTES {
            self.heavy_work += len.max(stored);
        }
        self.readable(db, key)
    }
}
