//! An ordered set of many expiries, in short sorted vectors whose capacity follows their length.
//!
//! Fields mostly get their expiries in the order of time, which would leave the nodes of a `BTreeSet` half empty.
//!
//! Invariants:
//! - No leaf is empty, and only the first can be shorter than `SHORT`.
//! - The floor of a leaf is at most its first expiry, and above all expiries of the leaves before it.

use super::expiries::Expiry;
use crate::defrag::Mover;
use crate::table::size_class::{buffer_bytes, size_class, tree_bytes};
use crate::time::UnixMillis;
use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Unbounded};

/// Maximum length of a leaf.
pub(super) const FULL: usize = if cfg!(test) { 8 } else { 64 };
/// A leaf with fewer expiries joins the leaf before it. Otherwise a few remaining expiries would each keep a whole leaf.
const SHORT: usize = FULL / 4;
const LOWEST: Expiry = (UnixMillis(i64::MIN), 0);

/// A set of expiries.
#[derive(Default)]
pub(super) struct Leaves {
    by_floor: BTreeMap<Expiry, Vec<Expiry>>,
    /// Heap memory of the vectors in bytes.
    leaf_bytes: usize,
    /// The floor of the leaf that defragmentation has examined last.
    defragmented: Option<Expiry>,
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

fn split_off_upper_half(leaf: &mut Vec<Expiry>) -> Vec<Expiry> {
    let upper = leaf.split_off(FULL / 2);
    leaf.shrink_to_fit();
    upper
}

impl Leaves {
    /// Returns false if the expiry is there already.
    pub(super) fn insert(&mut self, expiry: Expiry) -> bool {
        let leaf = match self.by_floor.range_mut(..=expiry).next_back() {
            Some((_, leaf)) => leaf,
            None => {
                let first = self.by_floor.pop_first().map(|(_, leaf)| leaf);
                let entry = self.by_floor.entry(LOWEST);
                entry.or_insert(first.unwrap_or_default())
            }
        };
        self.leaf_bytes -= buffer_bytes(leaf);
        let is_new = insert_sorted(leaf, expiry);
        let upper = (leaf.len() > FULL).then(|| split_off_upper_half(leaf));
        self.leaf_bytes += buffer_bytes(leaf);
        if let Some(upper) = upper {
            self.leaf_bytes += buffer_bytes(&upper);
            self.by_floor.insert(upper[0], upper);
        }
        is_new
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
        if 2 * leaf.len() <= leaf.capacity() {
            leaf.shrink_to(capacity_for(leaf.len()));
        }
        self.leaf_bytes += buffer_bytes(leaf);
        let len = leaf.len();
        if len == 0 || len < SHORT && self.by_floor.keys().next() != Some(&floor) {
            self.dissolve(floor);
        }
        true
    }

    /// Removes a leaf, and adds its expiries to the leaf before it.
    fn dissolve(&mut self, floor: Expiry) {
        let leaf = self.by_floor.remove(&floor).unwrap_or_default();
        self.leaf_bytes -= buffer_bytes(&leaf);
        for expiry in leaf {
            self.insert(expiry);
        }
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

    /// Examines the first leaf or the next one; see [`crate::defrag`].
    pub(super) fn defrag_leaf(&mut self, is_first: bool, mover: &mut Mover<'_>) {
        let last = self.defragmented.filter(|_| !is_first);
        let later = (last.map_or(Unbounded, Excluded), Unbounded);
        if let Some((floor, leaf)) = self.by_floor.range_mut(later).next() {
            mover.vec(leaf);
            self.defragmented = Some(*floor);
        }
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
            defragmented: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeSet;

    #[test]
    fn defragmentation_examines_each_leaf_once_in_a_pass() {
        struct AllSparse;
        impl crate::defrag::Pages for AllSparse {
            unsafe fn is_sparse(&mut self, _: *const u8) -> bool {
                true
            }
        }
        let all = (0..100).map(|time| (UnixMillis(time), 0));
        let mut leaves = Leaves::from_iter(all.clone());
        for _ in 0..2 {
            let mut pages = AllSparse;
            let mut mover = Mover::new(&mut pages);
            (0..100).for_each(|step| leaves.defrag_leaf(step == 0, &mut mover));
            assert_eq!(mover.blocks.hits, leaves.by_floor.len() as u64);
            assert!(leaves.iter().eq(all.clone()));
        }
    }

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
                prop_assert!(vectors().skip(1).all(|leaf| leaf.len() >= SHORT));
            }
        }
    }
}
