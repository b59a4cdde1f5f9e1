//! Nodes of the tree.
//!
//! Invariants:
//! - No node is empty, except the root of an empty tree. All leaves have the same depth.
//! - An inner node's `firsts` are exactly the first members below its children. No node mentions a removed member.
//!
//! There is deliberately no minimum fill. A node that falls below a quarter is merged with a neighbour or takes entries
//! from it, but sorted insertions leave full leaves behind and a short one at the end. A full leaf passes members to a
//! neighbour before it is split, so random insertions fill the leaves to about 85 % instead of 69 %.

use super::MemberPtr;
use super::entries::{Entries, Ranked};
use super::leaf::{LEAF, Leaf};
use super::probe::{Key, Probe};
use crate::defrag::Mover;
use crate::table::size_class::size_class;
use std::ops::Range;

/// Maximum number of children of an inner node. It then has 1,248 bytes, just below the size class of 1,280.
pub(super) const FAN: usize = 31;
/// Free places that a leaf needs to take members from a full neighbour. With fewer, both would soon be full again.
const MIN_ROOM: usize = 6;
/// Memory of a leaf.
pub(super) const LEAF_BYTES: usize = size_class(size_of::<Leaf>());
/// Memory of an inner node.
pub(super) const INNER_BYTES: usize = size_class(size_of::<Inner>());

pub(super) struct Inner {
    firsts: Entries<FAN>,
    counts: [usize; FAN],
    children: [Option<Node>; FAN],
}

pub(super) enum Node {
    Leaf(Box<Leaf>),
    Inner(Box<Inner>),
}

const _: () = assert!(INNER_BYTES == 1280);

/// Indicates whether a node is the first or the last of its level. Sorted insertions arrive there, and a split then leaves the
/// full node full.
#[derive(Clone, Copy)]
pub(super) struct Edge {
    pub(super) first: bool,
    pub(super) last: bool,
}

impl Edge {
    /// Number of entries that stay in a full node when it is split to insert another at index `at`.
    fn split(self, at: usize, full: usize) -> usize {
        if self.last && at == full {
            full
        } else if self.first && at == 0 {
            0
        } else {
            full.div_ceil(2)
        }
    }
}

impl Node {
    /// Number of entries or children.
    pub(super) fn width(&self) -> usize {
        match self {
            Node::Leaf(leaf) => leaf.len(),
            Node::Inner(inner) => inner.len(),
        }
    }

    /// Number of members in the node and below it.
    pub(super) fn count(&self) -> usize {
        match self {
            Node::Leaf(leaf) => leaf.len(),
            Node::Inner(inner) => inner.counts().iter().sum(),
        }
    }

    /// Memory of the node in bytes, without its children.
    pub(super) fn allocated(&self) -> usize {
        match self {
            Node::Leaf(_) => LEAF_BYTES,
            Node::Inner(_) => INNER_BYTES,
        }
    }

    pub(super) fn first(&self) -> Ranked {
        match self {
            Node::Leaf(leaf) => Ranked {
                score: leaf.get(0).score(),
                member: leaf.get(0).ptr(),
            },
            Node::Inner(inner) => inner.firsts.get(0),
        }
    }

    /// As [`Node::first`], without reading the member.
    fn first_member(&self) -> MemberPtr {
        match self {
            Node::Leaf(leaf) => leaf.get(0).ptr(),
            Node::Inner(inner) => inner.firsts.members()[0],
        }
    }

    fn least(&self) -> usize {
        match self {
            Node::Leaf(_) => LEAF / 4,
            Node::Inner(_) => FAN / 4,
        }
    }

    /// Inserts a member that is not in the tree yet. If the node had to be split, returns the new node, which must
    /// follow this one. Here and below, `allocated` is the memory of all nodes of the tree.
    pub(super) fn insert(
        &mut self,
        key: &Key<'_>,
        member: MemberPtr,
        edge: Edge,
        allocated: &mut usize,
    ) -> Option<Node> {
        match self {
            Node::Leaf(leaf) => insert_into_leaf(leaf, key, member, edge),
            Node::Inner(inner) => {
                let mut at = inner.child_of(key);
                if inner.relieve(at) {
                    at = inner.child_of(key);
                }
                let edge_below = Edge {
                    first: edge.first && at == 0,
                    last: edge.last && at + 1 == inner.len(),
                };
                let child = inner.child_mut(at);
                let split = child.insert(key, member, edge_below, allocated);
                match split {
                    None => {
                        inner.counts[at] += 1;
                        if key.score <= inner.first_scores()[at] {
                            inner.update_first(at);
                        }
                        None
                    }
                    Some(next) => {
                        *allocated += next.allocated();
                        inner.recount(at);
                        inner.insert_child(at + 1, next, edge)
                    }
                }
            }
        }
    }

    /// Removes up to `most` members, starting at `rank`, from a single leaf and passes them to `gone`. Returns how many
    /// it removed. Invariant: `rank` is less than the node's count.
    pub(super) fn remove_run(
        &mut self,
        rank: usize,
        most: usize,
        gone: &mut impl FnMut(MemberPtr),
        allocated: &mut usize,
    ) -> usize {
        debug_assert!(rank < self.count(), "the node has a member of this rank");
        match self {
            Node::Leaf(leaf) => {
                let range = rank..leaf.len().min(rank.saturating_add(most));
                range.clone().for_each(|at| gone(leaf.get(at).ptr()));
                leaf.remove(range.clone());
                range.len()
            }
            Node::Inner(inner) => {
                let (at, rank) = inner.child_at(rank);
                let removed = inner.child_mut(at).remove_run(rank, most, gone, allocated);
                *allocated -= inner.after_removal(at, removed);
                removed
            }
        }
    }

    /// Removes a member. Invariant: it is below this node, and `after` is the position after it.
    pub(super) fn remove(&mut self, after: &Key<'_>, member: MemberPtr, allocated: &mut usize) {
        match self {
            Node::Leaf(leaf) => {
                let at = leaf.index_of(member);
                leaf.remove(at..at + 1);
            }
            Node::Inner(inner) => {
                let at = inner.child_of(after);
                inner.child_mut(at).remove(after, member, allocated);
                *allocated -= inner.after_removal(at, 1);
            }
        }
    }

    /// Moves the leaf with the member of this rank, and the inner nodes whose first leaf it is. Returns the rank after that leaf.
    pub(super) fn defrag(&mut self, rank: usize, mover: &mut Mover<'_>) -> usize {
        match self {
            Node::Leaf(leaf) => {
                mover.boxed(leaf);
                leaf.len()
            }
            Node::Inner(inner) => {
                if rank == 0 {
                    mover.boxed(inner);
                }
                let (mut at, mut before) = (0, 0);
                while before + inner.counts[at] <= rank {
                    (at, before) = (at + 1, before + inner.counts[at]);
                }
                let child = inner.children[at].as_mut().expect("a counted child exists");
                before + child.defrag(rank - before, mover)
            }
        }
    }
}

impl Node {
    /// Frees the last leaf below this node. Returns its number of members. The remaining tree is no longer valid for
    /// searches.
    pub(super) fn drop_last_leaf(&mut self) -> usize {
        match self {
            Node::Leaf(leaf) => {
                let count = leaf.len();
                leaf.remove(0..count);
                count
            }
            Node::Inner(inner) => {
                let last = inner.len() - 1;
                let child = inner.child_mut(last);
                let count = child.drop_last_leaf();
                if child.width() == 0 {
                    inner.remove_at(last);
                }
                count
            }
        }
    }
}

fn insert_into_leaf(leaf: &mut Leaf, key: &Key<'_>, member: MemberPtr, edge: Edge) -> Option<Node> {
    // Members that arrive in order, as times do, need no search.
    let at = if leaf.len() == 0 || (edge.last && key.follows(leaf.get(leaf.len() - 1))) {
        leaf.len()
    } else if edge.first && !key.follows(leaf.get(0)) {
        0
    } else {
        leaf.position(key)
    };
    if !leaf.is_full() {
        leaf.insert(at, member);
        return None;
    }
    let stay = edge.split(at, LEAF);
    let mut next = Leaf::empty();
    leaf.give_last(stay, &mut next);
    if at <= stay && stay < LEAF {
        leaf.insert(at, member);
    } else {
        next.insert(at - stay, member);
    }
    Some(Node::Leaf(next))
}

impl Inner {
    pub(super) fn empty() -> Box<Inner> {
        Box::new(Inner {
            firsts: Entries::EMPTY,
            counts: [0; FAN],
            children: [const { None }; FAN],
        })
    }

    #[inline]
    pub(super) fn len(&self) -> usize {
        self.firsts.len()
    }

    /// The lowest score below each child.
    #[inline]
    pub(super) fn first_scores(&self) -> &[f64] {
        self.firsts.scores()
    }

    #[inline]
    pub(super) fn counts(&self) -> &[usize] {
        &self.counts[..self.len()]
    }

    #[inline]
    pub(super) fn child(&self, at: usize) -> &Node {
        self.children[at]
            .as_ref()
            .expect("places below the length hold a child")
    }

    #[inline]
    pub(super) fn child_mut(&mut self, at: usize) -> &mut Node {
        self.children[at]
            .as_mut()
            .expect("places below the length hold a child")
    }

    #[cfg(test)]
    pub(super) fn children(&self) -> impl Iterator<Item = &Node> {
        self.children.iter().flatten()
    }

    /// Returns the child that contains a search position. A position between two children belongs to the end of the
    /// first one.
    #[inline]
    pub(super) fn child_of(&self, probe: &impl Probe) -> usize {
        probe.position(1, &self.firsts) - 1
    }

    /// Returns the child that contains the member with this rank, and the member's rank within the child.
    #[inline]
    pub(super) fn child_at(&self, rank: usize) -> (usize, usize) {
        let mut rank = rank;
        for (at, count) in self.counts().iter().enumerate() {
            if rank < *count {
                return (at, rank);
            }
            rank -= count;
        }
        unreachable!("a rank below the count is in some child")
    }

    /// Returns the first child. Used for inner nodes with a single child.
    pub(super) fn into_single(mut self: Box<Self>) -> Option<Node> {
        self.children[0].take()
    }

    pub(super) fn push(&mut self, node: Node) {
        let at = self.len();
        self.firsts.push(node.first());
        self.counts[at] = node.count();
        self.children[at] = Some(node);
    }

    fn update_first(&mut self, at: usize) {
        // Reading the score of a first member that has stayed the same would cost a cache miss.
        if self.child(at).first_member() != self.firsts.members()[at] {
            let first = self.child(at).first();
            self.firsts.set(at, first);
        }
    }

    /// If the child at index `at` is a full leaf, moves members to a neighbour that has room. Returns true if it did.
    #[inline]
    fn relieve(&mut self, at: usize) -> bool {
        if self.counts[at] != LEAF || !matches!(self.child(at), Node::Leaf(_)) {
            return false;
        }
        let neighbours = at.saturating_sub(1)..self.len().min(at + 2);
        let emptiest = neighbours.min_by_key(|neighbour| self.counts[*neighbour]);
        let roomy = emptiest.filter(|neighbour| self.counts[*neighbour] + MIN_ROOM <= LEAF);
        if let Some(neighbour) = roomy {
            self.join(neighbour.min(at));
        }
        roomy.is_some()
    }

    fn recount(&mut self, at: usize) {
        self.counts[at] = self.child(at).count();
        self.update_first(at);
    }

    fn insert_child(&mut self, at: usize, node: Node, edge: Edge) -> Option<Node> {
        if !self.firsts.is_full() {
            self.insert_at(at, node);
            return None;
        }
        let stay = edge.split(at, FAN);
        let mut next = Inner::empty();
        self.give_last(stay, &mut next);
        if at <= stay && stay < FAN {
            self.insert_at(at, node);
        } else {
            next.insert_at(at - stay, node);
        }
        Some(Node::Inner(next))
    }

    fn insert_at(&mut self, at: usize, node: Node) {
        let len = self.len();
        self.firsts.insert(at, node.first());
        self.counts[at..=len].rotate_right(1);
        self.counts[at] = node.count();
        self.children[at..=len].rotate_right(1);
        self.children[at] = Some(node);
    }

    fn remove_at(&mut self, at: usize) {
        let len = self.len();
        self.firsts.remove(at..at + 1);
        self.counts[at..len].rotate_left(1);
        self.children[at] = None;
        self.children[at..len].rotate_left(1);
    }

    /// Moves the children from index `from` on to the front of `other`.
    fn give_last(&mut self, from: usize, other: &mut Inner) {
        let (len, old) = (self.len(), other.len());
        let count = len - from;
        self.firsts.give_last(from, &mut other.firsts);
        other.counts[..old + count].rotate_right(count);
        other.counts[..count].copy_from_slice(&self.counts[from..len]);
        other.children[..old + count].rotate_right(count);
        other.children[..count].swap_with_slice(&mut self.children[from..len]);
    }

    /// Moves the first `count` children of `other` to the end of this node.
    fn take_first(&mut self, count: usize, other: &mut Inner) {
        let (len, old) = (self.len(), other.len());
        self.firsts.take_first(count, &mut other.firsts);
        self.counts[len..len + count].copy_from_slice(&other.counts[..count]);
        other.counts[..old].rotate_left(count);
        self.children[len..len + count].swap_with_slice(&mut other.children[..count]);
        other.children[..old].rotate_left(count);
    }

    /// Updates the child at index `at` after `removed` members below it were removed. Returns the bytes that this has freed.
    fn after_removal(&mut self, at: usize, removed: usize) -> usize {
        self.counts[at] -= removed;
        let (child, children) = (self.child(at), self.len());
        let (width, least, allocated) = (child.width(), child.least(), child.allocated());
        if width == 0 {
            self.remove_at(at);
        } else {
            self.update_first(at);
            if width < least && children > 1 {
                self.join(at.saturating_sub(1));
            }
        }
        (children - self.len()) * allocated
    }

    /// Merges the children `at` and `at + 1`, or distributes their entries evenly if they do not fit into one node.
    fn join(&mut self, at: usize) {
        let [left, right] = &mut self.children[at..at + 2] else {
            unreachable!("the range has two elements")
        };
        let (Some(left), Some(right)) = (left, right) else {
            unreachable!("places below the length hold a child")
        };
        match (left, right) {
            (Node::Leaf(left), Node::Leaf(right)) => match balance(left.len(), right.len(), LEAF) {
                Balance::Give(from) => left.give_last(from, right),
                Balance::Take(count) => left.take_first(count, right),
            },
            (Node::Inner(left), Node::Inner(right)) => {
                match balance(left.len(), right.len(), FAN) {
                    Balance::Give(from) => left.give_last(from, right),
                    Balance::Take(count) => left.take_first(count, right),
                }
            }
            _ => unreachable!("leaves are all at one depth"),
        }
        if self.child(at + 1).width() == 0 {
            self.remove_at(at + 1);
        } else {
            self.recount(at + 1);
        }
        self.recount(at);
    }
}

/// Movement of entries between two adjacent nodes, as seen from the left one.
enum Balance {
    /// Moves the entries from this index on to the right node.
    Give(usize),
    /// Takes this number of entries from the right node.
    Take(usize),
}

fn balance(left: usize, right: usize, full: usize) -> Balance {
    let half = (left + right).div_ceil(2);
    if left + right <= full {
        Balance::Take(right)
    } else if left > half {
        Balance::Give(half)
    } else {
        Balance::Take(half - left)
    }
}

/// Returns the leaf that contains the member with this rank, and its index there. Invariant: `rank` is less than the
/// number of members.
#[inline]
pub(super) fn locate(root: &Node, rank: usize) -> (&Leaf, usize) {
    let (mut node, mut rank) = (root, rank);
    loop {
        match node {
            Node::Leaf(leaf) => return (leaf, rank),
            Node::Inner(inner) => {
                let (at, below) = inner.child_at(rank);
                (node, rank) = (inner.child(at), below);
            }
        }
    }
}

/// Limits a range of ranks to those below `count`.
pub(super) fn clamp(range: Range<usize>, count: usize) -> Range<usize> {
    let end = range.end.min(count);
    range.start.min(end)..end
}
