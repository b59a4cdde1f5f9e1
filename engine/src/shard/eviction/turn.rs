//! A shard's turn at eviction: it samples its keys, adds their scores to the ranking, and evicts those below the cutoff.

use super::{Among, Eviction, Policy, ranking, sample_size};
use crate::effect::event::Event;
use crate::keyspace::database::Database;
use crate::keyspace::entry::Entry;
use crate::keyspace::key::Key;
use crate::limits::Limits;
use crate::random::Random;
use crate::resp::args::OwnedArgs;
use crate::shard::{DbIndex, Shard};
use crate::time::UnixMillis;

/// Number of scores that a turn adds to the ranking. They are few, so that it has those of many shards.
const RANKED: u64 = 16;
/// Largest number of keys that are read for each candidate, if only some keys are candidates.
const SPARSEST: usize = 16;
/// Turns go on until memory is below the limit by this part of the data. Otherwise each write would need a sample of its own.
const AHEAD: u64 = 256;
/// Number of elements of deleted values that a turn frees.
const FREED: usize = 512;

/// Names of keys with their databases.
#[derive(Default)]
struct Names {
    dbs: Vec<DbIndex>,
    keys: OwnedArgs,
}

impl Names {
    fn push(&mut self, db: DbIndex, key: &[u8]) {
        self.dbs.push(db);
        self.keys.push(key);
    }

    fn iter(&self) -> impl Iterator<Item = (DbIndex, &[u8])> {
        self.dbs.iter().copied().zip(self.keys.as_args().iter())
    }
}

impl Shard {
    /// Takes a turn that this shard owes. Only keys with `may_go` are evicted.
    pub fn take_turn(&mut self, now: UnixMillis, may_go: impl Fn(Key<'_>) -> bool) {
        debug_assert!(self.owes_turn());
        // Deleted values no longer count, so they would pile up if eviction went on before they are freed.
        if self.free_some(FREED) {
            return;
        }
        self.read_ledger();
        let target = self
            .limits
            .max_memory
            .saturating_sub(self.eviction.ledger.data_bytes() / AHEAD);
        if self.has_memory_limit()
            && self.limits.eviction != Policy::Never
            && self.used_memory() > target
        {
            for (db, key) in self.choose_victims(now).iter() {
                let key = Key::new(key, self.seed);
                // The client that has just written a key may be about to read it.
                let is_newest = self
                    .eviction
                    .newest
                    .take_if(|hash| *hash == key.hash())
                    .is_some();
                if !is_newest && may_go(key) {
                    self.evict(db, key);

                    if self.used_memory() <= target {
                        break;
                    }
                }
            }
        }
        self.publish();
        self.eviction.ledger.end_turn(self.eviction.me);
    }

    /// Samples keys, and returns those that are among the worst of the server, the worst first.
    fn choose_victims(&mut self, now: UnixMillis) -> Names {
        let among = self.limits.eviction.among();
        let candidates = self.eviction.ledger.candidates(among);
        let size = sample_size(candidates);
        let share =
            size as f64 / self.eviction.published.candidates[among as usize].max(size) as f64;
        let sparse = self.sample_sparse(share);
        let Shard {
            databases,
            eviction,
            limits,
            random,
            hidden,
            spares_cold,
            seed,
            ..
        } = self;
        let (mut entries, mut scored) = (
            Vec::with_capacity(2 * size as usize),
            Vec::with_capacity(2 * size as usize),
        );
        for (db, database) in databases.filled() {
            if is_sparse(database, among) {
                let names = sparse.iter().filter(|(of, _)| *of == db);
                entries.extend(names.filter_map(|(_, key)| database.get(Key::new(key, *seed))));
            } else {
                let most = (SPARSEST as u64 * size) as f64 / database.len() as f64;
                database.sample(share.min(most), random, &mut entries);
            }
            let is_candidate = |entry: &Entry<'_>| {
                let is_spared = *spares_cold && entry.is_cold() || hidden.hides(entry.key());
                !is_spared && (among == Among::All || entry.expiry().is_some())
            };
            let score = |entry| {
                (
                    ranking::score(entry, limits, &eviction.worth, now, random.next_u64()),
                    db,
                    entry,
                )
            };
            scored.extend(entries.drain(..).filter(is_candidate).map(score));
        }
        eviction.empty_turns = if scored.is_empty() {
            eviction.empty_turns + 1
        } else {
            0
        };
        eviction.rank(&scored, candidates, limits, now, random);
        scored.retain(|(score, ..)| Some(*score) <= eviction.cutoff);
        scored
            .iter()
            .for_each(|(.., entry)| entry.prefetch_to_replace());
        scored.sort_unstable_by_key(|(score, ..)| *score);
        let mut victims = Names {
            dbs: Vec::with_capacity(scored.len()),
            keys: OwnedArgs::with_capacity(
                scored.len(),
                scored.iter().map(|(.., entry)| entry.key().len()).sum(),
            ),
        };
        scored
            .iter()
            .for_each(|(_, db, entry)| victims.push(*db, entry.key()));
        victims
    }

    /// Samples the databases in which few keys are candidates, by their expiry wheels.
    fn sample_sparse(&mut self, share: f64) -> Names {
        let mut names = Names::default();
        for place in 0..self.databases.numbers().len() {
            let db = self.databases.numbers()[place].0 as usize;
            if is_sparse(&self.databases[db], self.limits.eviction.among()) {
                let count = self.databases[db].expiring_len() as f64 * share + self.random.unit();
                for _ in 0..count as usize {
                    let take = |entry: Entry<'_>| names.push(DbIndex(db as u32), entry.key());
                    self.databases[db].random_expiring(|| self.random.next_u64(), take);
                }
            }
        }
        names
    }

    pub(crate) fn evict(&mut self, db: DbIndex, key: Key<'_>) {
        if self.remove_now(db, key) {
            self.stats.evicted += 1;
            self.log.expired(db, key.bytes(), self.limits.lazy_eviction);
            self.commit_unasked(db, key, Event::EVICTED);
        }
    }
}

fn is_sparse(database: &Database, among: Among) -> bool {
    among == Among::Volatile && database.expiring_len() * SPARSEST < database.len()
}

impl Eviction {
    /// Adds a sample to the shared ranking, and takes its results. If another core is doing so, the former results stay.
    fn rank(
        &mut self,
        sample: &[(u64, DbIndex, Entry<'_>)],
        candidates: u64,
        limits: &Limits,
        now: UnixMillis,
        random: &mut Random,
    ) {
        let (is_learning, clock) = (limits.eviction == Policy::Adaptive, limits.turnover_clock);
        if is_learning {
            sample
                .iter()
                .for_each(|(.., entry)| self.evidence.count_key(entry.access(), clock));
        }
        let Ok(mut ranking) = self.ledger.ranking.try_lock() else {
            return;
        };
        let distance = sample_size(candidates) / RANKED;
        let ranked = sample
            .iter()
            .skip(random.below(distance) as usize)
            .step_by(distance as usize);
        self.cutoff = ranking.add(
            ranked.map(|(score, ..)| *score),
            (
                self.me,
                self.published.candidates[limits.eviction.among() as usize],
            ),
            candidates,
            limits,
            now,
        );
        if is_learning {
            *self.worth = ranking
                .learner
                .learn(&std::mem::take(&mut *self.evidence), clock)
                .clone();
        }
    }
}
