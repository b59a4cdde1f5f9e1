//! Nodes of a quicklist, with support for point-in-time reads.
//!
//! The nodes are stored side by side in a ring buffer, 32 bytes each with their number of elements. So finding an index
//! adds up a few numbers per cache line, and both ends are accessible directly.
//!
//! When a point-in-time read starts, all nodes are numbered from 1. Before a node is changed or removed that the reader
//! has not received, its original is saved under its number. The changed node gets the number 0.
//!
//! Invariant: while a point-in-time read is active, every node with a number other than 0 is unchanged, and these
//! numbers increase along the ring.

mod inner;

use std::collections::{BTreeMap, VecDeque};
use std::ops::{Deref, Range};

use super::node::{Node, NodeRef};
use crate::defrag::Mover;
use crate::memory::{Allocated, Changing};
use crate::table::past::PastReads;
use crate::value::piece::{ColdNode, Sheddable, Shedder, WINDOW};
use inner::Compression;

/// Nodes of a quicklist. It dereferences to the ring buffer for reading.
#[derive(Debug, Default)]
pub(super) struct Nodes {
    ring: VecDeque<Node>,
    /// Memory of the nodes' contents in bytes.
    bytes: usize,
    past: Option<Box<Past>>,
    /// True if a node is or was cold.
    pub(super) may_have_pieces: bool,
    compression: Compression,
}

/// State of a point-in-time read.
#[derive(Debug)]
struct Past {
    /// Number of the node that the reader receives next.
    next: u32,
    /// Number of the last node.
    last: u32,
    /// Originals of changed and removed nodes that the reader has not received, by number.
    former: BTreeMap<u32, Node>,
    /// Their memory in bytes.
    bytes: usize,
    /// Index in the ring where the reader found the last unchanged node.
    found: usize,
}

impl Past {
    /// Saves a node that is about to change, unless the reader has received it.
    #[cold]
    fn note(&mut self, node: &mut Node) {
        if node.number >= self.next {
            self.take(node.clone());
        }
        node.number = 0;
    }

    /// Takes a removed node, and saves it unless the reader has received it.
    fn take(&mut self, node: Node) {
        if node.number >= self.next {
            // The last node stays in memory, so that the read lasts until its reader has all others.
            let node = if node.number == self.last {
                node
            } else {
                node.unloaded()
            };
            self.bytes += node.allocated();
            self.former.insert(node.number, node);
        }
    }

    /// Removes the original of the reader's next node, if one was saved.
    fn take_next(&mut self) -> Option<Node> {
        let node = self.former.remove(&self.next)?;
        self.bytes -= node.allocated();
        Some(node)
    }

    /// Returns the index of the reader's next node, which is unchanged. Insertions and removals before it may have
    /// moved it.
    fn find(&self, ring: &VecDeque<Node>) -> usize {
        let is_passed = |at: &usize| (1..=self.next).contains(&ring[*at].number);
        let last = self.found.min(ring.len() - 1);
        let from = (0..=last).rev().find(is_passed).unwrap_or(0);
        let next = ring.range(from..).position(|node| node.number == self.next);
        from + next.expect("a node without a saved original is in the ring")
    }
}

impl Deref for Nodes {
    type Target = VecDeque<Node>;

    #[inline]
    fn deref(&self) -> &VecDeque<Node> {
        &self.ring
    }
}

impl Allocated for Nodes {
    #[inline]
    fn allocated(&self) -> usize {
        self.ring.capacity() * size_of::<Node>() + self.bytes
    }
}

impl Nodes {
    /// Returns the node at index `at` for changes.
    #[inline]
    pub(super) fn change(&mut self, at: usize) -> Changing<'_, Node> {
        let node = &mut self.ring[at];
        if let Some(past) = &mut self.past {
            past.note(node);
        }
        if !node.is_hot() {
            self.open(at);
        }
        Changing::new(&mut self.ring[at], &mut self.bytes)
    }

    /// Inserts a node before index `at`. The capacity grows by a quarter: doubling it would need noticeably more memory
    /// than Redis's linked nodes.
    pub(super) fn insert(&mut self, at: usize, node: Node) {
        if self.ring.len() == self.ring.capacity() {
            self.ring.reserve_exact(self.ring.len() / 4 + 1);
        }
        self.bytes += node.allocated();
        self.may_have_pieces |= node.cold().is_some();
        self.ring.insert(at, node);
        self.after_insertion(at);
    }

    /// Removes the node at index `at` and returns it.
    pub(super) fn take(&mut self, at: usize) -> Node {
        self.change(at);
        self.bytes -= self.ring[at].allocated();
        self.compression.note_removal(at..at + 1);
        self.ring.remove(at).expect("it was just changed")
    }

    /// Returns the nodes as they are, for another list.
    pub(super) fn into_ring(self) -> VecDeque<Node> {
        self.ring
    }

    /// Removes and frees a range of nodes.
    pub(super) fn remove(&mut self, some: Range<usize>) {
        self.bytes -= self
            .ring
            .range(some.clone())
            .map(Node::allocated)
            .sum::<usize>();
        self.compression.note_removal(some.clone());
        let gone = self.ring.drain(some);
        match &mut self.past {
            Some(past) => gone.for_each(|node| past.take(node)),
            None => drop(gone),
        }
        self.tidy();
    }

    /// Removes the nodes of a range that have become empty.
    pub(super) fn remove_empty(&mut self, among: Range<usize>) {
        // The index of the open node would not follow the swaps.
        self.close();
        let mut end = among.start;
        for at in among.clone() {
            if self.ring[at].len() > 0 {
                self.ring.swap(end, at);
                end += 1;
            }
        }
        self.compression.note_removal(end..among.end);
        self.bytes -= self
            .ring
            .drain(end..among.end)
            .map(|node| node.allocated())
            .sum::<usize>();
        self.tidy();
    }

    /// Frees the last node. Returns its number of elements.
    pub(super) fn release_last(&mut self) -> Option<usize> {
        self.end_past_read();
        let node = self.ring.pop_back()?;
        self.bytes -= node.allocated();
        Some(node.len())
    }

    /// Shrinks the ring buffer if at most a quarter of it is in use.
    fn tidy(&mut self) {
        if self.ring.capacity() > 16 && self.ring.len() * 4 <= self.ring.capacity() {
            self.ring.shrink_to(self.ring.len() * 5 / 4);
        }
    }

    /// Passes the next node of the point-in-time read to `reader`, in order. Returns true if there are more; otherwise
    /// the read has ended.
    pub(super) fn read_past(&mut self, reader: &mut dyn FnMut(NodeRef<'_>)) -> bool {
        let Some(past) = self.past.as_mut().filter(|past| past.next <= past.last) else {
            self.end_past_read();
            return false;
        };
        if let Some(node) = past.take_next() {
            node.with_contents(reader);
        } else {
            past.found = past.find(&self.ring);
            self.ring[past.found].with_contents(reader);
        }
        past.next += 1;
        let has_more = past.next <= past.last;
        if !has_more {
            self.end_past_read();
        }
        has_more
    }

    /// Takes the next node of the point-in-time read if it is not in memory.
    pub(super) fn take_absent_past(&mut self) -> Option<ColdNode> {
        let past = self
            .past
            .as_mut()
            .filter(|past| self.may_have_pieces && past.next < past.last)?;
        let node = match past.former.get(&past.next) {
            Some(node) => node,
            None => {
                past.found = past.find(&self.ring);
                &self.ring[past.found]
            }
        };
        let cold = node.absent()?.clone();
        past.take_next();
        past.next += 1;
        Some(cold)
    }

    /// Moves some nodes out of memory, from index `next` on. Returns true if there are more.
    pub(super) fn shed(&mut self, next: &mut usize, shedder: &mut Shedder<'_>) -> bool {
        let (first, last) = (1.max(*next), self.ring.len().saturating_sub(1));
        if first >= last {
            return false;
        }
        // The ends would keep their whole pieces in memory.
        for end in [0, last] {
            Changing::new(&mut self.ring[end], &mut self.bytes).make_hot();
        }
        let mut nodes: Vec<_> = self.ring.range_mut(first..last).take(WINDOW).collect();
        if let Some(past) = &mut self.past
            && let Some(node) = nodes.iter_mut().find(|node| node.number == past.last)
        {
            past.note(node);
        }
        self.may_have_pieces = true;
        *next = first + shedder.step(&mut nodes, &mut self.bytes);
        *next < last
    }

    /// Takes a step of defragmentation; see [`crate::defrag`].
    /// The cursor is the index of a node.
    pub(super) fn defrag(&mut self, cursor: u64, mover: &mut Mover<'_>) -> u64 {
        if cursor == 0 {
            mover.ring(&mut self.ring);
        }
        let Some(node) = self.ring.get_mut(cursor as usize) else {
            return 0;
        };
        node.defrag(mover);
        cursor + 1
    }
}

impl PastReads for Nodes {
    fn begin_past_read(&mut self) {
        if self.past.is_some() {
            return;
        }
        let mut last = 0;
        for node in &mut self.ring {
            last += 1;
            node.number = last;
        }
        self.past = Some(Box::new(Past {
            next: 1,
            last,
            former: BTreeMap::new(),
            bytes: 0,
            found: 0,
        }));
    }

    fn past_read_left(&self) -> Option<usize> {
        let past = self.past.as_ref()?;
        Some((past.last + 1 - past.next) as usize)
    }

    fn past_bytes(&self) -> usize {
        self.past.as_ref().map_or(0, |past| past.bytes)
    }

    fn end_past_read(&mut self) {
        self.past = None;
    }
}

impl Clone for Nodes {
    fn clone(&self) -> Nodes {
        let mut ring = self.ring.clone();
        let mut twin = None;
        for node in &mut ring {
            if let Some(cold) = node.absent().map(|cold| cold.for_copy(&mut twin)) {
                node.set_cold(cold);
            }
        }
        Nodes {
            bytes: ring.iter().map(Node::allocated).sum(),
            ring,
            past: None,
            may_have_pieces: self.may_have_pieces,
            compression: self.compression,
        }
    }
}
