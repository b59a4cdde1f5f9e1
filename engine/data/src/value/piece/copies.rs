//! A reader's own copies of the few pieces around its position. The value's pieces stay cold, however much it reads.

use std::collections::VecDeque;
use std::sync::Arc;

use super::{ColdNode, Divisible, Piece};

/// Limits of the pieces that a reader keeps. One piece may have more bytes.
const MAX_PIECES: usize = 16;
const MAX_BYTES: usize = 1 << 20;
/// Number of nodes of an array or sketch among which a reader looks for pieces to read ahead.
const NODES_AHEAD: usize = 16;

/// Twins of pieces, the last used one first.
#[derive(Debug, Default)]
pub struct Copies(VecDeque<Arc<Piece>>);

impl Copies {
    /// The same node in the copy of its piece, which may have to be loaded.
    pub(in crate::value) fn of(&mut self, node: &ColdNode) -> ColdNode {
        let at = self.0.iter().position(|copy| is_twin(copy, node));
        let kept = at.and_then(|at| self.0.remove(at));
        let copy = kept.unwrap_or_else(|| node.piece.unloaded_twin());
        self.0.push_front(copy.clone());
        self.0.truncate(MAX_PIECES);
        while self.0.len() > 1 && self.0.iter().map(|copy| copy.size).sum::<usize>() > MAX_BYTES {
            self.0.pop_back();
        }
        node.with_piece(copy)
    }

    /// The node itself if it is loaded, and otherwise its copy.
    pub(in crate::value) fn readable(&mut self, node: &ColdNode) -> ColdNode {
        if node.is_loaded() {
            node.clone()
        } else {
            self.of(node)
        }
    }

    /// The copy that has to be loaded before a value is read at a position.
    pub fn lacking(&mut self, value: &dyn Divisible, position: u64) -> Option<Arc<Piece>> {
        if !value.has_pieces() {
            return None;
        }
        let node = self.readable(value.cold_nodes(position).next()??);
        (!node.is_loaded()).then_some(node.piece)
    }

    /// The copies that a reader needs next, if it is about to read these nodes. None stands for a hot node.
    pub fn upcoming<'a>(
        &mut self,
        nodes: impl Iterator<Item = Option<&'a ColdNode>>,
    ) -> Vec<Arc<Piece>> {
        self.ahead(
            nodes
                .take(NODES_AHEAD)
                .flatten()
                .filter(|node| !node.is_loaded()),
        )
    }

    /// The copies for the first of these nodes, in their order. They take half of the room, so none of them displaces another.
    pub(in crate::value) fn ahead<'a>(
        &mut self,
        nodes: impl Iterator<Item = &'a ColdNode>,
    ) -> Vec<Arc<Piece>> {
        let mut copies: Vec<Arc<Piece>> = Vec::new();
        let mut bytes = 0;
        for node in nodes {
            if copies.iter().any(|copy| is_twin(copy, node)) {
                continue;
            }
            bytes += node.piece.size;
            if copies.len() == MAX_PIECES / 2 || !copies.is_empty() && bytes > MAX_BYTES / 2 {
                break;
            }
            copies.push(self.of(node).piece);
        }
        copies
    }
}

fn is_twin(copy: &Piece, node: &ColdNode) -> bool {
    Arc::ptr_eq(&copy.stored, &node.piece.stored)
}
