//! Brings vectors into the cache before their distances are computed. Waiting for them is most of a search.

use super::Space;
use crate::table::cell::prefetch;

/// Number of vectors that are best fetched together.
pub const SIDE_BY_SIDE: usize = 8;
const LINE: usize = 64;
/// Longest vector for which prefetch instructions are faster than reads.
const SHORT: usize = 512;
/// Bytes of a vector after which the processor fetches the rest in time.
const START: usize = 4096;

/// Fetches vectors of one length. Reading a byte of each in turn makes the processor follow all of them at once,
/// which is a third faster than a prefetch instruction for each line.
#[inline]
pub fn fetch_vectors(vectors: [&[u8]; SIDE_BY_SIDE]) {
    let (len, mut sum) = (vectors.iter().fold(START, |len, it| len.min(it.len())), 0);
    for at in (0..len).step_by(LINE) {
        for vector in vectors {
            match len <= SHORT {
                true => prefetch(vector.as_ptr().wrapping_add(at)),
                false => sum ^= vector[at],
            }
        }
    }
    std::hint::black_box(sum);
}

#[inline]
pub(super) fn fetch_nodes<S: Space>(space: &S, ids: &[u32]) {
    // The addresses of the vectors are rarely in the cache either.
    ids.iter()
        .for_each(|id| prefetch(std::ptr::from_ref(space.point(*id)).cast()));
    if ids
        .first()
        .is_some_and(|id| S::bytes(space.point(*id)).len() <= SHORT)
    {
        for id in ids {
            S::bytes(space.point(*id))
                .chunks(LINE)
                .for_each(|line| prefetch(line.as_ptr()));
        }
        return;
    }
    for ids in ids.chunks(SIDE_BY_SIDE) {
        fetch_vectors(std::array::from_fn(|at| {
            S::bytes(space.point(ids[at.min(ids.len() - 1)]))
        }));
    }
}
