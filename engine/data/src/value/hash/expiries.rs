//! The expiry times of a large hash's fields in ascending order, each with the hash of its name.

use crate::table::size_class::size_class;
use crate::time::UnixMillis;
use std::collections::BTreeSet;

pub(super) type Expiry = (UnixMillis, u64);

/// Maximum length of the sorted vector.
const MAX_FEW: usize = if cfg!(test) { 8 } else { 64 };

/// Memory for each expiry in a B-tree, whose nodes are about half full.
const TREE_BYTES: usize = 2 * size_of::<Expiry>();

/// A set of expiries.
#[derive(Clone)]
pub(super) enum Expiries {
    /// One long value makes a hash large, so many have only a few fields.
    Few(Vec<Expiry>),
    Many(BTreeSet<Expiry>),
}

impl Default for Expiries {
    fn default() -> Self {
        Expiries::Few(Vec::new())
    }
}

impl Expiries {
    pub(super) fn insert(&mut self, expiry: Expiry) {
        match self {
            Expiries::Many(tree) => _ = tree.insert(expiry),
            Expiries::Few(few) if few.len() == MAX_FEW => {
                *self = Expiries::Many(few.iter().copied().chain([expiry]).collect())
            }
            Expiries::Few(few) => {
                if let Err(index) = few.binary_search(&expiry) {
                    let capacity =
                        size_class((few.len() + 1) * size_of::<Expiry>()) / size_of::<Expiry>();
                    few.reserve_exact(capacity - few.len());
                    few.insert(index, expiry);
                }
            }
        }
    }

    pub(super) fn remove(&mut self, expiry: Expiry) {
        match self {
            Expiries::Many(tree) => _ = tree.remove(&expiry),
            Expiries::Few(few) => {
                if let Ok(index) = few.binary_search(&expiry) {
                    few.remove(index);
                }
            }
        }
    }

    pub(super) fn first(&self) -> Option<Expiry> {
        match self {
            Expiries::Many(tree) => tree.first().copied(),
            Expiries::Few(few) => few.first().copied(),
        }
    }

    pub(super) fn remove_first(&mut self) {
        match self {
            Expiries::Many(tree) => _ = tree.pop_first(),
            Expiries::Few(few) if few.is_empty() => {}
            Expiries::Few(few) => _ = few.remove(0),
        }
    }

    /// The expiries up to `now`, the earliest first.
    pub(super) fn until(&self, now: UnixMillis) -> impl Iterator<Item = Expiry> {
        let (few, tree) = match self {
            Expiries::Few(few) => (&few[..], None),
            Expiries::Many(tree) => (&[][..], Some(tree)),
        };
        few.iter()
            .chain(tree.into_iter().flatten())
            .copied()
            .take_while(move |(at, _)| *at <= now)
    }

    /// Heap memory in bytes.
    pub(super) fn allocated(&self) -> usize {
        match self {
            Expiries::Many(tree) => tree.len() * TREE_BYTES,
            Expiries::Few(few) => size_class(few.capacity() * size_of::<Expiry>()),
        }
    }
}
