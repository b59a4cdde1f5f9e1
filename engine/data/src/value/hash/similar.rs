//! Finds a shape for a hash whose exact set of names is rare, although most of the names are frequent.
//!
//! A hash keeps its shape when it gains a field of its own or loses some. A load has to share those names again, or a restart and a replica
//! would need many times the memory. Similar sets of names mostly have the same names with the lowest hashes. These *anchors* lead to a
//! shape, which grows by the names that often occur beside them.

use std::sync::Arc;

use arrayvec::ArrayVec;

use super::candidates::{MIN_REPEATED_BYTES, MIN_REPEATS};
use super::name_hashes::NameHashes;
use super::shape::Shape;
use super::shapes::{Match, Shapes};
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
/// Number of names in a row that may turn out to be rare. After these only a sample of the hashes with a shape is counted, until a name
/// is frequent again. Each count is a cache miss.
const MAX_RARE_NAMES: usize = 4096;
/// The sample has one of so many hashes.
const SAMPLED: u64 = 16;

impl Shapes {
    /// Returns the anchors of a hash, and prefetches the count of the first one.
    pub(super) fn anchors_of(&self, hashes: &NameHashes) -> [u64; ANCHORS] {
        let anchors = hashes.lowest();
        self.neighbors.prefetch(key_of(anchors[0]));
        anchors
    }

    /// Returns the known shape that saves the most memory in a hash with these names and anchors, if any saves enough.
    #[inline]
    pub(super) fn find_similar<'n>(
        &self,
        names: impl ExactSizeIterator<Item = Text<'n>> + Clone,
        anchors: [u64; ANCHORS],
    ) -> Option<Match> {
        let mut shapes = ArrayVec::<_, ANCHORS>::new();
        for shape in anchors
            .iter()
            .filter_map(|anchor| self.get(key_of(*anchor)))
        {
            if !shapes.iter().any(|earlier| Arc::ptr_eq(earlier, &shape)) {
                shapes.push(shape);
            }
        }
        let (mut best, mut most_saved) = (None, MIN_SAVED_BYTES);
        for shape in shapes {
            let (found, saved) = compare(shape, names.clone());
            if saved > most_saved {
                (best, most_saved) = (Some(found), saved);
            }
        }
        best
    }

    /// False if the names of a hash that has a similar shape need not be counted, as such counts have long found nothing.
    pub(super) fn is_sampled(&mut self, fingerprint: u64) -> bool {
        // A sum differs also for hashes with the same names, so no set of names is always left out.
        self.draw = self.draw.rotate_left(7).wrapping_add(fingerprint);
        self.rare_names < MAX_RARE_NAMES || self.draw.is_multiple_of(SAMPLED)
    }

    /// Counts the first anchor of a hash that has no similar shape. Returns true if many hashes have had it.
    pub(super) fn is_frequent(&mut self, anchor: u64, hashes: &NameHashes) -> bool {
        self.neighbors.count(key_of(anchor), hashes.name_bytes) >= MIN_REPEATS
    }

    /// Counts the names that `former` lacks. Returns a shape with the frequent ones, too, once they have cost more than it will.
    #[inline(never)]
    pub(super) fn grow<'n>(
        &mut self,
        former: Option<&Match>,
        names: impl ExactSizeIterator<Item = Text<'n>> + Clone,
        hashes: &NameHashes,
        anchor: u64,
        seed: HashSeed,
    ) -> Option<Match> {
        let keys_beside_anchor = hashes.all.iter().map(|hash| hash ^ anchor.rotate_left(32));
        let mut indices = former.into_iter().flat_map(Match::indices);
        let former = former.map(|former| &*former.shape);
        let mut frequent = Vec::new();
        let mut repeated_bytes = 0;
        // The index after that of the last name which the shape has.
        let mut place = 0;
        for (name, key) in names.clone().zip(keys_beside_anchor) {
            if let Some(index) = indices.next().flatten() {
                place = index + 1;
                continue;
            }
            let repeats = self.neighbors.count(key, name.len());
            self.rare_names = self.rare_names.saturating_add(1);
            if repeats >= MIN_REPEATS {
                self.rare_names = 0;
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
        let (found, saved) = compare(self.create(all.iter().copied())?, names);
        if saved <= MIN_SAVED_BYTES {
            return None;
        }
        // A hash that lacks some of the shape's anchors has the next ones instead.
        let anchors: [u64; 2 * ANCHORS] = NameHashes::of(all.iter().copied(), seed).lowest();
        for anchor in anchors.into_iter().take(all.len()) {
            self.enter(key_of(anchor), &found.shape);
        }
        Some(found)
    }
}

/// The key under which a shape is known by an anchor. The hash itself is the fingerprint of a set with just that name.
fn key_of(anchor: u64) -> u64 {
    // Anchors are small numbers, but a table needs their high bits.
    anchor.wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

/// The least number of bytes that a field saves if its shape has its name.
fn saved_by_sharing(name: Text<'_>) -> isize {
    name.stored().size() as isize - REFERENCE_BYTES as isize
}

/// Searches each name in the shape. Also returns the least number of bytes that a hash with these names saves by that shape. Each
/// name that it stores itself takes one byte more.
fn compare<'n>(
    shape: Arc<Shape>,
    names: impl ExactSizeIterator<Item = Text<'n>>,
) -> (Match, isize) {
    let (mut likely, mut saved) = (0, 0);
    let indices = names.map(|name| {
        let index = shape.index_near(likely, name);
        likely = index.map_or(likely, |index| index + 1);
        saved += index.map_or(-1, |_| saved_by_sharing(name));
        index.map(|index| index as u16)
    });
    let indices = indices.collect();
    (Match { shape, indices }, saved)
}
