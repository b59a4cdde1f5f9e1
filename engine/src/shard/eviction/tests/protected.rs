//! Eviction beside protected keys.

use super::*;
use crate::key::partition::Partitioning;
use crate::keyspace::protection::Prefixes;

const POLICIES: [Policy; 8] = [
    LRU,
    LFU,
    Policy::Random(Among::All),
    Policy::Adaptive,
    Policy::Recency(Among::Volatile),
    Policy::Frequency(Among::Volatile),
    Policy::Random(Among::Volatile),
    Policy::SoonestExpiry,
];
/// Jobs expire before all other keys, and are older. So each policy would take them first.
const JOB_EXPIRY: UnixMillis = UnixMillis(NOW.0 + 1_000_000);

fn cached_ttl(number: u64) -> Ttl {
    Ttl::At(UnixMillis(JOB_EXPIRY.0 + 1 + number as i64))
}

fn prefixes(prefixes: &[&str]) -> Prefixes {
    Prefixes::new(
        prefixes
            .iter()
            .map(|prefix| prefix.as_bytes().to_vec())
            .collect(),
    )
}

impl Cache {
    /// Adds small keys with these names, and as much memory as they take.
    fn add_jobs(&mut self, names: impl Iterator<Item = String>) {
        for name in names {
            let owner = self.owner(&name);
            let shard = &mut self.shards[owner];
            let key = Key::new(name.as_bytes(), shard.seed);
            shard
                .database_mut(self.db)
                .put(key, NewValue::Int(1), Some(JOB_EXPIRY), 0);
        }
        self.shards.iter_mut().for_each(Shard::publish_memory);
        self.set_limit(self.shards[0].eviction.ledger.used());
    }

    fn protect(&mut self) {
        let protection = Protection {
            databases: vec![DbIndex(1)],
            prefixes: prefixes(&["job:"]),
        };
        for shard in &mut self.shards {
            shard.set_protection(&protection);
            shard.publish_memory();
        }
    }

    fn complete_census(&mut self) {
        for shard in &mut self.shards {
            while shard.advance_census() {}
            shard.publish_memory();
        }
    }

    fn protected_keys(&self) -> u64 {
        self.shards
            .iter()
            .map(|shard| shard.protected_figures().keys)
            .sum()
    }
}

#[test]
fn each_policy_evicts_all_other_keys_before_writes_are_refused() {
    for policy in POLICIES {
        for shards in [1, 16, 64] {
            let mut cache = Cache::new(shards, policy, cached_ttl);
            cache.db = DbIndex(1);
            cache.add_jobs((0..100).map(|number| number.to_string()));
            cache.db = DbIndex(0);
            cache.add_jobs((0..10_000).map(|number| format!("job:{number}")));
            // Eviction begins before any of these keys is counted.
            cache.protect();
            cache.set_limit(1);
            cache.evict(|_| true);
            assert_eq!(cache.count("old", 0..KEYS), 0, "{policy:?} on {shards}");
            assert_eq!(cache.protected_keys(), 10_100, "{policy:?} on {shards}");
            cache.complete_census();
            let shard = &mut cache.shards[0];
            assert_eq!(shard.room(), Room::Exhausted);
            assert!(shard.out_of_memory().line().contains("maxmemory-protect"));
            shard.request_turns(&mut Vec::new());
            assert_eq!(
                shard.eviction.ledger.all_owed_turns(),
                0,
                "a refusal samples nothing"
            );
        }
    }
}

#[test]
fn one_small_candidate_on_another_shard_prevents_a_refusal() {
    let mut cache = Cache::new(2, LRU, cached_ttl);
    cache.protect();
    cache.set_limit(1);
    cache.evict(|_| true);
    cache.set_limit(4 << 20);
    assert_ne!(cache.owner("a"), cache.owner("job:{b}"));
    cache.value_bytes = 1;
    cache.store("a", Ttl::Clear);
    cache.value_bytes = 4 << 20;
    cache.store("job:{b}", Ttl::Clear);
    assert_ne!(cache.shards[cache.owner("job:{b}")].room(), Room::Exhausted);
}

#[test]
fn withheld_memory_refuses_no_protected_write() {
    let mut cache = Cache::new(1, LRU, cached_ttl);
    cache.protect();
    cache.add_jobs((0..10_000).map(|number| format!("job:{number}")));
    let ledger = cache.shards[0].eviction.ledger.clone();
    ledger.withhold(ledger.used());
    cache.shards[0].read_ledger();
    cache.evict(|_| true);
    assert_eq!(cache.count("old", 0..KEYS), 0);
    assert_eq!(cache.shards[0].room(), Room::Available);
}

/// Number of misses in the last two thirds of a trace, beside `jobs` protected keys. A queue is at work among these.
fn misses_beside(shards: u16, policy: Policy, jobs: u64, name: fn(u64) -> String) -> f64 {
    let mut cache = Cache::new(shards, policy, cached_ttl);
    if jobs > 0 {
        cache.protect();
        cache.add_jobs((0..jobs).map(name));
        cache.complete_census();
    }
    let trace = zipf(1);
    let mut misses = 0;
    for (at, key) in (0..).zip(trace.iter().map(u64::to_string)) {
        cache.now.0 += 5;
        if let Some(job) = u64::checked_rem(at, jobs).map(name) {
            assert!(cache.context(&job).read(job.as_bytes()).is_some());
        }
        if cache.context(&key).read(key.as_bytes()).is_none() {
            cache.set(&key, cached_ttl(KEYS + at));
            assert_eq!(cache.shards[0].room(), Room::Available);
            misses += u32::from(at >= trace.len() as u64 / 3);
        }
    }
    assert_eq!(cache.protected_keys(), jobs);
    misses.into()
}

fn assert_as_few_misses(shards: u16, policy: Policy, jobs: u64, name: fn(u64) -> String) {
    let ratio = misses_beside(shards, policy, jobs, name) / misses_beside(shards, policy, 0, name);
    assert!(ratio < 1.02, "{policy:?} on {shards}: {ratio}");
}

#[test]
fn nine_protected_keys_in_ten_cause_no_misses() {
    for (policy, shards) in POLICIES.into_iter().zip([1, 16, 64].into_iter().cycle()) {
        assert_as_few_misses(shards, policy, 9 * KEYS, |number| format!("job:{number}"));
    }
}

#[test]
fn one_candidate_in_a_thousand_keys_is_evicted_as_well_as_alone() {
    for (policy, shards) in [
        (Policy::Recency(Among::Volatile), 1),
        (Policy::Adaptive, 16),
    ] {
        assert_as_few_misses(shards, policy, 999 * KEYS, |number| {
            format!("job:{{{}}}{number}", number % 20)
        });
    }
}

#[test]
fn a_key_is_covered_if_it_has_any_of_the_prefixes() {
    let all = ["ab", "abc", "b", "ba", "aab", "ab"];
    for key in [
        "", "a", "aa", "aab", "aac", "ab", "abb", "abd", "ac", "b", "bb", "c",
    ] {
        let expected = all.iter().any(|prefix| key.starts_with(prefix));
        assert_eq!(prefixes(&all).cover(key.as_bytes()), expected, "{key}");
    }
}

/// Completes the census, and compares it with the keys. Returns true if it has a list.
fn check_census(database: &mut Database, rule: &CensusRule) -> bool {
    while database.advance_census(&mut Vec::new()) {}
    let mut protected = Vec::new();
    let mut candidates = Vec::new();
    database.for_each(&mut |entry| {
        if rule.prefixes.cover(entry.key()) {
            protected.push(entry.expiry());
        } else if !rule.needs_expiry || entry.expiry().is_some() {
            candidates.push(entry.key().to_vec());
        }
    });
    assert_eq!(database.protected().keys, protected.len());
    assert_eq!(
        database.protected().expiring,
        protected.iter().flatten().count()
    );
    if database.lists_candidates() {
        let mut listed = Vec::new();
        database.sample_listed(1.0, u64::MAX / 3, &mut |entry| {
            listed.push(entry.key().to_vec())
        });
        listed.sort();
        candidates.sort();
        assert_eq!(listed, candidates);
    }
    database.lists_candidates()
}

/// The drop of each database also checks the protected bytes.
#[test]
fn the_census_follows_writes_and_moves_during_its_scans() {
    const SEED: HashSeed = HashSeed(7);
    for partitioning in [Partitioning::even(3), Partitioning::striped(5)] {
        let mut random = Random::new(1);
        let mut databases = [(); 2].map(|()| Database::partitioned(SEED, partitioning));
        let mut holders = vec![0; partitioning.count().into()];
        let mut lists = 0;
        for round in 0..12 {
            let rule = CensusRule {
                prefixes: prefixes(&[["j", "j1", "j"][round % 3]]),
                needs_expiry: round % 2 == 0,
            };
            for step in 0..6000 {
                drop(databases[(step / 200).min(1)].set_census_rule(Some(&rule)));
                let number = random.below(8000);
                let initial = if number.is_multiple_of(25) { "c" } else { "j" };
                let name = format!("{initial}{number}{}", ["", "{tag}"][number as usize % 2]);
                let key = Key::new(name.as_bytes(), SEED);
                let partition = partitioning.of_slot(key.slot());
                let holder = &mut holders[partition.index()];
                let [database, other] = databases.get_disjoint_mut([*holder, 1 - *holder]).unwrap();
                let expiry = (random.below(2) == 0).then_some(JOB_EXPIRY);
                let value = vec![b'x'; 1 << random.below(15)];
                match random.below(200) {
                    0 => {
                        database.move_partition(partition, other);
                        *holder = 1 - *holder;
                    }
                    1..6 => _ = database.advance_census(&mut Vec::new()),
                    6..40 => _ = database.delete(key),
                    40..80 => _ = database.set_expiry(key, expiry),
                    _ => _ = database.put(key, NewValue::from_bytes(&value), expiry, 0),
                }
            }
            for database in &mut databases {
                lists += usize::from(check_census(database, &rule));
            }
        }
        assert!((8..20).contains(&lists), "{lists}");
    }
}
