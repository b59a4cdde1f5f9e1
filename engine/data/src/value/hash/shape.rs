//! A list of field names that many hashes share, so that each stores only its values.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use foldhash::{HashSet, HashSetExt};

use super::name_hashes::NameHashes;
use crate::packed::text::Text;
use crate::table::hash::{HashSeed, hash};
use crate::table::size_class::size_class;

/// Greatest number of names that a search passes one by one.
const MAX_SCANNED: usize = 32;
/// The seed may be known: names that are chosen to collide make a search pass all names, as every search of a listpack does.
const SEED: HashSeed = HashSeed(0);

/// A slot that has no index.
const EMPTY: [u8; 2] = [u8::MAX; 2];

/// Distinct field names in the order of the hash from which they were taken. A shape never changes, and is freed with its last hash.
#[derive(Debug)]
pub(super) struct Shape {
    names: Box<[Name]>,
    /// The characters of all names, and then the [slots](Shape::slots). A field for those would enlarge each of the many small shapes.
    bytes: Box<[u8]>,
    /// See [`NameHashes::fingerprint`].
    pub(super) fingerprint: u64,
    /// A sum of bytes that includes those of this shape.
    account: Arc<AtomicU64>,
}

#[derive(Clone, Copy, Debug)]
struct Name {
    start: u16,
    /// See [`mark_of`]. Its low byte is the length.
    mark: u16,
}

impl Name {
    /// Its characters, among those of all names.
    #[inline(always)]
    fn within(self, bytes: &[u8]) -> &[u8] {
        &bytes[self.start.into()..][..usize::from(self.mark as u8)]
    }
}

impl Shape {
    /// Greatest number of names.
    pub(super) const MAX_NAMES: usize = 2048;

    /// Returns None if a name occurs twice, or if the names are too many or too long.
    pub(super) fn of<'n>(
        texts: impl ExactSizeIterator<Item = Text<'n>> + Clone,
        seed: HashSeed,
        account: &Arc<AtomicU64>,
    ) -> Option<Shape> {
        if texts.len() > Shape::MAX_NAMES {
            return None;
        }
        let mut seen = HashSet::with_capacity(texts.len());
        let mut names = Vec::with_capacity(texts.len());
        let mut bytes = Vec::new();
        for text in texts.clone() {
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
        let mut slots = vec![EMPTY; slot_count(names.len())];
        for (index, name) in (0_u16..).zip(&names).take(slots.len()) {
            if let Some(free) =
                probes(name.within(&bytes), slots.len()).find(|at| slots[*at] == EMPTY)
            {
                slots[free] = index.to_le_bytes();
            }
        }
        bytes.extend(slots.as_flattened());
        let shape = Shape {
            names: names.into(),
            bytes: bytes.into(),
            fingerprint: NameHashes::of(texts, seed).fingerprint(),
            account: account.clone(),
        };
        account.fetch_add(shape.allocated() as u64, Relaxed);
        Some(shape)
    }

    /// A hash table of the indices of the names, with linear probing. It is empty if a scan of the names is as fast.
    #[inline]
    fn slots(&self) -> &[[u8; 2]] {
        self.bytes[self.name_bytes()..].as_chunks().0
    }

    /// Number of names.
    pub(super) fn len(&self) -> usize {
        self.names.len()
    }

    /// Returns the name at `index`, if there are so many.
    #[inline(always)]
    pub(super) fn name(&self, index: usize) -> Option<&[u8]> {
        Some(self.names.get(index)?.within(&self.bytes))
    }

    /// Returns the index of a name.
    #[inline]
    pub(super) fn index_of(&self, name: &[u8]) -> Option<usize> {
        if self.names.len() > MAX_SCANNED {
            let slots = self.slots();
            let used = probes(name, slots.len())
                .map(|at| slots[at])
                .take_while(|slot| *slot != EMPTY);
            let mut indices = used.map(|slot| usize::from(u16::from_le_bytes(slot)));
            return indices.find(|index| self.name(*index) == Some(name));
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
        self.bytes.len() - size_of_val(&EMPTY) * slot_count(self.names.len())
    }

    /// Memory in bytes, with the counts of its `Arc`.
    pub(super) fn allocated(&self) -> usize {
        size_class(size_of::<(Shape, [usize; 2])>())
            + size_class(size_of_val(&*self.names))
            + size_class(self.bytes.len())
    }
}

impl Drop for Shape {
    fn drop(&mut self) {
        self.account.fetch_sub(self.allocated() as u64, Relaxed);
    }
}

/// Number of slots for so many names. At least half of them stay empty.
#[inline]
fn slot_count(names: usize) -> usize {
    if names > MAX_SCANNED {
        (2 * names).next_power_of_two()
    } else {
        0
    }
}

/// The positions at which a name may be among `count` slots, in the order of a search.
#[inline]
fn probes(name: &[u8], count: usize) -> impl Iterator<Item = usize> {
    let first = hash(name, SEED) as usize;
    (0..count).map(move |step| first.wrapping_add(step) & (count - 1))
}

/// The length of a name, and eight bits that follow from all its bytes. A search compares only the names with the same mark.
#[inline(always)]
fn mark_of(name: &[u8]) -> u16 {
    // Names such as `user:17:count` differ only in their middle.
    let mixed = hash(name, SEED);
    u16::from_le_bytes([name.len() as u8, mixed as u8])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_name_is_found_with_and_without_slots() {
        let names = Vec::from_iter((0..600).map(|number| format!("user:{number:03}:count")));
        for count in [1, MAX_SCANNED, MAX_SCANNED + 1, 512] {
            let texts = names[..count]
                .iter()
                .map(|name| Text::Bytes(name.as_bytes()));
            let shape = Shape::of(texts, SEED, &Arc::default()).expect("the names are distinct");
            assert_eq!(shape.name_bytes(), count * names[0].len());
            for (index, name) in names.iter().enumerate() {
                assert_eq!(
                    shape.index_of(name.as_bytes()),
                    (index < count).then_some(index)
                );
            }
        }
    }
}
