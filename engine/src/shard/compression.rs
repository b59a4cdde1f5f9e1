//! Compresses the least used values of a shard when memory is nearly full (`maxmemory-compression`).
//!
//! If only victims of eviction were compressed, at most a fifth of the keys would be. So a shard compresses by samples of its own,
//! until plain values that would compress have a tenth of its memory. Eviction waits meanwhile. This also works where nothing is
//! evicted: on a replica, during a load, and under `noeviction`.
//!
//! Invariants:
//! - No handler sees a compressed value. A write makes it plain. A read gets a copy, until the value has proved hot.
//! - A value that looks compressible stays compressed even if that gains nothing, so no value is tried twice.

use std::collections::VecDeque;
use std::sync::Arc;

use super::eviction::Room;
use super::eviction::sample::{Names, Scored, sort_by_score};
use super::{DbIndex, Shard};
use crate::keyspace::entry::{Dictionary, PlainCopy};
use crate::keyspace::{Database, Entry, Key};
use crate::limits::Compress;
use crate::time::UnixMillis;
use crate::value::string::StringRef;
use crate::value::{Encoding, ValueRef};

/// Bytes of the values that are compressed. A smaller one gains too little, and a larger one takes too long.
const SIZES: std::ops::RangeInclusive<usize> = 200..=64 << 10;
/// Bytes that a step compresses, unless it is a single value.
pub const STEP_BYTES: u64 = 16 << 10;
/// Number of keys that a step samples.
const SAMPLE: usize = 192;
/// Number of neighbours that it takes together.
const SAMPLE_RUN: usize = 48;
/// Share of memory that compressible values keep in their plain form.
const PLAIN_SHARE: f32 = 0.1;
/// Weight that earlier samples keep at each step.
const DECAY: f32 = 0.9;
/// After the plain share is reached, steps pause until this part of the data is new.
const PAUSE_PARTS: u64 = 64;
/// With a smaller share of plain and compressed values, the data counts as incompressible. Then victims are not examined, and the pause is longer.
const NEGLIGIBLE_SHARE: f32 = 0.001;
const LONG_PAUSE_PARTS: u64 = 16;
/// Number of the latest scores of plain values, whose worse half is compressed.
const SCORES: usize = 32;
/// Number of reads after which a value becomes plain. Compressing it again costs about as much as four.
const HOT_READS: u8 = 16;

/// Compresses the values of one shard.
pub trait Compressor: Send {
    /// Returns the compressed bytes, and the dictionary that restores the value from them.
    fn compress(&mut self, value: ValueRef<'_>) -> (&[u8], Arc<Dictionary>);
}

/// A shard's state of compression.
#[derive(Default)]
pub(super) struct Compression {
    compressor: Option<Box<dyn Compressor>>,
    /// Bytes of data from which the next step is due.
    resumes_at: u64,
    /// Bytes of the latest samples.
    sampled_bytes: f32,
    /// The part of them that is plain and compressible.
    plain_bytes: f32,
    scores: VecDeque<u64>,
    /// The part that is compressed.
    compressed_bytes: f32,
    /// The compressed value that was read last.
    copy: Option<PlainCopy>,
}

impl Compression {
    /// True if the latest samples had next to no value that compresses.
    pub(super) fn is_futile(&self) -> bool {
        self.plain_bytes + self.compressed_bytes < self.sampled_bytes * NEGLIGIBLE_SHARE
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

/// True for a plain value that should be compressed when its turn comes.
fn is_compressible(database: &Database, entry: Entry<'_>, when: Compress) -> bool {
    let bytes = match entry.hot_value() {
        Some(ValueRef::String(StringRef::Raw(bytes) | StringRef::Embedded(bytes))) => Some(bytes),
        Some(value @ ValueRef::Hash(hash)) if value.encoding() == Encoding::Listpack => {
            hash.listpack().map(|pack| pack.bytes())
        }
        Some(ValueRef::Json(_)) => None,
        _ => return false,
    };
    let len = bytes.map_or_else(|| entry.allocated(), <[u8]>::len);
    let gains = match when {
        Compress::Always => len <= *SIZES.end(),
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

    /// True if compression is on, and memory is full enough for it.
    #[inline]
    fn wants_compression(&self) -> bool {
        match self.limits.compress {
            Compress::Never => false,
            Compress::Above(bytes) => self.used_memory() > bytes,
            Compress::Always => true,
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
    }

    /// Takes a sample, and compresses the less used of its plain values. Begins a pause if these are few enough.
    pub fn compress_some(&mut self, now: UnixMillis) {
        let when = self.limits.compress;
        let keys: usize = self.databases.in_use().map(Database::len).sum();
        let state = &mut self.compression;
        state.sampled_bytes *= DECAY;
        state.plain_bytes *= DECAY;
        state.compressed_bytes *= DECAY;
        let mut entries = Vec::with_capacity(2 * SAMPLE);
        let mut plain = Vec::new();
        for (db, database) in self.databases.filled() {
            database.sample_in_runs(
                SAMPLE as f64 / keys as f64,
                SAMPLE_RUN,
                &mut self.random,
                &mut entries,
            );
            for entry in entries.drain(..) {
                // A rare huge value would make all plain ones seem few.
                let bytes = entry.allocated().min(*SIZES.end()) as f32;
                state.sampled_bytes += bytes;
                if entry.is_compressed() {
                    state.compressed_bytes += bytes;
                } else if is_compressible(database, entry, when) {
                    state.plain_bytes += bytes;
                    let score = self.eviction.score_of_use(
                        entry,
                        &self.limits,
                        now,
                        self.random.next_u64(),
                    );
                    plain.push(Scored { score, db, entry });
                }
            }
        }
        let is_always = when == Compress::Always;
        let goes_on = match is_always {
            true => !plain.is_empty(),
            false => keys > 0 && state.plain_bytes > state.sampled_bytes * PLAIN_SHARE,
        };
        state.resumes_at = if goes_on { 0 } else { u64::MAX };
        let median = state.median_score(&plain);
        plain.retain(|key| is_always || goes_on && Some(key.score) <= median);
        sort_by_score(&mut plain);
        let mut bytes = 0;
        let fitting = plain.iter().take_while(|key| {
            bytes += key.entry.allocated() as u64;
            bytes <= STEP_BYTES
        });
        plain.truncate(fitting.count().max(1));
        for (db, key) in Names::of(&plain).iter() {
            self.compress(db, Key::new(key, self.seed));
        }
        self.follow_data_size();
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
        self.stats.compression_input += plain.allocated() as u64;
        let mut entry = database.get_to_resize(key)?;
        entry.set_compressed(bytes, dictionary);
        self.stats.compression_output += entry.entry().allocated() as u64;
        Some(())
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
        let used = self.used_memory();
        let least_reads = match self.limits.compress {
            Compress::Above(bytes) if used > bytes - bytes / 8 => HOT_READS,
            Compress::Always => HOT_READS,
            Compress::Above(_) | Compress::Never => 0,
        };
        let has_room = self.room() == Room::Available;
        let mut entry = self.database_mut(db).get_to_resize(key)?;
        if entry.count_compressed_read() >= least_reads && has_room {
            entry.expand();
        }
        self.readable(db, key)
    }
}
