//! Iteration over the keys by a cursor.

use super::{Database, split};
use crate::key::slot::Slot;
use crate::keyspace::chunk;
use crate::keyspace::entry::Entry;

impl Database {
    /// Visits the keys of some buckets, usually one, starting at `cursor`, and returns the next cursor. When no key is
    /// left below slot `until`, the next cursor is `until << 48`, or 0 if `until` is [`Slot::COUNT`]. A key that exists
    /// during the whole scan is visited at least once.
    pub fn scan(&self, cursor: u64, until: u16, visit: &mut dyn FnMut(Entry<'_>)) -> u64 {
        self.scan_many(cursor, until, 1, visit)
    }

    /// As [`Database::scan`], until at least `wanted` keys are visited.
    pub fn scan_many(
        &self,
        cursor: u64,
        until: u16,
        wanted: usize,
        visit: &mut dyn FnMut(Entry<'_>),
    ) -> u64 {
        self.scan_in_steps(cursor, until, wanted, 0, visit)
    }

    /// As [`Database::scan_many`], but visits up to about 500 keys more, to the end of a table's segment.
    /// That is several times as fast, as only the keys of a part of a segment have to be hashed.
    pub fn scan_segments(
        &self,
        cursor: u64,
        until: u16,
        wanted: usize,
        visit: &mut dyn FnMut(Entry<'_>),
    ) -> u64 {
        self.scan_in_steps(cursor, until, wanted, usize::MAX, visit)
    }

    fn scan_in_steps(
        &self,
        cursor: u64,
        until: u16,
        mut wanted: usize,
        min_step: usize,
        visit: &mut dyn FnMut(Entry<'_>),
    ) -> u64 {
        let until = usize::from(until.min(Slot::COUNT));
        let mut slot = (cursor >> 48) as usize;
        let mut from = cursor << 16;
        while slot < until && wanted > 0 {
            let (chunk, _) = split(slot);
            if self.chunks.get(chunk).is_none_or(|chunk| chunk.keys() == 0) {
                (slot, from) = ((chunk + 1) * chunk::SLOTS, 0);
                continue;
            }
            if from == 0 && wanted > 1 {
                // A small table is visited before its own prefetching has an effect.
                self.slot(slot + 4)
                    .inspect(|table| table.prefetch_bucket(0));
                self.slot(slot + 2)
                    .inspect(|table| table.prefetch_first_items());
            }
            let step = self
                .slot(slot)
                .filter(|table| table.len() > 0)
                .and_then(|table| {
                    table.scan_step(from, wanted.max(min_step), self.seed, &mut |entry| {
                        wanted = wanted.saturating_sub(1);
                        visit(entry);
                    })
                });
            (slot, from) = match step {
                Some(next) => (slot, next),
                None => (slot + 1, 0),
            };
        }
        if slot < until {
            return (slot as u64) << 48 | from >> 16;
        }
        if until == usize::from(Slot::COUNT) {
            0
        } else {
            (until as u64) << 48
        }
    }
}
