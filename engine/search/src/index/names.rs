//! Gives ids to byte strings: the keys of documents, and the terms of a dictionary.
//!
//! The hash table consists of small tables, which split and join one at a time (linear hashing). So no write
//! has to move all entries.

use std::hash::BuildHasher;

use data::defrag::Mover;
use data::ids::{Column, IdSet};
use data::table::size_class::{buffer_bytes, size_class};
use hashbrown::HashTable;

/// Most names in a mean table.
const TABLE_LEN: usize = 192;
/// Longest name that needs no allocation, in bytes.
const INLINE: usize = 22;
/// Mean bytes of a name in the tables. Their true sizes depend on a random seed, so a simulation could not repeat them.
const ENTRY_BYTES: usize = 9;

#[derive(Clone, Debug, Default, PartialEq)]
enum Name {
    #[default]
    None,
    Short {
        len: u8,
        bytes: [u8; INLINE],
    },
    Long(Box<[u8]>),
}

impl Name {
    fn new(text: &[u8]) -> Name {
        let mut bytes = [0; INLINE];
        let Some(start) = bytes.get_mut(..text.len()) else {
            return Name::Long(text.into());
        };
        start.copy_from_slice(text);
        Name::Short {
            len: text.len() as u8,
            bytes,
        }
    }

    #[inline]
    fn text(&self) -> &[u8] {
        match self {
            Name::None => &[],
            Name::Short { len, bytes } => &bytes[..usize::from(*len)],
            Name::Long(bytes) => bytes,
        }
    }

    fn allocated(&self) -> usize {
        match self {
            Name::None | Name::Short { .. } => 0,
            Name::Long(bytes) => size_class(bytes.len()),
        }
    }
}

#[derive(Default)]
pub(crate) struct Names {
    names: Column<Name>,
    tables: Vec<HashTable<u32>>,
    hasher: foldhash::quality::RandomState,
    used: IdSet,
    /// This id is reused first, so a key that is deleted and written again keeps its id.
    last_freed: Option<u32>,
    /// No lower id is free. Low ids are preferred, which keeps the columns dense.
    lowest_free: u32,
    /// Bytes of the names that are too long to be stored inline.
    allocated: usize,
}

/// The hash within a table, whose entries agree in their lowest bits.
fn spread(hash: u32) -> u64 {
    u64::from(hash)
        .wrapping_mul(0x9e37_79b9_7f4a_7c15)
        .rotate_left(24)
}

impl Names {
    pub(crate) fn ids(&self) -> &IdSet {
        &self.used
    }

    /// An id above all that are in use.
    pub(crate) fn end(&self) -> u32 {
        self.names.end()
    }

    pub(super) fn bytes(&self) -> usize {
        self.allocated
            + self.used.len() * ENTRY_BYTES
            + self.names.bytes()
            + self.used.bytes()
            + buffer_bytes(&self.tables)
    }

    #[inline]
    pub(crate) fn get(&self, id: u32) -> &[u8] {
        self.names[id].text()
    }

    #[inline]
    fn hash(&self, name: &[u8]) -> u32 {
        self.hasher.hash_one(name) as u32
    }

    #[inline]
    fn table_of(&self, hash: u32) -> usize {
        let span = self.tables.len().next_power_of_two();
        let table = hash as usize & (span - 1);
        if table < self.tables.len() {
            table
        } else {
            table - span / 2
        }
    }

    #[inline]
    pub(crate) fn find(&self, name: &[u8]) -> Option<u32> {
        let hash = self.hash(name);
        let table = self.tables.get(self.table_of(hash))?;
        table
            .find(spread(hash), |id| self.get(*id) == name)
            .copied()
    }

    /// Adds a name that is not there yet.
    pub(super) fn add(&mut self, name: &[u8]) -> u32 {
        debug_assert!(self.find(name).is_none());
        if self.used.len() >= self.tables.len() * TABLE_LEN {
            self.split_table();
        }
        let id = self.free_id();
        let name = Name::new(name);
        self.allocated += name.allocated();
        *self.names.at(id) = name;
        assert!(self.used.insert(id), "the id was free");
        self.enter(id);
        id
    }

    fn free_id(&mut self) -> u32 {
        if let Some(id) = self.last_freed.take() {
            return id;
        }
        self.lowest_free = match self.used.len() == self.end() as usize {
            true => self.end(),
            false => self.used.next_absent(self.lowest_free),
        };
        self.lowest_free
    }

    fn enter(&mut self, id: u32) {
        let hash = self.hash(self.get(id));
        let number = self.table_of(hash);
        let table = &mut self.tables[number];
        table.insert_unique(spread(hash), id, |id| {
            spread(self.hasher.hash_one(self.names[*id].text()) as u32)
        });
    }

    fn enter_again(&mut self, removed: HashTable<u32>) {
        removed.into_iter().for_each(|id| self.enter(id));
    }

    fn split_table(&mut self) {
        let count = self.tables.len();
        let half = || HashTable::with_capacity(if count == 0 { 0 } else { TABLE_LEN });
        self.tables.push(half());
        if let Some(bit) = count.checked_ilog2() {
            let old = std::mem::replace(&mut self.tables[count - (1 << bit)], half());
            self.enter_again(old);
        }
    }

    pub(super) fn remove(&mut self, id: u32) {
        let hash = self.hash(self.get(id));
        let table = self.table_of(hash);
        let entry = self.tables[table].find_entry(spread(hash), |other| *other == id);
        entry.expect("the id is in use").remove();
        self.allocated -= self.names.remove(id).allocated();
        self.used.remove(id);
        self.last_freed = Some(id);
        self.lowest_free = self.lowest_free.min(id);
        if self.used.is_empty() {
            *self = Names::default();
        } else if self.used.len() < (self.tables.len() - 1) * TABLE_LEN * 3 / 4 {
            let last = self.tables.pop().expect("there are several");
            self.tables.shrink_to(self.tables.len().next_power_of_two());
            self.enter_again(last);
        } else if self.tables[table].len() * 8 < self.tables[table].capacity() {
            let sparse = std::mem::take(&mut self.tables[table]);
            self.enter_again(sparse);
        }
    }

    pub(super) fn release_some(&mut self, count: usize) -> bool {
        self.names.release_some(count) && (0..count).any(|_| self.tables.pop().is_none())
    }

    /// See [`Column::defrag`].
    pub(super) fn defrag(&mut self, step: u32, mover: &mut Mover<'_>) -> bool {
        // A table does not reveal its allocation, so it always moves.
        if let Some(table) = self.tables.get_mut(step as usize) {
            *table = table.clone();
        }
        self.names.defrag(step, mover, |name, mover| {
            if let Name::Long(bytes) = name {
                mover.slice(bytes);
            }
        })
    }
}
