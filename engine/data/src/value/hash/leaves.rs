//! An ordered set of many expiries, in short sorted vectors whose capacity follows their length.
//!
//! Fields mostly get their expiries in the order of time, which would leave the nodes of a `BTreeSet` half empty.
//!
//! Invariants:
//! - No leaf is empty.
//! - The floor of a leaf is at most its first expiry, and above all expiries of the leaves before it.

use super::expiries::Expiry;
use crate::table::size_class::{buffer_bytes, size_class, tree_bytes};
use crate::time::UnixMillis;
use std::collections::BTreeMap;

/// Maximum length of a leaf.
pub(super) const FULL: usize = if cfg!(test) { 8 } else { 64 };
const LOWEST: Expiry = (UnixMillis(i64::MIN), 0);

/// A set of expiries.
#[derive(Default)]
pub(super) struct Leaves {
    by_floor: BTreeMap<Expiry, Vec<Expiry>>,
    /// Heap memory of the vectors in bytes.
    leaf_bytes: usize,
}

/// The capacity that the allocator gives to `len` expiries anyway.
fn capacity_for(len: usize) -> usize {
    size_class(len * size_of::<Expiry>()) / size_of::<Expiry>()
}

/// Adds an expiry to a sorted vector. Returns false if it is there already.
pub(super) fn insert_sorted(leaf: &mut Vec<Expiry>, expiry: Expiry) -> bool {
    let Err(index) = leaf.binary_search(&expiry) else {
        return false;
    };
    leaf.reserve_exact(capacity_for(leaf.len() + 1) - leaf.len());
    leaf.insert(index, expiry);
    true
}

impl Leaves {
    /// Returns false if the expiry is there already.
    pub(super) fn insert(&mut self, expiry: Expiry) -> bool {
        let leaf = match self.by_floor.range_mut(..=expiry).next_back() {
            Some((_, leaf)) => leaf,
            None => self.by_floor.entry(LOWEST).or_default(),
        };
        self.leaf_bytes -= buffer_bytes(leaf);
        let upper = (leaf.len() == FULL).then(|| {
            let upper = leaf.split_off(FULL / 2);
            leaf.shrink_to_fit();
            upper
        });
        let is_new = upper.is_none() && insert_sorted(leaf, expiry);
        self.leaf_bytes += buffer_bytes(leaf);
        let Some(upper) = upper else {
            return is_new;
        };
        self.leaf_bytes += buffer_bytes(&upper);
        self.by_floor.insert(upper[0], upper);
        self.insert(expiry)
    }

    /// Returns false if the expiry is not there.
    pub(super) fn remove(&mut self, expiry: Expiry) -> bool {
        let Some((&floor, leaf)) = self.by_floor.range_mut(..=expiry).next_back() else {
            return false;
        };
        let Ok(index) = leaf.binary_search(&expiry) else {
            return false;
        };
        self.leaf_bytes -= buffer_bytes(leaf);
        leaf.remove(index);
        if leaf.is_empty() {
            self.by_floor.remove(&floor);
            return true;
        }
        if 2 * leaf.len() <= leaf.capacity() {
            leaf.shrink_to(capacity_for(leaf.len()));
        }
        self.leaf_bytes += buffer_bytes(leaf);
        true
    }

    pub(super) fn first(&self) -> Option<Expiry> {
        self.by_floor.first_key_value().map(|(_, leaf)| leaf[0])
    }

    /// All expiries, the earliest first.
    pub(super) fn iter(&self) -> impl Iterator<Item = Expiry> {
        self.by_floor.values().flatten().copied()
    }

    /// The number of expiries after the time `from`, and at or before the time `to`.
    pub(super) fn count_between(&self, from: UnixMillis, to: UnixMillis) -> usize {
        let until = |leaf: &[Expiry], time| leaf.partition_point(|(at, _)| *at <= time);
        let mut count = 0;
        for (floor, leaf) in self.by_floor.range(..=(to, u64::MAX)).rev() {
            count += until(leaf, to) - until(leaf, from);
            if floor.0 <= from {
                break;
            }
        }
        count
    }

    /// Heap memory in bytes.
    pub(super) fn allocated(&self) -> usize {
        tree_bytes::<(Expiry, Vec<Expiry>)>(self.by_floor.len()) + self.leaf_bytes
    }
}

impl FromIterator<Expiry> for Leaves {
    fn from_iter<I: IntoIterator<Item = Expiry>>(expiries: I) -> Leaves {
        let mut leaves = Leaves::default();
        for expiry in expiries {
            leaves.insert(expiry);
        }
        leaves
    }
}

/// A copy of a vector has no spare capacity, so the sizes are added again.
impl Clone for Leaves {
    fn clone(&self) -> Leaves {
        let by_floor = self.by_floor.clone();
        Leaves {
            leaf_bytes: by_floor.values().map(buffer_bytes).sum(),
            by_floor,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeSet;

    proptest! {
        #![proptest_config(crate::cases::cases(100))]
        #[test]
        fn leaves_agree_with_a_set_and_know_their_size(
            steps in proptest::collection::vec((0..6, -20..20_i64, 0..6_u64, 0..15_i64), 0..600),
        ) {
            let (mut leaves, mut model) = (Leaves::default(), BTreeSet::new());
            for (step, time, hash, span) in steps {
                let expiry = (UnixMillis(time), hash);
                match step {
                    0..3 => prop_assert_eq!(leaves.insert(expiry), model.insert(expiry)),
                    3 => prop_assert_eq!(leaves.remove(expiry), model.remove(&expiry)),
                    4 => prop_assert!(model.pop_first().is_none_or(|first| leaves.remove(first))),
                    _ => leaves = leaves.clone(),
                }
                prop_assert!(leaves.iter().eq(model.iter().copied()));
                prop_assert_eq!(leaves.first(), model.first().copied());
                let between = model.iter().filter(|(at, _)| time < at.0 && at.0 <= time + span);
                let counted = leaves.count_between(UnixMillis(time), UnixMillis(time + span));
                prop_assert_eq!(counted, between.count());
                let vectors = || leaves.by_floor.values();
                prop_assert_eq!(leaves.leaf_bytes, vectors().map(buffer_bytes).sum::<usize>());
                prop_assert!(vectors().all(|leaf| leaf.len() <= FULL && leaf.capacity() < 2 * leaf.len()));
            }
        }
    }
}
