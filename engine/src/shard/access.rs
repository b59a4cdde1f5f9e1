//! The 24 access bits of an entry: the time or the frequency of its use.
//!
//! ```text
//! Recency:    [ 24 bits: seconds, wrapping after 194 days ]
//! Frequency:  [ 16 bits: minute of the last decay, wrapping after 45 days ][ 8 bits: logarithmic counter ]
//! Adaptive:   see eviction/adaptive.rs
//! ```

use super::eviction::adaptive;
use crate::limits::{AccessPolicy, Limits};
use crate::random::Random;
use crate::time::UnixMillis;

const SECONDS_MASK: i64 = 0xff_ffff;
const MINUTES_MASK: i64 = 0xffff;
/// Initial counter of a new key, so that it isn't the first to be evicted.
const NEW_COUNTER: u32 = 5;

/// The bits of a new key.
pub fn fresh(limits: &Limits, now: UnixMillis) -> u32 {
    match limits.access {
        AccessPolicy::Recency | AccessPolicy::Modification => seconds(now),
        AccessPolicy::Frequency => minutes(now) << 8 | NEW_COUNTER,
        AccessPolicy::Adaptive => adaptive::bits(0, limits.turnover_clock),
    }
}

/// The bits after one more access. Under `allkeys-adaptive`, `count_hit` makes them of the old bits and the turnover clock.
#[inline(always)]
pub(super) fn touched(
    old: u32,
    limits: &Limits,
    now: UnixMillis,
    random: &mut Random,
    count_hit: impl FnOnce(u32, u16) -> u32,
) -> u32 {
    match limits.access {
        AccessPolicy::Recency => seconds(now),
        AccessPolicy::Modification => old,
        AccessPolicy::Adaptive => count_hit(old, limits.turnover_clock),
        AccessPolicy::Frequency => counted(old, limits, now, random),
    }
}

#[inline(never)]
fn counted(old: u32, limits: &Limits, now: UnixMillis, random: &mut Random) -> u32 {
    let counter = frequency(old, limits, now);
    debug_assert!(counter <= 255, "the counter has 8 bits");
    minutes(now) << 8 | incremented(counter, limits.lfu_log_factor, random)
}

/// Time since the last use in milliseconds, precise to a second.
pub fn idle_millis(bits: u32, now: UnixMillis) -> u64 {
    u64::from(seconds(now).wrapping_sub(bits) & SECONDS_MASK as u32) * 1000
}

/// The access counter after its decay until `now`.
pub fn frequency(bits: u32, limits: &Limits, now: UnixMillis) -> u32 {
    let counter = bits & 0xff;
    let elapsed = minutes(now).wrapping_sub(bits >> 8) & MINUTES_MASK as u32;
    match elapsed.checked_div(limits.lfu_decay_minutes) {
        Some(periods) if limits.access != AccessPolicy::Adaptive => counter.saturating_sub(periods),
        _ => counter,
    }
}

/// The bits of a key that was idle for `idle` seconds (RESTORE IDLETIME).
pub fn idle_for(idle: u64, now: UnixMillis) -> u32 {
    ((now.seconds() - (idle as i64)) & SECONDS_MASK) as u32
}

/// The bits of a key with this counter (RESTORE FREQ).
pub fn with_frequency(counter: u8, limits: &Limits, now: UnixMillis) -> u32 {
    fresh(limits, now) & !0xff | u32::from(counter)
}

fn incremented(counter: u32, log_factor: u32, random: &mut Random) -> u32 {
    if counter >= 255 {
        return 255;
    }
    let above = f64::from(counter.saturating_sub(NEW_COUNTER));
    let chance = 1.0 / (above * f64::from(log_factor) + 1.0);
    counter + u32::from(random.unit() < chance)
}

#[inline]
fn seconds(now: UnixMillis) -> u32 {
    // A division without a sign takes half the instructions.
    (now.0 as u64 / 1000) as u32 & SECONDS_MASK as u32
}

fn minutes(now: UnixMillis) -> u32 {
    ((now.seconds() / 60) & MINUTES_MASK) as u32
}
