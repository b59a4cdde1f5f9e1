//! Finds the partitions whose long commands delay other clients. Each gets a core of its own.

use engine::key::partition::Partition;
use engine::ordered::OrderedMap;
use engine::time::SteadyMillis;
use std::time::Duration;

/// Duration from which a command is long.
pub(crate) const LONG_COMMAND: Duration = Duration::from_millis(1);
/// Time in long commands from which a partition is isolated. A hundredth of all time is forgiven.
const DEBT: Duration = Duration::from_millis(20);
/// Time after its last long command at which a partition rejoins the others, the first time and later.
const ISOLATED_FOR: [Duration; 2] = [Duration::from_secs(2), Duration::from_secs(60)];

/// The recent long commands of a partition.
#[derive(Debug, Default)]
struct Record {
    debt: Duration,
    last: SteadyMillis,
    has_rejoined: bool,
}

/// The partitions with recent long commands.
#[derive(Debug, Default)]
pub(super) struct Isolation {
    records: OrderedMap<Partition, Record>,
    isolated: Vec<Partition>,
}

impl Isolation {
    /// Counts a long command. At most `most` partitions are isolated.
    pub(super) fn count(
        &mut self,
        partition: Partition,
        took: Duration,
        now: SteadyMillis,
        most: usize,
    ) {
        if took < LONG_COMMAND {
            return;
        }
        let record = self.records.entry(partition).or_default();
        let pause = now.since(std::mem::replace(&mut record.last, now));
        record.debt = record.debt.min(DEBT).saturating_sub(pause / 100) + took;
        if record.debt < DEBT || self.isolated.contains(&partition) {
            return;
        }
        if self.isolated.len() < most {
            return self.isolated.push(partition);
        }
        // Two partitions that take turns must not keep replacing each other.
        let is_calm =
            |it: &&mut Partition| now.since(self.records[*it].last) > 2 * pause.max(5 * DEBT);
        if let Some(calm) = self.isolated.iter_mut().find(is_calm) {
            *calm = partition;
        }
    }

    /// The partitions that should be isolated now.
    pub(super) fn isolated(&mut self, now: SteadyMillis) -> &[Partition] {
        self.isolated.retain(|partition| {
            let record = self
                .records
                .get_mut(partition)
                .expect("a record outlasts its isolation");
            let stays = now.since(record.last) < ISOLATED_FOR[usize::from(record.has_rejoined)];
            record.has_rejoined |= !stays;
            stays
        });
        self.records
            .retain(|_, record| now.since(record.last) < ISOLATED_FOR[1]);
        &self.isolated
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Counts a command of `millis` at the time `at`, and returns the isolated partition.
    fn after(isolation: &mut Isolation, partition: u16, millis: u64, at: i64) -> Option<u16> {
        let now = SteadyMillis(1_000_000 + at);
        isolation.count(Partition(partition), Duration::from_millis(millis), now, 1);
        isolation.isolated(now).first().map(|it| it.0)
    }

    #[test]
    fn only_commands_that_take_a_part_of_the_time_isolate() {
        let isolation = &mut Isolation::default();
        assert!((0..1000).all(|n| after(isolation, 3, 2, 500 * n).is_none()));
        assert!((0..20).any(|n| after(isolation, 3, 2, 500_000 + 20 * n) == Some(3)));
    }

    #[test]
    fn a_partition_that_is_slow_again_stays_isolated_for_longer() {
        let isolation = &mut Isolation::default();
        assert_eq!(after(isolation, 3, 90, 0), Some(3));
        assert_eq!(after(isolation, 0, 0, 3000), None);
        assert_eq!(after(isolation, 3, 90, 10_000), Some(3));
        assert_eq!(after(isolation, 0, 0, 60_000), Some(3));
        assert_eq!(after(isolation, 0, 0, 80_000), None);
    }

    #[test]
    fn only_a_calm_partition_is_replaced() {
        let isolation = &mut Isolation::default();
        assert!((0..20).all(|n| after(isolation, n % 2, 90, 100 * i64::from(n)) == Some(0)));
        assert!((20..23).any(|n| after(isolation, 1, 90, 100 * n) == Some(1)));
    }
}
