//! Reads through cold nodes and leaves them cold: it loads twins of their pieces, a few at a time.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;

use super::{ColdNode, Piece};

/// Bytes of pieces from which no further node should be added.
const MOST_BYTES: usize = 512 << 10;

/// A queue of cold nodes.
#[derive(Debug, Default)]
pub struct Preview {
    nodes: VecDeque<ColdNode>,
    /// The pieces of the nodes. The last one outlasts them, as the next node may be in it, too.
    pieces: VecDeque<Arc<Piece>>,
}

impl Preview {
    /// True if another node may be added.
    pub fn has_room(&self) -> bool {
        self.pieces().map(|piece| piece.size).sum::<usize>() < MOST_BYTES
    }

    /// Adds a node.
    pub fn push(&mut self, node: &ColdNode) {
        let is_same = |last: &&Arc<Piece>| Arc::ptr_eq(&last.stored, &node.piece.stored);
        let same = self.pieces.back().filter(is_same).cloned();
        self.pieces
            .truncate(self.pieces.len() - usize::from(same.is_some()));
        let piece = same.unwrap_or_else(|| node.piece.unloaded_twin());
        if self.nodes.is_empty() {
            self.pieces.clear();
        }
        self.nodes.push_back(node.with_piece(piece.clone()));
        self.pieces.push_back(piece);
    }

    /// The pieces of the nodes in their order, for a caller that loads them in the background.
    pub fn pieces(&self) -> impl Iterator<Item = &Arc<Piece>> {
        self.pieces.iter().take(self.nodes.len())
    }

    /// True if [`Preview::pop`] would wait for the disk.
    pub fn would_block(&self) -> bool {
        self.nodes.front().is_some_and(|node| !node.is_loaded())
    }

    /// Removes the first node, and loads it if necessary.
    ///
    /// # Errors
    /// The disk did not return it.
    pub fn pop(&mut self) -> io::Result<Option<ColdNode>> {
        let Some(node) = self.nodes.pop_front() else {
            return Ok(None);
        };
        if self
            .nodes
            .front()
            .is_some_and(|next| !Arc::ptr_eq(&next.piece, &node.piece))
        {
            self.pieces.pop_front();
        }
        node.piece.load_blocking().map(|()| Some(node))
    }

    /// Passes a node that is not in memory through the empty queue.
    pub(in crate::value) fn read(
        &mut self,
        absent: Option<&ColdNode>,
    ) -> io::Result<Option<ColdNode>> {
        if let Some(node) = absent {
            self.push(node);
        }
        self.pop()
    }
}
