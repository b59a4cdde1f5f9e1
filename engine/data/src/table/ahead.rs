//! Prefetching for the members that one command names. A lookup waits for its bucket and then for its item, and the lookups of a batch
//! wait together. An intersection gains nothing by this: it visits each bucket several times, so most are in the cache.

use arrayvec::ArrayVec;

/// Number of lookups that are prefetched together. A processor has about so many cache misses under way.
pub(super) const BATCH: usize = 16;

/// A collection that may have a table.
pub trait Prefetch {
    /// Prefetches the memory for lookups of a batch of members or fields.
    fn prefetch(&self, names: &[&[u8]]);
}

/// Returns `names`, each of which is about to be looked up in `collection`, and prefetches them there batch by batch.
#[inline]
pub fn prefetching_in<'n>(
    collection: Option<&impl Prefetch>,
    names: impl Iterator<Item = &'n [u8]>,
) -> impl Iterator<Item = &'n [u8]> {
    let mut names = names.fuse();
    let (mut batch, mut next) = (ArrayVec::<_, BATCH>::new(), 0);
    std::iter::from_fn(move || {
        if next == batch.len() {
            batch.clear();
            batch.extend(names.by_ref().take(BATCH));
            next = 0;
            // A single lookup has no other one to overlap with.
            if let Some(collection) = collection.filter(|_| batch.len() > 1) {
                collection.prefetch(&batch);
            }
        }
        let name = *batch.get(next)?;
        next += 1;
        Some(name)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::RefCell;

    impl Prefetch for RefCell<Vec<Vec<u8>>> {
        fn prefetch(&self, names: &[&[u8]]) {
            self.borrow_mut().push(names.concat());
        }
    }

    #[test]
    fn each_name_is_returned_once_and_prefetched_in_its_batch() {
        for count in [0, 2, BATCH, BATCH + 2, 3 * BATCH] {
            let (letters, batches) = (Vec::from_iter(0..count as u8), RefCell::default());
            assert!(prefetching_in(Some(&batches), letters.chunks(1)).eq(letters.chunks(1)));
            assert!(batches.borrow().iter().eq(letters.chunks(BATCH)));
        }
    }
}
