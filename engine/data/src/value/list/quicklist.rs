//! Quicklist: a sequence of nodes, for lists that are too large for one listpack.
//!
//! Invariants:
//! - No node is empty, and `len` is the total number of their elements.
//! - A node that exceeds the limit has a single element or was created under another limit.

use std::ops::Range;

use super::node::{Node, NodeLimit, NodeRef};
use super::nodes::Nodes;
use super::{End, Side};
use crate::limits::Limits;
use crate::memory::Allocated;
use crate::packed::element::Wanted;
use crate::packed::listpack::Listpack;
use crate::value::piece::Sheddable;

/// Sequence of nodes.
#[derive(Debug, Clone, Default)]
pub(super) struct Quicklist {
    pub(super) nodes: Nodes,
    len: usize,
}

impl Quicklist {
    /// Creates a quicklist with the elements of a listpack.
    pub(super) fn of(pack: Listpack) -> Quicklist {
        let mut quick = Quicklist::default();
        quick.push_pack(pack);
        quick
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn allocated(&self) -> usize {
        size_of::<Quicklist>() + self.nodes.allocated()
    }

    /// Appends a copy of a node, unless it is empty.
    pub(super) fn push_node(&mut self, node: NodeRef<'_>) {
        match node {
            NodeRef::Packed(pack) if pack.is_ambiguous() => {
                let limit = NodeLimit::of(&Limits::default());
                for element in pack.iter() {
                    element.with_bytes(|bytes| self.push(End::Back, bytes, limit));
                }
            }
            NodeRef::Packed(pack) => self.push_pack(pack.clone()),
            NodeRef::Plain(bytes) => {
                self.nodes.insert(self.nodes.len(), Node::plain(bytes));
                self.len += 1;
            }
        }
    }

    /// Appends a listpack as a node, unless it is empty.
    fn push_pack(&mut self, pack: Listpack) {
        if !pack.is_empty() {
            let node = Node::packed(pack);
            self.len += node.len();
            self.nodes.insert(self.nodes.len(), node);
        }
    }

    /// Converts a quicklist with a single node into its listpack if `admits` returns true. An empty quicklist becomes
    /// an empty listpack.
    pub(super) fn into_listpack(
        mut self,
        admits: impl FnOnce(&Listpack) -> bool,
    ) -> Result<Listpack, Quicklist> {
        if self.nodes.len() > 1 {
            return Err(self);
        }
        let Some(node) = self.nodes.front() else {
            return Ok(Listpack::new());
        };
        if !node.with_contents(|node| matches!(node, NodeRef::Packed(pack) if admits(pack))) {
            return Err(self);
        }
        let node = self.nodes.take(0);
        node.into_listpack().map_err(|node| {
            self.nodes.insert(0, node);
            self
        })
    }

    #[inline]
    pub(super) fn push(&mut self, end: End, element: &[u8], limit: NodeLimit) {
        let (place, own_limit) = match end {
            // Larger nodes compress better.
            End::Front if self.nodes.compresses() => (0, limit),
            End::Front => (0, limit.in_front()),
            End::Back => (self.nodes.len(), limit),
        };
        let nearest = place.saturating_sub(1);
        if !self.push_into(nearest, end, element, own_limit) {
            self.nodes.insert(place, Node::of(element, limit));
        }
        self.len += 1;
    }

    /// Moves all nodes of `other` to an end, in their order.
    pub(super) fn attach(&mut self, end: End, other: Quicklist) {
        self.len += other.len;
        let mut nodes = other.nodes.into_ring();
        while let Some((at, mut node)) = match end {
            End::Front => nodes.pop_back().map(|node| (0, node)),
            End::Back => nodes.pop_front().map(|node| (self.nodes.len(), node)),
        } {
            // A point-in-time read of this list must not take it for one of its own nodes.
            node.number = 0;
            self.nodes.insert(at, node);
        }
        self.nodes.settle();
    }

    /// Adds an element to the packed node at an end, whatever its size.
    pub(super) fn put_back(&mut self, end: End, element: &[u8]) {
        let number = match end {
            End::Front => 0,
            End::Back => self.nodes.len() - 1,
        };
        let is_added = self.push_into(number, end, element, NodeLimit::NONE);
        assert!(is_added, "the node at this end is packed");
        self.len += 1;
    }

    /// Replaces a range of nodes by others.
    pub(super) fn replace_nodes(&mut self, numbers: Range<usize>, nodes: Vec<Node>) {
        let removed = self.nodes.range(numbers.clone());
        self.len -= removed.map(Node::len).sum::<usize>();
        self.nodes.remove(numbers.clone());
        for (at, mut node) in (numbers.start..).zip(nodes) {
            self.len += node.len();
            // A point-in-time read has saved the original when it was changed.
            node.number = 0;
            self.nodes.insert(at, node);
        }
    }

    /// Returns the node that contains the element at `index`, and the offset within that node. Searches from the nearer
    /// end.
    pub(super) fn locate(&self, index: usize) -> Option<(usize, usize)> {
        if index >= self.len {
            return None;
        }
        if index < self.len / 2 {
            let mut offset = index;
            for (number, node) in self.nodes.iter().enumerate() {
                if offset < node.len() {
                    return Some((number, offset));
                }
                offset -= node.len();
            }
            return None;
        }
        let mut behind = self.len;
        for (number, node) in self.nodes.iter().enumerate().rev() {
            behind -= node.len();
            if index >= behind {
                return Some((number, index - behind));
            }
        }
        None
    }

    pub(super) fn remove_range(&mut self, from: usize, count: usize) {
        let mut left = count.min(self.len.saturating_sub(from));
        let Some((mut at, offset)) = self.locate(from).filter(|_| left > 0) else {
            return;
        };
        self.len -= left;
        if offset > 0 {
            let taken = left.min(self.nodes[at].len() - offset);
            self.nodes.change(at).remove_range(offset, taken);
            left -= taken;
            at += 1;
        }
        let mut whole = at;
        while left > 0 && self.nodes[whole].len() <= left {
            left -= self.nodes[whole].len();
            whole += 1;
        }
        if whole > at {
            self.nodes.remove(at..whole);
        }
        if left > 0 {
            self.nodes.change(at).remove_range(0, left);
        }
    }

    pub(super) fn set(&mut self, index: usize, element: &[u8], limit: NodeLimit) -> bool {
        let Some((number, offset)) = self.locate(index) else {
            return false;
        };
        if self.nodes.change(number).replace(offset, element, limit) {
            return true;
        }
        self.len -= 1;
        if self.nodes[number].len() > 1 {
            self.nodes.change(number).remove_range(offset, 1);
            self.insert_at(number, offset, element, limit);
            return true;
        }
        self.nodes.take(number);
        match number.checked_sub(1) {
            Some(before) => self.insert_at(before, self.nodes[before].len(), element, limit),
            None if self.nodes.is_empty() => self.push(End::Back, element, limit),
            None => self.insert_at(0, 0, element, limit),
        }
        true
    }

    pub(super) fn insert(
        &mut self,
        side: Side,
        pivot: &[u8],
        element: &[u8],
        limit: NodeLimit,
    ) -> bool {
        let wanted = Wanted::new(pivot);
        let found = self.nodes.iter().enumerate();
        let mut found = found.filter_map(|(number, node)| Some((number, node.find(&wanted)?)));
        let Some((number, offset)) = found.next() else {
            return false;
        };
        let gap = offset + usize::from(side == Side::After);
        self.insert_at(number, gap, element, limit);
        true
    }

    /// Inserts an element before offset `gap` of a node, or at the node's end. If the node is full, uses the adjacent
    /// node, or a new one between the two halves of the node.
    fn insert_at(&mut self, number: usize, gap: usize, element: &[u8], limit: NodeLimit) {
        self.len += 1;
        if let Some(room) = self.nodes.change(number).room(element, limit) {
            return room.insert(gap, element);
        }
        let (is_head, is_tail) = (gap == 0, gap == self.nodes[number].len());
        if is_tail && self.push_into(number + 1, End::Front, element, limit) {
            return;
        }
        if is_head && number > 0 && self.push_into(number - 1, End::Back, element, limit) {
            return;
        }
        if is_head || is_tail {
            let number = number + usize::from(is_tail);
            return self.nodes.insert(number, Node::of(element, limit));
        }
        let rest = self.nodes.change(number).split_off(gap);
        self.nodes.insert(number + 1, rest);
        if !self.push_into(number, End::Back, element, limit)
            && !self.push_into(number + 1, End::Front, element, limit)
        {
            self.nodes.insert(number + 1, Node::of(element, limit));
        }
        self.merge_around(number, limit);
    }

    /// Adds an element at an end of a node. Returns false if the node does not exist or is full.
    #[inline]
    fn push_into(&mut self, number: usize, end: End, element: &[u8], limit: NodeLimit) -> bool {
        if number >= self.nodes.len() {
            return false;
        }
        let mut node = self.nodes.change(number);
        let room = node.room(element, limit);
        let has_room = room.is_some();
        if let Some(room) = room {
            room.push(end, element);
        }
        has_room
    }

    /// Merges adjacent nodes that are small enough together. Called after a node was split.
    fn merge_around(&mut self, number: usize, limit: NodeLimit) {
        for first in (number.saturating_sub(1)..number + 3).rev() {
            if first + 1 < self.nodes.len()
                && self.nodes[first].goes_with(&self.nodes[first + 1], limit)
            {
                let next = self.nodes.take(first + 1);
                self.nodes.change(first).absorb(&next);
            }
        }
    }

    pub(super) fn remove_equal(&mut self, from: End, wanted: &Wanted<'_>, max: usize) -> usize {
        let (count, mut left) = (self.nodes.len(), max);
        let mut emptied = count..0;
        for step in 0..count {
            let at = match from {
                End::Front => step,
                End::Back => count - 1 - step,
            };
            if left == 0 {
                break;
            }
            if self.nodes[at].find(wanted).is_some() {
                let mut node = self.nodes.change(at);
                left -= node.remove_equal(from, wanted, left);
                if node.len() == 0 {
                    emptied = emptied.start.min(at)..emptied.end.max(at + 1);
                }
            }
        }
        if !emptied.is_empty() {
            self.nodes.remove_empty(emptied);
        }
        self.len -= max - left;
        max - left
    }

    pub(super) fn release_some(&mut self, elements: usize) -> bool {
        let mut released = 0;
        while released < elements
            && let Some(count) = self.nodes.release_last()
        {
            released += count;
        }
        self.nodes.is_empty()
    }
}
