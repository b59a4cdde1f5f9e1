//! Decides which nodes of a list are compressed: the inner ones, which are at least 128 KiB away from both ends.
//!
//! Expanding a node takes as long as twenty short commands. So queues, the first pages of a long list, and all of a list of up to
//! 256 KiB stay plain. A node is compressed when pushes move it inwards, and expanded when pops bring it near an end.
//! The inner node that was changed last stays plain, too, as the next change is often beside it.
//!
//! Only time and memory depend on these rules. Each method of a list works with any node compressed.

use std::ops::Range;

use super::Nodes;
use crate::memory::Changing;
use crate::value::list::node::{FRONT_BYTES, Node};
use crate::value::piece::Sheddable;

/// Distance in bytes from both ends at which a node is compressed.
const COMPRESSED_FROM: usize = 128 << 10;
/// Distance in bytes from an end below which a node is expanded again. It is shorter, or alternating pushes and pops would compress and
/// expand the same node each time.
const EXPANDED_BELOW: usize = 112 << 10;
/// Bytes that a node adds to a distance at least, which bounds the number of nodes in it.
const MIN_WIDTH: usize = FRONT_BYTES;
/// Bytes that a node adds to a distance at most, so that one long element does not move many nodes inwards.
const MAX_WIDTH: usize = 8 << 10;
/// Number of nodes between an inner node and an end at most.
const MAX_OUTER: usize = COMPRESSED_FROM / MIN_WIDTH;
/// Number of nodes that may have become inner ones at an end since the last insertion, with some to spare.
const MAX_NEWLY_INNER: usize = 4 * MAX_WIDTH / MIN_WIDTH;

/// The state of these rules in a list.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Compression {
    /// Index of the node that stays plain after a change. 0 stands for none, as the first node is never an inner one.
    open: u32,
    /// False if no node is compressed.
    is_in_use: bool,
    /// True if compressed nodes may have come near an end.
    is_unsettled: bool,
}

impl Compression {
    #[inline]
    pub(super) fn note_removal(&mut self, removed: Range<usize>) {
        let open = self.open as usize;
        if open >= removed.end {
            self.open -= removed.len() as u32;
        } else if open >= removed.start {
            self.open = 0;
        }
        self.is_unsettled = self.is_in_use;
    }
}

/// Number of the first of these nodes that cover a distance.
fn count_within<'a>(nodes: impl Iterator<Item = &'a Node>, distance: usize) -> usize {
    let mut covered = 0;
    let within = nodes.take_while(|node| {
        let is_within = covered < distance;
        let memory = node.uncompressed_memory().unwrap_or(MAX_WIDTH);
        covered += memory.clamp(MIN_WIDTH, MAX_WIDTH);
        is_within
    });
    within.count()
}

impl Nodes {
    /// True if the list is long, and its nodes have proved to shrink.
    #[inline]
    pub(in crate::value::list) fn compresses(&self) -> bool {
        self.compression.is_in_use
    }

    /// The nodes that have at least this distance from both ends. If there are none, the range still lies within the ring.
    fn beyond(&self, distance: usize) -> Range<usize> {
        let start = count_within(self.ring.iter(), distance);
        let behind = count_within(self.ring.range(start..).rev(), distance);
        start..self.ring.len() - behind
    }

    /// The inner nodes, as far as it matters around the index `at`. It spares a long list the walk from a distant end.
    fn inner_around(&self, at: usize) -> Range<usize> {
        let len = self.ring.len();
        if len < 3 * MAX_OUTER {
            self.beyond(COMPRESSED_FROM)
        } else if at <= MAX_OUTER {
            count_within(self.ring.iter(), COMPRESSED_FROM)..len - MAX_OUTER
        } else if at >= len - 1 - MAX_OUTER {
            MAX_OUTER..len - count_within(self.ring.iter().rev(), COMPRESSED_FROM)
        } else {
            MAX_OUTER..len - MAX_OUTER
        }
    }

    fn compress(&mut self, at: usize) {
        if self.ring[at].awaits_compression() {
            let mut node = Changing::new(&mut self.ring[at], &mut self.bytes);
            node.compress();
            self.compression.is_in_use |= node.compressed().is_some();
        }
    }

    /// Prepares a node for changes, and makes it the open one.
    #[cold]
    pub(super) fn open(&mut self, at: usize) {
        self.close();
        Changing::new(&mut self.ring[at], &mut self.bytes).make_hot();
        self.compression.open = at as u32;
    }

    /// Compresses the open node if it is an inner one.
    pub(super) fn close(&mut self) {
        let open = std::mem::take(&mut self.compression.open) as usize;
        if open > 0 && self.inner_around(open).contains(&open) {
            self.compress(open);
        }
    }

    /// Compresses the nodes that a new node has moved inwards.
    pub(super) fn after_insertion(&mut self, at: usize) {
        let state = &mut self.compression;
        state.open += u32::from(state.open > 0 && state.open as usize >= at);
        if self.ring[at].compressed().is_some() {
            (state.is_in_use, state.is_unsettled) = (true, true);
        }
        if self.ring.len() <= 2 * COMPRESSED_FROM / MAX_WIDTH {
            return;
        }
        let inner = self.inner_around(at);
        if inner.contains(&at) {
            self.close();
            self.compression.open = at as u32;
        }
        let in_front = inner.clone().take(MAX_NEWLY_INNER);
        in_front
            .chain(inner.rev().take(MAX_NEWLY_INNER))
            .for_each(|at| self.compress(at));
    }

    /// Expands the nodes that removals have brought near an end.
    #[inline]
    pub(in crate::value::list) fn settle(&mut self) {
        if self.compression.is_unsettled {
            self.expand_ends();
        }
    }

    #[cold]
    fn expand_ends(&mut self) {
        let rest = self.beyond(EXPANDED_BELOW);
        for at in (0..rest.start).chain(rest.end..self.ring.len()) {
            if self.ring[at].compressed().is_some() {
                Changing::new(&mut self.ring[at], &mut self.bytes).make_hot();
            }
        }
        self.compression.is_in_use &= !rest.is_empty();
        self.compression.is_unsettled = false;
    }
}
