//! Work of a query that needs keys. A task travels to their shard, takes one step there, and returns.

use std::sync::Arc;

use data::key::partition::{Partition, Partitioning};
use data::ordered::OrderedMap;
use data::time::UnixMillis;

use super::loading::Batch;
use super::{DROPPED, Job, Readiness, Source};
use crate::Budget;
use crate::error::Result;

/// Some of a query's work.
pub struct ShardWork {
    job: Job,
    pub(super) work: Work,
    pub(super) result: Result<Readiness>,
}

/// None of the lists is empty before the step.
pub(super) enum Work {
    /// Continues the scans of a new index or field.
    Scan(Vec<Partition>),
    /// Reports hashes with expired fields again.
    Refresh {
        keys: Vec<Vec<u8>>,
        now: UnixMillis,
    },
    Load(Batch),
}

impl std::fmt::Debug for ShardWork {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("ShardWork")
    }
}

fn by_holder<T>(items: Vec<T>, holder: impl Fn(&T) -> u16) -> OrderedMap<u16, Vec<T>> {
    debug_assert!(!items.is_empty());
    let mut groups = OrderedMap::<u16, Vec<T>>::new();
    for item in items {
        groups.entry(holder(&item)).or_default().push(item);
    }
    groups
}

impl ShardWork {
    pub(super) fn new(job: &Job, work: Work) -> Box<ShardWork> {
        Box::new(ShardWork {
            job: job.clone(),
            work,
            result: Ok(Readiness::Ready),
        })
    }

    /// Divides the task so that the keys of each part have one holder, and passes the parts to `send`.
    pub fn divide(
        self,
        partitioning: Partitioning,
        holder: &dyn Fn(Partition) -> u16,
        send: &mut dyn FnMut(u16, Box<ShardWork>),
    ) {
        let of_key = |key: &[u8]| holder(partitioning.of_key(key));
        let mut send = |holder, work| send(holder, ShardWork::new(&self.job, work));
        match self.work {
            Work::Scan(partitions) => {
                for (holder, partitions) in by_holder(partitions, |partition| holder(*partition)) {
                    send(holder, Work::Scan(partitions));
                }
            }
            Work::Refresh { keys, now } => {
                for (holder, keys) in by_holder(keys, |key| of_key(key)) {
                    send(holder, Work::Refresh { keys, now });
                }
            }
            Work::Load(batch) => {
                for (holder, rows) in by_holder(batch.waiting, |row| of_key(&row.key)) {
                    send(holder, Work::Load(Batch::new(batch.demand.clone(), rows)));
                }
            }
        }
    }

    /// Works until the budget is spent. `source` must have all its keys.
    pub fn step(&mut self, source: &mut dyn Source, budget: &mut Budget) {
        self.result = self.work(source, budget);
    }

    fn work(&mut self, source: &mut dyn Source, budget: &mut Budget) -> Result<Readiness> {
        let serial = self.job.plan.index.serial;
        source
            .shared(serial)
            .filter(|shared| Arc::ptr_eq(shared, &self.job.shared))
            .ok_or(DROPPED)?;
        let mut worst = Readiness::Ready;
        match &mut self.work {
            Work::Scan(partitions) => {
                for partition in partitions {
                    worst = worst.max(source.scan(*partition, serial, budget));
                    if worst != Readiness::Ready {
                        break;
                    }
                }
            }
            Work::Refresh { keys, now } => {
                while !budget.is_spent()
                    && let Some(key) = keys.pop()
                {
                    worst = worst.max(source.refresh(&key, serial, *now, budget));
                }
            }
            Work::Load(batch) => batch.load(&self.job, source, budget)?,
        }
        Ok(worst)
    }
}
