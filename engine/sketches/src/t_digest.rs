//! The merging t-digest (Dunning and Ertl, 2019). Observations are appended as centroids of weight 1. When the capacity is reached,
//! neighbours are joined, the more the nearer they are to the median.
//!
//! RedisBloom also joins them for each read and each save, which changes later results. Here both join a copy, and a save
//! also stores the centroids as they are.

use std::borrow::Borrow;
use std::f64::consts::TAU;
use std::sync::{Arc, OnceLock};

use crate::pages::leading;
use crate::{Distribution, Pages, Sketch};

const CENTROID_BYTES: usize = 16;
/// Keeps the capacity within `i32`, as in RedisBloom, and its bytes within [`crate::MOST_BYTES`].
const MOST_COMPRESSION: u32 = 1 << 26;
/// Most observations. Up to here all sums of weights are exact.
const MOST_WEIGHT: f64 = (1_u64 << 52) as f64;
/// Work for sorting and joining, for each centroid.
const CENTROID_WORK: usize = 50;
/// A merge joins before each of its first sources, which gives RedisBloom's results. For all sources that would take quadratic time.
const SOURCES_JOINED_SINGLY: usize = 16;

/// Observations that are near each other.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Centroid {
    /// Their mean.
    pub mean: f64,
    /// Their number.
    pub weight: f64,
}

impl Centroid {
    /// Takes in a centroid whose mean is not lower.
    fn absorb(&mut self, next: Centroid) {
        self.weight += next.weight;
        let mut mean = self.mean + (next.mean - self.mean) * next.weight / self.weight;
        if !mean.is_finite() {
            let share = next.weight / self.weight;
            mean = self.mean * (1.0 - share) + next.mean * share;
        }
        self.mean = mean.clamp(self.mean, next.mean);
    }
}

/// What a digest knows exactly.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct DigestHeader {
    /// The least observation, or `f64::MAX` if there is none.
    pub min: f64,
    /// The greatest observation, or `f64::MIN`.
    pub max: f64,
    /// Number of observations.
    pub weight: f64,
    /// Number of times that centroids were joined.
    pub joins: u64,
}

/// A t-digest.
#[derive(Clone, Debug, Default)]
pub struct TDigest {
    /// Boxed, so that this struct is no larger than those of the other types.
    header: Box<DigestHeader>,
    compression: u32,
    /// Number of centroids. `cells` may have room for more.
    len: u32,
    /// Number of centroids after the last join. The later ones are in the order of their arrival.
    settled: u32,
    cells: Pages<u8>,
    /// Kept from a read until the next change, as a dashboard asks a finished digest again and again.
    distribution: OnceLock<Arc<Distribution>>,
}

impl TDigest {
    /// An empty digest. None if the compression is 0 or too large.
    pub fn new(compression: u32) -> Option<TDigest> {
        let mut digest = TDigest {
            compression,
            ..TDigest::default()
        };
        digest.reset();
        (1..=MOST_COMPRESSION)
            .contains(&compression)
            .then_some(digest)
    }

    /// A stored digest, of whose centroids the first `settled` come from a join. None if its parts contradict each other.
    pub fn restored(
        compression: u32,
        header: DigestHeader,
        centroids: &[Centroid],
        settled: usize,
    ) -> Option<TDigest> {
        let mut digest = TDigest::new(compression)?;
        let weight: f64 = centroids.iter().map(|centroid| centroid.weight).sum();
        let is_valid = (settled..=digest.capacity()).contains(&centroids.len())
            && centroids.iter().all(|centroid| {
                centroid.mean.is_finite()
                    && centroid.weight >= 1.0
                    && centroid.weight.fract() == 0.0
            })
            && header.min.is_finite()
            && header.max.is_finite()
            && (header.min <= header.max || centroids.is_empty())
            && header.weight == weight
            && weight <= MOST_WEIGHT;
        is_valid.then(|| {
            *digest.header = header;
            digest.settle(centroids);
            digest.settled = settled as u32;
            digest
        })
    }

    /// Forgets all observations.
    pub fn reset(&mut self) {
        *self = TDigest {
            compression: self.compression,
            ..TDigest::default()
        };
        self.header.min = f64::MAX;
        self.header.max = f64::MIN;
    }

    /// The exact figures.
    pub fn header(&self) -> DigestHeader {
        *self.header
    }

    /// The higher it is, the more centroids remain after a join.
    pub fn compression(&self) -> u32 {
        self.compression
    }

    /// Most centroids.
    pub fn capacity(&self) -> usize {
        6 * self.compression as usize + 10
    }

    /// Number of centroids after the last join.
    pub fn settled(&self) -> usize {
        self.settled as usize
    }

    /// Work for using the digest as a source of a merge.
    pub fn merge_work(&self) -> usize {
        self.len as usize * CENTROID_WORK
    }

    /// The centroids from the index `first` on.
    pub fn centroids_from(&self, first: usize) -> Vec<Centroid> {
        let mut centroids = Vec::with_capacity(self.len as usize);
        for run in self
            .cells
            .runs(first * CENTROID_BYTES..self.len as usize * CENTROID_BYTES)
        {
            centroids.extend(
                run.as_chunks::<CENTROID_BYTES>()
                    .0
                    .iter()
                    .map(|cell| Centroid {
                        mean: f64::from_le_bytes(leading(cell)),
                        weight: f64::from_le_bytes(leading(&cell[8..])),
                    }),
            );
        }
        centroids
    }

    /// The centroids after a join, by their means. Joining them again would change nothing, so a digest gives the same answers
    /// here and in RedisBloom, whichever has saved it.
    pub fn joined(&self) -> Vec<Centroid> {
        let total = self.header.weight;
        let mut scale = f64::from(self.compression) / (TAU * total * total.ln());
        let room_at = |rank: f64| rank / total * (1.0 - rank / total);
        let mut centroids = self.centroids_from(0);
        centroids.sort_by(|left, right| left.mean.total_cmp(&right.mean));
        loop {
            let mut below = 0.0;
            centroids.dedup_by(|next, current| {
                let weight = current.weight + next.weight;
                let fits = weight * scale <= room_at(below).min(room_at(below + weight));
                match fits {
                    true => current.absorb(*next),
                    false => below += current.weight,
                }
                fits
            });
            if centroids.len() + 1 < self.capacity() {
                return centroids;
            }
            // A huge weight with a tiny compression would otherwise exceed the capacity.
            scale /= 2.0;
        }
    }

    fn join(&mut self) {
        self.settle(&self.joined());
        self.header.joins = self.header.joins.wrapping_add(1);
    }

    fn settle(&mut self, centroids: &[Centroid]) {
        self.len = 0;
        centroids.iter().for_each(|centroid| self.push(*centroid));
        self.settled = self.len;
    }

    fn push(&mut self, centroid: Centroid) {
        self.distribution.take();
        let at = self.len as usize * CENTROID_BYTES;
        if at == self.cells.len() {
            let doubled = (2 * at).min((self.capacity() - 1) * CENTROID_BYTES);
            self.cells.resize(doubled.max(at + CENTROID_BYTES));
        }
        let cell = [centroid.mean, centroid.weight].map(f64::to_le_bytes);
        self.cells.run_mut(at)[..CENTROID_BYTES].copy_from_slice(cell.as_flattened());
        self.len += 1;
    }

    fn add_centroid(&mut self, centroid: Centroid) {
        if self.len as usize + 1 >= self.capacity() {
            self.join();
        }
        self.push(centroid);
        self.header.weight += centroid.weight;
    }

    /// Compares by hand, as the sign of `f64::min(0.0, -0.0)` depends on the processor.
    fn widen(&mut self, min: f64, max: f64) {
        self.distribution.take();
        if min < self.header.min {
            self.header.min = min;
        }
        if max > self.header.max {
            self.header.max = max;
        }
    }

    /// True if this many further observations can be counted.
    pub fn has_room_for(&self, weight: f64) -> bool {
        self.header.weight + weight <= MOST_WEIGHT
    }

    /// Adds an observation, which must be finite, and for which there must be room.
    pub fn add(&mut self, value: f64) {
        assert!(value.is_finite() && self.has_room_for(1.0));
        self.add_centroid(Centroid {
            mean: value,
            weight: 1.0,
        });
        self.widen(value, value);
    }

    /// A step of a merge: adds the source at `index`, after all earlier sources. None if the observations are too many.
    #[must_use]
    pub fn merge_source<S: Borrow<TDigest>>(&mut self, sources: &[S], index: usize) -> Option<()> {
        let source: &TDigest = sources[index].borrow();
        if !self.has_room_for(source.header.weight) {
            return None;
        }
        let has_new_centroids = index > 0 && sources[index - 1].borrow().len > 0;
        if has_new_centroids && self.len > 1 && index < SOURCES_JOINED_SINGLY {
            self.join();
        }
        for centroid in source.joined() {
            self.add_centroid(centroid);
        }
        self.widen(source.header.min, source.header.max);
        Some(())
    }

    /// The estimates. None without observations.
    pub fn distribution(&self) -> Option<&Distribution> {
        let new = || Arc::new(Distribution::new(*self.header, &self.joined()));
        (self.len > 0).then(|| &**self.distribution.get_or_init(new))
    }
}

impl Sketch for TDigest {
    fn cells(&self) -> &Pages<u8> {
        &self.cells
    }

    fn cells_mut(&mut self) -> &mut Pages<u8> {
        &mut self.cells
    }

    /// Includes the estimates, as a read must not change the counted size. A join usually leaves fewer centroids than the compression.
    fn reserved_bytes(&self) -> usize {
        let centroids = (self.cells.len() / CENTROID_BYTES).min(self.compression as usize);
        size_of::<DigestHeader>()
            + self.cells.reserved_bytes()
            + centroids * Distribution::KNOT_BYTES
    }

    fn show(&self, show: &mut dyn FnMut(&[u8])) -> std::io::Result<()> {
        let header = [self.compression.into(), self.header.min, self.header.max];
        show(header.map(f64::to_le_bytes).as_flattened());
        for Centroid { mean, weight } in self.joined() {
            show([mean, weight].map(f64::to_le_bytes).as_flattened());
        }
        Ok(())
    }
}
