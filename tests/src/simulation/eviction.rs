//! Simulated memory pressure, which evicts keys.
//!
//! Pressure on a core is a limit just below the memory of its shard, which ends with the next eviction.
//! The shard's notifications tell which keys were evicted, and in which step of the core.

use engine::effect::event::EventClass;
use engine::effect::notice::EventMask;
use engine::order::core::Core;
use engine::shard::Shard;
use engine::shard::eviction::{Among, Policy};
use engine::time::UnixMillis;

use super::command::KeyNumber;
use super::history::Moment;

/// An evicted key.
#[derive(Clone, Copy, Debug)]
pub(super) struct Eviction {
    pub key: KeyNumber,
    pub happened: Moment,
}

/// Lets `shard` evict under pressure.
pub(super) fn enable(shard: &mut Shard) {
    shard.limits.eviction = Policy::Random(Among::All);
    shard.limits.notify = EventMask::default().with(EventClass::Evicted);
}

/// Requests the eviction of a key.
pub(super) fn press(shard: &mut Shard) {
    shard.limits.max_memory = 1;
}

/// Evicts a key if the shard is under pressure.
pub(super) fn relieve(engine: &mut Core, now: UnixMillis, ignores_locks: bool) {
    const MOST_TURNS: usize = 4;
    let shard = engine.shard();
    if !shard.has_memory_limit() {
        return;
    }
    let evicted = shard.stats.evicted;
    shard.limits.max_memory = shard.used_memory().max(2) - 1;
    shard.publish_memory();
    for _ in 0..MOST_TURNS {
        let shard = engine.shard();
        shard.request_turns(&mut Vec::new());
        if ignores_locks && shard.owes_turn() {
            shard.take_turn(now, |_| true);
        }
        engine.take_eviction_turn(now);
    }
    if engine.shard().stats.evicted > evicted {
        engine.shard().limits.max_memory = 0;
    }
}

/// Keys evicted from a shard since the last call.
pub(super) fn take_evictions(
    shard: &mut Shard,
    names: &[String],
    happened: Moment,
) -> Vec<Eviction> {
    if !shard.has_notices() {
        return Vec::new();
    }
    let number = |key: &[u8]| names.iter().position(|name| name.as_bytes() == key);
    let notices = shard.take_notices().into_iter();
    notices
        .filter_map(|mut notice| number(&notice.key_event().expect("no client publishes").key))
        .map(|key| Eviction { key, happened })
        .collect()
}
