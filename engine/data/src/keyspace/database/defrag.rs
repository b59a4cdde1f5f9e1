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
    /// Returns false at the end. Invariant: no snapshot is running.
    pub fn defrag(&mut self, pass: &mut Pass, most: u64, mover: &mut Mover<'_>) -> bool {
        assert!(self.walk.is_none(), "a snapshot refers to values");
        if let Some((key, cursor)) = pass.unfinished.pop() {
            let entry = self.get_to_resize(Key::new(&key, self.seed));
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
            let next = table.scan_step_mut(from, seed, &mut |mut entry| {
                let hits = mover.blocks.hits;
                let slot = Slot::of(entry.key());
                bytes.remove(slot, entry.entry());
                entry.defrag(&self.shares.at_slot(slot).slabs, mover);
                let cursor = defrag_value(entry.reborrow(), 0, most, mover);
                bytes.add(slot, entry.entry());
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
    let Some(mut value) = entry.into_value_mut() else {
        return 0;
    };
    let end = mover.blocks.total().saturating_add(most);
    loop {
        cursor = value.defrag(cursor, mover);
        if cursor == 0 || mover.blocks.total() >= end {
            return cursor;
        }
    }
}
