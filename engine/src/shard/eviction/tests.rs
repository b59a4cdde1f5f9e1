//! Eviction on whole servers, whose shards take their turns at once.

mod protected;

use super::*;
use crate::command::flags::Flags;
use crate::effect::event::Event;
use crate::key::placement::Placement;
use crate::key::slot::Slot;
use crate::keyspace::key::HashSeed;
use crate::limits::{AccessPolicy, Limits};
use crate::random::Random;
use crate::shard::DbIndex;
use crate::shard::context::{Caller, ShardContext, Ttl};
use crate::shard::owned_slots::OwnedSlots;
use crate::time::UnixMillis;
use crate::value::NewValue;

const NOW: UnixMillis = UnixMillis(1_711_800_000_000);

const LRU: Policy = Policy::Recency(Among::All);
const LFU: Policy = Policy::Frequency(Among::All);
/// Number of keys that a cache holds.
const KEYS: u64 = 1500;

struct Cache {
    shards: Vec<Shard>,
    placement: Placement,
    now: UnixMillis,
    /// The database and the size of the next values.
    db: DbIndex,
    value_bytes: usize,
}

impl Cache {
    /// A cache that is just full with the keys `old:0` and so on.
    fn new(shards: u16, eviction: Policy, ttl: impl Fn(u64) -> Ttl) -> Cache {
        let access = match eviction {
            Policy::Frequency(_) => AccessPolicy::Frequency,
            Policy::Adaptive => AccessPolicy::Adaptive,
            _ => AccessPolicy::Recency,
        };
        let limits = Limits {
            eviction,
            access,
            databases: 2,
            lfu_decay_minutes: 0,
            ..Limits::default()
        };
        let ledger = Arc::new(Ledger::new(shards, 0));
        let shard = |id: ShardId| {
            let mut shard = Shard::new(HashSeed(1), id.0.into(), limits);
            shard.set_owned_slots(OwnedSlots::new(id, Placement::even(shards)));
            shard.join_ledger(ledger.clone(), id);
            shard
        };
        let placement = Placement::even(shards);
        let mut cache = Cache {
            shards: ShardId::first(shards).map(shard).collect(),
            placement,
            now: NOW,
            db: DbIndex(0),
            // Such an entry is no smaller in a slab, which only large shards have. So all caches hold as many keys.
            value_bytes: 1000,
        };
        (0..KEYS).for_each(|key| cache.set(&format!("old:{key}"), ttl(key)));
        cache.shards.iter_mut().for_each(Shard::publish_memory);
        cache.set_limit(ledger.used());
        cache.now.0 += 2000;
        cache
    }

    fn set_limit(&mut self, bytes: u64) {
        for shard in &mut self.shards {
            shard.limits.max_memory = bytes;
            shard.accept_excess();
        }
    }

    fn owner(&self, key: &str) -> usize {
        self.placement.of_slot(Slot::of(key.as_bytes())).index()
    }

    fn context(&mut self, key: &str) -> ShardContext<'_> {
        let owner = self.owner(key);
        self.shards[owner].read_ledger();
        ShardContext::new(
            &mut self.shards[owner],
            self.db,
            self.now,
            Caller::default(),
            Flags::empty(),
        )
    }

    fn store(&mut self, key: &str, ttl: Ttl) {
        let value = vec![b'x'; self.value_bytes];
        self.context(key).put(
            key.as_bytes(),
            NewValue::from_bytes(&value),
            ttl,
            Event::SET,
        );
        let owner = self.owner(key);
        self.shards[owner].publish_growth();
    }

    fn set(&mut self, key: &str, ttl: Ttl) {
        self.store(key, ttl);
        self.evict(|_| true);
    }

    /// Lets the shards with `is_running` take turns, until no more are requested of them.
    fn evict(&mut self, is_running: impl Fn(usize) -> bool) {
        loop {
            self.shards[0].publish_growth();
            self.shards[0].request_turns(&mut Vec::new());
            let mut shards = self.shards.iter_mut().enumerate();
            match shards.find(|(index, shard)| shard.owes_turn() && is_running(*index)) {
                Some((_, shard)) => shard.take_turn(self.now, |_| true),
                None => return,
            }
        }
    }

    fn count(&mut self, prefix: &str, numbers: impl Iterator<Item = u64>) -> u64 {
        let keys = numbers.map(|number| format!("{prefix}:{number}"));
        keys.filter(|key| self.context(key).exists(key.as_bytes()))
            .count() as u64
    }
}

/// Number of misses in the last two thirds of a trace.
fn misses(shards: u16, policy: Policy, trace: &[u64]) -> f64 {
    let (mut cache, mut misses) = (Cache::new(shards, policy, |_| Ttl::Clear), 0);
    for (at, key) in trace.iter().map(u64::to_string).enumerate() {
        cache.now.0 += 5;
        if cache.context(&key).read(key.as_bytes()).is_none() {
            cache.set(&key, Ttl::Clear);
            misses += u32::from(at >= trace.len() / 3);
        }
    }
    misses.into()
}

/// Requests for ten times as many keys as fit, by Zipf's law. Other keys are popular in each of `phases`.
fn zipf(phases: u64) -> Vec<u64> {
    let (mut random, len) = (Random::new(1), 40 * KEYS);
    let key =
        |at: u64| ((10 * KEYS) as f64).powf(random.unit()) as u64 + at * phases / len * 10 * KEYS;
    (0..len).map(key).collect()
}

#[test]
fn many_shards_miss_no_more_than_one() {
    for policy in [LRU, LFU, Policy::Random(Among::All), Policy::Adaptive] {
        let ratio = misses(64, policy, &zipf(1)) / misses(1, policy, &zipf(1));
        assert!(ratio < 1.02, "{policy:?}: {ratio}");
    }
}

#[test]
fn the_adaptive_policy_follows_the_better_of_recency_and_frequency() {
    let in_a_loop = (0..15 * KEYS).map(|at| at % (KEYS * 3 / 2)).collect();
    let read_once_later = (0..15 * KEYS)
        .map(|at| at / 2 + at % 2 * KEYS / 3)
        .collect();
    for (trace, share_of_lru) in [
        (zipf(1), 0.9),
        (zipf(4), 1.0),
        (in_a_loop, 0.7),
        (read_once_later, 1.0),
    ] {
        let [lru, lfu, adaptive] =
            [LRU, LFU, Policy::Adaptive].map(|policy| misses(4, policy, &trace));
        assert!(
            adaptive <= lru * share_of_lru && adaptive <= lfu * 1.03,
            "{lru} {lfu} {adaptive}"
        );
    }
}

#[test]
fn new_keys_of_one_shard_displace_the_old_keys_of_all() {
    for (shards, policy) in [(1, LRU), (4, LRU), (64, LRU), (16, Policy::Adaptive)] {
        let (mut cache, new) = (Cache::new(shards, policy, |_| Ttl::Clear), KEYS * 6 / 10);
        (0..new).for_each(|key| cache.set(&format!("{{tag}}:{key}"), Ttl::Clear));
        assert_eq!(cache.count("{tag}", 0..new), new, "{shards} shards");
    }
}

#[test]
fn a_key_is_there_right_after_it_was_written() {
    let mut cache = Cache::new(8, Policy::Random(Among::All), |_| Ttl::Clear);
    for key in 0..10 * KEYS {
        cache.set(&format!("new:{key}"), Ttl::Clear);
        assert_eq!(cache.count("new", key..=key), 1);
    }
}

#[test]
fn volatile_policies_evict_only_keys_with_an_expiry() {
    let among = Among::Volatile;
    for policy in [
        Policy::Recency(among),
        Policy::Frequency(among),
        Policy::Random(among),
        Policy::SoonestExpiry,
    ] {
        let ttl = |key| {
            if key < 500 {
                Ttl::At(UnixMillis(NOW.0 + 60_000))
            } else {
                Ttl::Clear
            }
        };
        let mut cache = Cache::new(3, policy, ttl);
        cache.set_limit(1);
        cache.evict(|_| true);
        assert_eq!(
            (cache.count("old", 0..500), cache.count("old", 500..KEYS)),
            (0, KEYS - 500)
        );
        assert_eq!(cache.shards[0].room(), Room::Exhausted);
    }
}

#[test]
fn keys_that_expire_soon_are_evicted_first() {
    let ttl = |key| Ttl::At(UnixMillis(NOW.0 + 60_000 + key as i64));
    let mut cache = Cache::new(16, Policy::SoonestExpiry, ttl);
    (0..KEYS / 10).for_each(|key| cache.set(&format!("new:{key}"), Ttl::Clear));
    assert!(cache.count("old", 0..KEYS / 2) < KEYS * 42 / 100);
    assert_eq!(cache.count("old", KEYS / 2..KEYS), KEYS / 2);
}

#[test]
fn writers_wait_for_a_late_shard_instead_of_emptying_the_others() {
    let mut cache = Cache::new(2, LRU, |_| Ttl::Clear);
    for key in 0..KEYS / 4 {
        cache.store(&format!("new:{key}"), Ttl::Clear);
        cache.evict(|shard| shard == 0);
    }
    assert_eq!(cache.shards[0].room(), Room::Awaited);
    assert!(cache.count("old", 0..KEYS) > KEYS * 95 / 100);
    cache.evict(|_| true);
    assert!(!cache.shards[0].is_over_limit());
}

#[test]
fn writers_go_on_while_a_lowered_limit_is_reached() {
    let mut cache = Cache::new(2, LRU, |_| Ttl::Clear);
    cache.set_limit(cache.shards[0].used_memory() / 2);
    assert_eq!(cache.shards[0].room(), Room::Available);
    cache.evict(|_| true);
    assert!(cache.count("old", 0..KEYS).abs_diff(KEYS / 2) < KEYS / 50);
}

#[test]
fn memory_is_exhausted_if_only_hidden_keys_are_left() {
    let mut cache = Cache::new(1, LRU, |_| Ttl::Clear);
    cache.set("{copied}:0", Ttl::Clear);
    cache.shards[0].hidden.slots = vec![Slot::of(b"copied")];
    cache.set_limit(1);
    cache.evict(|_| true);
    assert_eq!(
        (cache.count("old", 0..KEYS), cache.count("{copied}", 0..1)),
        (0, 1)
    );
    assert_eq!(cache.shards[0].room(), Room::Exhausted);
}

/// Returns the number of 20,000 small keys that are lost to pages which expire sooner, and of which about `fitting` have room.
fn sessions_lost_to_pages(shards: u16, db: u32, page_bytes: usize, fitting: u64) -> u64 {
    let after = |millis| Ttl::At(UnixMillis(NOW.0 + millis));
    let mut cache = Cache::new(shards, Policy::SoonestExpiry, |_| Ttl::Clear);
    cache.value_bytes = 100;
    (0..20_000).for_each(|key| cache.store(&format!("session:{key}"), after(9_000_000)));
    cache.shards[0].read_ledger();
    cache.set_limit(cache.shards[0].used_memory() + fitting * page_bytes as u64);
    cache.db = DbIndex(db);
    cache.value_bytes = page_bytes;
    (0..4 * fitting as i64).for_each(|key| cache.set(&format!("page:{key}"), after(60_000 + key)));
    cache.db = DbIndex(0);
    20_000 - cache.count("session", 0..20_000)
}

#[test]
fn few_bad_keys_are_found_if_they_are_large_or_have_their_own_database() {
    for shards in [1, 16] {
        for (db, page_bytes, fitting) in [
            (0, 500_000, 10),
            (1, 40_000, 300),
            (0, 4000, 800),
            (1, 100, 2500),
        ] {
            let lost = sessions_lost_to_pages(shards, db, page_bytes, fitting);
            assert!(
                lost <= 100,
                "{shards} shards, pages of {page_bytes}: {lost}"
            );
        }
    }
}

#[test]
fn a_locked_large_key_does_not_stop_eviction() {
    let after = |millis| Ttl::At(UnixMillis(NOW.0 + millis));
    let mut cache = Cache::new(1, Policy::SoonestExpiry, |_| after(9_000_000));
    cache.value_bytes = 500_000;
    cache.store("locked", after(60_000));
    let shard = &mut cache.shards[0];
    for _ in 0..KEYS {
        shard.request_turns(&mut Vec::new());
        if shard.owes_turn() {
            shard.take_turn(cache.now, |key| key.bytes() != b"locked");
        }
    }
    assert!(!shard.is_over_limit());
}
