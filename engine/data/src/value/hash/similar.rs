//! Finds a shape for a hash whose exact set of names is rare, although most of the names are frequent.
//!
//! A hash keeps its shape when it gains a field of its own or loses some. A load has to share those names again, or a restart and a replica
//! would need many times the memory. Similar sets of names mostly have the same names with the lowest hashes. These *anchors* lead to a
//! shape, which grows by the names that often occur beside them.

use std::sync::Arc;

use super::candidates::{MIN_REPEATED_BYTES, MIN_REPEATS};
use super::name_hashes::NameHashes;
use super::shape::Shape;
use super::shapes::Shapes;
use crate::packed::text::Text;
use crate::table::hash::HashSeed;

/// Number of anchors of a hash. If half of its names are frequent, one hash in sixteen has none of them as an anchor.
const ANCHORS: usize = 4;
/// Most bytes that a field needs to refer to a name of its shape.
const REFERENCE_BYTES: usize = 2;
/// Bytes that a shape has to save in a hash. They pay for its address.
const MIN_SAVED_BYTES: isize = 16;
/// A shape grows to at most twice the names of a hash, and this many more, so that references stay short.
const SPARE_NAMES: usize = 32;

impl Shapes {
    /// Returns the anchors of a hash, and prefetches the count of the first one.
    pub(super) fn anchors_of(&self, hashes: &NameHashes) -> [u64; ANCHORS] {
        let anchors = hashes.lowest();
        self.neighbors.prefetch(key_of(anchors[0]));
        anchors
    }

    /// Returns a shape that has enough of these names to save memory.
    #[inline(never)]
    pub(super) fn find_similar<'n>(
        &mut self,
        names: impl ExactSizeIterator<Item = Text<'n>> + Clone,
        hashes: &NameHashes,
        anchors: [u64; ANCHORS],
        seed: HashSeed,
    ) -> Option<Arc<Shape>> {
        let mut best = None;
        let mut most_saved = MIN_SAVED_BYTES;
        for shape in anchors
            .iter()
            .filter_map(|anchor| self.get(key_of(*anchor)))
        {
            if best.as_ref().is_some_and(|best| Arc::ptr_eq(best, &shape)) {
                continue;
            }
            let saved = saved_bytes(&shape, names.clone());
            if saved > most_saved {
                (best, most_saved) = (Some(shape), saved);
            }
        }
        // Hashes whose names never repeat end here.
        if best.is_none()
            && self.neighbors.count(key_of(anchors[0]), hashes.name_bytes) < MIN_REPEATS
        {
            return None;
        }
        self.grow(best.as_deref(), names, hashes, anchors[0], seed)
            .or(best)
    }

    /// Counts the names that `former` lacks. Returns a shape with the frequent ones, too, once they have cost more than it will.
    fn grow<'n>(
        &mut self,
        former: Option<&Shape>,
        names: impl ExactSizeIterator<Item = Text<'n>> + Clone,
        hashes: &NameHashes,
        anchor: u64,
        seed: HashSeed,
    ) -> Option<Arc<Shape>> {
        let keys_beside_anchor = hashes.all.iter().map(|hash| hash ^ anchor.rotate_left(32));
        let mut frequent = Vec::new();
        let mut repeated_bytes = 0;
        for ((name, found), key) in with_places(former, names.clone()).zip(keys_beside_anchor) {
            let Err(place) = found else { continue };
            let repeats = self.neighbors.count(key, name.len());
            if repeats >= MIN_REPEATS {
                repeated_bytes += repeats as usize * saved_by_sharing(name).max(0) as usize;
                frequent.push((place, name, key));
            }
        }
        if repeated_bytes < MIN_REPEATED_BYTES + former.map_or(0, Shape::allocated) {
            return None;
        }
        let mut frequent = Vec::from_iter(frequent.into_iter().map(|(place, name, key)| {
            self.neighbors.forget(key);
            (place, name)
        }));
        // A field needs no reference if its name follows that of the previous field. So each new name goes behind its predecessor.
        frequent.extend(former.into_iter().flat_map(Shape::names).enumerate());
        frequent.sort_by_key(|(place, _)| *place);
        let all = Vec::from_iter(frequent.into_iter().map(|(_, name)| name));
        if all.len() > 2 * names.len() + SPARE_NAMES {
            return None;
        }
        let shape = self.create(all.iter().copied())?;
        if saved_bytes(&shape, names) <= MIN_SAVED_BYTES {
            return None;
        }
        // A hash that lacks some of the shape's anchors has the next ones instead.
        let anchors: [u64; 2 * ANCHORS] = NameHashes::of(all.iter().copied(), seed).lowest();
        for anchor in anchors.into_iter().take(all.len()) {
            self.enter(key_of(anchor), &shape);
        }
        Some(shape)
    }
}

/// The key under which a shape is known by an anchor. The hash itself is the fingerprint of a set with just that name.
fn key_of(anchor: u64) -> u64 {
    // Anchors are small numbers, but a table needs their high bits.
    anchor.wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

/// Each name with its index in the shape. If the shape lacks it, the error is the index after that of the last name which was found.
fn with_places<'n>(
    shape: Option<&Shape>,
    names: impl Iterator<Item = Text<'n>>,
) -> impl Iterator<Item = (Text<'n>, Result<usize, usize>)> {
    let mut likely = 0;
    names.map(move |name| {
        let index = shape.and_then(|shape| shape.index_near(likely, name));
        likely = index.map_or(likely, |index| index + 1);
        (name, index.ok_or(likely))
    })
}

/// The least number of bytes that a field saves if its shape has its name.
fn saved_by_sharing(name: Text<'_>) -> isize {
    name.stored().size() as isize - REFERENCE_BYTES as isize
}

/// The least number of bytes that a hash with these names saves by the shape. Each name that it stores itself takes one byte more.
fn saved_bytes<'n>(shape: &Shape, names: impl Iterator<Item = Text<'n>>) -> isize {
    let saved = with_places(Some(shape), names)
        .map(|(name, found)| found.map_or(-1, |_| saved_by_sharing(name)));
    saved.sum()
}
