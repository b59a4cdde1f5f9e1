//! The state of eviction that all shards of a server share: their memory, their numbers of keys, and the turns that each owes.
//!
//! All figures are hints, which guard no other memory.

use std::sync::Mutex;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64};

use super::adaptive::TICKS_PER_TURNOVER;
use super::ranking::Ranking;
use crate::limits::Among;
use crate::order::ShardId;
use crate::own_line::OwnLine;
use crate::shard::compression::Backlogs;

/// Number of bits in the fraction of a tick of the turnover clock.
const CLOCK_FRACTION: u32 = 32;
/// A shard's entry among the candidates of all shards may be wrong by one part in this many.
const WEIGHT_PRECISION: u64 = 128;

/// The figures of one shard, or of all.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Figures<T> {
    /// Memory of keys, values and their tables.
    pub bytes: T,
    /// `bytes` without the growth of unfinished transactions.
    pub settled_bytes: T,
    /// The part of `bytes` that belongs to protected keys.
    pub protected_bytes: T,
    /// Number of keys that may be evicted, with [`Among`] as the index.
    pub candidates: [T; 2],
}

/// All that a shard writes when it publishes its growth.
#[derive(Debug, Default)]
struct Totals {
    sums: Figures<AtomicU64>,
    /// Advances with the creation of keys, see [`super::adaptive`].
    clock: AtomicU64,
}

/// The state that all shards share.
#[derive(Debug)]
pub struct Ledger {
    /// Bytes of `maxmemory` that are set aside for the server itself.
    reserve: u64,
    totals: OwnLine<Totals>,
    /// The search indexes, which belong to no shard, and count their memory themselves.
    pub indexes: std::sync::Arc<search::Registry>,
    /// Bytes of the field names that hashes share. These belong to no shard either.
    pub shape_bytes: std::sync::Arc<AtomicU64>,
    /// Bytes of garbage in all shards, beyond their budgets.
    pub(super) garbage: AtomicU64,
    /// Number of shards that have left expired keys for their next tick.
    pub(super) shards_with_dead_keys: AtomicU32,
    /// See [`Ledger::set_script_bytes`].
    script_bytes: AtomicU64,
    /// See [`Ledger::withhold`].
    withheld: AtomicU64,
    /// See [`Ledger::hold_writers`].
    holds_writers: AtomicBool,
    /// The candidates of each shard, side by side, as they are read together. They only weight the turns, so they follow in
    /// steps, and stay in the caches of all cores while a full cache replaces its keys.
    candidates: Box<[[AtomicU64; 2]]>,
    /// For each shard: true while a long script keeps it from taking turns.
    in_long_script: Box<[AtomicBool]>,
    turns: Box<[OwnLine<AtomicU32>]>,
    all_turns: OwnLine<AtomicU32>,
    pub(super) ranking: OwnLine<Mutex<Ranking>>,
    /// For each shard, the score from which its values would move to the tier, and its memory if it has any such values.
    thresholds: Box<[[AtomicU64; 2]]>,
    pub(in crate::shard) compression: Backlogs,
}

impl Ledger {
    /// A ledger for `shards` empty shards, in which `reserve` bytes always count as used.
    pub fn new(shards: u16, reserve: u64) -> Ledger {
        Ledger {
            reserve,
            totals: OwnLine::default(),
            indexes: Default::default(),
            shape_bytes: Default::default(),
            script_bytes: AtomicU64::new(0),
            withheld: AtomicU64::new(0),
            holds_writers: AtomicBool::new(false),
            garbage: AtomicU64::new(0),
            shards_with_dead_keys: AtomicU32::new(0),
            candidates: (0..shards).map(|_| Default::default()).collect(),
            in_long_script: (0..shards).map(|_| Default::default()).collect(),
            turns: (0..shards).map(|_| Default::default()).collect(),
            all_turns: OwnLine::default(),
            ranking: OwnLine::default(),
            compression: Backlogs::new(shards),
            thresholds: (0..shards).map(|_| Default::default()).collect(),
        }
    }

    /// Bytes that always count as used.
    pub fn reserve(&self) -> u64 {
        self.reserve
    }

    /// Lets so many bytes of loaded scripts count towards `maxmemory`.
    pub fn set_script_bytes(&self, bytes: u64) {
        self.script_bytes.store(bytes, Relaxed);
    }

    /// Bytes that count as used even without any keys.
    #[inline]
    pub(super) fn fixed_bytes(&self) -> u64 {
        self.reserve + self.script_bytes.load(Relaxed)
    }

    /// Memory of all keys, values and their tables in bytes, as the shards have published it, and of what they share.
    #[inline]
    pub fn data_bytes(&self) -> u64 {
        self.totals.sums.bytes.load(Relaxed) + self.shared_bytes()
    }

    /// Bytes of the search indexes and of shared field names.
    #[inline]
    fn shared_bytes(&self) -> u64 {
        self.indexes.bytes() + self.shape_bytes.load(Relaxed)
    }

    pub(super) fn protected_bytes(&self) -> u64 {
        self.totals.sums.protected_bytes.load(Relaxed)
    }

    /// [`Ledger::data_bytes`] without the protected keys, and without as large a share of the search indexes.
    pub fn unprotected_bytes(&self) -> u64 {
        let share =
            self.protected_bytes() as f64 / self.totals.sums.bytes.load(Relaxed).max(1) as f64;
        (self.data_bytes() as f64 * (1.0 - share)) as u64
    }

    /// Bytes that count towards `maxmemory`: the data, the reserve and a part of the scripts.
    #[inline]
    pub fn used(&self) -> u64 {
        self.fixed_bytes() + self.data_bytes()
    }

    /// [`Ledger::used`] without the growth of unfinished transactions.
    #[inline]
    pub(super) fn settled(&self) -> u64 {
        self.fixed_bytes() + self.totals.sums.settled_bytes.load(Relaxed) + self.shared_bytes()
    }

    /// Makes eviction keep the data this many bytes below `maxmemory`.
    pub fn withhold(&self, bytes: u64) {
        self.withheld.store(bytes, Relaxed);
    }

    /// See [`Ledger::withhold`].
    #[inline]
    pub fn withheld(&self) -> u64 {
        self.withheld.load(Relaxed)
    }

    /// Makes writers wait, or lets them go on, however large the data is.
    pub fn hold_writers(&self, holds: bool) {
        self.holds_writers.store(holds, Relaxed);
    }

    /// See [`Ledger::hold_writers`].
    #[inline]
    pub fn holds_writers(&self) -> bool {
        self.holds_writers.load(Relaxed)
    }

    /// Number of turns that were requested of `shard`, and that it has not taken yet.
    #[inline]
    pub fn owed_turns(&self, shard: ShardId) -> u32 {
        self.turns[shard.index()].load(Relaxed)
    }

    pub(super) fn shards(&self) -> usize {
        self.turns.len()
    }

    pub(super) fn candidates(&self, among: Among) -> u64 {
        self.totals.sums.candidates[among as usize].load(Relaxed)
    }

    /// About the candidates of each shard; 0 for a shard in a long script.
    pub(super) fn candidates_by_shard(&self, among: Among) -> impl Iterator<Item = u64> {
        let shards = self.candidates.iter().zip(&self.in_long_script);
        shards.map(
            move |(counts, is_in_script)| match is_in_script.load(Relaxed) {
                true => 0,
                false => counts[among as usize].load(Relaxed),
            },
        )
    }

    pub(super) fn set_in_long_script(&self, shard: ShardId, is_in_script: bool) {
        self.in_long_script[shard.index()].store(is_in_script, Relaxed);
    }

    /// Replaces the figures of a shard.
    pub(super) fn publish(&self, shard: ShardId, before: Figures<u64>, now: Figures<u64>) {
        if now.settled_bytes != before.settled_bytes {
            let change = now.settled_bytes.wrapping_sub(before.settled_bytes);
            self.totals.sums.settled_bytes.fetch_add(change, Relaxed);
        }
        if now.bytes != before.bytes {
            self.totals
                .sums
                .bytes
                .fetch_add(now.bytes.wrapping_sub(before.bytes), Relaxed);
        }
        if now.protected_bytes != before.protected_bytes {
            let growth = now.protected_bytes.wrapping_sub(before.protected_bytes);
            self.totals.sums.protected_bytes.fetch_add(growth, Relaxed);
        }
        for (among, (before, now)) in before
            .candidates
            .into_iter()
            .zip(now.candidates)
            .enumerate()
        {
            if now != before {
                self.totals.sums.candidates[among].fetch_add(now.wrapping_sub(before), Relaxed);
                let weight = &self.candidates[shard.index()][among];
                if weight.load(Relaxed).abs_diff(now) > now / WEIGHT_PRECISION {
                    weight.store(now, Relaxed);
                }
            }
        }
    }

    /// Advances the turnover clock by `created` new keys.
    pub(super) fn count_created(&self, created: u64) {
        let keys = self.candidates(Among::All).max(TICKS_PER_TURNOVER);
        let step = (TICKS_PER_TURNOVER << CLOCK_FRACTION) / keys;
        self.totals
            .clock
            .fetch_add(step.wrapping_mul(created), Relaxed);
    }

    #[inline]
    pub(super) fn clock(&self) -> u16 {
        (self.totals.clock.load(Relaxed) >> CLOCK_FRACTION) as u16
    }

    /// Replaces the threshold of a shard with `bytes` of memory. Returns the highest one that shards with a third of all memory reach.
    pub(super) fn share_threshold(&self, shard: ShardId, threshold: u64, bytes: u64) -> u64 {
        let [own_threshold, own_bytes] = &self.thresholds[shard.index()];
        own_threshold.store(threshold, Relaxed);
        own_bytes.store(bytes, Relaxed);
        let read = |shard: &[AtomicU64; 2]| shard.each_ref().map(|figure| figure.load(Relaxed));
        let mut all: Vec<[u64; 2]> = self.thresholds.iter().map(read).collect();
        all.sort_unstable();
        let (third, mut sum) = (all.iter().map(|[_, bytes]| bytes).sum::<u64>() / 3, 0);
        let reached = all.into_iter().rfind(|[_, bytes]| {
            sum += bytes;
            sum > third
        });
        reached.map_or(0, |[threshold, _]| threshold)
    }

    pub(super) fn all_owed_turns(&self) -> u32 {
        self.all_turns.load(Relaxed)
    }

    /// Requests a turn of `shard`. Returns true if it owed none, so that it has to be told.
    pub(super) fn request_turn(&self, shard: ShardId) -> bool {
        self.all_turns.fetch_add(1, Relaxed);
        self.turns[shard.index()].fetch_add(1, Relaxed) == 0
    }

    /// Invariant: only `shard` itself calls this, for a turn that it owes.
    pub(super) fn end_turn(&self, shard: ShardId) {
        self.turns[shard.index()].fetch_sub(1, Relaxed);
        self.all_turns.fetch_sub(1, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_least_used_third_of_memory_sets_the_threshold_of_the_tier() {
        let ledger = Ledger::new(3, 0);
        ledger.share_threshold(ShardId(0), 90, 100);
        ledger.share_threshold(ShardId(1), 50, 400);
        assert_eq!(ledger.share_threshold(ShardId(2), 1, 500), 50);
        assert_eq!(ledger.share_threshold(ShardId(1), 50, 0), 1);
    }

    #[test]
    fn weights_follow_in_steps_and_their_sum_exactly() {
        let (ledger, mut before) = (Ledger::new(1, 0), Figures::default());
        for (keys, weight) in [(1000, 1000), (1005, 1000), (1010, 1010), (1, 1), (0, 0)] {
            let now = Figures {
                settled_bytes: 0,
                bytes: 0,
                protected_bytes: 0,
                candidates: [keys; 2],
            };
            ledger.publish(ShardId(0), std::mem::replace(&mut before, now), now);
            assert_eq!(ledger.candidates(Among::All), keys);
            assert_eq!(ledger.candidates_by_shard(Among::All).next(), Some(weight));
        }
    }
}
