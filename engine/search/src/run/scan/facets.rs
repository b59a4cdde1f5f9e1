//! Groups documents without making rows of them, where the index has their tags and numbers. Only the
//! first document of a group is loaded. The others find that group by the ids of their tags.
//!
//! An average over 100,000 documents in 20 groups takes 5.7 ms of an AMD EPYC this way, and 12.5 ms with rows.

use super::Scan;
use crate::Budget;
use crate::error::Result;
use crate::pipeline::{Grouping, Hit, Step};

const MAX_KEYS: usize = 3;

/// The groups that one step has met. Ids of tags mean nothing beyond that.
pub(super) struct Facets<'a> {
    grouping: &'a Grouping,
    /// By the ids of their tags, or the bits of their numbers.
    groups: foldhash::HashMap<Keys, u32>,
    /// The numbers of one document, for each reducer.
    numbers: Vec<f64>,
}

#[derive(PartialEq, Eq, Hash, Clone, Copy)]
struct Keys {
    first: u64,
    second: u64,
    third: u64,
}

impl<'a> Facets<'a> {
    /// None if the steps need rows.
    pub(super) fn of(steps: &'a [Step]) -> Option<Self> {
        let [Step::Group(grouping)] = steps else {
            return None;
        };
        (grouping.keys.len() <= MAX_KEYS && grouping.is_plain()).then(|| Facets {
            grouping,
            groups: Default::default(),
            numbers: vec![0.0; grouping.reducers.len()],
        })
    }

    /// Reads the numbers of a document, and returns its keys. None if the index lacks any of them.
    #[inline]
    fn read(&mut self, scan: &Scan<'a>, hit: &Hit<'a>) -> Option<Keys> {
        let (loader, loads) = (&scan.loader, &scan.leg.loads);
        for (number, reducer) in self.numbers.iter_mut().zip(&self.grouping.reducers) {
            if let Some(column) = reducer.column {
                *number = loader.number(&loads[column], hit)?;
            }
        }
        let mut keys = [0; MAX_KEYS];
        for (key, column) in keys.iter_mut().zip(&self.grouping.keys) {
            *key = match loader.tag(&loads[*column], hit) {
                Some(tag) => tag.into(),
                None => loader.number(&loads[*column], hit)?.to_bits(),
            };
        }
        let [first, second, third] = keys;
        Some(Keys {
            first,
            second,
            third,
        })
    }

    #[inline]
    pub(super) fn add(
        &mut self,
        scan: &mut Scan<'a>,
        hit: &Hit<'a>,
        budget: &mut Budget,
    ) -> Result {
        let (keys, rows) = (self.read(scan, hit), scan.collector.result.total);
        budget.spend(20 + 10 * self.numbers.len());
        if let Some(group) = keys.and_then(|it| self.groups.get(&it)) {
            scan.collector
                .pipeline
                .push_numbers(self.grouping, *group, &self.numbers);
            scan.collector.result.total += 1;
            return Ok(());
        }
        scan.make_row(hit, budget)?;
        // A row that waits for its shard has no group yet.
        if scan.collector.result.total > rows {
            self.groups
                .extend(keys.zip(scan.collector.pipeline.latest_group()));
        }
        Ok(())
    }
}
