//! Moves nodes out of memory: hot ones into new pieces, and loaded pieces back to their disk.

use std::sync::Arc;

use super::{ColdNode, Contents, Kind, Piece, Stored};
use crate::memory::Allocated;
use crate::value::compressed::Compressed;
use crate::value::list::NodeRef;
use crate::value::stream::id::StreamId;

/// Number of nodes that a step looks at.
pub(in crate::value) const WINDOW: usize = 512;
/// Bytes from which a piece takes no further node.
const PIECE: usize = 60 << 10;
/// Bytes from which a step writes no further piece.
pub(in crate::value) const STEP: usize = 2 * PIECE;

/// A node of a list or stream.
pub(in crate::value) trait Sheddable: Allocated + Sized {
    fn cold(&self) -> Option<&ColdNode>;
    /// Calls `read` with the contents, for which a compressed node is expanded.
    fn with_contents<R>(&self, read: impl FnOnce(NodeRef<'_>) -> R) -> R;
    fn elements(&self) -> usize;
    fn set_cold(&mut self, cold: ColdNode);

    /// The contents, if they are compressed.
    fn compressed(&self) -> Option<&Compressed> {
        None
    }

    /// Bytes of the contents when they are not compressed.
    fn size(&self) -> usize {
        match self.compressed() {
            Some(compressed) => compressed.size(),
            None => self.with_contents(|contents| contents.bytes().len()),
        }
    }

    /// The node, if its contents are not in memory.
    fn absent(&self) -> Option<&ColdNode> {
        self.cold().filter(|cold| !cold.is_loaded())
    }

    /// The same node for a slow reader, which must not keep a loaded piece in memory.
    fn unloaded(mut self) -> Self {
        if let Some(cold) = self.cold() {
            self.set_cold(cold.unloaded());
        }
        self
    }
}

/// The nodes between the ends of a value.
#[derive(Clone, Copy, Debug)]
pub enum Middle {
    /// All are hot, and this many of their bytes can leave.
    Hot(usize),
    /// One is cold, or they are too many to measure.
    Long,
}

impl Middle {
    pub(in crate::value) fn of<'a, N: Sheddable + 'a>(
        nodes: impl Iterator<Item = &'a N>,
        largest: usize,
    ) -> Middle {
        let mut movable = 0;
        for (number, node) in nodes.enumerate() {
            if number == WINDOW || node.cold().is_some() {
                return Middle::Long;
            }
            if node.size() <= largest {
                movable += node.allocated();
            }
        }
        Middle::Hot(movable)
    }
}

/// Position of a pass in a value.
#[derive(Clone, Copy, Debug, Default)]
pub struct Progress {
    pub(super) node: usize,
    pub(super) id: StreamId,
    /// A time of a series, an index of an array, or a cell of a sketch.
    pub(in crate::value) position: u64,
    /// The same in the point-in-time read of such a value.
    pub(in crate::value) past_position: u64,
}

/// The destination of nodes.
pub struct Shedder<'a> {
    /// Puts the bytes of a piece on the disk.
    pub store: &'a mut dyn FnMut(&[u8]) -> Arc<dyn Stored>,
    /// Size of the largest node that is written, below 4 GiB. With 0 pieces are only unloaded.
    pub largest: usize,
    /// Largest number of nodes in a piece.
    pub most_nodes: usize,
    /// Bytes that have left memory.
    pub freed: usize,
}

impl Shedder<'_> {
    /// Calls `shed` with a shedder that only unloads pieces.
    pub fn unloading<T>(shed: impl FnOnce(&mut Shedder<'_>) -> T) -> T {
        shed(&mut Shedder {
            store: &mut |_| unreachable!("no node is small enough"),
            largest: 0,
            most_nodes: 0,
            freed: 0,
        })
    }

    /// Makes a piece of one node.
    pub(in crate::value) fn write_alone(&mut self, kind: Kind, node: &[u8]) -> ColdNode {
        let mut bytes = Vec::new();
        kind.encode(node, &mut bytes);
        self.freed += bytes.len();
        ColdNode::alone((self.store)(&bytes), bytes.len())
    }

    /// The replacement for such a node, if it is loaded.
    pub(in crate::value) fn unload_alone(&mut self, node: &ColdNode) -> Option<ColdNode> {
        self.freed += node.piece.loaded_bytes();
        node.is_loaded().then(|| node.unloaded())
    }

    /// Takes a step, and updates a `total` of memory that includes the nodes. Returns the number of nodes that it has passed.
    pub(in crate::value) fn step<N: Sheddable>(
        &mut self,
        nodes: &mut [&mut N],
        total: &mut usize,
    ) -> usize {
        *total -= nodes.iter().map(|node| node.allocated()).sum::<usize>();
        let (mut at, mut written) = (0, 0);
        while at < nodes.len() && written < STEP {
            let rest = &mut nodes[at..];
            let Some(piece) = rest[0].cold().map(|cold| cold.piece.clone()) else {
                let hot = rest.iter().take_while(|node| node.cold().is_none()).count();
                at += self.write(&mut rest[..hot], &mut written).max(1);
                continue;
            };
            let is_its = |cold: &ColdNode| Arc::ptr_eq(&cold.piece, &piece);
            let run = rest
                .iter()
                .take_while(|node| node.cold().is_some_and(is_its))
                .count();
            // A few nodes must not keep a whole piece on the disk. Those at an end leave soon anyway.
            let is_remnant = at > 0 && run < rest.len() && 2 * run < piece.nodes;
            if piece.is_loaded() && is_remnant && piece.size <= self.largest {
                at += self.write(&mut rest[..run], &mut written);
                continue;
            }
            if piece.loaded_bytes() > 0 {
                self.unload(&mut rest[..run], &piece.unloaded_twin());
            }
            at += run;
        }
        *total += nodes.iter().map(|node| node.allocated()).sum::<usize>();
        at
    }

    fn unload<N: Sheddable>(&mut self, nodes: &mut [&mut N], twin: &Arc<Piece>) {
        for node in nodes {
            if let Some(cold) = node.cold() {
                self.freed += cold.loaded().map_or(0, |node| node.as_ref().bytes().len());
                node.set_cold(cold.with_piece(twin.clone()));
            }
        }
    }

    /// Makes a piece of the first nodes. Returns their number.
    fn write<N: Sheddable>(&mut self, nodes: &mut [&mut N], written: &mut usize) -> usize {
        let (mut bytes, mut count) = (Vec::new(), 0);
        for node in nodes.iter().take(self.most_nodes) {
            if bytes.len() >= PIECE || node.size() > self.largest {
                break;
            }
            let before = bytes.len();
            node.with_contents(|contents| Contents::encode(contents, &mut bytes));
            let compressed = node.compressed();
            self.freed += compressed.map_or(bytes.len() - before, Compressed::allocated);
            count += 1;
        }
        if count > 0 {
            let piece = Piece::new((self.store)(&bytes), bytes.len(), count);
            for (node, index) in nodes[..count].iter_mut().zip(0..) {
                let (piece, elements) = (piece.clone(), node.elements() as u32);
                node.set_cold(ColdNode {
                    piece,
                    index,
                    elements,
                });
            }
        }
        *written += bytes.len();
        count
    }
}
