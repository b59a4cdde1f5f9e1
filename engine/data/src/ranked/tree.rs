//! Public interface of the tree.

use super::leaf::{LEAF, Leaf};
use super::member::{MemberPtr, MemberRef};
use super::node::{Edge, INNER_BYTES, Inner, LEAF_BYTES, Node, clamp};
use super::probe::{Key, Probe};
use super::walk::{Direction, Walk};
use crate::defrag::Mover;
use std::ops::Range;

/// Order statistic tree.
#[derive(Default)]
pub struct Tree {
    pub(super) root: Option<Node>,
    pub(super) len: usize,
    /// Memory of the nodes in bytes.
    pub(super) allocated: usize,
}

impl Tree {
    /// Number of members.
    #[inline]
    pub fn len(&self) -> usize {
        self.len
    }

    /// True if there are no members.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Inserts a member that is not in the tree yet. O(log n).
    ///
    /// # Safety
    /// The member must stay alive until it has been removed from the tree or the tree has been dropped. Until then only
    /// [`Tree::rescore`] may change it.
    pub unsafe fn insert(&mut self, member: MemberPtr) {
        // SAFETY: the caller guarantees that the member is alive.
        let key = Key::after(unsafe { member.get() });
        debug_assert!(!key.score.is_nan(), "scores are never NaN");
        let edge = Edge {
            first: true,
            last: true,
        };
        let root = self.root.get_or_insert_with(|| {
            self.allocated = LEAF_BYTES;
            Node::Leaf(Leaf::empty())
        });
        if let Some(next) = root.insert(&key, member, edge, &mut self.allocated) {
            self.allocated += next.allocated() + INNER_BYTES;
            let mut above = Inner::empty();
            above.push(self.root.take().expect("the root was split"));
            above.push(next);
            self.root = Some(Node::Inner(above));
        }
        self.len += 1;
    }

    /// Removes a member. O(log n). Invariant: the tree contains it.
    pub fn remove(&mut self, member: MemberRef<'_>) {
        let root = self.root.as_mut().expect("the tree contains the member");
        root.remove(&Key::after(member), member.ptr(), &mut self.allocated);
        self.len -= 1;
        self.lower_root();
    }

    /// Changes the score in a member, and moves the member to its new rank. O(log n). If it stays within its leaf, which
    /// is usual for small changes, only that leaf is written.
    ///
    /// # Safety
    /// The tree contains the member, nothing borrows the member, and [`MemberRef::can_hold`] is true for the score.
    pub unsafe fn rescore(&mut self, member: MemberPtr, score: f64) {
        debug_assert!(!score.is_nan(), "scores are never NaN");
        // SAFETY: the member is in the tree, so its owner keeps it alive until it is removed for good. No borrow of the
        // member lasts until its score is written.
        unsafe {
            if self.move_within_leaf(member.get(), score) {
                member.set_score(score);
            } else {
                self.remove(member.get());
                member.set_score(score);
                self.insert(member);
            }
        }
    }

    /// Moves a member to the place for a new score. Returns false, and does nothing, if that might concern an inner node.
    fn move_within_leaf(&mut self, member: MemberRef<'_>, score: f64) -> bool {
        let old = Key::after(member);
        let mut node = self.root.as_mut().expect("the tree contains the member");
        let is_root = matches!(node, Node::Leaf(_));
        let leaf = loop {
            match node {
                Node::Leaf(leaf) => break leaf,
                Node::Inner(inner) => {
                    let at = inner.child_of(&old);
                    let firsts = inner.first_scores();
                    let reaches_next = firsts.get(at + 1).is_some_and(|next| score >= *next);
                    if score <= firsts[at] || reaches_next {
                        return false;
                    }
                    node = inner.child_mut(at);
                }
            }
        };
        let from = leaf.index_of(member.ptr());
        if from == 0 && !is_root {
            return false;
        }
        // The member still has its old score, so it counts among those before the new position if it moves up.
        let new = Key { score, ..old };
        if score > old.score {
            if from + 1 < leaf.len() && new.follows(leaf.get(from + 1)) {
                leaf.relocate(from, leaf.position(&new) - 1);
            }
        } else if from > 0 && !new.follows(leaf.get(from - 1)) {
            leaf.relocate(from, leaf.position(&new));
        }
        true
    }

    /// Removes the members with these ranks and passes them to `gone` in order. O(log n) per affected leaf.
    pub fn remove_ranks(&mut self, ranks: Range<usize>, mut gone: impl FnMut(MemberPtr)) {
        let ranks = clamp(ranks, self.len);
        let mut left = ranks.len();
        while left > 0 {
            let Some(root) = &mut self.root else { return };
            let removed = root.remove_run(ranks.start, left, &mut gone, &mut self.allocated);
            left -= removed;
            self.len -= removed;
            self.lower_root();
        }
    }

    /// Frees nodes with about `members` members, without accessing the members. Returns true when the tree is empty.
    pub fn release_some(&mut self, members: usize) -> bool {
        for _ in 0..members / LEAF + 1 {
            let Some(root) = &mut self.root else { break };
            self.len -= root.drop_last_leaf();
            if root.width() == 0 {
                *self = Tree::default();
            }
        }
        self.root.is_none()
    }

    fn lower_root(&mut self) {
        while let Some(root) = &self.root
            && root.width() <= usize::from(matches!(root, Node::Inner(_)))
        {
            self.allocated -= root.allocated();
            self.root = match self.root.take() {
                Some(Node::Inner(inner)) => inner.into_single(),
                _ => None,
            };
        }
    }

    /// Number of members before a search position. O(log n).
    #[inline]
    pub fn rank(&self, probe: &impl Probe) -> usize {
        self.descend(probe, |leaf| leaf.position(probe))
    }

    /// Number of members before this member. O(log n). Invariant: the tree contains it.
    #[inline]
    pub fn rank_of(&self, member: MemberRef<'_>) -> usize {
        self.descend(&Key::after(member), |leaf| leaf.index_of(member.ptr()))
    }

    /// Finds the leaf of a search position. Returns the rank of the index that `index` chooses there.
    #[inline]
    fn descend(&self, probe: &impl Probe, index: impl FnOnce(&Leaf) -> usize) -> usize {
        let Some(mut node) = self.root.as_ref() else {
            return 0;
        };
        let mut before = 0;
        loop {
            match node {
                Node::Leaf(leaf) => return before + index(leaf),
                Node::Inner(inner) => {
                    let at = inner.child_of(probe);
                    before += inner.counts()[..at].iter().sum::<usize>();
                    node = inner.child(at);
                }
            }
        }
    }

    /// Iterates over the members with these ranks in ascending order. O(log n) for the first member of each leaf, O(1)
    /// for the others.
    pub fn walk(&self, ranks: Range<usize>) -> Walk<'_> {
        Walk::new(
            self.root.as_ref(),
            clamp(ranks, self.len),
            Direction::Upwards,
        )
    }

    /// Like [`Tree::walk`], in descending order.
    pub fn walk_back(&self, ranks: Range<usize>) -> Walk<'_> {
        Walk::new(
            self.root.as_ref(),
            clamp(ranks, self.len),
            Direction::Downwards,
        )
    }

    /// Memory of the nodes in bytes.
    pub fn allocated(&self) -> usize {
        self.allocated
    }

    /// Moves the nodes on the way to the member of this rank; see [`crate::defrag`]. Returns the first rank of the next leaf.
    pub(crate) fn defrag(&mut self, rank: usize, mover: &mut Mover<'_>) -> Option<usize> {
        let root = self.root.as_mut().filter(|_| rank < self.len)?;
        Some(root.defrag(rank, mover)).filter(|next| *next < self.len)
    }
}
