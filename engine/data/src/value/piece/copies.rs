//! A reader's own copies of the few pieces around its position. The value's pieces stay cold, however much it reads.

use std::collections::VecDeque;
use std::sync::Arc;

use super::{ColdNode, Piece};

/// Limits of the pieces that a reader keeps. One piece may have more bytes.
const MAX_PIECES: usize = 16;
const MAX_BYTES: usize = 1 << 20;

/// Twins of pieces, the last used one first.
#[derive(Default)]
pub(in crate::value) struct Copies(VecDeque<Arc<Piece>>);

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
