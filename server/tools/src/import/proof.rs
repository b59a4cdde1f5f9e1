//! The checks that precede "Both sides are equal". They don't rely on the feed, and their cost does not grow with the data.
//!
//! Expiry lowers the number of keys even after the writers have stopped. So the source's keys are counted twice, before and after
//! the target's, and the target's count must lie between the two.

use super::copier::Copier;
use crate::key_list::KeyList;
use crate::live::census::{self, Count};
use crate::live::dump;
use crate::live::side::Side;
use crate::live::throttle::rate_units;
use crate::live::{Key, Result};
use crate::reach::Answer;
use cluster::slots::SlotSet;
use data::ordered::{OrderedMap, OrderedSet};
use data::resp::value::Value;
use std::time::Duration;

/// Number of keys that each side draws for the sample.
const RANDOM_KEYS: usize = 100;
/// Limits of the sample: its KiB, its time under a rate limit, and its large values, of which only the outline is compared.
const MAX_SAMPLE_UNITS: u64 = 4096;
const MAX_SAMPLE_TIME: Duration = Duration::from_millis(250);
const MAX_LARGE_VALUES: usize = 8;

/// The finest parts of the keyspace whose keys both sides can count.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Depth {
    Databases,
    Slots,
}

impl Depth {
    /// None if the counts can't be compared, so that the names of all keys have to be.
    pub(super) fn common_to(source: &mut Side, target: &mut Side) -> Result<Option<Depth>> {
        if source.selection.filters_names() {
            return Ok(None);
        }
        if !source.is_cluster() || !target.is_cluster() {
            return Ok(Some(Depth::Databases));
        }
        for side in [source, target] {
            let first_slots = side
                .nodes()
                .filter_map(|node| side.slots(node)?.iter().next())
                .collect();
            if let Answer::Refused(_) = census::slots(side, &first_slots)? {
                return Ok(None);
            }
        }
        Ok(Some(Depth::Slots))
    }
}

/// The numbers of a side's keys at one time.
pub(super) struct Census {
    databases: OrderedMap<u32, Count>,
    /// Empty unless slots are counted.
    slots: Vec<u64>,
}

/// Describes a count of the target that does not lie between those of the source. It may lack `allowance` keys.
fn mismatch(
    part: impl FnOnce() -> String,
    [before, copy, after]: [u64; 3],
    allowance: u64,
) -> Option<String> {
    let is_between =
        copy <= before.max(after) && copy.saturating_add(allowance) >= before.min(after);
    (!is_between).then(|| {
        format!(
            "the source counts {after} keys {}, and the target {copy}",
            part()
        )
    })
}

impl Census {
    pub(super) fn take(side: &mut Side, depth: Depth) -> Result<Census> {
        Ok(Census {
            databases: census::databases(side)?,
            slots: match depth {
                Depth::Databases => Vec::new(),
                Depth::Slots => census::slots(side, &SlotSet::all())?.required()?,
            },
        })
    }

    pub(super) fn keys(&self) -> u64 {
        census::total(&self.databases)
    }

    /// The three counts of each database that has keys in any of them.
    fn by_database(censuses: [&Census; 3]) -> impl Iterator<Item = (u32, [Count; 3])> {
        let numbers = OrderedSet::from_iter(
            censuses
                .iter()
                .flat_map(|census| census.databases.keys().copied()),
        );
        numbers.into_iter().map(move |db| {
            (
                db,
                censuses.map(|census| census.databases.get(&db).copied().unwrap_or(Count::EMPTY)),
            )
        })
    }

    /// Compares this census of the target with two of the source. Describes the first mismatch.
    pub(super) fn mismatch(
        &self,
        before: &Census,
        after: &Census,
        allowance: u64,
    ) -> Option<String> {
        let mut databases = Census::by_database([before, self, after]);
        let mut slots = before
            .slots
            .iter()
            .zip(&self.slots)
            .zip(&after.slots)
            .enumerate();
        databases
            .find_map(|(db, counts)| {
                mismatch(
                    || format!("in database {db}"),
                    counts.map(|count| count.keys),
                    allowance,
                )
            })
            .or_else(|| self.lasting_mismatch(before, after, allowance))
            .or_else(|| {
                slots.find_map(|(slot, ((before, copy), after))| {
                    mismatch(
                        || format!("in slot {slot}"),
                        [*before, *copy, *after],
                        allowance,
                    )
                })
            })
    }

    /// As [`Census::mismatch`], for the keys without an expiry. It suits sides whose keys were all compared: a server may count
    /// expired keys that it does not list.
    pub(super) fn lasting_mismatch(
        &self,
        before: &Census,
        after: &Census,
        allowance: u64,
    ) -> Option<String> {
        Census::by_database([before, self, after]).find_map(|(db, [before, copy, after])| {
            mismatch(
                || format!("without an expiry in database {db}"),
                [before.lasting?, copy.lasting?, after.lasting?],
                allowance,
            )
        })
    }
}

/// Keys that the servers of a side choose.
fn random_keys(side: &mut Side, databases: &[u32]) -> Result<Vec<Key>> {
    let draws = RANDOM_KEYS.div_ceil(side.nodes().len() * databases.len().max(1));
    let mut keys = Vec::new();
    for db in databases.iter().copied() {
        for node in side.nodes() {
            (0..draws).for_each(|_| side.send_to(node, db, &[b"RANDOMKEY"]));
            for _ in 0..draws {
                // Without that command the sample has the keys that were read last.
                if let Value::Bulk(name) = side.reply()? {
                    keys.push(Key { db, name });
                }
            }
        }
    }
    keys.retain(|key| side.selection.has(key));
    Ok(keys)
}

/// Compares the keys that were read last, and random ones of both sides. Returns those that differ.
pub(super) fn differing_sample(copier: &mut Copier) -> Result<Vec<Key>> {
    let mut random = Vec::new();
    let databases = Vec::from_iter(
        census::databases(&mut copier.source)?
            .keys()
            .copied()
            .filter(|db| copier.databases.contains(db)),
    );
    for side in [&mut copier.source, &mut copier.target] {
        random.extend(random_keys(side, &databases)?);
    }
    // Both kinds take turns, so that a sample that is cut short has some of each.
    let mut recent = copier.recent.iter().rev().cloned();
    let mut seen = OrderedSet::new();
    let mut sample = Vec::from_iter(
        random
            .into_iter()
            .flat_map(|key| recent.next().into_iter().chain([key])),
    );
    sample.extend(recent);
    sample.retain(|key| !copier.notes.losses.may_have(key) && seen.insert(key.clone()));

    let mut units_left = MAX_SAMPLE_UNITS.min(copier.source.throttle.units_within(MAX_SAMPLE_TIME));
    let mut large_left = MAX_LARGE_VALUES;
    let mut differing = Vec::new();
    for keys in sample.chunks(copier.source.throttle.batch_keys()) {
        let sorted = dump::sort_by_size(&mut copier.source, keys.to_vec())?;
        for large in sorted.large.into_iter().take(large_left) {
            large_left -= 1;
            if !copier.comparison().has_equal_outline(&large)? {
                differing.push(large.key);
            }
        }
        let affordable = sorted.small.into_iter().filter_map(|small| {
            units_left = units_left.checked_sub(rate_units(small.bytes))?;
            Some(small.key)
        });
        let keys = affordable.collect();
        differing.extend(copier.comparison().differing(keys)?);
        if units_left == 0 {
            break;
        }
    }
    Ok(differing)
}

/// Describes the result of [`differing_sample`]. None if it is empty.
pub(super) fn describe_sample(differing: &[Key]) -> Option<String> {
    let mut list = KeyList::default();
    differing.iter().for_each(|key| list.add(&key.name, key.db));
    (!differing.is_empty()).then(|| format!("a sample shows different values{list}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn census(keys: u64, lasting: u64, slots: [u64; 2]) -> Census {
        Census {
            databases: [(
                0,
                Count {
                    keys,
                    lasting: Some(lasting),
                },
            )]
            .into(),
            slots: slots.to_vec(),
        }
    }

    #[test]
    fn the_targets_counts_must_lie_between_those_of_the_source() {
        let (before, after) = (census(10, 4, [5, 5]), census(8, 4, [3, 5]));
        let found = |copy: Census, allowance| {
            copy.mismatch(&before, &after, allowance)
                .unwrap_or_default()
        };
        assert_eq!(found(census(9, 4, [4, 5]), 0), "");
        assert!(
            found(census(11, 4, [5, 6]), 9).contains("8 keys in database 0, and the target 11")
        );
        assert!(found(census(9, 3, [4, 5]), 0).contains("without an expiry"));
        assert!(found(census(9, 4, [5, 4]), 0).contains("in slot 1"));
        assert_eq!(found(census(7, 3, [3, 4]), 1), "");
    }
}
