//! Leaf of the tree: the addresses of members in their order, six bytes each.
//!
//! A leaf has no scores. A member that is in the leaf is found by its address, without reading any member. Only the
//! search for a position reads members, and it fetches several at a time, so that their cache misses overlap.
//!
//! Invariant: the first `len` addresses are those of live members.

use super::member::{MemberPtr, MemberRef};
use super::probe::{Probe, partition};
use crate::table::cell::prefetch_whole;
use std::ops::Range;

/// Maximum number of members in a leaf. With the count it makes an allocation of 512 bytes.
pub(super) const LEAF: usize = 85;
/// A search first reads the last member of each group of this many, and then the members of one group.
const GROUP: usize = 8;

/// The halves of the addresses are stored apart, so that vector instructions can compare the low halves.
pub(super) struct Leaf {
    low: [u32; LEAF],
    high: [u16; LEAF],
    len: u16,
}

const _: () = assert!(size_of::<Leaf>() == 512);

impl Leaf {
    pub(super) fn empty() -> Box<Leaf> {
        Box::new(Leaf {
            low: [0; LEAF],
            high: [0; LEAF],
            len: 0,
        })
    }

    #[inline]
    pub(super) fn len(&self) -> usize {
        self.len.into()
    }

    #[inline]
    pub(super) fn is_full(&self) -> bool {
        self.len() == LEAF
    }

    #[inline]
    pub(super) fn get(&self, at: usize) -> MemberRef<'_> {
        assert!(at < self.len(), "the leaf has a member at this index");
        // SAFETY: by the invariant the member is alive. It stays alive and unchanged while its tree is borrowed.
        unsafe { MemberPtr::from_parts(self.low[at], self.high[at]).get() }
    }

    /// Prefetches the member at this index, if there is one.
    #[inline]
    pub(super) fn prefetch(&self, at: usize) {
        if at < self.len() {
            self.get(at).ptr().prefetch();
        }
    }

    /// Returns the index of a member. Invariant: the leaf contains it.
    #[inline]
    pub(super) fn index_of(&self, member: MemberPtr) -> usize {
        const TOGETHER: usize = 16;
        prefetch_whole(self);
        let (low, high) = member.into_parts();
        let (chunks, _) = self.low.as_chunks::<TOGETHER>();
        // Unlike `contains`, a fold has no early exit, and so becomes a few vector instructions.
        let lacks =
            |chunk: &&[u32; TOGETHER]| chunk.iter().fold(true, |all, own| all & (*own != low));
        let passed = chunks.iter().take_while(lacks).count() * TOGETHER;
        (passed..self.len())
            .find(|at| self.low[*at] == low && self.high[*at] == high)
            .expect("the leaf contains the member")
    }

    /// Number of members before the search position.
    #[inline]
    pub(super) fn position(&self, probe: &impl Probe) -> usize {
        prefetch_whole(self);
        let groups = self.len() / GROUP;
        let last_of = |group: usize| group * GROUP + GROUP - 1;
        (0..groups).for_each(|group| self.prefetch(last_of(group)));
        let group = partition(0, groups, |group| probe.follows(self.get(last_of(group))));
        let (start, end) = (group * GROUP, last_of(group).min(self.len()));
        (start..end).for_each(|at| self.prefetch(at));
        partition(start, end, |at| probe.follows(self.get(at)))
    }

    /// Inserts a member at index `at`. Invariant: the leaf is not full.
    #[inline]
    pub(super) fn insert(&mut self, at: usize, member: MemberPtr) {
        if at < self.len() {
            self.shift(at..self.len(), at + 1);
        }
        (self.low[at], self.high[at]) = member.into_parts();
        self.len += 1;
    }

    /// Removes a range of members.
    pub(super) fn remove(&mut self, range: Range<usize>) {
        self.shift(range.end..self.len(), range.start);
        self.len -= range.len() as u16;
    }

    /// Moves a member to another index.
    pub(super) fn relocate(&mut self, from: usize, to: usize) {
        let parts = (self.low[from], self.high[from]);
        if from < to {
            self.shift(from + 1..to + 1, from);
        } else {
            self.shift(to..from, to + 1);
        }
        (self.low[to], self.high[to]) = parts;
    }

    /// Moves the members from index `from` on to the front of `other`.
    pub(super) fn give_last(&mut self, from: usize, other: &mut Leaf) {
        let count = self.len() - from;
        other.shift(0..other.len(), count);
        other.low[..count].copy_from_slice(&self.low[from..][..count]);
        other.high[..count].copy_from_slice(&self.high[from..][..count]);
        other.len += count as u16;
        self.len -= count as u16;
    }

    /// Moves the first `count` members of `other` to the end of this leaf.
    pub(super) fn take_first(&mut self, count: usize, other: &mut Leaf) {
        let len = self.len();
        self.low[len..][..count].copy_from_slice(&other.low[..count]);
        self.high[len..][..count].copy_from_slice(&other.high[..count]);
        self.len += count as u16;
        other.remove(0..count);
    }

    #[inline]
    fn shift(&mut self, range: Range<usize>, to: usize) {
        self.low.copy_within(range.clone(), to);
        self.high.copy_within(range, to);
    }
}
