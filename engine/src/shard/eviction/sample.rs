//! The keys that a turn compares: a uniform sample, and **extra** keys of the kinds that such a sample misses. These are rare large
//! keys, and the keys of a small database that is worse than the others.

use super::offers::{Lot, Offer};
use super::{Among, Eviction, ranking};
use crate::keyspace::database::SPARSEST;
use crate::keyspace::{Database, Entry, Key};
use crate::memory::Allocated;
use crate::random::Random;
use crate::resp::args::OwnedArgs;
use crate::shard::{DbIndex, Shard};
use crate::time::UnixMillis;

/// Number of keys by which a small database is judged.
const PROBE: usize = 8;
/// Number of keys whose sizes tell the usual one.
const MEASURED: usize = 16;
/// Under a policy that counts uses, a large key is extra only after this part of its database was added. It needs time for its hits.
const GRACE_PARTS: usize = 8;

/// Names of keys with their databases.
#[derive(Default)]
pub(in crate::shard) struct Names {
    dbs: Vec<DbIndex>,
    keys: OwnedArgs,
}

impl Names {
    pub(in crate::shard) fn of(keys: &[Scored<'_>]) -> Names {
        let bytes = keys.iter().map(|key| key.entry.key().len()).sum();
        let mut names = Names {
            dbs: Vec::with_capacity(keys.len()),
            keys: OwnedArgs::with_capacity(keys.len(), bytes),
        };
        keys.iter()
            .for_each(|key| names.push(key.db, key.entry.key()));
        names
    }

    pub(in crate::shard) fn push(&mut self, db: DbIndex, key: &[u8]) {
        self.dbs.push(db);
        self.keys.push(key);
    }

    pub(in crate::shard) fn iter(&self) -> impl Iterator<Item = (DbIndex, &[u8])> {
        self.dbs.iter().copied().zip(self.keys.as_args().iter())
    }
}

/// A sampled key.
#[derive(Clone, Copy)]
pub(in crate::shard) struct Scored<'a> {
    /// The lowest leaves first.
    pub score: u64,
    pub db: DbIndex,
    pub entry: Entry<'a>,
}

/// Puts the worst keys first.
pub(in crate::shard) fn sort_by_score(keys: &mut [Scored<'_>]) {
    keys.sort_unstable_by_key(|key| key.score);
}

/// The keys that are drawn from a database's indexes. Drawing changes these, so only names can be kept.
#[derive(Default)]
pub(super) struct Drawn {
    /// The candidates of databases in which they are few.
    sparse: Names,
    large: Names,
}

/// The place from which the candidates of a database are sampled.
#[derive(PartialEq, Eq)]
enum SampleSource {
    Tables,
    ExpiryWheel,
    CensusList,
    /// The whole database is protected.
    Nowhere,
}

impl Eviction {
    fn sample_source(&self, db: DbIndex, database: &Database, among: Among) -> SampleSource {
        if self.protects_database(db) {
            SampleSource::Nowhere
        } else if database.lists_candidates() {
            SampleSource::CensusList
        } else if among == Among::Volatile
            && database.expiring_len() * SPARSEST < database.len()
            && database.protected().expiring == 0
        {
            SampleSource::ExpiryWheel
        } else {
            SampleSource::Tables
        }
    }
}

impl Shard {
    /// False if keys have no order, or if the memory of a key is not what its eviction is for.
    fn looks_for_extra_keys(&self) -> bool {
        ranking::samples_per_victim(&self.limits) > 1 && self.tier.is_none()
    }

    /// Begins a sample of this `share` of the candidates.
    pub(super) fn draw(&mut self, share: f64) -> Drawn {
        let mut drawn = Drawn::default();
        let has_extra = self.looks_for_extra_keys();
        for (database, db) in self.databases.numbered_mut(0) {
            let db = DbIndex(db);
            match self
                .eviction
                .sample_source(db, database, self.limits.eviction.among())
            {
                SampleSource::Nowhere => continue,
                SampleSource::Tables => {}
                SampleSource::CensusList => {
                    database.sample_listed(share, self.random.next_u64(), &mut |entry| {
                        drawn.sparse.push(db, entry.key())
                    })
                }
                SampleSource::ExpiryWheel => {
                    let count = database.expiring_len() as f64 * share + self.random.unit();
                    for _ in 0..count as usize {
                        database.random_expiring(
                            || self.random.next_u64(),
                            |entry| drawn.sparse.push(db, entry.key()),
                        );
                    }
                }
            }
            let least_age = if self.limits.access.counts_uses() {
                (database.allocated() - database.protected_bytes()) / GRACE_PARTS
            } else {
                0
            };
            if has_extra {
                database.sample_large(share, least_age, &mut |entry| {
                    drawn.large.push(db, entry.key())
                });
            }
        }
        drawn
    }
}

/// Takes and scores the keys of a turn.
pub(super) struct Sampler<'a> {
    pub shard: &'a Shard,
    pub random: Random,
    pub now: UnixMillis,
    /// Number of keys in the uniform sample.
    pub size: usize,
    /// Their share of the shard's candidates.
    pub share: f64,
}

impl<'a> Sampler<'a> {
    /// None unless the key may be evicted.
    #[inline]
    fn score(&mut self, db: DbIndex, entry: Entry<'a>) -> Option<Scored<'a>> {
        let Shard {
            limits,
            eviction,
            hidden,
            spares_cold,
            ..
        } = self.shard;
        let is_spared = *spares_cold && entry.is_cold()
            || hidden.hides(entry.key())
            || eviction.protects(db, entry.key());
        if is_spared || limits.eviction.among() == Among::Volatile && entry.expiry().is_none() {
            return None;
        }
        let score = ranking::score(
            entry,
            limits.eviction,
            limits,
            &eviction.worth,
            self.now,
            self.random.next_u64(),
        );
        Some(Scored { score, db, entry })
    }

    fn add_named(&mut self, names: &Names, keys: &mut Vec<Scored<'a>>) {
        let shard = self.shard;
        keys.extend(names.iter().filter_map(|(db, name)| {
            self.score(db, shard.database(db).get(Key::new(name, shard.seed))?)
        }));
    }

    /// Adds about `count` keys of a database, as far as they are candidates.
    fn add_sample(&mut self, db: DbIndex, count: f64, keys: &mut Vec<Scored<'a>>) {
        let database = self.shard.database(db);
        let mut entries = Vec::with_capacity(2 * count as usize);
        database.sample(
            count / database.len() as f64,
            &mut self.random,
            &mut entries,
        );
        keys.extend(
            entries
                .into_iter()
                .filter_map(|entry| self.score(db, entry)),
        );
    }

    /// As [`Sampler::add_sample`], but reads further keys in place of the protected ones.
    fn add_unprotected(&mut self, db: DbIndex, count: usize, keys: &mut Vec<Scored<'a>>) {
        let database = self.shard.database(db);
        let factor = database.len() as f64 / (database.len() - database.protected().keys) as f64;
        self.add_sample(db, count as f64 * factor.min(SPARSEST as f64), keys);
    }

    /// A sample in which all candidates are equally likely.
    pub(super) fn uniform(&mut self, drawn: &Drawn) -> Vec<Scored<'a>> {
        let mut keys = Vec::with_capacity(2 * self.size);
        self.add_named(&drawn.sparse, &mut keys);
        for (db, database) in self.shard.databases.filled() {
            let among = self.shard.limits.eviction.among();
            if self.shard.eviction.sample_source(db, database, among) == SampleSource::Tables {
                let count = (self.share * database.len() as f64).min((SPARSEST * self.size) as f64);
                self.add_sample(db, count, &mut keys);
            }
        }
        keys
    }

    /// Returns the extra keys that are among the worst of the `uniform` sample, and the turn's offer.
    pub(super) fn extra(
        &mut self,
        drawn: &Drawn,
        uniform: &[Scored<'a>],
        may_go: &dyn Fn(Key<'_>) -> bool,
    ) -> (Vec<Scored<'a>>, Offer) {
        let mut extra = Vec::new();
        if uniform.is_empty() || !self.shard.looks_for_extra_keys() {
            return (extra, Offer::default());
        }
        let count = uniform
            .len()
            .div_ceil(ranking::samples_per_victim(&self.shard.limits) as usize);
        let mut scores: Vec<u64> = uniform.iter().map(|key| key.score).collect();
        let (_, &mut cutoff, _) = scores.select_nth_unstable(count - 1);
        self.add_named(&drawn.large, &mut extra);
        if let Some(db) = self.bad_database(cutoff) {
            self.add_unprotected(db, self.size, &mut extra);
        }
        // An extra key is seen far more often than others, and would soon lose a tie.
        extra.retain_mut(|key| {
            key.score = ranking::last_of_ties(key.score);
            key.score <= cutoff
        });
        let mut worst: Vec<_> = uniform
            .iter()
            .copied()
            .filter(|key| key.score <= cutoff)
            .collect();
        let bytes_of =
            |keys: &[Scored<'_>]| keys.iter().map(|key| key.entry.allocated()).sum::<usize>();
        let sampled_bytes = bytes_of(&worst);
        // Half of the sampled bytes keep the cost of finding a victim within twice the usual one.
        let quota = (count * usual_bytes(uniform)).max(sampled_bytes / 2);
        match sampled_bytes + bytes_of(&extra) > quota + quota / 2 {
            true => worst.extend(&extra),
            false => worst.clear(),
        }
        sort_by_score(&mut worst);
        // A locked key would keep the cutoff low, and never leave.
        let free = worst
            .iter()
            .filter(|key| may_go(Key::new(key.entry.key(), self.shard.seed)));
        let offer = Offer::new(
            quota,
            free.map(|key| Lot {
                score: key.score,
                bytes: key.entry.allocated(),
            }),
        );
        (extra, offer)
    }

    /// A database with a small part of the sample, most of whose keys are below `cutoff`.
    fn bad_database(&mut self, cutoff: u64) -> Option<DbIndex> {
        let databases = &self.shard.databases;
        // With very many databases, a turn probes only as many keys as it samples.
        let most = (self.size / PROBE).max(16);
        let distance = databases.numbers().len().div_ceil(most);
        let first = self.random.below(distance as u64) as usize;
        let mut probe = Vec::new();
        for (db, database) in databases.filled().skip(first).step_by(distance) {
            let candidates =
                self.shard
                    .candidates_in(db, database, self.shard.limits.eviction.among());
            if candidates > 0
                && self.share < 1.0
                && candidates as f64 * self.share < self.size as f64 / 4.0
            {
                probe.clear();
                self.add_unprotected(db, PROBE, &mut probe);
                let bad = probe
                    .iter()
                    .filter(|key| ranking::last_of_ties(key.score) <= cutoff)
                    .count();
                if 2 * bad > probe.len() {
                    return Some(db);
                }
            }
        }
        None
    }
}

/// The mean size of some keys, in which the largest eighth counts as no larger than the others.
fn usual_bytes(keys: &[Scored<'_>]) -> usize {
    let some = keys.iter().step_by((keys.len() / MEASURED).max(1));
    let mut sizes: Vec<u64> = some.map(|key| key.entry.allocated() as u64).collect();
    let count = sizes.len();
    let (_, &mut cap, _) = sizes.select_nth_unstable(count - 1 - count / 8);
    sizes.iter().map(|bytes| cap.min(*bytes)).sum::<u64>() as usize / count
}
