//! Finds a shape for a hash whose exact set of names is rare, although most of the names are frequent.
//!
//! A hash keeps its shape when it gains a field of its own or loses some. A load has to share those names again, or a restart and a replica
//! would need many times the memory. Similar sets of names mostly have the same names with the lowest hashes. These *anchors* lead to a
//! shape. Many kinds of hashes may have those names, so the anchors of the names that this shape lacks can lead to a better one. A
//! shape grows by the names that often occur beside the first of these anchors.

use std::sync::Arc;

use arrayvec::ArrayVec;

use super::candidates::{MIN_REPEATED_BYTES, MIN_REPEATS};
use super::name_hashes::NameHashes;
use super::shape::Shape;
use super::shapes::{Match, Shapes};
use crate::packed::text::Text;
use crate::table::hash::{HashSeed, hash};

/// Number of anchors of a hash. If half of its names are frequent, one hash in sixteen has none of them as an anchor.
const ANCHORS: usize = 4;
/// Number of lowest hashes that lead to a shape. They are more than a hash's anchors, as a hash may lack some of the names.
const ENTERED_ANCHORS: usize = 2 * ANCHORS;
/// Number of times that anchors are looked up for one hash.
const ROUNDS: usize = 2;
/// Most bytes that a field needs to refer to a name of its shape.
const REFERENCE_BYTES: usize = 2;
/// Bytes that a shape has to save in a hash. They pay for its address.
const MIN_SAVED_BYTES: isize = 16;
/// A shape grows to at most twice the names of a hash, and this many more, so that references stay short.
const SPARE_NAMES: usize = 32;
/// One in so many hashes counts its names beside its shape, instead of beside an anchor. A frequent name with a high hash is seldom
/// an anchor among rare names, and would never join the shape.
const HASHES_PER_SAMPLE: u64 = 16;

/// A name of a hash that its shape lacks, and that many hashes have had.
struct Frequent<'n> {
    /// Its position in the hash.
    position: usize,
    name: Text<'n>,
    /// The key of its count, and that count.
    key: u64,
    repeats: u32,
}

impl Frequent<'_> {
    /// The bytes that a shape would have saved so far.
    fn repeated_bytes(&self) -> usize {
        self.repeats as usize * saved_by_sharing(self.name).max(0) as usize
    }
}

impl Shapes {
    /// Returns the known shape that saves the most memory in a hash with these names, if any saves enough. Also returns the first
    /// anchor of the names that are left to the hash, or `u64::MAX`, and prefetches its count.
    #[inline]
    pub(super) fn find_similar<'n>(
        &self,
        names: impl ExactSizeIterator<Item = Text<'n>> + Clone,
        hashes: &NameHashes,
    ) -> (Option<Match>, u64) {
        let mut anchors: [u64; ANCHORS] = lowest(hashes.all.iter().copied());
        let mut compared = ArrayVec::<_, { ROUNDS * ANCHORS }>::new();
        let (mut best, mut most_saved) = (None, MIN_SAVED_BYTES);
        for _ in 0..ROUNDS {
            let saved_before = most_saved;
            for shape in anchors
                .iter()
                .filter_map(|anchor| self.get(key_of(*anchor)))
            {
                if !compared.contains(&Arc::as_ptr(&shape)) {
                    compared.push(Arc::as_ptr(&shape));
                    let (found, saved) = compare(shape, names.clone());
                    if saved > most_saved {
                        (best, most_saved) = (Some(found), saved);
                    }
                }
            }
            match &best {
                Some(best) if most_saved > saved_before => anchors = anchors_outside(best, hashes),
                _ => break,
            }
        }
        self.neighbors.prefetch(key_of(anchors[0]));
        (best, anchors[0])
    }

    /// Counts an anchor of [`Shapes::find_similar`]. Returns an anchor beside which the hash's names are worth counting, because many
    /// earlier hashes have had to store its name.
    #[inline]
    pub(super) fn count_anchor(
        &mut self,
        anchor: u64,
        similar: Option<&Match>,
        hashes: &NameHashes,
    ) -> Option<u64> {
        if anchor == u64::MAX {
            return None;
        }
        let sampled = similar.filter(|_| hashes.fingerprint().is_multiple_of(HASHES_PER_SAMPLE));
        let anchor = sampled.map_or(anchor, |similar| similar.shape.fingerprint);
        (self.neighbors.count(key_of(anchor), hashes.name_bytes) >= MIN_REPEATS).then_some(anchor)
    }

    /// Counts the names of a hash beside their anchor. Returns a new shape once the frequent names that `former` lacks have cost
    /// more than the shape will.
    #[inline(never)]
    pub(super) fn grow<'n>(
        &mut self,
        former: Option<&Match>,
        names: impl ExactSizeIterator<Item = Text<'n>> + Clone,
        hashes: &NameHashes,
        anchor: u64,
        seed: HashSeed,
    ) -> Option<Match> {
        let frequent = self.count_beside(anchor, former, names.clone(), hashes);
        let repeated_bytes: usize = frequent.iter().map(Frequent::repeated_bytes).sum();
        let former_bytes = former.map_or(0, |former| former.shape.allocated());
        if repeated_bytes < MIN_REPEATED_BYTES.max(former_bytes) {
            return None;
        }
        // `former` may be the shape of another tenant, whose own names have never occurred beside this anchor.
        let has_occurred = |name: Text<'_>| {
            let key = name.with_bytes(|name| key_beside(anchor, hash(name, seed)));
            self.neighbors.repeats(key) > 0
        };
        let kept = former.into_iter().flat_map(placed_names);
        let kept = kept.filter(|(_, is_absent, name)| !is_absent || has_occurred(*name));
        let added = (frequent.iter()).map(|name| (Some(name.position), false, name.name));
        let mut all = Vec::from_iter(added.chain(kept));
        for name in &frequent {
            self.neighbors.forget(name.key);
        }
        if all.len() > 2 * names.len() + SPARE_NAMES {
            return None;
        }
        all.sort_by_key(|(position, is_absent, _)| (*position, *is_absent));
        let all = all.iter().map(|(.., name)| *name);
        let (found, saved) = compare(self.create(all.clone(), seed)?, names);
        if saved <= MIN_SAVED_BYTES {
            return None;
        }
        let added = frequent.iter().map(|name| hashes.all[name.position]);
        self.enter_anchors(&found.shape, &NameHashes::of(all, seed), added);
        Some(found)
    }

    /// Lets anchors lead to a new shape: its lowest hashes, the lowest of the names that it has `added` to the former shape, and
    /// all that have led to another shape.
    fn enter_anchors(
        &mut self,
        shape: &Arc<Shape>,
        hashes: &NameHashes,
        added: impl Iterator<Item = u64>,
    ) {
        let all = hashes.all.iter().copied();
        let anchors: [[u64; ENTERED_ANCHORS]; 2] = [lowest(all.clone()), lowest(added)];
        for hash in all {
            if anchors.as_flattened().contains(&hash) || self.get(key_of(hash)).is_some() {
                self.enter(key_of(hash), shape);
            }
        }
    }

    /// Counts all names of a hash, and returns the frequent ones that `former` lacks.
    fn count_beside<'n>(
        &mut self,
        anchor: u64,
        former: Option<&Match>,
        names: impl Iterator<Item = Text<'n>>,
        hashes: &NameHashes,
    ) -> Vec<Frequent<'n>> {
        let keys = hashes.all.iter().map(|hash| key_beside(anchor, *hash));
        keys.clone().for_each(|key| self.neighbors.prefetch(key));
        let mut indices = former.into_iter().flat_map(Match::indices);
        let mut frequent = Vec::new();
        for (position, (name, key)) in names.zip(keys).enumerate() {
            let repeats = self.neighbors.count(key, name.len());
            if indices.next().flatten().is_none() && repeats >= MIN_REPEATS {
                frequent.push(Frequent {
                    position,
                    name,
                    key,
                    repeats,
                });
            }
        }
        frequent
    }
}

/// The key of the count of a name with this hash beside an anchor.
fn key_beside(anchor: u64, hash: u64) -> u64 {
    hash ^ anchor.rotate_left(32)
}

/// The names of a hash's shape, each with its position in the hash and `false`. A name that is absent there has the position of its
/// last predecessor that is present, and `true`. A field needs no reference if its name follows that of the previous field, so a
/// new shape takes the order of the hash.
fn placed_names(found: &Match) -> impl Iterator<Item = (Option<usize>, bool, Text<'_>)> {
    let mut positions = vec![None; found.shape.len()];
    for (position, index) in found.indices().enumerate() {
        if let Some(index) = index {
            positions[index] = Some(position);
        }
    }
    let mut last = None;
    found
        .shape
        .names()
        .zip(positions)
        .map(move |(name, position)| {
            last = position.or(last);
            (last, position.is_none(), name)
        })
}

/// The anchors of those names of a hash that a shape lacks.
fn anchors_outside(found: &Match, hashes: &NameHashes) -> [u64; ANCHORS] {
    let pairs = hashes.all.iter().zip(&found.indices);
    lowest(pairs.filter_map(|(hash, index)| index.is_none().then_some(*hash)))
}

/// The lowest hashes in ascending order, and then `u64::MAX`.
fn lowest<const COUNT: usize>(hashes: impl Iterator<Item = u64>) -> [u64; COUNT] {
    let mut lowest = [u64::MAX; COUNT];
    for mut higher in hashes {
        if higher < lowest[COUNT - 1] {
            for place in &mut lowest {
                (*place, higher) = (higher.min(*place), higher.max(*place));
            }
        }
    }
    lowest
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
