//! Finds the sets of field names that repeat among the hashes of a shard, and gives each its [`Shape`].
//!
//! A set of names is known by its fingerprint, which does not depend on their order. Two sets with one fingerprint do no harm: a hash
//! stores the names that its shape lacks. Nothing here keeps a shape alive, and a hash keeps its shape when it moves to another
//! core. So no cache line is written by all cores.
//!
//! A shape exists only after several hashes have stored its names. A load mixes the hashes of all tenants, and divides them among
//! all cores, so it would find fewer shapes than the saving server had. Therefore a snapshot [names the shape](Shapes::expect) of each hash.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Weak};

use hashbrown::HashTable;

use super::candidates::Candidates;
use super::name_hashes::NameHashes;
use super::shape::Shape;
use super::shared_names::SharedNames;
use crate::packed::text::Text;
use crate::table::hash::HashSeed;

/// A shape has at least so many bytes for each of its entries in the table of known shapes.
const MIN_BYTES_PER_ENTRY: u64 = 4;

/// The shapes that new hashes of a shard can share.
#[derive(Debug, Default)]
pub struct Shapes {
    known: HashTable<Known>,
    candidates: Candidates,
    /// Counts single names, each beside an anchor; see [`super::similar`].
    pub(super) neighbors: Candidates,
    /// The bytes of all shapes of the server, and of the tables that lead to them. No hash's size includes these bytes.
    account: Arc<AtomicU64>,
    /// The part of `account` that is for `known`.
    charged_bytes: u64,
    /// The highest value of `account` since the dead shapes were last forgotten.
    peak_of_account: u64,
    /// See [`Shapes::expect`].
    expected: Option<SharedNames>,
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
        let mut shapes = Shapes::default();
        shapes.account = account;
        shapes
    }

    /// Memory in bytes, without what is charged to the account.
    pub fn allocated(&self) -> usize {
        self.candidates.allocated() + self.neighbors.allocated()
    }

    /// Frees what is too large for a shard with so many bytes of data. To be called periodically.
    pub fn fit_to(&mut self, data_bytes: usize) {
        self.candidates.fit_to(data_bytes);
        self.neighbors.fit_to(data_bytes);
        if data_bytes == 0 {
            // The shapes that a core has met in a load stay alive when its keys move to other cores.
            self.known.clear();
        }
        // The shapes that have died pay for the pass over the table.
        let bytes = self.account.load(Relaxed);
        self.peak_of_account = self.peak_of_account.max(bytes);
        if self.peak_of_account - bytes >= MIN_BYTES_PER_ENTRY * self.known.len() as u64 {
            self.forget_dead();
        }
    }

    /// Gives hashes these names without a search, until the next call. Names that don't suit a hash cost only memory.
    #[inline]
    pub fn expect(&mut self, names: Option<SharedNames>) {
        // Hashes that are created after the load should find the names, too.
        if let Some(SharedNames(shape)) = &names
            && (self
                .known
                .find(shape.fingerprint, Known::has(shape.fingerprint)))
            .is_none_or(|known| known.shape.as_ptr() != Arc::as_ptr(shape))
        {
            self.enter(shape.fingerprint, shape);
        }
        self.expected = names;
    }

    /// Takes the shape of [`Shapes::expect`], for a hash that gets all its fields at once.
    #[inline]
    pub(super) fn take_expected(&mut self) -> Option<Match> {
        self.expected.take().map(|names| names.0.into())
    }

    /// Returns the shape for a hash with these names, if enough hashes have had them or most of them.
    #[inline]
    pub(super) fn find<'n>(
        &mut self,
        names: impl ExactSizeIterator<Item = Text<'n>> + Clone,
        hashes: &NameHashes,
        seed: HashSeed,
    ) -> Option<Match> {
        if let Some(SharedNames(shape)) = &self.expected {
            return Some(shape.clone().into());
        }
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
            let shape = self.create(names, seed)?;
            self.enter(fingerprint, &shape);
            return Some(shape.into());
        }
        // Names that never repeat end here, at the cost of one count for all of them.
        let Some(anchor) = self.count_anchor(anchor, similar.as_ref(), hashes) else {
            return similar;
        };
        self.grow(similar.as_ref(), names, hashes, anchor, seed)
            .or(similar)
    }

    #[inline]
    pub(super) fn get(&self, fingerprint: u64) -> Option<Arc<Shape>> {
        let known = self.known.find(fingerprint, Known::has(fingerprint))?;
        known.shape.upgrade()
    }

    pub(super) fn create<'n>(
        &self,
        names: impl ExactSizeIterator<Item = Text<'n>> + Clone,
        seed: HashSeed,
    ) -> Option<Arc<Shape>> {
        Shape::of(names, seed, &self.account).map(Arc::new)
    }

    /// Notes that a hash has outgrown its shape. Later hashes begin with the longer one, so those that grow field by field need no
    /// shape for each step.
    pub(super) fn note_growth(&mut self, from: &Shape, to: &Arc<Shape>) {
        if to.extends(from) {
            self.enter(from.fingerprint, to);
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
        self.charge_table();
        self.peak_of_account = self.peak_of_account.max(self.account.load(Relaxed));
    }

    fn forget_dead(&mut self) {
        self.known.retain(|known| known.shape.strong_count() > 0);
        // With room for as many again, the next pass over the table is far away.
        self.known.shrink_to(2 * self.known.len(), Known::hash);
        self.known.reserve(self.known.len(), Known::hash);
        self.charge_table();
        self.peak_of_account = self.account.load(Relaxed);
    }

    /// Brings the account up to date with the size of the table of known shapes.
    fn charge_table(&mut self) {
        let bytes = self.known.allocation_size() as u64;
        let former = std::mem::replace(&mut self.charged_bytes, bytes);
        if bytes != former {
            self.account.fetch_add(bytes.wrapping_sub(former), Relaxed);
        }
    }
}

impl Drop for Shapes {
    fn drop(&mut self) {
        self.account.fetch_sub(self.charged_bytes, Relaxed);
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
