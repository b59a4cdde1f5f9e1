//! Ids in the order of a number: the value of a field, the start of a term, or a time.

use std::collections::BTreeSet;

/// Pairs of a number and an id.
#[derive(Default)]
pub(crate) struct Ordered(BTreeSet<Pair>);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[repr(C, packed(4))]
struct Pair(u64, u32);

impl Ordered {
    pub(super) fn insert(&mut self, number: u64, id: u32) {
        self.0.insert(Pair(number, id));
    }

    pub(super) fn remove(&mut self, number: u64, id: u32) {
        self.0.remove(&Pair(number, id));
    }

    /// The pairs from `first` on, up to the number `last`.
    pub(crate) fn range(&self, first: (u64, u32), last: u64) -> impl Iterator<Item = (u64, u32)> {
        self.0
            .range(Pair(first.0, first.1)..)
            .map(|it| (it.0, it.1))
            .take_while(move |it| it.0 <= last)
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    /// The nodes of a B-tree are a little more than half full.
    pub(super) fn bytes(&self) -> usize {
        self.0.len() * 2 * size_of::<Pair>()
    }

    pub(super) fn release_some(&mut self, count: usize) -> bool {
        (0..count).any(|_| self.0.pop_last().is_none())
    }
}
