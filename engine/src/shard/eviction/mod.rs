//! Eviction of keys when the data of all shards exceeds `maxmemory`.
//!
//! As in Redis, keys are sampled at random, and the worst of them are evicted. A shard can only sample its own keys, so shards
//! take **turns**. A core that finds memory over the limit requests turns of shards in proportion to their keys, which makes all
//! keys equally likely. In its turn a shard evicts the sampled keys that are below the cutoff of the whole server (`ranking.rs`, `offers.rs`).
//! So a shard with only good keys loses none, whichever shard grows.
//!
//! Invariants:
//! - Only the memory of databases and search indexes counts, a fixed reserve, and what is [withheld](Ledger::withhold). No buffer can cause an eviction.
//! - A shard that is late is not passed over, as others would lose better keys. Writers wait instead ([`Room::Awaited`]).
//!   The exception is a shard in a long script, unless it has most of the keys.
//! - No key is evicted, and no write refused, while a shard is behind with expiry. Writers wait instead.
//! - A command reads no shared state while memory is below the limit: shards publish their growth in steps, and read the sum once a
//!   tick.

pub(super) mod adaptive;
mod ledger;
mod offers;
mod protection;
mod ranking;
pub(super) mod sample;
#[cfg(test)]
mod tests;
mod turn;
mod unsettled;

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

pub use ledger::Ledger;
pub use protection::{OUT_OF_MEMORY, ProtectedFigures};

use super::Shard;
use super::compression::Backlog;
use super::context::Caller;
use crate::keyspace::database::{CensusRule, Database};
use crate::keyspace::key::Key;
use crate::keyspace::protection::Protection;
use crate::keyspace::{DbIndex, Entry};
use crate::limits::Limits;
pub use crate::limits::{Among, Policy};
use crate::memory::Allocated;
use crate::order::ShardId;
use crate::random::GOLDEN_STEP;
use crate::time::UnixMillis;
use crate::value::hash::Shapes;
use adaptive::{Evidence, Worth};
use ledger::Figures;
use unsettled::Unsettled;

/// Size in bytes up to which a value is left to eviction, however small the limit is.
pub const SMALL_VALUE: u64 = 64 << 10;
/// Largest change of a shard's memory that it does not publish at once, in bytes.
const LARGEST_STEP: u64 = 16 << 10;
/// Largest number of turns that a shard may owe.
const MOST_OWED: u64 = 64;
/// Writers wait when data has grown beyond the limit by this part of it, or by [`LEAST_OVERSHOOT`] bytes if that is more.
const OVERSHOOT: u64 = 32;
const LEAST_OVERSHOOT: u64 = 256 << 10;
/// Writers wait when garbage takes this part of the limit beyond it. The shard that frees it need not be one that grows.
const GARBAGE_OVERSHOOT: u64 = 8;
/// Number of turns in a row without a sampled key after which a shard publishes that it has no candidates.
const MOST_EMPTY_TURNS: u32 = 64;

/// Shards in long scripts are passed over while the others have at least one of this many candidates.
const LEAST_SHARE_OF_OTHERS: u64 = 4;

/// The answer to a command that needs memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Room {
    /// Memory is below the limit, or eviction keeps up.
    Available,
    /// Eviction, expiry or the return of memory has to catch up first.
    Awaited,
    /// Memory is over the limit, and no key may be evicted.
    Exhausted,
}

/// A shard's part in eviction.
pub(super) struct Eviction {
    pub(super) ledger: Arc<Ledger>,
    pub(super) me: ShardId,
    published: Figures<u64>,
    /// This shard's part of [`Ledger::garbage`].
    garbage: u64,
    /// True while this shard counts in [`Ledger::shards_with_dead_keys`].
    has_dead_keys: bool,
    /// True if writers had to wait for memory that is no data, when the ledger was last read.
    is_congested: bool,
    /// Bytes that counted besides the published ones when the ledger was last read.
    others: u64,
    /// The same without the growth of unfinished transactions.
    settled_others: u64,
    unsettled: Unsettled,
    /// The use that eviction has got down to, but at least the limit. After the limit was lowered, writers only wait for growth
    /// beyond this.
    reached: u64,
    /// Number of keys created since the last publication.
    created: u64,
    /// Hash of the key that was created last.
    newest: Option<u64>,
    /// Position among all candidates, as a fraction of 2^64, whose shard is asked next.
    next_request: u64,
    /// Number of turns in a row that have sampled nothing, as all keys are hidden or cold.
    empty_turns: u32,
    /// True while a script is paused on this shard.
    is_in_long_script: bool,
    /// The latest results of the shared ranking, for turns that find it locked.
    cutoff: Option<u64>,
    worth: Box<Worth>,
    evidence: Box<Evidence>,
    /// None if no key is protected.
    pub(super) protection: Option<Box<Protection>>,
    /// The rule of the census of all databases. None if no prefix is protected.
    pub(super) census_rule: Option<CensusRule>,
}

impl Eviction {
    pub(super) fn new(ledger: Arc<Ledger>, me: ShardId) -> Eviction {
        Eviction {
            others: ledger.used(),
            settled_others: ledger.settled(),
            unsettled: Unsettled::default(),
            next_request: u64::MAX / ledger.shards() as u64 * u64::from(me.0),
            ledger,
            me,
            published: Figures::default(),
            garbage: 0,
            has_dead_keys: false,
            is_congested: false,
            reached: u64::MAX,
            created: 0,
            newest: None,
            empty_turns: 0,
            is_in_long_script: false,
            cutoff: None,
            worth: Box::default(),
            evidence: Box::default(),
            protection: None,
            census_rule: None,
        }
    }

    /// Publishes the score from which this shard would move values to its tier, if it has any. Returns that of the whole server.
    pub(super) fn share_threshold(&self, threshold: Option<u64>) -> u64 {
        let bytes = threshold.map_or(0, |_| self.published.bytes);
        self.ledger
            .share_threshold(self.me, threshold.unwrap_or(0), bytes)
    }

    /// The score of a key by its use, also under a policy that disregards that.
    pub(super) fn score_of_use(
        &self,
        entry: Entry<'_>,
        limits: &Limits,
        now: UnixMillis,
        random: u64,
    ) -> u64 {
        let policy = if limits.access.counts_uses() {
            limits.eviction
        } else {
            Policy::Recency(Among::All)
        };
        ranking::score(entry, policy, limits, &self.worth, now, random)
    }

    pub(super) fn publish_garbage(&mut self, bytes: u64) {
        let before = std::mem::replace(&mut self.garbage, bytes);
        if bytes != before {
            self.ledger
                .garbage
                .fetch_add(bytes.wrapping_sub(before), Relaxed);
        }
    }

    pub(super) fn publish_dead_keys(&mut self, has_dead_keys: bool) {
        match (
            std::mem::replace(&mut self.has_dead_keys, has_dead_keys),
            has_dead_keys,
        ) {
            (false, true) => _ = self.ledger.shards_with_dead_keys.fetch_add(1, Relaxed),
            (true, false) => _ = self.ledger.shards_with_dead_keys.fetch_sub(1, Relaxed),
            _ => {}
        }
    }

    /// Counts the use of a key for [`super::access::touched`]. The hits of protected keys would mislead the policy about the others.
    #[inline(always)]
    pub(super) fn hit_counter(&mut self, db: DbIndex, key: &[u8]) -> impl FnOnce(u32, u16) -> u32 {
        #[inline(always)]
        move |old, clock| {
            if !self.protects(db, key) {
                self.evidence.count_hit(old, clock);
            }
            adaptive::bits((old as u8).saturating_add(1), clock)
        }
    }

    #[inline]
    pub(super) fn note_created(&mut self, db: DbIndex, key: Key<'_>) {
        if !self.protects(db, key.bytes()) {
            self.created += 1;
            self.newest = Some(key.hash());
        }
    }
}

/// Number of keys that a turn samples on a server with this many candidates. A turn thus evicts less than a hundredth of them.
fn sample_size(candidates: u64) -> u64 {
    (candidates / 128).clamp(16, 256)
}

impl Shard {
    /// Makes this shard, which is still empty, the shard `me` of a server with this ledger.
    pub fn join_ledger(&mut self, ledger: Arc<Ledger>, me: ShardId) {
        self.indexes.registry = ledger.indexes.clone();
        self.shapes = Shapes::charged_to(ledger.shape_bytes.clone());
        self.eviction = Eviction::new(ledger, me);
    }

    /// True if there is a memory limit that eviction has to keep. Without one, commands check only this.
    #[inline]
    pub fn has_memory_limit(&self) -> bool {
        self.limits.max_memory > 0 && !self.is_relieved
    }

    /// True if a value of this size would stay over the limit after all other keys are evicted.
    pub fn can_never_fit(&self, bytes: usize) -> bool {
        bytes as u64 > SMALL_VALUE
            && self.has_memory_limit()
            && bytes as u64 + self.eviction.ledger.fixed_bytes() > self.limits.max_memory
    }

    /// Bytes of a cache that one short command may take: those that are free, or `percent` of what eviction can free. So a wrong
    /// digit in a capacity or an offset does not empty the cache.
    pub fn room_in_cache(&self, percent: u64) -> u64 {
        let ledger = &self.eviction.ledger;
        let limit = self.limits.max_memory.saturating_sub(ledger.withheld());
        let evictable = limit.saturating_sub(ledger.fixed_bytes() + ledger.protected_bytes());
        limit
            .saturating_sub(self.used_memory())
            .max(evictable / 100 * percent)
    }

    /// True if a client's write that makes a value of this size may need more than [`Shard::room_in_cache`].
    #[inline]
    pub(super) fn is_large_for_cache(&self, caller: Caller, bytes: usize) -> bool {
        bytes as u64 > SMALL_VALUE
            && self.has_memory_limit()
            && self.evicts()
            && self.tier.is_none()
            && !caller.applies()
    }

    /// True if keys are evicted when memory is full.
    #[inline]
    pub fn evicts(&self) -> bool {
        self.has_memory_limit() && self.limits.eviction != Policy::Never
    }

    /// True if the policy finds keys to evict.
    pub fn has_evictable_keys(&self) -> bool {
        self.evicts()
            && self
                .eviction
                .ledger
                .candidates(self.limits.eviction.among())
                > 0
    }

    /// Called after each time slice of a script that has paused. Until its end, the other shards take this shard's turns.
    pub(crate) fn set_in_long_script(&mut self, is_in_script: bool) {
        self.eviction.is_in_long_script = is_in_script;
        let Eviction { ledger, me, .. } = &self.eviction;
        ledger.set_in_long_script(*me, is_in_script);
        while is_in_script && self.owes_turn() {
            ledger.end_turn(*me);
        }
    }

    /// Memory in bytes of this shard's data, as `maxmemory` counts it.
    #[inline]
    pub fn data_bytes(&self) -> u64 {
        let in_tier = self.tier.as_ref().map_or(0, |tier| tier.data_bytes());
        (self.databases.allocated() + self.stage.allocated() + self.indexes.bytes() + in_tier)
            as u64
    }

    /// Bytes of this shard that count towards `maxmemory`; 0 without a limit.
    #[inline]
    pub(crate) fn limited_bytes(&self) -> u64 {
        match self.limits.max_memory > 0 {
            true => self.data_bytes(),
            false => 0,
        }
    }

    /// Bytes of all shards that count towards `maxmemory`.
    #[inline]
    pub fn used_memory(&self) -> u64 {
        self.eviction.others + self.data_bytes()
    }

    /// True if the data exceeds `maxmemory` by over an eighth, so that a tier has to catch up before more values come into memory.
    pub(crate) fn is_far_over_limit(&self) -> bool {
        let limit = self.limits.max_memory;
        limit > 0 && self.used_memory() > limit + limit / 8
    }

    /// True if memory use exceeds the limit.
    #[inline]
    pub fn is_over_limit(&self) -> bool {
        self.has_memory_limit() && self.settled_memory() > self.limits.max_memory
    }

    /// True if memory is over the limit, and has grown since eviction has brought it lowest.
    pub fn is_eviction_behind(&self) -> bool {
        self.is_over_limit() && self.settled_memory() > self.eviction.reached
    }

    /// Decides whether a command that needs memory may run.
    #[inline]
    pub fn room(&self) -> Room {
        match self.is_over_limit() {
            true => self.room_over_limit(),
            false if self.eviction.is_congested => Room::Awaited,
            false => Room::Available,
        }
    }

    fn room_over_limit(&self) -> Room {
        let (
            Eviction {
                ledger,
                reached,
                published,
                ..
            },
            policy,
        ) = (&self.eviction, self.limits.eviction);
        let among = policy.among() as usize;
        let has_candidates = || {
            published.candidates[among] > 0
                || ledger.candidates(policy.among()) > 0
                || self.figures().candidates[among] > 0
        };
        let overshoot = (self.limits.max_memory / OVERSHOOT).max(LEAST_OVERSHOOT);
        if policy == Policy::Never || !has_candidates() {
            // Memory is withheld at the cost of the cache only. A queue must have the room that it would have without one.
            if self.eviction.protection.is_some()
                && self.settled_memory().saturating_sub(ledger.withheld()) <= self.limits.max_memory
            {
                return if self.eviction.is_congested {
                    Room::Awaited
                } else {
                    Room::Available
                };
            }
            // Expiry that never pauses must not keep writers from learning that memory is far too full.
            let is_near = self.settled_memory() - self.limits.max_memory <= overshoot;
            match self.awaits_expiry()
                || self.awaits_compression(Backlog::Small)
                || is_near && self.has_newly_expired(self.command_time)
            {
                true => Room::Awaited,
                false => Room::Exhausted,
            }
        } else if self.eviction.is_congested
            || self.settled_memory() > reached.saturating_add(overshoot)
        {
            Room::Awaited
        } else {
            Room::Available
        }
    }

    /// True while any shard is behind with expiry.
    pub(crate) fn awaits_expiry(&self) -> bool {
        self.eviction.ledger.shards_with_dead_keys.load(Relaxed) > 0
    }

    /// Reads the memory of the other shards. Called at the start of each tick.
    #[inline]
    pub fn read_ledger(&mut self) {
        let eviction = &mut self.eviction;
        let used = eviction.ledger.used();
        let withheld = eviction.ledger.withheld();
        eviction.others = used + withheld - eviction.published.bytes;
        eviction.settled_others =
            eviction.ledger.settled() + withheld - eviction.published.settled_bytes;
        let limit = self.limits.max_memory;
        let excess_garbage = eviction
            .ledger
            .garbage
            .load(Relaxed)
            .saturating_sub(limit.saturating_sub(used));
        eviction.is_congested = limit > 0
            && (excess_garbage > limit / GARBAGE_OVERSHOOT || eviction.ledger.holds_writers());
        self.limits.turnover_clock = eviction.ledger.clock();
    }

    /// Publishes the memory of this shard if it has changed by a step, or if memory is over the limit. Called at the end of each
    /// tick. The steps of all shards add up to at most a thousandth of the limit.
    #[inline]
    pub fn publish_growth(&mut self) {
        let (limit, published) = (self.limits.max_memory, self.eviction.published.bytes);
        let settled_change = self
            .settled_bytes()
            .abs_diff(self.eviction.published.settled_bytes);
        let change = self.data_bytes().abs_diff(published).max(settled_change);
        if limit == 0 && change < LARGEST_STEP {
            return;
        }
        self.read_ledger();
        let is_step = change >= LARGEST_STEP
            || change * 1024 * u64::from(self.owned_slots.placement().shards()) >= limit;
        if is_step
            || change > 0 && self.eviction.others + published + change > limit
            || self.eviction.protection.is_some() && self.has_first_candidates()
        {
            self.publish();
        }
        self.eviction.reached = self.eviction.reached.min(self.settled_memory()).max(limit);
    }

    /// Publishes the exact figures of this shard. Called periodically and for reports.
    pub fn publish_memory(&mut self) {
        self.eviction.empty_turns = 0;
        self.publish();
    }

    /// Frees the counts of field names that are too many for this shard's data. Called periodically.
    pub fn fit_shapes(&mut self) {
        self.shapes.fit_to(self.data_bytes() as usize);
    }

    /// Lets writers go on while the present excess is evicted. Called when the limit has changed, or has not been in force.
    pub fn accept_excess(&mut self) {
        self.publish_memory();
        self.eviction.reached = self.settled_memory().max(self.limits.max_memory);
    }

    fn publish(&mut self) {
        // The data of an unfinished script may be temporary, and must not cause evictions or refusals on other shards.
        if self.eviction.is_in_long_script {
            return self.read_ledger();
        }
        if self.compression_threshold().is_some() {
            self.publish_backlog();
        }
        let figures = self.figures();
        let Eviction {
            ledger,
            me,
            published,
            created,
            ..
        } = &mut self.eviction;
        ledger.publish(*me, std::mem::replace(published, figures), figures);
        if let (created @ 1.., Policy::Adaptive) = (std::mem::take(created), self.limits.eviction) {
            ledger.count_created(created);
        }
        self.read_ledger();
    }

    fn figures(&self) -> Figures<u64> {
        let mut candidates = [0; 2];
        let mut protected_bytes = 0;
        for (db, database) in self.databases.filled() {
            protected_bytes += self.eviction.max_protected_bytes(db, database) as u64;
            if self.eviction.empty_turns < MOST_EMPTY_TURNS {
                for among in [Among::All, Among::Volatile] {
                    candidates[among as usize] += self.candidates_in(db, database, among) as u64;
                }
            }
        }
        Figures {
            bytes: self.data_bytes(),
            settled_bytes: self.settled_bytes(),
            protected_bytes,
            candidates,
        }
    }

    /// Number of keys that may be evicted, or more.
    fn candidates_in(&self, db: DbIndex, database: &Database, among: Among) -> usize {
        if self.eviction.protects_database(db) {
            return 0;
        }
        let spared = if self.spares_cold {
            database.cold_len()
        } else {
            0
        };
        let unprotected = match among {
            Among::All => database.len() - database.protected().keys,
            Among::Volatile => database.expiring_len() - database.protected().expiring,
        };
        unprotected.min(database.len() - spared)
    }

    /// Requests as many turns as should bring memory down to the limit, counting those that are owed already. Adds the shards
    /// that owed none to `asked`. The caller has to make them take their turns.
    pub fn request_turns(&mut self, asked: &mut Vec<ShardId>) {
        if !self.is_over_limit() || !self.evicts() || self.eviction.is_in_long_script {
            return;
        }
        let (excess, among) = (
            self.settled_memory() - self.limits.max_memory,
            self.limits.eviction.among(),
        );
        let Eviction {
            ledger,
            next_request,
            ..
        } = &mut self.eviction;
        let size = sample_size(ledger.candidates(among));
        let key_bytes = ledger.unprotected_bytes() / ledger.candidates(Among::All).max(1);
        let turn_bytes = (key_bytes * size / ranking::samples_per_victim(&self.limits)).max(1);
        let missing = excess
            .div_ceil(turn_bytes)
            .saturating_sub(ledger.all_owed_turns().into());
        if missing == 0 || ledger.candidates(among) == 0 {
            return;
        }
        // A shard with fewer keys than a sample needs as many turns as if it had that many, or its keys would be sampled less.
        let weight = |keys: u64| if keys == 0 { 0 } else { keys.max(size) };
        let mut total = 0;
        let shards = self.owned_slots.placement().shards().into();
        let spans = ledger.candidates_by_shard(among).take(shards).map(|keys| {
            total += weight(keys);
            (total, keys)
        });
        let spans: Vec<(u64, u64)> = spans.collect();
        if total * LEAST_SHARE_OF_OTHERS < ledger.candidates(among) {
            return;
        }
        for _ in 0..missing {
            let position = ((u128::from(*next_request) * u128::from(total)) >> 64) as u64;
            let index = spans.partition_point(|(end, _)| *end <= position);
            let (shard, Some((_, keys))) = (ShardId(index as u16), spans.get(index)) else {
                return;
            };
            if u64::from(ledger.owed_turns(shard)) >= (keys / (4 * size)).clamp(1, MOST_OWED) {
                return;
            }
            *next_request = next_request.wrapping_add(GOLDEN_STEP);
            asked.extend(ledger.request_turn(shard).then_some(shard));
        }
    }

    /// True if a turn has been requested of this shard.
    #[inline]
    pub fn owes_turn(&self) -> bool {
        self.eviction.ledger.owed_turns(self.eviction.me) > 0
    }
}
