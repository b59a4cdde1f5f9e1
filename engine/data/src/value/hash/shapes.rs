//! Finds the sets of field names that repeat among the hashes of a shard, and gives each its [`Shape`].
//!
//! A set of names is known by its fingerprint, which does not depend on their order. Two sets with one fingerprint do no harm: a hash
//! stores the names that its shape lacks. Nothing here keeps a shape alive, and a hash keeps its shape when it moves to another
//! core. So no cache line is written by all cores.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Weak};

use hashbrown::HashTable;

use super::candidates::Candidates;
use super::name_hashes::NameHashes;
use super::shape::Shape;
use crate::packed::text::Text;
use crate::table::hash::HashSeed;

/// The shapes that new hashes of a shard can share.
#[derive(Debug, Default)]
pub struct Shapes {
    known: HashTable<Known>,
    candidates: Candidates,
    /// Counts single names, each beside an anchor; see [`super::similar`].
    pub(super) neighbors: Candidates,
    /// The bytes of all shapes of the server. No hash's size includes them.
    account: Arc<AtomicU64>,
}

/// A shape for a hash.
pub(super) struct Match {
    pub(super) shape: Arc<Shape>,
    /// For each name of the hash its index in the shape, or None if the shape lacks it. Empty if the names have not been searched yet.
    pub(super) indices: Vec<Option<u16>>,
}

impl Match {
    pub(super) fn indices(&self) -> impl Iterator<Item = Option<usize>> {
        self.indices.iter().map(|index| index.map(usize::from))
    }
}

impl From<Arc<Shape>> for Match {
    #[inline]
    fn from(shape: Arc<Shape>) -> Match {
        let indices = Vec::new();
        Match { shape, indices }
    }
}

#[derive(Debug)]
struct Known {
    fingerprint: u64,
    shape: Weak<Shape>,
}

impl Shapes {
    /// Each shape adds its bytes to `account` for as long as it lives.
    pub fn charged_to(account: Arc<AtomicU64>) -> Shapes {
        Shapes {
            account,
            ..Shapes::default()
        }
    }

    /// Memory in bytes, without the shapes.
    pub fn allocated(&self) -> usize {
        self.known.allocation_size() + self.candidates.allocated() + self.neighbors.allocated()
    }

    /// Frees what is too large for a shard with so many bytes of data. To be called periodically.
    pub fn fit_to(&mut self, data_bytes: usize) {
        self.candidates.fit_to(data_bytes);
        self.neighbors.fit_to(data_bytes);
        // A living shape has more bytes than entries here.
        if self.known.len() as u64 > self.account.load(Relaxed) {
            self.forget_dead();
        }
    }

    /// Returns the shape for a hash with these names, if enough hashes have had them or most of them.
    #[inline]
    pub(super) fn find<'n>(
        &mut self,
        names: impl ExactSizeIterator<Item = Text<'n>> + Clone,
        hashes: &NameHashes,
        seed: HashSeed,
    ) -> Option<Match> {
        let fingerprint = hashes.fingerprint();
        if let Some(shape) = self.get(fingerprint) {
            return Some(shape.into());
        }
        // The two tables of counts are large while names don't repeat, so their cache misses should overlap.
        self.candidates.prefetch(fingerprint);
        let (similar, anchor) = self.find_similar(names.clone(), hashes);
        if self
            .candidates
            .is_worth_shape(fingerprint, hashes.name_bytes)
        {
            let shape = self.create(names)?;
            self.enter(fingerprint, &shape);
            return Some(shape.into());
        }
        // Names that never repeat end here, at the cost of one count for all of them.
        let Some(counted) = self.count_anchor(anchor, hashes) else {
            return similar;
        };
        self.grow(similar.as_ref(), names, hashes, (anchor, counted), seed)
            .or(similar)
    }

    #[inline]
    pub(super) fn get(&self, fingerprint: u64) -> Option<Arc<Shape>> {
        let known = self.known.find(fingerprint, Known::has(fingerprint))?;
        known.shape.upgrade()
    }

    pub(super) fn create<'n>(
        &self,
        names: impl ExactSizeIterator<Item = Text<'n>>,
    ) -> Option<Arc<Shape>> {
        Shape::of(names, &self.account).map(Arc::new)
    }

    /// Notes that a hash has outgrown its shape. Later hashes begin with the longer one, so those that grow field by field need no
    /// shape for each step.
    pub(super) fn note_growth(&mut self, from: &Shape, to: &Arc<Shape>, seed: HashSeed) {
        if to.extends(from) {
            self.enter(NameHashes::of(from.names(), seed).fingerprint(), to);
        }
    }

    pub(super) fn enter(&mut self, fingerprint: u64, shape: &Arc<Shape>) {
        let shape = Arc::downgrade(shape);
        if let Some(known) = self.known.find_mut(fingerprint, Known::has(fingerprint)) {
            known.shape = shape;
            return;
        }
        if self.known.len() == self.known.capacity() {
            self.forget_dead();
        }
        let known = Known { fingerprint, shape };
        self.known.insert_unique(fingerprint, known, Known::hash);
    }

    fn forget_dead(&mut self) {
        self.known.retain(|known| known.shape.strong_count() > 0);
        // With room for as many again, the next pass over the table is far away.
        self.known.shrink_to(2 * self.known.len(), Known::hash);
        self.known.reserve(self.known.len(), Known::hash);
    }
}

impl Known {
    fn has(fingerprint: u64) -> impl Fn(&Known) -> bool {
        move |known| known.fingerprint == fingerprint
    }

    fn hash(&self) -> u64 {
        self.fingerprint
    }
}
