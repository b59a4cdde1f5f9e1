//! Construction of a tree from sorted members: level by level, without searches.

use super::MemberPtr;
use super::leaf::{LEAF, Leaf};
use super::node::{FAN, INNER_BYTES, Inner, LEAF_BYTES, Node};
use super::tree::Tree;

/// Number of members per new leaf. It is a little less than a full leaf, so that the first insertions split none.
const LEAF_FILL: usize = LEAF - 5;
const INNER_FILL: usize = FAN - 3;

impl Tree {
    /// Creates a tree from these members. O(n).
    ///
    /// # Safety
    /// As for [`Tree::insert`], for each member. The members must be distinct and in ascending order.
    pub unsafe fn from_sorted(members: impl ExactSizeIterator<Item = MemberPtr>) -> Tree {
        let len = members.len();
        let mut members = members;
        let mut level: Vec<Node> = shares(len, LEAF_FILL)
            .map(|share| {
                let mut leaf = Leaf::empty();
                members
                    .by_ref()
                    .take(share)
                    .for_each(|member| leaf.insert(leaf.len(), member));
                Node::Leaf(leaf)
            })
            .collect();
        let mut allocated = level.len() * LEAF_BYTES;
        while level.len() > 1 {
            let shares = shares(level.len(), INNER_FILL);
            let mut nodes = level.into_iter();
            level = shares
                .map(|share| {
                    let mut inner = Inner::empty();
                    nodes.by_ref().take(share).for_each(|node| inner.push(node));
                    Node::Inner(inner)
                })
                .collect();
            allocated += level.len() * INNER_BYTES;
        }
        Tree {
            root: level.pop(),
            len,
            allocated,
        }
    }
}

/// Divides `count` into parts of at most `most`, which differ by at most one.
fn shares(count: usize, most: usize) -> impl Iterator<Item = usize> {
    let parts = count.div_ceil(most);
    (0..parts).map(move |part| count / parts + usize::from(part < count % parts))
}
