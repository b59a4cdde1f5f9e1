//! A list of field names that many hashes share, so that each stores only its values.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use foldhash::{HashSet, HashSetExt};
use hashbrown::HashTable;

use crate::packed::text::Text;
use crate::table::hash::{HashSeed, hash};
use crate::table::size_class::size_class;

/// Greatest number of names that a search passes one by one.
const MAX_SCANNED: usize = 32;
/// A collision costs just one comparison, and a shape has few names, so the seed may be known.
const SEED: HashSeed = HashSeed(0);

/// Distinct field names in the order of the hash from which they were taken. A shape never changes, and is freed with its last hash.
#[derive(Debug)]
pub(super) struct Shape {
    names: Box<[Name]>,
    /// The characters of all names.
    bytes: Box<[u8]>,
    /// The indices of the names, if these are too many for a scan. A load looks up each name of each hash.
    indices: Option<Box<HashTable<u16>>>,
    /// A sum of bytes that includes those of this shape.
    account: Arc<AtomicU64>,
}

#[derive(Clone, Copy, Debug)]
struct Name {
    start: u16,
    /// See [`mark_of`]. Its low byte is the length.
    mark: u16,
}

impl Shape {
    /// Greatest number of names.
    pub(super) const MAX_NAMES: usize = 2048;

    /// Returns None if a name occurs twice, or if the names are too many or too long.
    pub(super) fn of<'n>(
        texts: impl ExactSizeIterator<Item = Text<'n>>,
        account: &Arc<AtomicU64>,
    ) -> Option<Shape> {
        if texts.len() > Shape::MAX_NAMES {
            return None;
        }
        let mut seen = HashSet::with_capacity(texts.len());
        let mut names = Vec::with_capacity(texts.len());
        let mut bytes = Vec::new();
        for text in texts {
            if text.len() > u8::MAX.into() || !seen.insert(text) {
                return None;
            }
            let start = bytes.len().try_into().ok()?;
            text.with_bytes(|name| {
                let mark = mark_of(name);
                names.push(Name { start, mark });
                bytes.extend_from_slice(name);
            });
        }
        let mut shape = Shape {
            names: names.into(),
            bytes: bytes.into(),
            indices: None,
            account: account.clone(),
        };
        shape.indices =
            (shape.names.len() > MAX_SCANNED).then(|| Box::new(shape.table_of_indices()));
        account.fetch_add(shape.allocated() as u64, Relaxed);
        Some(shape)
    }

    fn table_of_indices(&self) -> HashTable<u16> {
        let hash_at = |index: &u16| hash(self.name((*index).into()).unwrap_or_default(), SEED);
        let mut table = HashTable::with_capacity(self.names.len());
        for index in (0..).take(self.names.len()) {
            table.insert_unique(hash_at(&index), index, hash_at);
        }
        table
    }

    /// Returns the name at `index`, if there are so many.
    #[inline(always)]
    pub(super) fn name(&self, index: usize) -> Option<&[u8]> {
        let name = self.names.get(index)?;
        Some(&self.bytes[name.start.into()..][..usize::from(name.mark as u8)])
    }

    /// Returns the index of a name.
    #[inline]
    pub(super) fn index_of(&self, name: &[u8]) -> Option<usize> {
        if let Some(indices) = &self.indices {
            let has_name = |index: &u16| self.name((*index).into()) == Some(name);
            return indices
                .find(hash(name, SEED), has_name)
                .map(|&index| index.into());
        }
        let mark = mark_of(name);
        (self.names.iter().enumerate())
            .position(|(index, own)| own.mark == mark && self.name(index) == Some(name))
    }

    /// As [`Shape::index_of`], but faster if the name is at the index `likely`.
    #[inline]
    pub(super) fn index_near(&self, likely: usize, name: Text<'_>) -> Option<usize> {
        name.with_bytes(|name| {
            let is_there = self.name(likely) == Some(name);
            is_there.then_some(likely).or_else(|| self.index_of(name))
        })
    }

    /// Iterates over the names in their order.
    pub(super) fn names(&self) -> impl Iterator<Item = Text<'_>> {
        (0..).map_while(|index| self.name(index)).map(Text::Bytes)
    }

    /// True if the first names are those of `other`.
    pub(super) fn extends(&self, other: &Shape) -> bool {
        (0..other.names.len()).all(|index| self.name(index) == other.name(index))
    }

    /// Total length of the names in bytes.
    pub(super) fn name_bytes(&self) -> usize {
        self.bytes.len()
    }

    /// Memory in bytes, with the counts of its `Arc`.
    pub(super) fn allocated(&self) -> usize {
        size_class(size_of::<(Shape, [usize; 2])>())
            + size_class(size_of_val(&*self.names))
            + size_class(self.bytes.len())
            + self.indices.as_deref().map_or(0, |table| {
                size_class(size_of_val(table)) + size_class(table.allocation_size())
            })
    }
}

impl Drop for Shape {
    fn drop(&mut self) {
        self.account.fetch_sub(self.allocated() as u64, Relaxed);
    }
}

/// The length of a name, and eight bits that follow from all its bytes. A search compares only the names with the same mark.
#[inline(always)]
fn mark_of(name: &[u8]) -> u16 {
    // Names such as `user:17:count` differ only in their middle.
    let mixed = hash(name, SEED);
    u16::from_le_bytes([name.len() as u8, mixed as u8])
}
