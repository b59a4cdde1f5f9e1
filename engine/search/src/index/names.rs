//! Gives dense ids to byte strings: the keys of documents, and the terms of a dictionary.
//!
//! The hash table consists of small tables, which split one at a time (linear hashing). So no write
//! has to move all entries.

use std::hash::BuildHasher;

use data::ids::{Column, IdSet};
use hashbrown::HashTable;

/// Mean number of names in a table.
const TABLE_LEN: usize = 256;
/// Longest name that needs no allocation.
const INLINE: usize = 22;
/// Mean bytes of a name in the tables.
const ENTRY_BYTES: usize = 9;

#[derive(Clone, Debug)]
enum Name {
    Short(u8, [u8; INLINE]),
    Long(Box<[u8]>),
}

impl Name {
    #[inline]
    fn bytes(&self) -> &[u8] {
        match self {
            Name::Short(len, bytes) => &bytes[..usize::from(*len)],
            Name::Long(bytes) => bytes,
        }
    }
}

impl Default for Name {
    fn default() -> Name {
        Name::Short(0, [0; INLINE])
    }
}

#[derive(Default)]
pub(crate) struct Names {
    names: Column<Name>,
    tables: Vec<HashTable<u32>>,
    hasher: foldhash::quality::RandomState,
    used: IdSet,
    /// The last one is reused first, so a key that is deleted and written again keeps its id.
    free: Vec<u32>,
    /// Bytes of the names that are too long to be stored inline.
    bytes: usize,
}

/// The hash within a table, whose entries agree in their lowest bits.
fn spread(hash: u32) -> u64 {
    u64::from(hash)
        .wrapping_mul(0x9e37_79b9_7f4a_7c15)
        .rotate_left(24)
}

fn bytes_of(name: &[u8]) -> usize {
    if name.len() > INLINE {
        name.len().next_multiple_of(16)
    } else {
        0
    }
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
        self.bytes
            + self.names.bytes()
            + self.end() as usize * ENTRY_BYTES
            + size_of_val(&self.free[..])
    }

    #[inline]
    pub(crate) fn get(&self, id: u32) -> &[u8] {
        self.names[id].bytes()
    }

    /// The hash of a name, and the number of its table.
    #[inline]
    fn place(&self, name: &[u8]) -> (u32, usize) {
        let (hash, span) = (
            self.hasher.hash_one(name) as u32,
            self.tables.len().next_power_of_two(),
        );
        let table = hash as usize & (span - 1);
        (
            hash,
            if table < self.tables.len() {
                table
            } else {
                table - span / 2
            },
        )
    }

    #[inline]
    pub(crate) fn find(&self, name: &[u8]) -> Option<u32> {
        let (hash, table) = self.place(name);
        self.tables
            .get(table)?
            .find(spread(hash), |it| self.get(*it) == name)
            .copied()
    }

    /// Adds a name that is not there yet.
    pub(super) fn add(&mut self, name: &[u8]) -> u32 {
        if self.used.len() >= self.tables.len() * TABLE_LEN {
            self.split();
        }
        let (id, (hash, table)) = (self.free.pop().unwrap_or(self.end()), self.place(name));
        self.tables[table].insert_unique(spread(hash), id, |it| {
            spread(self.hasher.hash_one(self.names[*it].bytes()) as u32)
        });
        *self.names.at(id) = match name.len() {
            len @ ..=INLINE => Name::Short(
                len as u8,
                std::array::from_fn(|at| name.get(at).copied().unwrap_or(0)),
            ),
            _ => Name::Long(name.into()),
        };
        self.used.insert(id);
        self.bytes += bytes_of(name);
        id
    }

    fn split(&mut self) {
        let (mut new, count) = (HashTable::new(), self.tables.len());
        if let Some(bit) = count.checked_ilog2() {
            let hash = |id: &u32| self.hasher.hash_one(self.names[*id].bytes()) as u32;
            let old = &mut self.tables[count - (1 << bit)];
            for id in old.extract_if(|it| hash(it) >> bit & 1 == 1) {
                new.insert_unique(spread(hash(&id)), id, |it| spread(hash(it)));
            }
            old.shrink_to_fit(|it| spread(hash(it)));
        }
        self.tables.push(new);
    }

    pub(super) fn remove(&mut self, id: u32) {
        let (hash, table) = self.place(self.get(id));
        self.tables[table]
            .find_entry(spread(hash), |it| *it == id)
            .expect("the id is in use")
            .remove();
        self.bytes -= bytes_of(self.get(id));
        self.names.take(id);
        self.used.remove(id);
        self.free.push(id);
    }

    pub(super) fn release_some(&mut self, count: usize) -> bool {
        self.names.release_some(count) && self.tables.pop().is_none()
    }
}
