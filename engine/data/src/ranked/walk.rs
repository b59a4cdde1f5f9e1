//! Iterator over the members of a tree in either direction.

use super::leaf::Leaf;
use super::member::MemberRef;
use super::node::{Node, locate};
use std::ops::Range;

/// Number of members that are prefetched ahead of the current one.
const AHEAD: usize = 6;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Direction {
    Upwards,
    Downwards,
}

/// Iterator over members.
pub struct Walk<'t> {
    root: Option<&'t Node>,
    /// Ranks that have not been returned yet.
    ranks: Range<usize>,
    direction: Direction,
    /// Current leaf.
    leaf: Option<&'t Leaf>,
    /// Number of entries of the leaf that have not been returned yet.
    left: usize,
}

impl<'t> Walk<'t> {
    /// Invariant: `ranks` are less than the number of members below `root`.
    pub(super) fn new(root: Option<&'t Node>, ranks: Range<usize>, direction: Direction) -> Self {
        debug_assert!(ranks.end <= root.map_or(0, Node::count), "the ranks exist");
        Walk {
            root,
            ranks,
            direction,
            leaf: None,
            left: 0,
        }
    }

    /// Finds the next leaf from the root. Leaves deliberately have no links to each other, because this descent costs
    /// little per leaf.
    #[cold]
    fn enter(&mut self) -> Option<&'t Leaf> {
        let root = self.root?;
        let (leaf, left) = match self.direction {
            Direction::Upwards => {
                let (leaf, at) = locate(root, self.ranks.start);
                (leaf, leaf.len() - at)
            }
            Direction::Downwards => {
                let (leaf, at) = locate(root, self.ranks.end - 1);
                (leaf, at + 1)
            }
        };
        self.leaf = Some(leaf);
        self.left = left;
        let soon = AHEAD.min(left).min(self.ranks.len());
        (0..soon).for_each(|ahead| self.prefetch(leaf, ahead));
        Some(leaf)
    }

    #[inline]
    fn prefetch(&self, leaf: &Leaf, ahead: usize) {
        let at = match self.direction {
            Direction::Upwards => leaf.len() - self.left + ahead,
            Direction::Downwards => (self.left - 1).wrapping_sub(ahead),
        };
        leaf.prefetch(at);
    }
}

impl<'t> Iterator for Walk<'t> {
    type Item = MemberRef<'t>;

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        if self.ranks.is_empty() {
            return None;
        }
        let leaf = match self.leaf {
            Some(leaf) if self.left > 0 => leaf,
            _ => self.enter()?,
        };
        self.prefetch(leaf, AHEAD);
        let at = match self.direction {
            Direction::Upwards => {
                self.ranks.start += 1;
                leaf.len() - self.left
            }
            Direction::Downwards => {
                self.ranks.end -= 1;
                self.left - 1
            }
        };
        self.left -= 1;
        Some(leaf.get(at))
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.ranks.len(), Some(self.ranks.len()))
    }
}

impl ExactSizeIterator for Walk<'_> {}
