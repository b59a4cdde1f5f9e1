//! Any number of sorted integers, called keys: a list of groups, each of which is a list of leaves.
//!
//! Two levels suffice. A billion keys make about 60,000 groups, and that list changes once in about 16,000 insertions.
//!
//! Invariants:
//! - The first leaf starts at `i64::MIN`, and a group starts where its first leaf does.
//! - Each leaf and each group is at least a quarter full, unless it is the only one. An empty tree has no group.

use super::leaf::{Leaf, LeafIter, MAX_KEYS};
use crate::defrag::Mover;
use crate::random::Random;
use crate::table::size_class::block_bytes;
use std::ops::Range;
use std::slice;

/// Maximum number of leaves of a group.
const MAX_LEAVES: usize = if cfg!(test) { 8 } else { 128 };
/// Number of keys of a leaf that is filled in order. Random insertions leave about as many, so the size of a tree hardly depends
/// on how it came about.
const USUAL_KEYS: usize = MAX_KEYS * 3 / 4;
/// Number of leaves of a group that is built at once.
const USUAL_LEAVES: usize = MAX_LEAVES * 3 / 4;

/// Set of integers of any size.
#[derive(Clone, Default)]
pub(crate) struct Tree {
    groups: Box<[Group]>,
    len: usize,
    /// Heap memory of all groups in bytes.
    group_bytes: usize,
}

#[derive(Clone)]
struct Group {
    start: i64,
    leaves: Box<[Leaf]>,
}

impl Group {
    /// Heap memory in bytes.
    fn allocated(&self) -> usize {
        let blocks: usize = self.leaves.iter().map(Leaf::allocated).sum();
        slice_bytes(&self.leaves) + blocks
    }
}

fn slice_bytes<T>(items: &[T]) -> usize {
    block_bytes(size_of_val(items))
}

/// Divides `len` items into as few parts of at most `most` items as possible. Their lengths differ by at most one.
fn even_parts(len: usize, most: usize) -> impl Iterator<Item = Range<usize>> {
    let parts = len.div_ceil(most);
    let start = move |part: usize| part * (len / parts) + part.min(len % parts);
    (0..parts).map(move |part| start(part)..start(part + 1))
}

/// Puts increasing keys into leaves of at most `most` keys, of which the first begins at `start`.
fn leaves_of(start: i64, keys: &[i64], most: usize) -> Vec<Leaf> {
    let leaf = |part: Range<usize>| match part.start {
        0 => Leaf::of(start, &keys[part]),
        first => Leaf::of(keys[first], &keys[part]),
    };
    even_parts(keys.len(), most).map(leaf).collect()
}

/// Puts leaves into groups of at most `most` leaves.
fn groups_of(leaves: Vec<Leaf>, most: usize) -> Vec<Group> {
    let parts = even_parts(leaves.len(), most);
    let mut leaves = leaves.into_iter();
    let group = |part: Range<usize>| {
        let leaves: Box<[Leaf]> = leaves.by_ref().take(part.len()).collect();
        let start = leaves[0].start;
        Group { start, leaves }
    };
    parts.map(group).collect()
}

/// Replaces a range of items by others, and returns the old ones.
fn splice<T>(items: &mut Box<[T]>, range: Range<usize>, new: Vec<T>) -> Vec<T> {
    let mut all = std::mem::take(items).into_vec();
    all.reserve_exact(new.len().saturating_sub(range.len()));
    let old = all.splice(range, new).collect();
    *items = all.into();
    old
}

/// The indices of the item at `index` and of one neighbor, among at least two items.
fn with_neighbor(index: usize) -> Range<usize> {
    let first = index.saturating_sub(1);
    first..first + 2
}

impl Tree {
    /// Creates a tree of strictly increasing keys.
    pub(crate) fn of(keys: &[i64]) -> Tree {
        let groups = groups_of(leaves_of(i64::MIN, keys, USUAL_KEYS), USUAL_LEAVES);
        Tree {
            group_bytes: groups.iter().map(Group::allocated).sum(),
            groups: groups.into(),
            len: keys.len(),
        }
    }

    /// Number of keys.
    #[inline]
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    /// Heap memory in bytes.
    #[inline]
    pub(crate) fn allocated(&self) -> usize {
        slice_bytes(&self.groups) + self.group_bytes
    }

    /// The indices of the group and of the leaf where `key` belongs. None if the tree is empty.
    #[inline]
    fn locate(&self, key: i64) -> Option<(usize, usize)> {
        let later_groups = self.groups.get(1..)?;
        let group = later_groups.partition_point(|group| group.start <= key);
        let later_leaves = &self.groups[group].leaves[1..];
        let leaf = later_leaves.partition_point(|leaf| leaf.start <= key);
        self.groups[group].leaves[leaf].prefetch();
        Some((group, leaf))
    }

    /// True if `key` is in the tree.
    #[inline]
    pub(crate) fn contains(&self, key: i64) -> bool {
        self.locate(key)
            .is_some_and(|(group, leaf)| self.groups[group].leaves[leaf].contains(key))
    }

    /// Adds a key. Returns true if it is new.
    pub(crate) fn insert(&mut self, key: i64) -> bool {
        let Some((group, index)) = self.locate(key) else {
            *self = Tree::of(&[key]);
            return true;
        };
        let leaf = &mut self.groups[group].leaves[index];
        let is_new = if leaf.len() < MAX_KEYS {
            let before = leaf.allocated();
            let is_new = leaf.insert(key);
            self.group_bytes = self.group_bytes + leaf.allocated() - before;
            is_new
        } else if leaf.contains(key) {
            false
        } else {
            self.split_leaf(group, index, key);
            true
        };
        self.len += usize::from(is_new);
        is_new
    }

    /// Divides a full leaf in order to add a key to it.
    #[cold]
    fn split_leaf(&mut self, group: usize, index: usize, key: i64) {
        let leaf = &self.groups[group].leaves[index];
        let keys = leaf.keys_with(key);
        // If keys come in order, the part that they leave behind gets no more of them.
        let middle = match keys[..] {
            [.., last] if last == key => USUAL_KEYS,
            [first, ..] if first == key => keys.len() - USUAL_KEYS,
            _ => keys.len() / 2,
        };
        let halves = vec![
            Leaf::of(leaf.start, &keys[..middle]),
            Leaf::of(keys[middle], &keys[middle..]),
        ];
        self.replace_leaves(group, index..index + 1, halves);
    }

    /// Removes a key. Returns true if it was there.
    pub(crate) fn remove(&mut self, key: i64) -> bool {
        let Some((group, index)) = self.locate(key) else {
            return false;
        };
        let leaves = &mut self.groups[group].leaves;
        let before = leaves[index].allocated();
        if !leaves[index].remove(key) {
            return false;
        }
        self.group_bytes = self.group_bytes + leaves[index].allocated() - before;
        self.len -= 1;
        if self.len == 0 {
            *self = Tree::default();
        } else if leaves[index].len() < MAX_KEYS / 4 && leaves.len() > 1 {
            self.join_leaves(group, with_neighbor(index));
        }
        true
    }

    /// Makes one leaf of two, or two of equal length if their keys are too many.
    #[cold]
    fn join_leaves(&mut self, group: usize, range: Range<usize>) {
        let leaves = &self.groups[group].leaves[range.clone()];
        let keys: Vec<i64> = leaves.iter().flat_map(Leaf::iter).collect();
        let joined = leaves_of(leaves[0].start, &keys, MAX_KEYS);
        self.replace_leaves(group, range, joined);
    }

    /// Replaces some leaves of a group. Then divides the group if it is too long, or joins it with another if it is too short.
    fn replace_leaves(&mut self, group: usize, range: Range<usize>, new: Vec<Leaf>) {
        let leaves = &mut self.groups[group].leaves;
        self.group_bytes -= slice_bytes(leaves);
        self.group_bytes += new.iter().map(Leaf::allocated).sum::<usize>();
        let old = splice(leaves, range, new);
        self.group_bytes -= old.iter().map(Leaf::allocated).sum::<usize>();
        self.group_bytes += slice_bytes(leaves);
        let len = leaves.len();
        if len > MAX_LEAVES {
            self.regroup(group..group + 1);
        } else if len < MAX_LEAVES / 4 && self.groups.len() > 1 {
            self.regroup(with_neighbor(group));
        }
    }

    /// Spreads the leaves of some groups evenly over as few groups as possible.
    fn regroup(&mut self, range: Range<usize>) {
        let mut leaves = Vec::new();
        for group in &mut self.groups[range.clone()] {
            self.group_bytes -= slice_bytes(&group.leaves);
            leaves.extend(std::mem::take(&mut group.leaves));
        }
        let groups = groups_of(leaves, MAX_LEAVES);
        for group in &groups {
            self.group_bytes += slice_bytes(&group.leaves);
        }
        splice(&mut self.groups, range, groups);
    }

    /// Returns a random key. All keys are equally likely: it draws among the places that full groups and leaves would have, until it
    /// hits a key. That takes about two draws, and spares writes from counting the keys of groups.
    pub(crate) fn random(&self, random: &mut Random) -> Option<i64> {
        let leaf_places = match &*self.groups {
            [] => return None,
            [only] => only.leaves.len(),
            _ => MAX_LEAVES,
        };
        let key_places = self.len.min(MAX_KEYS);
        let mut below = |bound: usize| random.below(bound as u64) as usize;
        loop {
            let group = &self.groups[below(self.groups.len())];
            if let Some(leaf) = group.leaves.get(below(leaf_places))
                && let Some(key) = leaf.iter_from(below(key_places)).next()
            {
                return Some(key);
            }
        }
    }

    /// Iterates over the keys in increasing order.
    pub(crate) fn iter(&self) -> TreeIter<'_> {
        TreeIter {
            groups: self.groups.iter(),
            ..TreeIter::default()
        }
    }

    /// Iterates over the keys whose upper 32 bits are at least `upper_half`.
    pub(crate) fn iter_from(&self, upper_half: i32) -> TreeIter<'_> {
        let Some((group, index)) = self.locate(i64::from(upper_half) << 32) else {
            return TreeIter::default();
        };
        let leaves = &self.groups[group].leaves;
        TreeIter {
            groups: self.groups[group + 1..].iter(),
            leaves: leaves[index + 1..].iter(),
            keys: leaves[index].iter_from(leaves[index].count_below(upper_half)),
        }
    }

    /// Visits the keys from `from` to the end of its leaf. Returns the start of the next leaf, if there is one.
    pub(crate) fn visit_leaf(&self, from: i64, visit: impl FnMut(i64)) -> Option<i64> {
        let (group, index) = self.locate(from)?;
        let leaves = &self.groups[group].leaves;
        let keys = leaves[index].iter().filter(|key| *key >= from);
        keys.for_each(visit);
        match leaves.get(index + 1) {
            Some(next) => Some(next.start),
            None => self.groups.get(group + 1).map(|next| next.start),
        }
    }

    /// Frees the blocks of at least `keys` keys, in whole groups. Returns true when none is left. After the first call the tree must not
    /// be used for anything else.
    pub(crate) fn release_some(&mut self, keys: usize) -> bool {
        let mut groups = std::mem::take(&mut self.groups).into_vec();
        groups.truncate(
            groups
                .len()
                .saturating_sub(keys / (MAX_LEAVES * MAX_KEYS) + 1),
        );
        self.groups = groups.into();
        self.groups.is_empty()
    }

    /// Takes a step of defragmentation; see [`crate::defrag`]. The cursor is the index of a group.
    pub(crate) fn defrag(&mut self, cursor: u64, mover: &mut Mover<'_>) -> u64 {
        if cursor == 0 {
            mover.slice(&mut self.groups);
        }
        let Some(group) = self.groups.get_mut(cursor as usize) else {
            return 0;
        };
        mover.slice(&mut group.leaves);
        for leaf in &mut group.leaves {
            leaf.defrag(mover);
        }
        (cursor + 1) % self.groups.len() as u64
    }

    /// Asserts the invariants, and that the totals are exact.
    #[cfg(test)]
    pub(crate) fn check(&self) {
        let group_bytes: usize = self.groups.iter().map(Group::allocated).sum();
        assert_eq!(
            (self.group_bytes, self.len),
            (group_bytes, self.iter().count())
        );
        let mut last_key = None;
        for group in &self.groups {
            assert_eq!(group.start, group.leaves[0].start);
            let least = if self.groups.len() > 1 {
                MAX_LEAVES / 4
            } else {
                1
            };
            assert!((least..=MAX_LEAVES).contains(&group.leaves.len()));
            for leaf in &group.leaves {
                assert!(last_key.map_or(leaf.start == i64::MIN, |last| last < leaf.start));
                assert!((self.len.min(MAX_KEYS / 4)..=MAX_KEYS).contains(&leaf.len()));
                assert!(leaf.iter().next() >= Some(leaf.start));
                last_key = leaf.iter().last();
            }
        }
    }
}

/// Iterator over the keys of a tree.
#[derive(Default)]
pub struct TreeIter<'a> {
    groups: slice::Iter<'a, Group>,
    leaves: slice::Iter<'a, Leaf>,
    keys: LeafIter<'a>,
}

impl TreeIter<'_> {
    /// Goes to the next leaf and returns its first key.
    #[inline(never)]
    fn first_of_next_leaf(&mut self) -> Option<i64> {
        if self.leaves.len() == 0 {
            self.leaves = self.groups.next()?.leaves.iter();
        }
        self.keys = self.leaves.next()?.iter();
        self.keys.next()
    }
}

impl Iterator for TreeIter<'_> {
    type Item = i64;

    #[inline]
    fn next(&mut self) -> Option<i64> {
        self.keys.next().or_else(|| self.first_of_next_leaf())
    }
}
