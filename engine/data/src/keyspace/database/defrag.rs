//! One pass of defragmentation through a database; see [`crate::defrag`].

use super::Database;
use crate::defrag::Mover;
use crate::key::slot::Slot;
use crate::keyspace::entry::EntryMut;
use crate::keyspace::key::Key;

/// Position of a pass in a database.
#[derive(Debug, Default)]
pub struct Pass {
    cursor: u64,
    /// Keys of the last bucket whose values need more steps, with their cursors.
    unfinished: Vec<(Box<[u8]>, u64)>,
}

impl Database {
    /// Continues a pass with the keys of a bucket, or with one large value. It examines about `most` allocations of each value.
    /// Returns false at the end.
    pub fn defrag(&mut self, pass: &mut Pass, most: u64, mover: &mut Mover<'_>) -> bool {
        if let Some((key, cursor)) = pass.unfinished.pop() {
            let hashed = Key::new(&key, self.seed);
            let is_kept = self.is_kept_for_walk(hashed);
            let entry = self.get_to_resize(hashed).filter(|_| !is_kept);
            let cursor = entry.map_or(0, |entry| defrag_value(entry, cursor, most, mover));
            pass.unfinished
                .extend((cursor != 0).then_some((key, cursor)));
            return true;
        }
        if pass.cursor >> 48 == u64::from(Slot::COUNT) {
            return false;
        }
        let (seed, bytes) = (self.seed, self.bytes.settled());
        pass.cursor = Database::step_tables(&mut self.chunks, pass.cursor, |table, from| {
            table.defrag_segment(from, seed, mover);
            let mut slot = None;
            let next = table.rough_step_mut(from, &mut |mut entry| {
                if self
                    .walk
                    .as_ref()
                    .is_some_and(|walk| walk.is_kept(entry.entry(), self.epoch))
                {
                    return mover.keys.count(false);
                }
                let hits = mover.blocks.hits;
                let slot = *slot.get_or_insert_with(|| Slot::of(entry.key()));
                let before = entry.entry().own_bytes();
                entry.defrag(&self.shares.at_slot(slot).slabs, mover);
                let cursor = defrag_value(entry.reborrow(), 0, most, mover);
                let growth = entry.entry().own_bytes() as isize - before as isize;
                bytes.resize(slot, entry.entry(), before, growth);
                if cursor != 0 {
                    pass.unfinished.push((entry.key().into(), cursor));
                }
                mover.keys.count(mover.blocks.hits > hits);
            });
            (next, true)
        });
        true
    }
}

/// Takes steps through a value from `cursor` on, until about `most` allocations are examined. Returns the next cursor.
fn defrag_value(entry: EntryMut<'_>, mut cursor: u64, most: u64, mover: &mut Mover<'_>) -> u64 {
    // A cancelled snapshot may have left its read.
    let is_read = entry.entry().past_read_left().is_some();
    let Some(mut value) = entry.into_value_mut().filter(|_| !is_read) else {
        return 0;
    };
    let end = mover.blocks.total().saturating_add(most);
    // Steps through cold nodes examine nothing.
    for _ in 0..most {
        cursor = value.defrag(cursor, mover);
        if cursor == 0 || mover.blocks.total() >= end {
            break;
        }
    }
    cursor
}
