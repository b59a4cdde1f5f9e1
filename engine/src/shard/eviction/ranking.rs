//! The order of all keys for eviction. Each sampled key gets a score, which means the same on every shard and at every time. The
//! latest scores of all shards decide the cutoff, up to which keys are evicted.

use std::collections::VecDeque;

use super::adaptive::{Learner, Worth};
use super::offers::Offers;
use crate::keyspace::entry::Entry;
use crate::limits::{Limits, Policy};
use crate::order::ShardId;
use crate::shard::access;
use crate::time::UnixMillis;

/// Number of scores that decide the cutoff.
const WINDOW: usize = 256;
/// Time in milliseconds without a sample after which the scores are dropped, as the keys may have changed meanwhile.
const FRESH_FOR: u64 = 1000;
/// Number of random bits at the end of a score. They order equal keys, of which the cutoff then takes the right share.
const TIE_BITS: u32 = 16;

/// The score of a key. The lowest is evicted first.
#[inline]
pub(super) fn score(
    entry: Entry<'_>,
    policy: Policy,
    limits: &Limits,
    worth: &Worth,
    now: UnixMillis,
    random: u64,
) -> u64 {
    let bits = entry.access();
    let rank = match policy {
        Policy::Never | Policy::Random(_) => 0,
        // The offset keeps the time of the last use positive.
        Policy::Recency(_) => {
            now.seconds().max(0) as u64 + (1 << 24) - access::idle_millis(bits, now) / 1000
        }
        Policy::Frequency(_) => access::frequency(bits, limits, now).into(),
        Policy::SoonestExpiry => entry
            .expiry()
            .map_or(0, |at| at.0.clamp(0, i64::MAX >> TIE_BITS) as u64),
        Policy::Adaptive => worth.rank(entry, limits.turnover_clock),
    };
    rank << TIE_BITS | random >> (u64::BITS - TIE_BITS)
}

/// The highest score among those that differ from this one only by chance.
pub(super) fn last_of_ties(score: u64) -> u64 {
    score | ((1 << TIE_BITS) - 1)
}

/// Number of keys that are sampled for each one that is evicted.
pub(super) fn samples_per_victim(limits: &Limits) -> u64 {
    match limits.eviction {
        Policy::Random(_) => 1,
        _ => limits.max_memory_samples.clamp(1, 64).into(),
    }
}

/// The knowledge of all shards about the order of keys.
#[derive(Debug, Default)]
pub(super) struct Ranking {
    /// A uniform sample of the scores of all keys, the latest last.
    scores: VecDeque<u64>,
    /// The policy that has given these scores, and the time of the latest.
    origin: (Policy, UnixMillis),
    /// The shard that has added the latest scores, and their number.
    streak: Option<(ShardId, usize)>,
    pub learner: Learner,
    pub offers: Offers,
}

impl Ranking {
    /// Adds scores of a `shard` that has `own` of the `candidates` keys. Returns the cutoff, unless more scores are needed to tell.
    pub(super) fn add(
        &mut self,
        scores: impl Iterator<Item = u64>,
        (shard, own): (ShardId, u64),
        candidates: u64,
        limits: &Limits,
        now: UnixMillis,
    ) -> Option<u64> {
        let (policy, latest) = std::mem::replace(&mut self.origin, (limits.eviction, now));
        if policy != limits.eviction || latest.0.abs_diff(now.0) > FRESH_FOR {
            self.scores.clear();
            self.streak = None;
            self.offers = Offers::default();
        }
        // A shard may take all its turns before others take theirs. It must not rank its keys only
        // against each other, unless it has nearly all.
        let streak = self.streak.filter(|it| it.0 == shard).map_or(0, |it| it.1);
        if streak as u64 * candidates <= own * WINDOW as u64 || 5 * own > 4 * candidates {
            let before = self.scores.len();
            self.scores.extend(scores);
            self.streak = Some((shard, (streak + self.scores.len() - before).min(WINDOW)));
        }
        // Among few keys, a long window would consist of those that were evicted already.
        let len = (2 * candidates as usize).clamp(1, WINDOW);
        self.scores.drain(..self.scores.len().checked_sub(len)?);
        let mut window = [0; WINDOW];
        window
            .iter_mut()
            .zip(&self.scores)
            .for_each(|(copy, score)| *copy = *score);
        let worst = len.div_ceil(samples_per_victim(limits) as usize);
        Some(*window[..len].select_nth_unstable(worst - 1).1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::Among;

    #[test]
    fn many_turns_in_a_row_of_a_shard_with_good_keys_do_not_raise_the_cutoff() {
        let limits = Limits {
            eviction: Policy::Recency(Among::All),
            ..Limits::default()
        };
        let mut ranking = Ranking::default();
        let mut turn = |shard, own, score| {
            ranking.add(
                [score; 16].into_iter(),
                (ShardId(shard), own),
                2600,
                &limits,
                UnixMillis(1),
            )
        };
        (1..=16).for_each(|shard| _ = turn(shard, 100, 1));
        for _ in 0..64 {
            assert_eq!(turn(0, 1000, 9), Some(1));
        }
        assert_eq!((0..16).fold(None, |_, _| turn(0, 2600, 9)), Some(9));
    }
}
