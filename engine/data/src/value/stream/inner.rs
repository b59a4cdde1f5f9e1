//! Decides which nodes of a stream are compressed: all but the first one, which trims change, and the last 32, where consumers read.
//!
//! A node is compressed when a new one makes it the 33rd from the end, and expanded when it becomes an end. Nodes in which entries
//! were deleted lately stay plain, too, as consumers that delete their entries finish them in no strict order.
//!
//! Invariant: a compressed node ends before the next node begins, as a cold one must. So the tier need not expand it to find that out.

use std::collections::VecDeque;
use std::iter::successors;

use super::Stream;
use super::id::StreamId;
use super::id_map::PairIndex;
use crate::table::size_class::{block_bytes, size_class};
use crate::value::piece::Sheddable;

/// Number of nodes at the end that stay plain. By default they have up to 128 KiB.
const PLAIN_NODES: usize = 32;
/// Number of nodes that stay plain after a deletion at most.
const MAX_OPEN_NODES: usize = 32;
/// At most one in this many nodes stays plain after a deletion, so that deletions add little to the size of a stream.
const OPEN_SHARE: usize = 10;

/// First ids of the nodes that were expanded for a deletion, the oldest expansion first. Some of these nodes may be gone.
#[derive(Debug)]
pub(super) struct OpenNodes(VecDeque<StreamId>);

impl Default for OpenNodes {
    fn default() -> OpenNodes {
        OpenNodes(VecDeque::with_capacity(MAX_OPEN_NODES))
    }
}

impl Clone for OpenNodes {
    fn clone(&self) -> OpenNodes {
        let mut copy = OpenNodes::default();
        copy.0.extend(&self.0);
        copy
    }
}

impl OpenNodes {
    /// Memory in bytes, with the box around them.
    pub(super) const BYTES: usize =
        size_class(size_of::<OpenNodes>()) + block_bytes(MAX_OPEN_NODES * size_of::<StreamId>());
}

impl Stream {
    /// False if no node is compressed.
    pub(in crate::value) fn may_have_compressed_nodes(&self) -> bool {
        self.has_compressed && self.nodes.len() > 2
    }

    /// Compresses a node unless it is an end.
    fn compress(&mut self, place: PairIndex) {
        let (first, node) = self.nodes.at(place);
        if node.is_hot()
            && self.nodes.first() != Some(place)
            && let Some(next) = self.nodes.next(place)
            && node.last_id(first) < self.nodes.at(next).0
        {
            let mut node = self.nodes.at_mut(place);
            node.compress();
            self.has_compressed |= !node.is_hot();
        }
    }

    /// Compresses the node that a new last node has moved inwards.
    #[inline]
    pub(super) fn compress_behind_new_node(&mut self) {
        if self.nodes.len() > PLAIN_NODES {
            let mut from_end = successors(self.nodes.last(), |place| self.nodes.previous(*place));
            if let Some(place) = from_end.nth(PLAIN_NODES) {
                self.compress(place);
            }
        }
    }

    /// Expands the node at an end of the stream.
    #[inline]
    pub(super) fn expand_end(&mut self, end: Option<PairIndex>) {
        if let Some(place) = end.filter(|place| self.nodes.at(*place).1.compressed().is_some()) {
            self.nodes.at_mut(place).make_hot();
        }
    }

    /// Records that a deletion is about to expand the node with this first id. Compresses those that were expanded before the others.
    #[cold]
    pub(super) fn note_opening(&mut self, first: StreamId) {
        let max = (self.nodes.len() / OPEN_SHARE).clamp(1, MAX_OPEN_NODES);
        let mut open = self.open_nodes.take().unwrap_or_default();
        while open.0.len() >= max
            && let Some(oldest) = open.0.pop_front()
        {
            let place = self.nodes.at_or_before(oldest);
            if let Some(place) = place.filter(|place| self.nodes.at(*place).0 == oldest) {
                self.compress(place);
            }
        }
        open.0.push_back(first);
        self.open_nodes = Some(open);
    }
}
