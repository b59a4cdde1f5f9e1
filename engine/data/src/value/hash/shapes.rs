//! Finds the sets of field names that repeat among the hashes of a database, and gives each its [`Shape`].
//!
//! A set of names is known by its fingerprint, which does not depend on their order. Two sets with one fingerprint do no harm: a hash
//! stores the names that its shape lacks. Nothing here keeps a shape alive, and a hash keeps its shape when it moves to another
//! database or core. So no cache line is written by all cores.

use std::sync::{Arc, Weak};

use hashbrown::HashTable;

use super::shape::Shape;
use crate::packed::text::Text;
use crate::table::hash::{HashSeed, hash};

/// Bytes that the names of a set must have taken in hashes before the set gets a shape. Even if no later hash has these names, the
/// shape then adds only a few percent.
const MIN_REPEATED_BYTES: usize = 4096;
/// Number of hashes that must have had a set of names, however long these are.
const MIN_REPEATS: usize = 8;
/// Number of sets without a shape that are counted at a time.
const CANDIDATES: usize = 1024;
/// Number of hashes after which the counting begins. A database with fewer would pay more for the counts than it could gain.
const MIN_HASHES: u8 = 32;

/// The shapes that new hashes of a database can share.
#[derive(Debug, Default)]
pub struct Shapes {
    known: HashTable<Known>,
    /// By the low bits of their fingerprints. Empty until [`MIN_HASHES`] were seen.
    candidates: Vec<Candidate>,
    uncounted_hashes: u8,
}

#[derive(Debug)]
struct Known {
    fingerprint: u64,
    shape: Weak<Shape>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Candidate {
    /// The high bits of its fingerprint.
    check: u16,
    repeats: u16,
}

impl Shapes {
    /// Memory in bytes, without the shapes, which count for their hashes.
    pub fn allocated(&self) -> usize {
        self.known.allocation_size() + size_of_val(&*self.candidates)
    }

    /// Returns the shape for a hash with these names, if enough hashes have had them.
    #[inline]
    pub(super) fn find<'n>(
        &mut self,
        names: impl ExactSizeIterator<Item = Text<'n>> + Clone,
        seed: HashSeed,
    ) -> Option<Arc<Shape>> {
        let (fingerprint, bytes) = fingerprint(names.clone(), seed);
        let known = self.known.find(fingerprint, Known::has(fingerprint));
        if let Some(shape) = known.and_then(|known| known.shape.upgrade()) {
            return Some(shape);
        }
        if !self.count(fingerprint, bytes) {
            return None;
        }
        let shape = Arc::new(Shape::of(names)?);
        self.enter(fingerprint, &shape);
        Some(shape)
    }

    /// Notes that a hash has outgrown its shape. Later hashes begin with the longer one, so those that grow field by field need no
    /// shape for each step.
    pub(super) fn note_growth(&mut self, from: &Shape, to: &Arc<Shape>, seed: HashSeed) {
        if to.extends(from) {
            let names = (0..).map_while(|index| from.name(index)).map(Text::Bytes);
            self.enter(fingerprint(names, seed).0, to);
        }
    }

    /// Counts a hash whose names take `bytes`. Returns true if they are worth a shape now.
    fn count(&mut self, fingerprint: u64, bytes: usize) -> bool {
        if self.candidates.is_empty() {
            self.uncounted_hashes += 1;
            if self.uncounted_hashes < MIN_HASHES {
                return false;
            }
            self.candidates = vec![Candidate::default(); CANDIDATES];
        }
        let candidate = &mut self.candidates[fingerprint as usize % CANDIDATES];
        let check = (fingerprint >> 48) as u16;
        if candidate.check != check && candidate.repeats > 1 {
            // Names that never repeat must not erase the count of a frequent set at once.
            candidate.repeats -= 1;
            return false;
        }
        let repeats = if candidate.check == check {
            candidate.repeats.saturating_add(1)
        } else {
            1
        };
        let is_worth = usize::from(repeats) >= MIN_REPEATS
            && usize::from(repeats).saturating_mul(bytes) >= MIN_REPEATED_BYTES;
        let repeats = if is_worth { 0 } else { repeats };
        *candidate = Candidate { check, repeats };
        is_worth
    }

    fn enter(&mut self, fingerprint: u64, shape: &Arc<Shape>) {
        let shape = Arc::downgrade(shape);
        if let Some(known) = self.known.find_mut(fingerprint, Known::has(fingerprint)) {
            known.shape = shape;
            return;
        }
        let hash_of = |known: &Known| known.fingerprint;
        if self.known.len() == self.known.capacity() {
            self.known.retain(|known| known.shape.strong_count() > 0);
            // With room for as many again, the next pass over the table is far away.
            self.known.shrink_to(2 * self.known.len(), hash_of);
            self.known.reserve(self.known.len(), hash_of);
        }
        (self.known).insert_unique(fingerprint, Known { fingerprint, shape }, hash_of);
    }
}

impl Known {
    fn has(fingerprint: u64) -> impl Fn(&Known) -> bool {
        move |known| known.fingerprint == fingerprint
    }
}

/// Returns the fingerprint of a set of names, and about the bytes that a hash needs for them.
#[inline]
fn fingerprint<'n>(names: impl Iterator<Item = Text<'n>>, seed: HashSeed) -> (u64, usize) {
    names.fold((0, 0), |(sum, bytes), name| {
        name.with_bytes(|name| (sum.wrapping_add(hash(name, seed)), bytes + 1 + name.len()))
    })
}
