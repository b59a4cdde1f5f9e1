//! Short sorted array of members with copies of their scores: an inner node's index of its children.
//!
//! The scores are stored together, separate from the members. So a search reads few cache lines, and follows pointers
//! only to compare members with equal scores.
//!
//! Invariant: the first `len` members are alive.

use super::member::{MemberPtr, MemberRef};
use std::ops::Range;

/// Member with a copy of its score.
#[derive(Clone, Copy, Debug)]
pub(super) struct Ranked {
    pub(super) score: f64,
    pub(super) member: MemberPtr,
}

/// Sorted array of up to `N` members.
pub struct Entries<const N: usize> {
    len: u16,
    scores: [f64; N],
    members: [MemberPtr; N],
}

impl<const N: usize> Entries<N> {
    pub(super) const EMPTY: Self = Entries {
        len: 0,
        scores: [0.0; N],
        members: [MemberPtr::NOWHERE; N],
    };

    #[inline]
    pub(super) fn len(&self) -> usize {
        self.len as usize
    }

    #[inline]
    pub(super) fn is_full(&self) -> bool {
        self.len() == N
    }

    #[inline]
    pub(super) fn scores(&self) -> &[f64] {
        &self.scores[..self.len()]
    }

    #[inline]
    pub(super) fn members(&self) -> &[MemberPtr] {
        &self.members[..self.len()]
    }

    #[inline]
    pub(super) fn get(&self, at: usize) -> Ranked {
        Ranked {
            score: self.scores()[at],
            member: self.members()[at],
        }
    }

    pub(super) fn set(&mut self, at: usize, entry: Ranked) {
        debug_assert!(at < self.len());
        self.scores[at] = entry.score;
        self.members[at] = entry.member;
    }

    /// Returns the member at index `at`.
    #[inline]
    pub(super) fn member(&self, at: usize) -> MemberRef<'_> {
        // SAFETY: by the invariant the member is alive. It stays alive while the tree that contains it is borrowed.
        unsafe { self.members()[at].get() }
    }

    /// Inserts an entry at index `at`. Invariant: the array is not full.
    pub(super) fn insert(&mut self, at: usize, entry: Ranked) {
        let len = self.len();
        debug_assert!(
            len < N && at <= len,
            "the array has room for an entry at this index"
        );
        self.scores.copy_within(at..len, at + 1);
        self.members.copy_within(at..len, at + 1);
        self.len += 1;
        self.set(at, entry);
    }

    pub(super) fn push(&mut self, entry: Ranked) {
        self.insert(self.len(), entry);
    }

    /// Removes a range of entries.
    pub(super) fn remove(&mut self, range: Range<usize>) {
        let len = self.len();
        self.scores.copy_within(range.end..len, range.start);
        self.members.copy_within(range.end..len, range.start);
        self.len -= range.len() as u16;
    }

    /// Moves the entries from index `from` on to the front of `other`.
    pub(super) fn give_last(&mut self, from: usize, other: &mut Self) {
        let (count, len) = (self.len() - from, other.len());
        other.scores.copy_within(..len, count);
        other.members.copy_within(..len, count);
        other.scores[..count].copy_from_slice(&self.scores[from..from + count]);
        other.members[..count].copy_from_slice(&self.members[from..from + count]);
        other.len += count as u16;
        self.len -= count as u16;
    }

    /// Moves the first `count` entries of `other` to the end of this array.
    pub(super) fn take_first(&mut self, count: usize, other: &mut Self) {
        let len = self.len();
        self.scores[len..len + count].copy_from_slice(&other.scores[..count]);
        self.members[len..len + count].copy_from_slice(&other.members[..count]);
        self.len += count as u16;
        other.remove(0..count);
    }
}
