//! `allkeys-adaptive`: evicts the keys that are likely to get the fewest hits for their bytes.
//!
//! Keys are classified by their number of uses and by their idle time. The server counts the hits of each class, and the samples of
//! eviction tell how many keys it has. Their ratio ranks the classes. So frequency wins while it predicts hits, and recency when
//! the working set shifts, without a parameter or a history of evicted keys. The idea is that of LHD (Beckmann, Chen and Cidon,
//! NSDI 2018).
//!
//! Idle times are measured in turnovers, not in seconds: a turnover has passed when as many keys were created as the server
//! holds. So the policy works alike for caches that keep their keys for a second or for a month.
//!
//! ```text
//! access bits:  [ 16 bits: turnover clock at the last use ][ 8 bits: number of uses since the key's creation ]
//! ```

use crate::keyspace::entry::Entry;

/// Resolution of the turnover clock.
pub(super) const TICKS_PER_TURNOVER: u64 = 256;
/// Classes by uses: 0, 1, 2, 3, then one for each doubling.
const USES: usize = 8;
/// Classes by idle time: two for each doubling, from 4 ticks to 4 turnovers.
const AGES: usize = 16;
/// Ticks after its last use for which a key is evicted last. Otherwise new keys could leave before their hits are ever seen.
const GRACE: u16 = 2;
/// Size in bytes up to which keys count alike. They share pages by size, so preferring the smaller ones would leave the pages of the
/// others half empty, which costs as much memory as it gains.
const SMALL: usize = 4096;

/// A period of learning ends after this many ticks or sampled keys.
const PERIOD_TICKS: u16 = 8;
const PERIOD_SAMPLES: f32 = 16384.0;
/// Number of hits that the learner remembers. It forgets by hits and not by time, so a scan without hits erases nothing.
const MEMORY: f32 = 8000.0;
/// Largest weight of a period, in hits.
const HEAVIEST_PERIOD: f32 = 1000.0;
/// Until a class has more evidence than this many hits, it is assumed to be a little worse than the next younger one, and better
/// than that with fewer uses.
const ASSUMED_HITS: f32 = 20.0;
const ASSUMED_AGING: f32 = 0.85;
const ASSUMED_GAIN: f32 = 1.5;

type ByClass<T> = [[T; AGES]; USES];

/// The access bits of a key that has been used `uses` times, last at `clock`.
#[inline]
pub(in crate::shard) fn bits(uses: u8, clock: u16) -> u32 {
    u32::from(clock) << 8 | u32::from(uses)
}

/// Ticks since the last use.
#[inline]
fn idle_ticks(bits: u32, clock: u16) -> u16 {
    // A value may come from a shard that has read the clock a little later.
    match clock.wrapping_sub((bits >> 8) as u16) {
        0xff00.. => 0,
        ticks => ticks,
    }
}

#[inline]
fn class_of(bits: u32, clock: u16) -> (usize, usize) {
    let uses = match bits as u8 {
        few @ ..4 => few.into(),
        many => 2 + many.ilog2() as usize,
    };
    let age = usize::from(idle_ticks(bits, clock) / 4 + 1);
    let age = match age.ilog2() as usize {
        0 => 0,
        log => 2 * log - 1 + (age >> (log - 1) & 1),
    };
    (uses.min(USES - 1), age.min(AGES - 1))
}

/// Relative time that an unused key spends in a class of age.
fn duration(age: usize) -> f32 {
    (1u32 << (age.saturating_sub(1) / 2)) as f32
}

/// The hits and the sampled keys of each class.
#[derive(Debug, Default)]
pub(in crate::shard) struct Evidence {
    hits: ByClass<f32>,
    keys: ByClass<f32>,
}

impl Evidence {
    /// Counts the use of a key with these access bits.
    #[inline]
    pub(super) fn count_hit(&mut self, old: u32, clock: u16) {
        let (uses, age) = class_of(old, clock);
        self.hits[uses][age] += 1.0;
    }

    /// Counts a sampled key.
    #[inline]
    pub(super) fn count_key(&mut self, bits: u32, clock: u16) {
        let (uses, age) = class_of(bits, clock);
        self.keys[uses][age] += 1.0;
    }
}

fn sum(counts: &ByClass<f32>) -> f32 {
    counts.as_flattened().iter().sum()
}

/// Sets `counts` to `kept` times themselves, plus `factor` times `more`.
fn blend(counts: &mut ByClass<f32>, kept: f32, more: &ByClass<f32>, factor: f32) {
    for (count, more) in counts
        .as_flattened_mut()
        .iter_mut()
        .zip(more.as_flattened())
    {
        *count = *count * kept + more * factor;
    }
}

/// The rate of hits that a key of each class can expect, relative to the average key.
#[derive(Clone, Debug)]
pub(super) struct Worth(ByClass<f32>);

impl Default for Worth {
    fn default() -> Self {
        Worth::of(&Evidence::default())
    }
}

impl Worth {
    fn of(evidence: &Evidence) -> Worth {
        let mut assumed_young = 1.0;
        Worth(std::array::from_fn(|uses| {
            let mut assumed = assumed_young;
            let rates: [f32; AGES] = std::array::from_fn(|age| {
                let hits = evidence.hits[uses][age] + ASSUMED_HITS * assumed;
                let rate = hits / (evidence.keys[uses][age] + ASSUMED_HITS);
                assumed = rate * ASSUMED_AGING;
                rate
            });
            assumed_young = rates[0] * ASSUMED_GAIN;
            std::array::from_fn(|age| best_average(&rates, age))
        }))
    }

    /// The place of a key in the order of eviction, in 48 bits. Of two keys with the same worth, the idler one comes first.
    #[inline]
    pub(super) fn rank(&self, entry: Entry<'_>, clock: u16) -> u64 {
        let ((uses, age), idle) = (
            class_of(entry.access(), clock),
            idle_ticks(entry.access(), clock),
        );
        // Positive floats have the order of their bits.
        let density = (self.0[uses][age] / entry.allocated().max(SMALL) as f32).to_bits()
            | u32::from(idle < GRACE) << 31;
        u64::from(density) << 16 | u64::from(!idle)
    }
}

/// The highest average rate that a key of this age reaches if it is kept for some time. Its hits may only begin later, as in a loop.
fn best_average(rates: &[f32; AGES], age: usize) -> f32 {
    let (mut hits, mut time) = (0.0, 0.0);
    let averages = (age..AGES).map(|later| {
        hits += rates[later] * duration(later);
        time += duration(later);
        hits / time
    });
    averages.fold(0.0, f32::max)
}

/// Collects the evidence of all shards.
#[derive(Debug, Default)]
pub(super) struct Learner {
    /// Earlier periods, each scaled to as many keys as hits.
    past: Evidence,
    period: Evidence,
    period_began: u16,
    worth: Worth,
}

impl Learner {
    /// Adds the evidence of a shard, and returns the current worth of the classes.
    pub(super) fn learn(&mut self, evidence: &Evidence, clock: u16) -> &Worth {
        let Learner { past, period, .. } = self;
        blend(&mut period.hits, 1.0, &evidence.hits, 1.0);
        blend(&mut period.keys, 1.0, &evidence.keys, 1.0);
        let keys = sum(&period.keys);
        let has_ended =
            idle_ticks(bits(0, self.period_began), clock) >= PERIOD_TICKS || keys >= PERIOD_SAMPLES;
        if has_ended && keys > 0.0 {
            let hits = sum(&period.hits);
            let weight = hits.min(HEAVIEST_PERIOD).min(keys);
            let kept = 1.0 - weight / MEMORY;
            blend(&mut past.hits, kept, &period.hits, weight / hits.max(1.0));
            blend(&mut past.keys, kept, &period.keys, weight / keys);
            self.worth = Worth::of(past);
            (self.period, self.period_began) = (Evidence::default(), clock);
        }
        &self.worth
    }
}
