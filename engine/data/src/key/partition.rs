//! Partitions: the fixed parts of the keyspace, which move between cores as a whole.
//!
//! The slots are cut into periods of equal length, and each partition has one run of consecutive
//! slots in each period. A single server has one period. A node of a cluster has many, so that any
//! range of slots that it serves spreads over all partitions.
//!
//! There is deliberately no table from slots to partitions. It would take 32 KiB, the size of the
//! L1 cache, and each key of each command would cause a cache miss.

use std::ops::Range;

use super::slot::Slot;

/// Least number of slots in a striped run. Runs differ by one slot, so shorter ones would be too
/// unequal.
const STRIPE: usize = 16;

/// The number of a partition. They count from 0 without gaps.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Partition(pub u16);

impl Partition {
    /// The partition as an index into what exists once per partition.
    #[inline]
    pub fn index(self) -> usize {
        usize::from(self.0)
    }
}

/// The division of the slots into partitions. It never changes while a server runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Partitioning {
    count: u16,
    /// A period has 2 to the power of this number of slots.
    period_bits: u8,
}

impl Default for Partitioning {
    fn default() -> Self {
        Partitioning::even(1)
    }
}

impl Partitioning {
    /// Gives each of `count` partitions one range of slots.
    pub fn even(count: u16) -> Self {
        Partitioning::with_period(count, usize::from(Slot::COUNT))
    }

    /// Gives each of `count` partitions short runs from all parts of the keyspace.
    pub fn striped(count: u16) -> Self {
        if count == 1 {
            return Partitioning::even(1);
        }
        let period = (usize::from(count) * STRIPE).next_power_of_two();
        Partitioning::with_period(count, period.min(usize::from(Slot::COUNT)))
    }

    fn with_period(count: u16, period: usize) -> Self {
        assert!(count > 0, "there is at least one partition");
        let period_bits = period.ilog2() as u8;
        Partitioning { count, period_bits }
    }

    #[inline]
    fn period(self) -> usize {
        1 << self.period_bits
    }

    /// Number of partitions.
    #[inline]
    pub fn count(self) -> u16 {
        self.count
    }

    /// All partitions, in ascending order.
    pub fn all(self) -> impl DoubleEndedIterator<Item = Partition> + Clone {
        (0..self.count).map(Partition)
    }

    /// The partition of a slot.
    #[inline]
    pub fn of_slot(self, slot: Slot) -> Partition {
        // The position within the period, as a fraction of 65,536.
        let within = ((slot.index() << 16) >> self.period_bits) as u16;
        Partition(((u32::from(within) * u32::from(self.count)) >> 16) as u16)
    }

    /// The partition of a key.
    #[inline]
    pub fn of_key(self, key: &[u8]) -> Partition {
        match self.count {
            1 => Partition(0),
            _ => self.of_slot(Slot::of(key)),
        }
    }

    /// The first slot of a partition. For the number after the last one, the length of a period.
    pub fn first_slot(self, partition: Partition) -> u16 {
        (u32::from(partition.0) << self.period_bits).div_ceil(self.count.into()) as u16
    }

    /// The runs of a partition that end after the slot `from`, in ascending order.
    pub fn runs(self, partition: Partition, from: u16) -> impl Iterator<Item = Range<u16>> {
        let (start, end) = (
            self.first_slot(partition),
            self.first_slot(Partition(partition.0 + 1)),
        );
        let periods =
            (from >> self.period_bits << self.period_bits..Slot::COUNT).step_by(self.period());
        periods
            .map(move |base| base + start..base + end)
            .filter(move |run| run.end > from)
    }
}

/// Some partitions in one word. Partitions whose numbers differ by a multiple of 64 share a bit, so it may name too many.
#[derive(Clone, Copy, Debug, Default)]
pub struct PartitionMask(pub u64);

impl PartitionMask {
    /// All partitions.
    pub const ALL: PartitionMask = PartitionMask(u64::MAX);

    /// A mask with at least these partitions.
    pub fn of(partitions: &[Partition]) -> Self {
        let bits = partitions.iter().map(|partition| 1 << (partition.0 % 64));
        PartitionMask(bits.fold(0, |mask, bit: u64| mask | bit))
    }

    /// The indices of its partitions that are below `count`.
    pub fn indices(mut self, count: usize) -> impl Iterator<Item = usize> {
        let bits = std::iter::from_fn(move || {
            let bit = self.0.checked_ilog2()?;
            self.0 ^= 1 << bit;
            Some(bit as usize)
        });
        bits.flat_map(move |bit| (bit..count).step_by(64))
    }
}

/// A value for each partition. It allocates when the first one is changed.
#[derive(Debug)]
pub struct ByPartition<T> {
    partitioning: Partitioning,
    /// One for each partition, or none.
    values: Vec<T>,
}

impl<T> Default for ByPartition<T> {
    fn default() -> Self {
        ByPartition {
            partitioning: Partitioning::default(),
            values: Vec::new(),
        }
    }
}

impl<T: Default> ByPartition<T> {
    /// Default values for these partitions.
    pub fn new(partitioning: Partitioning) -> Self {
        ByPartition {
            partitioning,
            values: Vec::new(),
        }
    }

    /// The partitions.
    #[inline]
    pub fn partitioning(&self) -> Partitioning {
        self.partitioning
    }

    /// The values in the order of their partitions. Empty if none was ever changed.
    #[inline]
    pub fn values(&self) -> &[T] {
        &self.values
    }

    /// As [`ByPartition::values`], for changes.
    pub fn values_mut(&mut self) -> &mut [T] {
        &mut self.values
    }

    /// The value of a partition. `None` if no value was ever changed.
    #[inline]
    pub fn get(&self, partition: Partition) -> Option<&T> {
        self.values.get(partition.index())
    }

    /// The value of a partition, for changes.
    #[inline]
    pub fn at(&mut self, partition: Partition) -> &mut T {
        if partition.index() >= self.values.len() {
            self.allocate();
        }
        &mut self.values[partition.index()]
    }

    #[cold]
    fn allocate(&mut self) {
        self.values = self.partitioning.all().map(|_| T::default()).collect();
    }

    /// The value of a slot's partition, for changes.
    #[inline]
    pub fn at_slot(&mut self, slot: Slot) -> &mut T {
        self.at(self.partitioning.of_slot(slot))
    }

    /// The value of a key's partition, for changes.
    pub fn at_key(&mut self, key: &[u8]) -> &mut T {
        self.at(self.partitioning.of_key(key))
    }

    /// Takes all values.
    pub fn take(&mut self) -> Self {
        std::mem::replace(self, ByPartition::new(self.partitioning))
    }

    /// Moves the value of a partition to `other`. Returns it there, unless it was never changed.
    pub fn move_to<'o>(&mut self, partition: Partition, other: &'o mut Self) -> Option<&'o T> {
        let value = std::mem::take(self.values.get_mut(partition.index())?);
        let there = other.at(partition);
        *there = value;
        Some(there)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const COUNTS: [u16; 7] = [1, 2, 3, 7, 64, 1000, 1024];

    fn of_slots(partitioning: Partitioning) -> Vec<Partition> {
        let slots = (0..Slot::COUNT).filter_map(Slot::new);
        slots.map(|slot| partitioning.of_slot(slot)).collect()
    }

    #[test]
    fn even_partitions_are_equal_and_consecutive_ranges() {
        for count in COUNTS {
            let of_slots = of_slots(Partitioning::even(count));
            assert!(of_slots.is_sorted());
            assert_eq!(of_slots.chunk_by(|a, b| a == b).count(), usize::from(count));
            for run in of_slots.chunk_by(|a, b| a == b) {
                assert!(run.len().abs_diff(usize::from(Slot::COUNT / count)) <= 1);
            }
        }
    }

    #[test]
    fn stripes_spread_a_third_of_the_slots_over_all_partitions() {
        for partitioning in [2, 3, 7, 64].map(Partitioning::striped) {
            let third = &of_slots(partitioning)[5461..10922];
            let fair = third.len() / usize::from(partitioning.count());
            for partition in partitioning.all() {
                let own = third.iter().filter(|other| **other == partition).count();
                assert!(own.abs_diff(fair) <= fair / 7, "{own} instead of {fair}");
            }
        }
    }

    #[test]
    fn the_runs_of_a_partition_are_exactly_its_slots() {
        let both = |count| [Partitioning::even(count), Partitioning::striped(count)];
        for partitioning in COUNTS.into_iter().flat_map(both) {
            let runs = partitioning.all().flat_map(|it| partitioning.runs(it, 0));
            let (mut expected, of_slots) = (Vec::from_iter(0..Slot::COUNT), of_slots(partitioning));
            expected.sort_by_key(|slot| of_slots[usize::from(*slot)]);
            assert!(runs.flatten().eq(expected), "{partitioning:?}");
            for (slot, partition) in (0..).zip(of_slots) {
                assert!(
                    partitioning
                        .runs(partition, slot)
                        .next()
                        .unwrap()
                        .contains(&slot)
                );
            }
        }
    }
}
