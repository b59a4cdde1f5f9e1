//! Eviction of keys when memory is full. As in Redis, the best candidates among some sampled keys are evicted.
//!
//! A pool keeps the best candidates of earlier samples. So a few samples at a time give nearly the same result as a
//! comparison of all keys. A candidate keeps the score that its key had when it was last sampled. If the key was
//! deleted since, the candidate is skipped.
//!
//! Memory in use is measured by the server, for all cores together ([`Gauge`]).

use super::access;
use super::{DbIndex, Shard};
use crate::effect::event::Event;
use crate::keyspace::entry::Entry;
use crate::keyspace::key::Key;
use crate::limits::Limits;
pub use crate::limits::{Among, Policy};
use crate::time::UnixMillis;

/// Returns the number of bytes that the process uses for data. The argument is the number of bytes that this shard
/// keeps only for a snapshot. It is called before commands, so it must be cheap.
pub type Gauge = Box<dyn Fn(usize) -> u64 + Send>;

/// Number of candidates kept.
const POOL: usize = 16;

struct Candidate {
    /// The candidate with the highest score is evicted first.
    score: u64,
    db: DbIndex,
    key: Box<[u8]>,
}

/// The candidates, sorted by score.
#[derive(Default)]
pub(super) struct Pool(Vec<Candidate>);

impl Pool {
    fn offer(&mut self, candidate: Candidate) {
        let is_known = |known: &Candidate| known.db == candidate.db && known.key == candidate.key;
        self.0.retain(|known| !is_known(known));
        let at = self
            .0
            .partition_point(|known| known.score < candidate.score);
        if self.0.len() < POOL {
            self.0.insert(at, candidate);
        } else if at > 0 {
            self.0.remove(0);
            self.0.insert(at - 1, candidate);
        }
        debug_assert!(self.0.len() <= POOL);
        debug_assert!(
            self.0.is_sorted_by_key(|candidate| candidate.score),
            "the best one is the last"
        );
    }
}

impl Shard {
    /// True if there is a memory limit that eviction has to keep. Without one, commands check only this.
    #[inline]
    pub fn has_memory_limit(&self) -> bool {
        self.limits.max_memory > 0 && !self.is_relieved
    }

    /// True if memory use exceeds the limit.
    pub fn is_over_limit(&self) -> bool {
        self.has_memory_limit() && (self.gauge)(self.bytes_for_snapshot()) > self.limits.max_memory
    }

    /// Sets the function that measures memory in use.
    pub fn set_gauge(&mut self, gauge: Gauge) {
        self.gauge = gauge;
    }

    /// Chooses a key to evict for which `may_go` is true. `None` if there was none among the samples.
    pub fn choose_victim(
        &mut self,
        now: UnixMillis,
        may_go: impl Fn(&[u8]) -> bool,
    ) -> Option<(DbIndex, Box<[u8]>)> {
        /// A whole sample may consist of hidden keys.
        const SAMPLES_BESIDE_HIDDEN: usize = 32;
        let samples = if self.hidden.slots.is_empty() {
            1
        } else {
            SAMPLES_BESIDE_HIDDEN
        };
        (0..samples).find_map(|_| self.sample_victim(now, &may_go))
    }

    fn sample_victim(
        &mut self,
        now: UnixMillis,
        may_go: impl Fn(&[u8]) -> bool,
    ) -> Option<(DbIndex, Box<[u8]>)> {
        self.look_for_candidates(now);
        while let Some(Candidate { db, key, .. }) = self.pool.0.pop() {
            let at = Key::new(&key, self.seed);
            let is_there = self.is_candidate(db, at);
            if is_there && may_go(&key) && !self.hidden.hides(&key) {
                return Some((db, key));
            }
        }
        None
    }

    /// True if the key exists and the policy allows its eviction.
    fn is_candidate(&self, db: DbIndex, key: Key<'_>) -> bool {
        let entry = self.database(db).get(key);
        entry.is_some_and(|entry| {
            self.limits.eviction.among() == Among::All || entry.expiry().is_some()
        })
    }

    fn look_for_candidates(&mut self, now: UnixMillis) {
        let (policy, samples) = (self.limits.eviction, self.limits.max_memory_samples);
        if policy == Policy::Never {
            return;
        }
        for db in 0..self.databases.len() {
            let Shard {
                databases,
                random,
                pool,
                limits,
                ..
            } = &mut *self;
            let database = &mut databases[db];
            if database.is_empty() {
                continue;
            }
            for _ in 0..samples {
                let mut offer = |entry: Entry<'_>| {
                    pool.offer(Candidate {
                        score: score(entry, limits, now),
                        db: DbIndex(db as u32),
                        key: entry.key().into(),
                    });
                };
                match policy.among() {
                    Among::All => database.random(|| random.next_u64()).map(&mut offer),
                    Among::Volatile => database.random_expiring(|| random.next_u64(), &mut offer),
                };
                if matches!(policy, Policy::Random(_)) {
                    break;
                }
            }
        }
    }

    /// Evicts a key.
    pub fn evict(&mut self, db: DbIndex, key: &[u8]) {
        let (key, began) = (Key::new(key, self.seed), self.meter.now());
        if self.remove_now(db, key) {
            self.stats.evicted += 1;
            let is_lazy = self.limits.lazy_eviction;
            self.log.expired(db, key.bytes(), is_lazy);
            self.commit_unasked(db, key, Event::EVICTED);
            let took = self.meter.now().wrapping_sub(began);
            self.longest_eviction = self.longest_eviction.max(took);
        }
    }
}

/// The score of a key for eviction.
fn score(entry: Entry<'_>, limits: &Limits, now: UnixMillis) -> u64 {
    match limits.eviction {
        Policy::Never | Policy::Random(_) => 0,
        Policy::Recency(_) => access::idle_millis(entry.access(), now),
        Policy::Frequency(_) => 255 - u64::from(access::frequency(entry.access(), limits, now)),
        Policy::SoonestExpiry => u64::MAX - entry.expiry().map_or(0, |at| at.0.max(0) as u64),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::driver::{NOW, run, shard};
    use crate::limits::AccessPolicy;

    fn filled(policy: Policy) -> Shard {
        let mut shard = shard();
        shard.limits.eviction = policy;
        shard.limits.max_memory = 1;
        shard.limits.max_memory_samples = 10;
        if matches!(policy, Policy::Frequency(_)) {
            shard.limits.access = AccessPolicy::Frequency;
        }
        for key in 0..100 {
            run(&mut shard, &format!("SET plain{key} 1"));
            run(
                &mut shard,
                &format!("SET volatile{key} 1 EX {}", 1000 + key),
            );
        }
        shard
    }

    fn evict_some(shard: &mut Shard, count: usize) -> Vec<String> {
        let mut gone = Vec::new();
        for _ in 0..count {
            let (db, key) = shard.choose_victim(NOW, |_| true).expect("there are keys");
            shard.evict(db, &key);
            gone.push(String::from_utf8_lossy(&key).into_owned());
        }
        gone
    }

    #[test]
    fn volatile_policies_evict_only_keys_with_an_expiry() {
        for policy in [
            Policy::Recency(Among::Volatile),
            Policy::Frequency(Among::Volatile),
            Policy::Random(Among::Volatile),
            Policy::SoonestExpiry,
        ] {
            let mut shard = filled(policy);
            let gone = evict_some(&mut shard, 100);
            assert!(
                gone.iter().all(|key| key.starts_with("volatile")),
                "{policy:?}"
            );
            assert!(shard.choose_victim(NOW, |_| true).is_none(), "{policy:?}");
            assert_eq!(run(&mut shard, "DBSIZE"), ":100");
            assert_eq!(shard.stats.evicted, 100);
        }
    }

    #[test]
    fn keys_that_expire_soon_are_evicted_first() {
        let mut shard = filled(Policy::SoonestExpiry);
        let gone = evict_some(&mut shard, 20);
        let late = |key: &&String| key["volatile".len()..].parse::<u32>().unwrap_or(0) > 70;
        assert!(gone.iter().filter(late).count() <= 2, "{gone:?}");
    }

    #[test]
    fn recently_used_keys_are_kept() {
        let mut shard = filled(Policy::Recency(Among::All));
        let later = UnixMillis(NOW.0 + 60_000);
        for key in 0..100 {
            let key = format!("plain{key}");
            let key = Key::new(key.as_bytes(), shard.seed());
            let access = access::fresh(&shard.limits, later);
            let database = shard.database_mut(DbIndex(0));
            database
                .get_mut(key)
                .expect("it is there")
                .set_access(access);
        }
        for _ in 0..60 {
            let (db, key) = shard
                .choose_victim(later, |_| true)
                .expect("there are keys");
            assert!(key.starts_with(b"volatile"), "{key:?}");
            shard.evict(db, &key);
        }
    }

    #[test]
    fn protected_keys_are_kept() {
        let mut shard = filled(Policy::Random(Among::All));
        assert!(shard.choose_victim(NOW, |_| false).is_none());
    }
}
