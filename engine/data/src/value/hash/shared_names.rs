//! The shapes of hashes as other crates see them, which record them in a snapshot and give them back to the loaded hashes.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use super::Hash;
use super::packed::Packed;
use super::shape::Shape;
use crate::packed::text::Text;
use crate::table::hash::HashSeed;

/// Field names that hashes can share.
#[derive(Clone, Debug)]
pub struct SharedNames(pub(super) Arc<Shape>);

impl SharedNames {
    /// Greatest number of names.
    pub const MAX_NAMES: usize = Shape::MAX_NAMES;

    /// Returns None if a name occurs twice, or if the names are too many or too long. Their bytes are added to `account` while they live.
    pub fn of<'n>(
        names: impl ExactSizeIterator<Item = &'n [u8]> + Clone,
        seed: HashSeed,
        account: &Arc<AtomicU64>,
    ) -> Option<SharedNames> {
        let shape = Shape::of(names.map(Text::Bytes), seed, account)?;
        Some(SharedNames(Arc::new(shape)))
    }

    /// Iterates over the names in their order.
    pub fn iter(&self) -> impl Iterator<Item = &[u8]> {
        (0..).map_while(|index| self.0.name(index))
    }
}

/// A hash together with the list of names that it shares. The list may have names that no hash has any more, so those are not shown.
#[derive(Clone, Copy)]
pub struct Sharing<'a> {
    packed: &'a Packed,
    shape: &'a Shape,
}

impl<'a> Sharing<'a> {
    /// A number that stands for the set of names. It depends on the server's seed, so it tells nothing about them.
    #[inline]
    pub fn fingerprint(self) -> u64 {
        self.shape.fingerprint
    }

    /// Number of all names in the list.
    pub fn count(self) -> usize {
        self.shape.len()
    }

    /// The names of the list that this hash has, with their indices.
    pub fn used(self) -> impl Iterator<Item = (usize, &'a [u8])> {
        let indices = self.packed.shared_indices();
        indices.filter_map(move |index| Some((index, self.shape.name(index)?)))
    }
}

impl Hash {
    /// None if the hash stores all its names itself.
    #[inline]
    pub fn sharing(&self) -> Option<Sharing<'_>> {
        let packed = self.packed()?;
        let shape = packed.shape()?;
        Some(Sharing { packed, shape })
    }
}
