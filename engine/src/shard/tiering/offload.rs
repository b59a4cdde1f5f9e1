//! Chooses the values that leave memory. A hand moves through the tables, and takes the least used third of the values that it
//! meets. Random samples, as for eviction, would mostly hit cold keys. Shards compare their thresholds, so that one whose values
//! are all in use keeps them while others have idle ones.

use super::open_series::OpenSeries;
use super::{Fill, Tier, tier_of};
use crate::keyspace::{Database, DbIndex, Entry, Key};
use crate::limits::{AccessPolicy, Limits};
use crate::resp::args::OwnedArgs;
use crate::shard::eviction::Eviction;
use crate::shard::{Shard, access};
use crate::tier::LARGE;
use crate::tier::record::Item;
use crate::time::UnixMillis;
use crate::value::ValueRef;
use crate::value::collection::Collection;

/// Number of buckets in a step.
const STEP: usize = 16;
/// Number of values whose scores decide the threshold.
const SAMPLE: usize = 64;
/// With `tier-always`, values of this many bytes stay for two seconds. A test that builds one would otherwise take quadratic time.
const SPARED: usize = 32 << 10;
/// A series that has been idle for this many seconds is not expected to get further samples.
const ABANDONED: u64 = 2 * 3600;

/// Result of a step of offloading.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Offloading {
    /// Values with this many bytes of memory have left.
    Moved(usize),
    /// The disk has to catch up first.
    Waits,
    /// The hand has passed all keys. The values that could leave, now or when their locks end, had this many bytes.
    EndedLap(u64),
}

/// State of the search.
#[derive(Default)]
pub(super) struct Hand {
    /// The threshold of the whole server.
    common_threshold: u64,
    scores: Vec<u64>,
    /// Lowest score with which a value leaves, and the time at which that was decided.
    threshold: Option<(u64, UnixMillis)>,
    /// Bytes of the values in this lap that could leave.
    pub(super) movable: u64,
    /// True if a value has left since `tier-always` last forced a write. Compaction alone forces none, or it would never end.
    pub(super) has_moved: bool,
    open_series: OpenSeries,
    /// The encoding of the last value that left. Its buffer is reused until [`Tier::tend`].
    pub(super) item: Vec<u8>,
}

impl Hand {
    /// Adds a score to the sample. Returns true if its value should leave.
    fn judge(&mut self, score: u64, memory: Fill, shards: &Eviction, now: UnixMillis) -> bool {
        self.scores.push(score);
        if self.scores.len() == SAMPLE {
            self.decide(shards, now);
        }
        // While writers wait, every shard helps: the idlest values may be unable to leave.
        let is_idlest = score >= self.common_threshold || memory == Fill::Exceeded;
        is_idlest
            && self
                .threshold
                .is_some_and(|(threshold, _)| score >= threshold)
    }

    fn decide(&mut self, shards: &Eviction, now: UnixMillis) {
        self.scores.sort_unstable();
        let score = self.scores.get(self.scores.len() * 2 / 3).copied();
        self.threshold = score.map(|score| (score, now)).or(self.threshold);
        self.common_threshold = shards.share_threshold(score);
        self.scores.clear();
    }
}

/// The circumstances of one step of the hand.
struct HandStep<'a> {
    limits: &'a Limits,
    shards: &'a Eviction,
    /// Number of shards that share `maxmemory`.
    holders: u16,
    db: u32,
    now: UnixMillis,
}

/// The higher, the less a key is used: idle seconds, or the lack of frequency.
fn coldness(bits: u32, limits: &Limits, now: UnixMillis) -> u64 {
    match limits.access {
        AccessPolicy::Frequency | AccessPolicy::Adaptive => {
            255 - u64::from(access::frequency(bits, limits, now))
        }
        AccessPolicy::Recency | AccessPolicy::Modification => access::idle_millis(bits, now) / 1000,
    }
}

impl Tier {
    /// True if a cold value with these access bits is used more than those that leave memory now.
    pub(super) fn deserves_memory(&self, bits: u32, limits: &Limits, now: UnixMillis) -> bool {
        let Some((threshold, decided)) = self.hand.threshold else {
            return true;
        };
        match limits.access {
            AccessPolicy::Recency => {
                // The values in memory have aged since. An exchange costs a write, so it has to be worth one: the cold value must have half
                // their age, unless both are too young for whole seconds to tell.
                let leaving = threshold / 2 + (now.0 - decided.0).unsigned_abs() / 1000;
                coldness(bits, limits, now) < (leaving / 2).max(1)
            }
            AccessPolicy::Frequency | AccessPolicy::Adaptive => {
                coldness(bits, limits, now) < threshold / 2
            }
            // These bits know nothing of reads.
            AccessPolicy::Modification => true,
        }
    }

    /// Memory of the entry's value in bytes, if its size lets it leave. A value is in memory twice while it moves.
    fn movable_bytes(&self, entry: Entry<'_>) -> Option<usize> {
        let (bytes, len) = match entry.hot_value()? {
            ValueRef::String(string) => (string.len(), string.len()),
            // A file has up to five bytes for an integer of 32 bits, which may take a few bits in memory.
            ValueRef::Set(set) => (set.allocated().max(5 * set.len()), set.len()),
            collection => (collection.collection_bytes(), collection.elements()),
        };
        let fits = self.policy.is_always
            || bytes >= self.policy.min_value && bytes as u64 <= self.policy.max_memory / 2;
        (fits && u32::try_from(len).is_ok()).then_some(bytes)
    }

    /// True if another value can leave now.
    pub fn has_room(&self) -> bool {
        self.store.has_room()
            && self.policy.files != Fill::Exceeded
            && !self.is_behind_with_compaction()
            && !self.is_failing()
    }

    /// Makes a value cold if possible. Returns the bytes that it had.
    fn offload(&mut self, database: &mut Database, key: Key<'_>) -> Option<usize> {
        if !self.has_room() || database.is_kept_for_walk(key) {
            return None;
        }
        let partition = database.partitioning().of_slot(key.slot());
        let serial = database.serial_or(partition, || self.store.new_serial(partition));
        let (entry, encode) = (database.get(key)?, self.codec.encode);
        if self.goes_in_pieces(entry) {
            return None;
        }
        let (bytes, is_unsaved) = (self.movable_bytes(entry)?, database.is_unsaved(entry));
        let extent = if bytes < LARGE {
            let item = &mut self.hand.item;
            item.clear();
            encode(entry.value(), item);
            Item::finish(item, key.bytes(), serial);
            self.store.add(partition, item)
        } else {
            self.store.add_large(partition)
        };
        let former = database.offload(key, extent);
        if bytes >= LARGE {
            let (value, key) = (former.into_value(), key.bytes().to_vec());
            self.store.encode_large(extent, bytes, move || {
                let mut item = Vec::with_capacity(bytes + key.len() + 64);
                encode(value.as_ref(), &mut item);
                Item::finish(&mut item, &key, serial);
                item.shrink_to_fit();
                item
            });
        }
        self.hand.has_moved = true;
        self.pacing.note_offloaded();
        if is_unsaved {
            self.add_to_scan(extent);
        }
        Some(bytes)
    }

    /// An array or sketch above this size loses pieces, however much it is used.
    pub(super) fn max_spared_bytes(&self) -> u64 {
        self.policy.max_memory / 4 * 3
    }

    /// True if an array or sketch keeps its pieces in memory, as other values are used less. Unlike a queue, it is used all over.
    fn spares_for_use(&mut self, entry: Entry<'_>, step: &HandStep<'_>) -> bool {
        let policy = self.policy;
        let has_pieces = entry.may_have_pieces();
        let bytes = (entry.allocated() + if has_pieces { self.loaded_bytes() } else { 0 }) as u64;
        // Only a pass finds out how much of a value with pieces can still leave.
        let is_urgent = has_pieces && (policy.memory == Fill::Exceeded || policy.is_stuck);
        if entry.value().divisible().is_none()
            || policy.is_always
            || is_urgent
            || bytes > self.max_spared_bytes()
        {
            return false;
        }
        let score = 2 * coldness(entry.access(), step.limits, step.now);
        let leaves = self.hand.judge(score, policy.memory, step.shards, step.now);
        if !leaves {
            self.hand.movable += bytes;
        }
        !leaves
    }

    /// Judges an entry that the hand has reached, and may begin a pass over its pieces. Returns true if its whole value should leave.
    fn meet(
        &mut self,
        entry: Entry<'_>,
        step: &HandStep<'_>,
        is_awaited: impl Fn() -> bool,
        is_free: impl Fn() -> bool,
    ) -> bool {
        let HandStep {
            limits, db, now, ..
        } = *step;
        if self.goes_in_pieces(entry) {
            self.hand.open_series.count(entry);
            let is_spared = self.policy.is_always
                && entry.allocated() >= SPARED
                && coldness(entry.access(), limits, now) < 2;
            if !is_spared && !self.spares_for_use(entry, step) {
                self.begin_pass(db, entry.key());
            }
            return false;
        }
        let Some(bytes) = self.movable_bytes(entry) else {
            return false;
        };
        self.hand.movable += bytes as u64;
        // Serving a blocked client may stop the core for a read, so its values leave last.
        let is_urgent = self.policy.memory == Fill::Exceeded || self.policy.holds_writes;
        if (!is_urgent || self.policy.is_always) && is_awaited() {
            return false;
        }
        let coldness = coldness(entry.access(), limits, now);
        let leaves = if self.policy.is_always {
            bytes < SPARED || coldness >= 2
        } else {
            // Of two equally used values the large one stays, as its return costs more.
            let score = 2 * coldness + u64::from(bytes < LARGE);
            is_free() && self.hand.judge(score, self.policy.memory, step.shards, now)
        };
        let room = self.policy.max_memory / 2 / u64::from(step.holders);
        if leaves
            && coldness < ABANDONED
            && self
                .hand
                .open_series
                .admit(entry, self.largest_node(), room)
        {
            self.begin_pass(db, entry.key());
            return false;
        }
        leaves
    }

    fn end_lap(&mut self, shards: &Eviction, now: UnixMillis) -> Offloading {
        self.hand.decide(shards, now);
        self.hand.open_series.end_lap();
        self.pacing.end_lap();
        if self.policy.is_always
            && self.store.unwritten() == 0
            && std::mem::take(&mut self.hand.has_moved)
        {
            self.store.seal_all();
        }
        Offloading::EndedLap(std::mem::take(&mut self.hand.movable))
    }
}

impl Shard {
    /// Moves the hand by one step. Only values of keys with `is_free` leave.
    pub fn offload_some(
        &mut self,
        now: UnixMillis,
        is_free: impl Fn(Key<'_>) -> bool,
    ) -> Offloading {
        let tier = tier_of(&mut self.tier);
        tier.resume_piece_reads();
        if !tier.has_room() {
            if !tier.must_unload() {
                return Offloading::Waits;
            }
            // This lap writes nothing, which must not be taken for a memory full of keys.
            tier.hand.movable = tier.hand.movable.max(tier.policy.max_memory);
        }
        if let Some(bytes) = self.shed_some(&is_free) {
            return Offloading::Moved(bytes);
        }
        let is_expiry_running = self.is_expiry_running(now);
        let first_staged = self.databases.len() as u32;
        let tier = tier_of(&mut self.tier);
        // Databases take turns, so that a sample has values of all.
        let staged = self.stage.numbered_mut(first_staged);
        let all = self.databases.numbered_mut(0).chain(staged);
        let Some((database, db)) = all
            .filter(|(database, _)| database.hand().is_some())
            .min_by_key(|(database, _)| database.hand())
        else {
            self.databases
                .all_mut()
                .chain(self.stage.all_mut())
                .for_each(Database::rewind_hand);
            return tier.end_lap(&self.eviction, now);
        };
        let mut chosen = OwnedArgs::new();
        let mut warnings = Vec::new();
        let step = HandStep {
            limits: &self.limits,
            shards: &self.eviction,
            holders: self.owned_slots.placement().shards(),
            db,
            now,
        };
        let mut visit = |entry: Entry<'_>| {
            warnings.extend(tier.warning_about(db, entry));
            let is_awaited = || self.waiting.needs(DbIndex(db), entry.key());
            // Active expiry would fetch such a hash again. Where it does not run, the deletions may wait behind held writes.
            let expires_soon = || {
                is_expiry_running
                    && db < first_staged
                    && entry.has_due_fields(now)
                    && !self.hidden.hides(entry.key())
            };
            if tier.meet(entry, &step, is_awaited, || {
                is_free(Key::new(entry.key(), self.seed))
            }) && !expires_soon()
            {
                chosen.push(entry.key());
            }
        };
        for _ in 0..STEP {
            if database.hand().is_some() {
                database.move_hand(&mut visit);
            }
        }
        let keys = chosen
            .as_args()
            .iter()
            .map(|key| Key::new(key, self.seed))
            .filter(|key| is_free(*key));
        let mut moved = 0;
        for key in keys {
            if self.waiting.needs(DbIndex(db), key.bytes())
                && let Some(entry) = database.get(key)
            {
                self.waiting.set_alarm(DbIndex(db), entry, now);
            }
            moved += tier.offload(database, key).unwrap_or(0);
        }
        for line in warnings {
            self.warn(|| line);
        }
        Offloading::Moved(moved)
    }

    /// Offloads a value that was just loaded, if memory is tight. That spares the hand its search.
    pub(in crate::shard) fn offload_loaded(&mut self, db: DbIndex, key: Key<'_>) {
        if let Some(tier) = &mut self.tier
            && (tier.policy.memory >= Fill::Tight || tier.policy.is_always)
        {
            tier.offload(&mut self.databases[db.0 as usize], key);
        }
    }

    /// Offloads a new value if memory is tight, and waits for the disk. For a command that makes more data than memory holds.
    pub fn offload_blocking(&mut self, db: DbIndex, key: &[u8]) {
        self.publish_growth();
        let Some(tier) = self.tier.as_ref().filter(|_| self.undo.is_none()) else {
            return;
        };
        if Fill::of(self.used_memory(), tier.policy.max_memory) >= Fill::Tight {
            let files = tier.files.clone();
            tier_of(&mut self.tier)
                .offload(&mut self.databases[db.0 as usize], Key::new(key, self.seed));
            while let Some(job) = tier_of(&mut self.tier).next_job() {
                self.finish_job(job.run(&files));
            }
        }
    }
}
