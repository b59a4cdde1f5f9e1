//! Samples of keys, for eviction.
//!
//! A single random key costs a search through the slots and two cache misses in a row. A sample takes short runs of neighbours at
//! even distances instead: one pass finds all of them, and their misses overlap. Neighbours in hash order are unrelated, unless
//! they have one hash tag, and the distances give each slot its share.

use super::{Database, SPARSEST, for_each_match};
use crate::keyspace::entry::Entry;
use crate::keyspace::large_keys::LARGE_ENTRY;
use crate::random::Random;

/// Number of keys in a run: about those of a bucket.
const RUN: usize = 8;

impl Entry<'_> {
    /// True if the entry is among those of [`Database::visit_large`].
    pub fn is_listed_as_large(&self) -> bool {
        self.own_bytes() >= LARGE_ENTRY
    }
}

impl Database {
    /// Number of large entries.
    pub fn large_len(&mut self) -> usize {
        self.bytes.settled().large.len()
    }

    /// Visits the next few large entries, if a sample of this `share` has fewer of them. Skips those after which less than
    /// `least_age` bytes were added.
    pub fn sample_large(&mut self, share: f64, least_age: usize, visit: &mut dyn FnMut(Entry<'_>)) {
        let all = self.large_len();
        let unprotected = all - self.protected().large;
        let count = unprotected.min(RUN);
        if (unprotected as f64 * share) < count as f64 {
            let with_protected = (count * all / unprotected).min(SPARSEST * RUN);
            self.visit_large(with_protected, least_age, visit);
        }
    }

    /// Visits the next `count` large entries, in a circle. Skips those after which less than `least_age` bytes were added.
    pub fn visit_large(
        &mut self,
        count: usize,
        least_age: usize,
        visit: &mut dyn FnMut(Entry<'_>),
    ) {
        let large = &mut self.bytes.settled().large;
        for key in (0..count)
            .filter_map(|_| large.next_in_turn())
            .filter(|key| key.age >= least_age)
        {
            for_each_match(&mut self.chunks, self.seed, key.id, &mut |entry| {
                visit(entry.entry())
            });
        }
    }

    /// Appends each key to `sample` with the probability `share`.
    pub fn sample<'a>(&'a self, share: f64, random: &mut Random, sample: &mut Vec<Entry<'a>>) {
        self.sample_in_runs(share, RUN, random, sample);
    }

    /// As [`Database::sample`], in runs of `run_len` keys. Longer runs are cheaper, but depend more on hash tags.
    pub fn sample_in_runs<'a>(
        &'a self,
        share: f64,
        run_len: usize,
        random: &mut Random,
        sample: &mut Vec<Entry<'a>>,
    ) {
        let distance = ((run_len as f64 / share).round() as usize).max(run_len);
        // Keys are numbered through all slots, from a random number on. Runs begin at the multiples of the distance.
        let mut first = random.below(distance as u64) as usize;
        let mut run = if first < run_len { 0 } else { distance };
        let mut parts = Vec::with_capacity(2 * (self.len / distance + 1));
        for chunk in self.chunks.values() {
            let chunk_end = first + chunk.keys();
            let mut tables = chunk.tables();
            while run < chunk_end
                && let Some(table) = tables.next()
            {
                let end = first + table.len();
                while run < end {
                    table.cells_of(
                        run.max(first) - first..end.min(run + run_len) - first,
                        |segment, cells| {
                            segment.prefetch_cells(&cells);
                            parts.push((segment, cells));
                        },
                    );
                    if run + run_len > end {
                        break;
                    }
                    run += distance;
                }
                first = end;
            }
            first = chunk_end;
        }
        for (segment, cells) in parts {
            segment.sample(cells, sample);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use super::*;
    use crate::keyspace::key::{HashSeed, Key};
    use crate::value::NewValue;

    #[test]
    fn all_keys_are_equally_likely() {
        let (seed, mut random) = (HashSeed(1), Random::new(1));
        let mut database = Database::new(seed);
        for number in 0..3000 {
            let tag =
                ["", "{large}", "{large}", &format!("{{{}}}", number % 20)][number % 4].to_owned();
            let key = format!("{tag}{number}");
            database.put(Key::new(key.as_bytes(), seed), NewValue::Int(1), None, 0);
        }
        for (share, rounds, expected) in [(1.0, 3, 3..=3), (0.1, 2000, 130..=270)] {
            let (mut sample, mut counts) = (Vec::new(), HashMap::new());
            (0..rounds).for_each(|_| database.sample(share, &mut random, &mut sample));
            for entry in sample {
                *counts.entry(entry.key()).or_insert(0) += 1;
            }
            assert_eq!(counts.len(), 3000);
            assert!(counts.values().all(|count| expected.contains(count)));
        }
    }
}
