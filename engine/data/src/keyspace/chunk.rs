//! Tables of 64 adjacent slots. Up to 20 slots in use are stored as a sorted list, more as an array. So a database with
//! few keys needs little memory, and one with many finds a slot without a search.
//!
//! ```text
//! sparse   [ (slot, table) ][ (slot, table) ] ..   24 bytes each, in the order of the slots, no empty tables
//! dense    [ table 0 ][ table 1 ] .. [ table 63 ]  16 bytes each
//! ```
//!
//! Invariant: `keys` is the total number of keys in all tables. A chunk without keys has allocated no memory.

use super::entry::EntryBox;
use crate::table::bare_table::BareTable;

/// Table of the keys of one slot.
pub(super) type SlotTable = BareTable<EntryBox>;

const _: () = assert!(size_of::<SlotTable>() == 16);

/// Number of slots in a chunk.
pub(super) const SLOTS: usize = 64;
/// Maximum number of slots in a sparse chunk. With more in use, the array takes at most twice the memory of the list.
const MOST_SPARSE: usize = 20;
const _: () = assert!(MOST_SPARSE < SLOTS && SLOTS <= u8::MAX as usize);
/// Number of slots by which a sparse chunk increases its capacity.
const STEP: usize = 2;

/// Tables of 64 adjacent slots.
pub(super) struct Chunk {
    keys: usize,
    slots: Slots,
}

enum Slots {
    Sparse(Vec<(u8, SlotTable)>),
    Dense(Box<[SlotTable; SLOTS]>),
}

impl Default for Chunk {
    fn default() -> Chunk {
        Chunk {
            keys: 0,
            slots: Slots::Sparse(Vec::new()),
        }
    }
}

impl Chunk {
    /// Number of keys in all slots.
    pub(super) fn keys(&self) -> usize {
        self.keys
    }

    /// Returns the table of a slot. Returns None if the slot has no keys, but may also return an empty table.
    #[inline(always)]
    pub(super) fn table(&self, slot: usize) -> Option<&SlotTable> {
        match &self.slots {
            Slots::Dense(tables) => Some(&tables[slot]),
            Slots::Sparse(tables) => {
                let at = find(tables, slot).ok()?;
                Some(&tables[at].1)
            }
        }
    }

    /// Like [`Chunk::table`], with mutable access. The caller must not insert or remove keys.
    #[inline(always)]
    pub(super) fn table_mut(&mut self, slot: usize) -> Option<&mut SlotTable> {
        match &mut self.slots {
            Slots::Dense(tables) => Some(&mut tables[slot]),
            Slots::Sparse(tables) => {
                let at = find(tables, slot).ok()?;
                Some(&mut tables[at].1)
            }
        }
    }

    /// Returns the table of a slot and counts one more key, which the caller inserts.
    pub(super) fn table_for_new_key(&mut self, slot: usize) -> &mut SlotTable {
        self.table_for_new_keys(slot, 1)
    }

    #[inline]
    fn table_for_new_keys(&mut self, slot: usize, count: usize) -> &mut SlotTable {
        debug_assert!(slot < SLOTS);
        self.keys += count;
        if let Slots::Sparse(tables) = &mut self.slots
            && find(tables, slot).is_err()
        {
            if tables.len() == MOST_SPARSE {
                self.slots = dense(std::mem::take(tables));
            } else {
                if tables.len() == tables.capacity() {
                    tables.reserve_exact(STEP);
                }
                let at = tables.partition_point(|(number, _)| usize::from(*number) < slot);
                tables.insert(at, (slot as u8, SlotTable::EMPTY));
            }
        }
        self.table_mut(slot).expect("the slot has a table by now")
    }

    /// Updates the count after the caller has removed a key from the table of `slot`. Frees tables and chunks without
    /// keys.
    pub(super) fn key_was_removed(&mut self, slot: usize) {
        self.keys_were_removed(slot, 1);
    }

    /// Moves the table of a slot to the same chunk of another database, which has no keys in it.
    pub(super) fn move_table(&mut self, slot: usize, other: &mut Chunk) {
        if let Some(table) = self.table_mut(slot).filter(|table| table.len() > 0) {
            let (count, table) = (table.len(), std::mem::replace(table, SlotTable::EMPTY));
            let former = std::mem::replace(other.table_for_new_keys(slot, count), table);
            assert_eq!(former.len(), 0, "a slot is in one shard");
            self.keys_were_removed(slot, count);
        }
    }

    #[inline]
    fn keys_were_removed(&mut self, slot: usize, count: usize) {
        self.keys -= count;
        debug_assert_eq!(
            self.keys,
            self.tables().map(SlotTable::len).sum::<usize>(),
            "keys are counted"
        );
        if self.keys == 0 {
            self.slots = Slots::Sparse(Vec::new());
            return;
        }
        if let Slots::Sparse(tables) = &mut self.slots
            && let Ok(at) = find(tables, slot)
            && tables[at].1.len() == 0
        {
            tables.remove(at);
        }
    }

    /// Iterates over the tables in slot order. Some may be empty.
    pub(super) fn tables(&self) -> impl Iterator<Item = &SlotTable> {
        let (sparse, dense): (&[(u8, SlotTable)], &[SlotTable]) = match &self.slots {
            Slots::Sparse(tables) => (tables, &[]),
            Slots::Dense(tables) => (&[], tables.as_slice()),
        };
        sparse.iter().map(|(_, table)| table).chain(dense)
    }

    /// Converts the chunk into its tables.
    pub(super) fn into_tables(self) -> Vec<SlotTable> {
        match self.slots {
            Slots::Sparse(tables) => tables.into_iter().map(|(_, table)| table).collect(),
            Slots::Dense(tables) => (tables as Box<[SlotTable]>).into_vec(),
        }
    }

    /// Heap memory in bytes of the tables, without the entries.
    pub(super) fn bytes(&self) -> usize {
        self.own_bytes() + self.tables().map(SlotTable::table_bytes).sum::<usize>()
    }

    /// The part of [`Chunk::bytes`] that can change when a key of this slot comes or goes.
    #[inline]
    pub(super) fn bytes_with(&self, slot: usize) -> usize {
        self.own_bytes() + self.table(slot).map_or(0, SlotTable::table_bytes)
    }

    #[inline]
    fn own_bytes(&self) -> usize {
        match &self.slots {
            Slots::Sparse(tables) => tables.capacity() * size_of::<(u8, SlotTable)>(),
            Slots::Dense(tables) => size_of_val(tables.as_ref()),
        }
    }
}

#[inline]
fn find(tables: &[(u8, SlotTable)], slot: usize) -> Result<usize, usize> {
    tables.binary_search_by_key(&slot, |(number, _)| usize::from(*number))
}

fn dense(sparse: Vec<(u8, SlotTable)>) -> Slots {
    debug_assert!(
        sparse.is_sorted_by(|(one, _), (next, _)| one < next),
        "each slot has one table"
    );
    let mut tables = Box::new([const { SlotTable::EMPTY }; SLOTS]);
    for (slot, table) in sparse {
        tables[usize::from(slot)] = table;
    }
    Slots::Dense(tables)
}

#[cfg(test)]
mod tests {
    use super::super::key::{HashSeed, Key};
    use super::*;
    use crate::value::NewValue;

    const SEED: HashSeed = HashSeed(7);

    fn add(chunk: &mut Chunk, slot: usize) {
        let name = slot.to_string();
        let key = Key::new(name.as_bytes(), SEED);
        let mark = super::super::entry::WheelMark::Absent;
        let slabs = super::super::slabs::Slabs::default();
        let entry = EntryBox::new(key.bytes(), NewValue::Int(1), None, 0, mark, false, &slabs);
        chunk
            .table_for_new_key(slot)
            .insert(key.hash(), entry, SEED);
    }

    fn remove(chunk: &mut Chunk, slot: usize) {
        let name = slot.to_string();
        let key = Key::new(name.as_bytes(), SEED);
        let table = chunk.table_mut(slot).expect("the slot has a key");
        assert!(table.remove(key.probe(), SEED).is_some());
        chunk.key_was_removed(slot);
    }

    #[test]
    fn a_chunk_becomes_an_array_when_many_slots_are_in_use() {
        let mut chunk = Chunk::default();
        assert_eq!((chunk.bytes(), chunk.keys()), (0, 0));
        for slot in (0..SLOTS).rev() {
            add(&mut chunk, slot);
            let is_dense = matches!(chunk.slots, Slots::Dense(_));
            assert_eq!(is_dense, chunk.keys() > MOST_SPARSE, "{}", chunk.keys());
            let keys: usize = chunk.tables().map(SlotTable::len).sum();
            assert_eq!(keys, chunk.keys());
        }
        for slot in 0..SLOTS {
            assert_eq!(chunk.table(slot).map(SlotTable::len), Some(1));
            remove(&mut chunk, slot);
        }
        assert_eq!((chunk.bytes(), chunk.keys()), (0, 0));
    }

    #[test]
    fn removing_the_last_key_removes_a_sparse_slot() {
        let mut chunk = Chunk::default();
        for slot in [9, 3, 60] {
            add(&mut chunk, slot);
        }
        remove(&mut chunk, 9);
        assert!(chunk.table(9).is_none() && chunk.table(4).is_none());
        assert_eq!(chunk.into_tables().len(), 2);
    }
}
