//! Public interface of the tree.

use super::node::{Edge, FAN, Inner, LEAF, Leaf, Node, clamp, find_in_leaf, locate};
use super::probe::{Key, Probe};
use super::walk::{Direction, Walk};
use super::{MemberPtr, Ranked};
use crate::defrag::Mover;
use crate::table::size_class::size_class;
use std::ops::Range;

/// Order statistic tree.
#[derive(Default)]
pub struct Tree {
    pub(super) root: Option<Node>,
    pub(super) len: usize,
    /// Number of leaves, if there is a root.
    pub(super) leaves: usize,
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
    /// The member must stay alive, and its bytes unchanged, until it has been removed from the tree or the tree has
    /// been dropped.
    pub unsafe fn insert(&mut self, score: f64, member: MemberPtr) {
        debug_assert!(!score.is_nan(), "scores are never NaN");
        let entry = Ranked { score, member };
        // SAFETY: the caller guarantees that the member is alive.
        let bytes = unsafe { member.bytes() };
        let key = Key {
            score,
            bytes,
            through: false,
        };
        let edge = Edge {
            first: true,
            last: true,
        };
        let root = self.root.get_or_insert_with(|| {
            self.leaves = 1;
            Node::Leaf(Box::new(Leaf::EMPTY))
        });
        if let Some(next) = root.insert(&key, entry, edge, &mut self.leaves) {
            let mut above = Inner::empty();
            above.push(self.root.take().expect("the root was split"));
            above.push(next);
            self.root = Some(Node::Inner(above));
        }
        self.len += 1;
    }

    /// Removes a member. O(log n).
    pub fn remove(&mut self, score: f64, bytes: &[u8]) -> Option<MemberPtr> {
        let through = Key {
            score,
            bytes,
            through: true,
        };
        let member = self.root.as_mut()?.remove(&through, &mut self.leaves)?;
        self.len -= 1;
        self.lower_root();
        Some(member)
    }

    /// Changes the score of a member. O(log n). If the member stays within its leaf, which is usual for small changes,
    /// only that leaf is written. Returns true if the member exists.
    pub fn rescore(&mut self, old: f64, new: f64, bytes: &[u8]) -> bool {
        debug_assert!(!new.is_nan(), "scores are never NaN");
        let through = Key {
            score: old,
            bytes,
            through: true,
        };
        let Some(mut node) = self.root.as_mut() else {
            return false;
        };
        let leaf = loop {
            match node {
                Node::Leaf(leaf) => break leaf,
                Node::Inner(inner) => {
                    let at = inner.child_of(&through);
                    node = inner.child_mut(at);
                }
            }
        };
        let Some(from) = find_in_leaf(leaf, &through) else {
            return false;
        };
        let member = leaf.get(from).member;
        if let Some(to) = place_within(leaf, from, new, bytes) {
            leaf.relocate(from, to, new);
            return true;
        }
        self.remove(old, bytes);
        // SAFETY: the member was in the tree until now, so its owner keeps it alive until it is removed again.
        unsafe { self.insert(new, member) };
        true
    }

    /// Removes the members with these ranks and passes them to `gone` in order. O(log n) per affected leaf.
    pub fn remove_ranks(&mut self, ranks: Range<usize>, mut gone: impl FnMut(Ranked)) {
        let ranks = clamp(ranks, self.len);
        let mut left = ranks.len();
        while left > 0 {
            let Some(root) = &mut self.root else { return };
            let removed = root.remove_run(ranks.start, left, &mut gone, &mut self.leaves);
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
                self.root = None;
            }
        }
        self.root.is_none()
    }

    fn lower_root(&mut self) {
        while let Some(root) = &self.root
            && root.width() <= usize::from(matches!(root, Node::Inner(_)))
        {
            self.root = match self.root.take() {
                Some(Node::Inner(inner)) => inner.into_single(),
                _ => None,
            };
        }
    }

    /// Number of members before a search position. O(log n).
    #[inline]
    pub fn rank(&self, probe: &impl Probe) -> usize {
        let Some(mut node) = self.root.as_ref() else {
            return 0;
        };
        let mut before = 0;
        loop {
            match node {
                Node::Leaf(leaf) => return before + leaf.position(probe),
                Node::Inner(inner) => {
                    let at = inner.child_of(probe);
                    before += inner.counts()[..at].iter().sum::<usize>();
                    node = inner.child(at);
                }
            }
        }
    }

    /// Returns the member with this rank. O(log n).
    pub fn select(&self, rank: usize) -> Option<(f64, &[u8])> {
        let root = self.root.as_ref().filter(|_| rank < self.len)?;
        let (leaf, at) = locate(root, rank);
        Some((leaf.scores()[at], leaf.bytes(at)))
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

    /// Memory of the nodes in bytes. Inner nodes take only a twentieth of it, and count as two thirds full.
    pub fn allocated(&self) -> usize {
        self.root.as_ref().map_or(0, |_| {
            let inner = (self.leaves - 1).div_ceil(FAN * 2 / 3);
            self.leaves * size_class(size_of::<Leaf>()) + inner * size_class(size_of::<Inner>())
        })
    }

    /// Moves the nodes on the way to the member of this rank; see [`crate::defrag`]. Returns the first rank of the next leaf.
    pub(crate) fn defrag(&mut self, rank: usize, mover: &mut Mover<'_>) -> Option<usize> {
        let root = self.root.as_mut().filter(|_| rank < self.len)?;
        Some(root.defrag(rank, mover)).filter(|next| *next < self.len)
    }
}

/// Returns the index in its leaf where a member belongs after a change of its score. Returns None if the member is or
/// becomes the first or the last of the leaf, because other nodes are then affected, too.
fn place_within(leaf: &Leaf, from: usize, score: f64, bytes: &[u8]) -> Option<usize> {
    let last = leaf.len() - 1;
    if from == 0 || from == last || leaf.len() > LEAF {
        return None;
    }
    let key = Key {
        score,
        bytes,
        through: false,
    };
    let before = leaf.position(&key);
    // If the member moves up, it is itself counted among the members before the new position.
    let to = before.checked_sub(usize::from(before > from))?;
    (to > 0 && to < last).then_some(to)
}
