//! A shard's turn at eviction: it samples its keys, adds their scores to the ranking, and evicts those below the cutoff.

use super::adaptive::{Evidence, Worth};
use super::offers::Offer;
use super::sample::{Names, Sampler, Scored, sort_by_score};
use super::{Policy, sample_size};
use crate::effect::event::Event;
use crate::keyspace::key::Key;
use crate::random::Random;
use crate::shard::compression::STEP_BYTES;
use crate::shard::{DbIndex, Shard};
use crate::time::UnixMillis;

/// Number of scores that a turn adds to the ranking. They are few, so that it has those of many shards.
const RANKED: u64 = 16;
/// Turns go on until memory is below the limit by this part of the unprotected data. Otherwise each write would need a sample of its own.
const AHEAD: u64 = 256;
/// Number of elements of deleted values that a turn frees.
const FREED: usize = 512;

/// The results of the shared ranking.
struct Ranked {
    /// None while more scores are needed.
    cutoff: Option<u64>,
    /// Set under `allkeys-adaptive`.
    worth: Option<Worth>,
}

impl Shard {
    /// Takes a turn that this shard owes. Only keys with `may_go` are evicted.
    pub fn take_turn(&mut self, now: UnixMillis, may_go: impl Fn(Key<'_>) -> bool) {
        debug_assert!(self.owes_turn());
        // Deleted values no longer count, so they would pile up if eviction went on before they are freed.
        if self.free_some(FREED) {
            return;
        }
        if self.advance_census() {
            // Samples may miss the candidates until the census has found them.
            self.eviction.empty_turns = 0;
        }
        self.read_ledger();
        let target = self
            .limits
            .max_memory
            .saturating_sub(self.eviction.ledger.unprotected_bytes() / AHEAD);
        if self.has_memory_limit()
            && self.limits.eviction != Policy::Never
            && self.settled_memory() > target
        {
            let before = self.data_bytes();
            let victims = self.choose_victims(now, &may_go);
            self.evict_down_to(target, &victims, &may_go);
            self.compression
                .note_evicted(before.saturating_sub(self.data_bytes()));
        }
        self.publish();
        self.eviction.ledger.end_turn(self.eviction.me);
    }

    /// Evicts victims until memory is down to `target` bytes. A victim that can be compressed gets another chance.
    fn evict_down_to(&mut self, target: u64, victims: &Names, may_go: &dyn Fn(Key<'_>) -> bool) {
        let most_compressed = self.stats.compression_input + STEP_BYTES;
        let heavy_end = self.heavy_work + self.limits.step;
        // A key may be both sampled and extra.
        let mut spared = Vec::new();
        for (db, key) in victims.iter() {
            let key = Key::new(key, self.seed);
            if spared.contains(&key.hash()) || !may_go(key) {
                continue;
            }
            // The client that has just written a key may be about to read it.
            let is_newest = self
                .eviction
                .newest
                .take_if(|hash| *hash == key.hash())
                .is_some();
            match is_newest || !self.compression.is_futile() && self.compress(db, key) {
                true => spared.push(key.hash()),
                false => self.evict(db, key),
            }
            if self.settled_memory() <= target
                || self.stats.compression_input >= most_compressed
                || self.heavy_work >= heavy_end
            {
                return;
            }
        }
    }

    /// Samples keys, and returns those that are among the worst of the server, the worst first.
    fn choose_victims(&mut self, now: UnixMillis, may_go: &dyn Fn(Key<'_>) -> bool) -> Names {
        let among = self.limits.eviction.among();
        let size = sample_size(self.eviction.ledger.candidates(among));
        let share =
            size as f64 / self.eviction.published.candidates[among as usize].max(size) as f64;
        let drawn = self.draw(share);
        let mut evidence = std::mem::take(&mut *self.eviction.evidence);
        let random = Random::new(self.random.next_u64());
        let mut sampler = Sampler {
            shard: self,
            random,
            now,
            size: size as usize,
            share,
        };
        let mut keys = sampler.uniform(&drawn);
        let is_empty = keys.is_empty();
        let (extra, offer) = sampler.extra(&drawn, &keys, may_go);
        let ranked = rank(&mut sampler, &keys, offer, &mut evidence, may_go);
        let cutoff = ranked
            .as_ref()
            .map_or(self.eviction.cutoff, |ranked| ranked.cutoff);
        keys.extend(extra);
        keys.retain(|key| Some(key.score) <= cutoff);
        keys.iter().for_each(|key| key.entry.prefetch_to_replace());
        sort_by_score(&mut keys);
        let victims = Names::of(&keys);

        let eviction = &mut self.eviction;
        eviction.cutoff = cutoff;
        eviction.empty_turns = if is_empty {
            eviction.empty_turns + 1
        } else {
            0
        };
        match ranked.and_then(|ranked| ranked.worth) {
            Some(worth) => *eviction.worth = worth,
            None => *eviction.evidence = evidence,
        }
        victims
    }

    /// Evicts a key.
    pub fn evict(&mut self, db: DbIndex, key: Key<'_>) {
        if self.remove_now(db, key) {
            self.stats.evicted += 1;
            self.log.expired(db, key.bytes(), self.limits.lazy_eviction);
            self.commit_unasked(db, key, Event::EVICTED);
        }
    }
}

/// Adds a uniform sample and its offer to the shared ranking. Returns None if another core is doing so.
fn rank(
    sampler: &mut Sampler<'_>,
    sample: &[Scored<'_>],
    offer: Offer,
    evidence: &mut Evidence,
    may_go: &dyn Fn(Key<'_>) -> bool,
) -> Option<Ranked> {
    let Shard {
        eviction,
        limits,
        owned_slots,
        seed,
        ..
    } = sampler.shard;
    let is_learning = limits.eviction == Policy::Adaptive;
    if is_learning {
        sample
            .iter()
            .for_each(|key| evidence.count_key(key.entry.access(), limits.turnover_clock));
    }
    let mut ranking = eviction.ledger.ranking.try_lock().ok()?;
    let distance = sampler.size as u64 / RANKED;
    let first = sampler.random.below(distance) as usize;
    // The scores of locked keys could keep the cutoff below all keys that may go.
    let scores = sample
        .iter()
        .skip(first)
        .step_by(distance as usize)
        .filter(|key| may_go(Key::new(key.entry.key(), *seed)))
        .map(|key| key.score);
    let among = limits.eviction.among();
    let own = eviction.published.candidates[among as usize];
    let by_keys = ranking.add(
        scores,
        (eviction.me, own),
        eviction.ledger.candidates(among),
        limits,
        sampler.now,
    );
    let by_bytes = ranking
        .offers
        .add(eviction.me, owned_slots.placement().shards().into(), offer);
    Some(Ranked {
        cutoff: by_keys.map(|cutoff| cutoff.min(by_bytes.unwrap_or(u64::MAX))),
        worth: is_learning.then(|| {
            ranking
                .learner
                .learn(evidence, limits.turnover_clock)
                .clone()
        }),
    })
}
