//! The [expiry wheels](super::expiry_wheel) of a database. Each partition has its own, so that it
//! can move to another core in constant time.

use super::expiry_wheel::{Due, ExpiryWheel, KeyId, Step, is_crowded};
use crate::key::partition::{ByPartition, Partition, Partitioning};
use crate::random::GOLDEN_STEP;
use crate::table::bare_table::below;
use crate::time::UnixMillis;

/// A wheel for each partition. The methods are those of [`ExpiryWheel`].
#[derive(Default)]
pub(super) struct Wheels {
    wheels: ByPartition<ExpiryWheel>,
    /// Number of positions in all wheels.
    len: usize,
    /// Time of the last step. Empty wheels catch up with it when they get a position.
    time: UnixMillis,
    /// Index of the wheel at which the next step begins.
    stepping: usize,
    /// Place among all positions, as a fraction of 2^64, whose wheel was swept last.
    swept: u64,
}

impl Wheels {
    /// Bytes without the positions.
    pub(super) fn overhead(&self) -> usize {
        let wheels = self.wheels.values();
        size_of_val(wheels) + wheels.iter().map(ExpiryWheel::overhead).sum::<usize>()
    }

    pub(super) fn new(partitioning: Partitioning) -> Self {
        Wheels {
            wheels: ByPartition::new(partitioning),
            ..Wheels::default()
        }
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// The time of the wheel to which `key` belongs.
    pub(super) fn time_of(&mut self, key: KeyId) -> UnixMillis {
        self.wheels.at_slot(key.slot()).time()
    }

    pub(super) fn insert(&mut self, key: KeyId, at: UnixMillis) {
        let wheel = self.wheels.at_slot(key.slot());
        if wheel.len() == 0 {
            wheel.step(self.time);
        }
        wheel.insert(key, at);
        self.len += 1;
    }

    pub(super) fn put_back(&mut self, due: &Due, at: UnixMillis) {
        self.wheels.at_slot(due.key.slot()).put_back(due, at);
        self.len += 1;
    }

    pub(super) fn forget_recent(&mut self, key: KeyId, at: UnixMillis) {
        let partition = self.wheels.partitioning().of_slot(key.slot());
        self.change(partition, |wheel| wheel.forget_recent(key, at));
    }

    #[inline]
    fn change<T>(&mut self, partition: Partition, work: impl FnOnce(&mut ExpiryWheel) -> T) -> T {
        let wheel = self.wheels.at(partition);
        self.len -= wheel.len();
        let result = work(wheel);
        self.len += wheel.len();
        result
    }

    pub(super) fn step(&mut self, now: UnixMillis) -> Step {
        // Each millisecond another wheel comes first, so one that is never done delays no other.
        self.stepping += usize::from(std::mem::replace(&mut self.time, now) != now);
        let count = if self.len > 0 {
            self.wheels.values().len()
        } else {
            0
        };
        for _ in 0..count {
            if self.stepping >= count {
                self.stepping = 0;
            }
            // Most wheels are those of other cores' partitions.
            if self.wheels.values()[self.stepping].len() == 0 {
                self.stepping += 1;
                continue;
            }
            match self.change(Partition(self.stepping as u16), |wheel| wheel.step(now)) {
                Step::Done => self.stepping += 1,
                step => return step,
            }
        }
        Step::Done
    }

    pub(super) fn turn_back(&mut self, now: UnixMillis) {
        self.time = self.time.min(now);
        for wheel in self.wheels.values_mut() {
            wheel.turn_back(now);
        }
    }

    pub(super) fn has_work(&self, now: UnixMillis) -> bool {
        self.wheels
            .values()
            .iter()
            .any(|wheel| wheel.len() > 0 && wheel.has_work(now))
    }

    /// The partition that has the position at `fraction` of 2^64 among all positions.
    fn partition_at(&self, fraction: u64) -> Option<Partition> {
        let (wanted, mut passed) = (below(fraction, self.len), 0);
        let index = self.wheels.values().iter().position(|wheel| {
            passed += wheel.len();
            wanted < passed
        });
        index.map(|index| Partition(index as u16))
    }

    pub(super) fn take_random(&mut self, random: &mut impl FnMut() -> u64) -> Option<KeyId> {
        self.change(self.partition_at(random())?, |wheel| {
            wheel.take_random(random)
        })
    }

    /// Wheels take turns in proportion to their positions. At most `keys` keys need one.
    pub(super) fn take_for_sweep(&mut self, keys: usize) -> Vec<Due> {
        let is_crowded = is_crowded(self.len, keys);
        self.swept = self.swept.wrapping_add(GOLDEN_STEP);
        let partition = self.partition_at(self.swept);
        partition.map_or_else(Vec::new, |partition| {
            self.change(partition, |wheel| wheel.take_for_sweep(is_crowded))
        })
    }

    /// Takes all positions, and keeps the time.
    pub(super) fn take(&mut self) -> Wheels {
        Wheels {
            wheels: self.wheels.take(),
            len: std::mem::take(&mut self.len),
            ..*self
        }
    }

    pub(super) fn move_to(&mut self, partition: Partition, other: &mut Wheels) {
        let moved = self
            .wheels
            .move_to(partition, &mut other.wheels)
            .map_or(0, ExpiryWheel::len);
        self.len -= moved;
        other.len += moved;
        other.time = self.time;
    }
}
