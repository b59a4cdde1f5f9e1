//! Counts how often each set of field names occurs that has no shape yet.
//!
//! The table grows with the names that new hashes store themselves. So it does not matter in which order the hashes arrive: a snapshot
//! mixes those of thousands of tenants, and its load still finds the shapes that the saving server had. It shrinks again
//! within seconds.

use crate::table::cell::prefetch_to_write;

/// Bytes that the names of a set must have taken in hashes before the set gets a shape. Even if no later hash has these names, the
/// shape then adds only a few percent.
pub(super) const MIN_REPEATED_BYTES: usize = 1024;
/// Number of hashes that must have had a set of names, however long these are.
pub(super) const MIN_REPEATS: u32 = 4;
/// Bytes of stored names for each byte of the table.
const NAME_BYTES_PER_BYTE: usize = 16;
/// Limits of the number of buckets. A table of the greatest size takes 2 MiB, and is rebuilt in about a millisecond.
const MIN_BUCKETS: usize = 16;
const MAX_BUCKETS: usize = 1 << 16;

/// The sets whose `check` has the same low bits.
type Bucket = [Candidate; 4];

#[derive(Clone, Copy, Debug, Default)]
struct Candidate {
    /// The high half of the set's fingerprint.
    check: u32,
    /// 0 for an unused place.
    repeats: u32,
}

/// The counts of a shard.
#[derive(Debug, Default)]
pub(super) struct Candidates {
    /// Their number is 0 or a power of two.
    buckets: Vec<Bucket>,
    /// Bytes of the names that were counted lately.
    name_bytes: usize,
}

impl Candidates {
    pub(super) fn allocated(&self) -> usize {
        size_of_val(&*self.buckets)
    }

    /// Prefetches the count of a set.
    #[inline]
    pub(super) fn prefetch(&self, fingerprint: u64) {
        let index = self.index_of((fingerprint >> 32) as u32);
        prefetch_to_write(self.buckets.as_ptr().wrapping_add(index).cast());
    }

    /// Counts a hash whose names take `bytes`. Returns true if they are worth a shape now.
    pub(super) fn is_worth_shape(&mut self, fingerprint: u64, bytes: usize) -> bool {
        let repeats = self.count(fingerprint, bytes);
        let is_worth = repeats >= MIN_REPEATS
            && (repeats as usize).saturating_mul(bytes.max(1)) >= MIN_REPEATED_BYTES;
        if is_worth {
            self.forget(fingerprint);
        }
        is_worth
    }

    /// The number of times that a set has occurred, as far as that is remembered.
    pub(super) fn repeats(&self, fingerprint: u64) -> u32 {
        let check = (fingerprint >> 32) as u32;
        let candidates = self.buckets.get(self.index_of(check)).into_iter().flatten();
        let own = candidates.filter(|candidate| candidate.check == check);
        own.map(|candidate| candidate.repeats).sum()
    }

    /// Forgets the count of a set that has just been counted.
    pub(super) fn forget(&mut self, fingerprint: u64) {
        let check = (fingerprint >> 32) as u32;
        for candidate in self.bucket(check) {
            if candidate.check == check {
                candidate.repeats = 0;
            }
        }
    }

    /// Counts a set of names that takes `bytes`, and returns the number of times that it has occurred.
    pub(super) fn count(&mut self, fingerprint: u64, bytes: usize) -> u32 {
        self.name_bytes = self.name_bytes.saturating_add(bytes);
        let check = (fingerprint >> 32) as u32;
        let is_place = |candidate: &Candidate| candidate.check == check || candidate.repeats == 0;
        let has_place = !self.buckets.is_empty() && self.bucket(check).iter().any(is_place);
        if !has_place && self.buckets.len() < self.max_buckets() {
            self.resize((2 * self.buckets.len()).max(MIN_BUCKETS));
        }
        let bucket = self.bucket(check);
        // Of equally rare sets any may give way, or the same place would change hands each time.
        bucket.rotate_left(fingerprint as usize % 2);
        let own_or_rarest =
            |candidate: &&mut Candidate| (candidate.check != check, candidate.repeats);
        let candidate = bucket.iter_mut().min_by_key(own_or_rarest);
        let candidate = candidate.expect("a bucket has places");
        if candidate.check == check {
            candidate.repeats += 1;
        } else if candidate.repeats > 1 {
            // Names that never repeat must not erase the count of a frequent set at once.
            candidate.repeats -= 1;
            return 0;
        } else {
            *candidate = Candidate { check, repeats: 1 };
        }
        candidate.repeats
    }

    /// Forgets a part of the past, and shrinks the table if it is far too large for the rest, or for so many bytes of data.
    pub(super) fn fit_to(&mut self, data_bytes: usize) {
        /// So many bytes of names are not forgotten. They allow for a thousand sets, among which slow writers find their shapes.
        const KEPT_BYTES: usize = 128 << 10;
        let forgotten = self.name_bytes.saturating_sub(KEPT_BYTES) / 16;
        self.name_bytes = (self.name_bytes - forgotten).min(data_bytes);
        if data_bytes == 0 {
            self.buckets = Vec::new();
        } else if self.buckets.len() > 2 * self.max_buckets() {
            self.resize(self.max_buckets());
        }
    }

    fn max_buckets(&self) -> usize {
        let buckets = self.name_bytes / NAME_BYTES_PER_BYTE / size_of::<Bucket>();
        1 << buckets.clamp(MIN_BUCKETS, MAX_BUCKETS).ilog2()
    }

    fn bucket(&mut self, check: u32) -> &mut Bucket {
        let index = self.index_of(check);
        &mut self.buckets[index]
    }

    #[inline]
    fn index_of(&self, check: u32) -> usize {
        check as usize & self.buckets.len().saturating_sub(1)
    }

    /// Changes the number of buckets. The sets that find no place are forgotten.
    #[cold]
    fn resize(&mut self, buckets: usize) {
        let former = std::mem::replace(&mut self.buckets, vec![Bucket::default(); buckets]);
        for candidate in former
            .as_flattened()
            .iter()
            .filter(|candidate| candidate.repeats > 0)
        {
            let mut places = self.bucket(candidate.check).iter_mut();
            if let Some(place) = places.find(|place| place.repeats == 0) {
                *place = *candidate;
            }
        }
    }
}
