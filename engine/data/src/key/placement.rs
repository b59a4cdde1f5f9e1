//! Assignment of slots to shards.
//!
//! The slots are cut into periods of equal length, and each shard owns one run of consecutive slots in each period. A single
//! server has one period. A node of a cluster has many, so that any range of slots that it serves spreads over all shards.
//! SCAN visits the slots of a shard in ascending order, and finishes one shard before it starts the next.
//!
//! There is deliberately no table from slots to shards. It would take 32 KiB, the size of the L1 cache, and each key of
//! each command would cause a cache miss.

use super::slot::Slot;

/// One shard, which is one core: they count from 0 without gaps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ShardId(pub u16);

impl ShardId {
    /// The shard as an index into what exists once per shard.
    pub fn index(self) -> usize {
        usize::from(self.0)
    }

    /// The first `count` shards.
    pub fn first(count: u16) -> impl ExactSizeIterator<Item = Self> + Clone {
        (0..count).map(Self)
    }
}

/// Assignment of slots to shards. All cores have identical copies.
#[derive(Clone, Debug)]
pub struct Placement {
    shards: u16,
    /// A period has 2 to the power of this number of slots.
    period_bits: u8,
}

/// Least number of slots in a run of a striped placement. Runs differ by one slot, so shorter ones would be too unequal.
const STRIPE: usize = 16;

impl Placement {
    /// Gives each of `shards` shards one range of slots. There must be at least one shard.
    pub fn even(shards: u16) -> Self {
        Placement::with_period(shards, usize::from(Slot::COUNT))
    }

    /// Gives each of `shards` shards short runs from all parts of the keyspace. There must be at least one shard.
    pub fn striped(shards: u16) -> Self {
        let period = (usize::from(shards) * STRIPE).next_power_of_two();
        Placement::with_period(shards, period.min(usize::from(Slot::COUNT)))
    }

    fn with_period(shards: u16, period: usize) -> Self {
        assert!(shards > 0, "there is at least one shard");
        let period_bits = period.ilog2() as u8;
        Placement {
            shards,
            period_bits,
        }
    }

    #[inline]
    fn period(&self) -> usize {
        1 << self.period_bits
    }

    /// Returns the shard that owns a slot.
    #[inline]
    pub fn of_slot(&self, slot: Slot) -> ShardId {
        let within = slot.index() & (self.period() - 1);
        ShardId(((within * usize::from(self.shards)) >> self.period_bits) as u16)
    }

    /// Returns the shard that owns a key.
    #[inline]
    pub fn of_key(&self, key: &[u8]) -> ShardId {
        if self.shards == 1 {
            ShardId(0)
        } else {
            self.of_slot(Slot::of(key))
        }
    }

    /// Number of shards.
    pub fn shards(&self) -> u16 {
        self.shards
    }

    /// Returns the first slot of a shard.
    pub fn run_start(&self, shard: ShardId) -> u64 {
        (u64::from(shard.0) << self.period_bits).div_ceil(u64::from(self.shards))
    }

    /// Returns the slot with which a scan continues when `shard` has visited its slots below `slot`: its next own slot, or else
    /// the first one of the next shard. None after the last shard.
    pub fn scan_from(&self, shard: ShardId, slot: u16) -> Option<Slot> {
        let start = self.run_start(shard) as usize;
        let end = self.run_start(ShardId(shard.0 + 1)) as usize;
        let within = usize::from(slot) % self.period();
        let base = usize::from(slot) - within;
        let own = match within < end {
            true => base + within.max(start),
            false => base + self.period() + start,
        };
        let next_shard = || Slot::new(end as u16).filter(|_| shard.0 + 1 < self.shards);
        u16::try_from(own)
            .ok()
            .and_then(Slot::new)
            .or_else(next_shard)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHARDS: [u16; 7] = [1, 2, 3, 7, 64, 1000, 1024];

    fn owners(placement: &Placement) -> Vec<ShardId> {
        let slots = (0..Slot::COUNT).filter_map(Slot::new);
        slots.map(|slot| placement.of_slot(slot)).collect()
    }

    #[test]
    fn shards_own_equal_and_consecutive_ranges() {
        for shards in SHARDS {
            let placement = Placement::even(shards);
            let owners = owners(&placement);
            assert!(owners.is_sorted());
            for (shard, run) in ShardId::first(shards).zip(owners.chunk_by(|a, b| a == b)) {
                let start = owners.partition_point(|owner| *owner < shard);
                assert_eq!((run[0], placement.run_start(shard)), (shard, start as u64));
                assert!(run.len().abs_diff(usize::from(Slot::COUNT / shards)) <= 1);
            }
        }
    }

    #[test]
    fn stripes_spread_a_third_of_the_slots_over_all_shards() {
        for shards in [2, 3, 7, 64] {
            let third = &owners(&Placement::striped(shards))[5461..10922];
            let fair = third.len() / usize::from(shards);
            for shard in ShardId::first(shards) {
                let own = third.iter().filter(|owner| **owner == shard).count();
                assert!(own.abs_diff(fair) <= fair / 7, "{own} instead of {fair}");
            }
        }
    }

    #[test]
    fn a_scan_visits_each_slot_once_shard_by_shard() {
        let both = |shards| [Placement::even(shards), Placement::striped(shards)];
        for placement in SHARDS.into_iter().flat_map(both) {
            let next = |slot: &Slot| {
                placement.scan_from(placement.of_slot(*slot), slot.index() as u16 + 1)
            };
            let visited: Vec<Slot> = std::iter::successors(Slot::new(0), next).collect();
            let mut expected: Vec<Slot> = (0..Slot::COUNT).filter_map(Slot::new).collect();
            expected.sort_by_key(|slot| placement.of_slot(*slot));
            assert!(visited == expected, "{placement:?}");
        }
    }
}
