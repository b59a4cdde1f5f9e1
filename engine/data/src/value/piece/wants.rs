//! The pieces that have to be read before a command runs.

use std::sync::Arc;

use hashbrown::HashSet;

use super::{ColdNode, Piece, Sheddable};

/// Distance that is read ahead of a consumer: the lesser of these nodes and bytes.
const NODES_AHEAD: usize = 96;
const BYTES_AHEAD: usize = 192 << 10;

/// Number of pieces that any command may have in memory. One element and its neighbours need no more, however large they are.
const FEW_PIECES: usize = 8;

/// A piece to read.
#[derive(Clone, Debug)]
pub struct Want {
    /// The piece.
    pub piece: Arc<Piece>,
    /// An element without which it is of no interest.
    pub sought: Option<Arc<[u8]>>,
}

/// The pieces that a command lacks. Their contents may show that it lacks further ones.
#[derive(Debug, Default)]
pub struct Wants {
    /// Those that it touches.
    pub needed: Vec<Want>,
    /// Those that the next commands of a consumer will touch.
    pub ahead: Vec<Arc<Piece>>,
    /// Addresses of the pieces that it is certain to touch, loaded or not.
    touched: HashSet<usize, foldhash::fast::RandomState>,
    /// Their bytes.
    touched_bytes: usize,
}

impl Wants {
    /// True if the command lacks a piece, and would have more than `limit` bytes of them in memory.
    pub fn exceeds(&self, limit: usize) -> bool {
        !self.needed.is_empty() && self.touched.len() > FEW_PIECES && self.touched_bytes > limit
    }

    pub(in crate::value) fn need(&mut self, node: &impl Sheddable) {
        if let Some(cold) = node.cold()
            && self.touched.insert(Arc::as_ptr(&cold.piece).addr())
        {
            self.touched_bytes += cold.piece.size;
        }
        if let Some(cold) = node.absent() {
            self.add(cold, None);
        }
    }

    pub(in crate::value) fn add(&mut self, cold: &ColdNode, sought: Option<&Arc<[u8]>>) {
        match self.needed.last_mut() {
            Some(last) if Arc::ptr_eq(&last.piece, &cold.piece) => {
                last.sought.take_if(|_| sought.is_none());
            }
            _ => self.needed.push(Want {
                piece: cold.piece.clone(),
                sought: sought.cloned(),
            }),
        }
    }

    /// Reads ahead through the first of these nodes.
    pub(in crate::value) fn expect<'a, N: Sheddable + 'a>(
        &mut self,
        nodes: impl Iterator<Item = &'a N>,
    ) {
        let (mut last, mut bytes) = (None, 0);
        for ColdNode { piece, .. } in nodes.take(NODES_AHEAD).filter_map(N::cold) {
            if last
                .replace(piece)
                .is_none_or(|last| !Arc::ptr_eq(last, piece))
            {
                self.ahead
                    .extend((!piece.is_loaded()).then(|| piece.clone()));
                bytes += piece.size;
            }
            if bytes >= BYTES_AHEAD {
                break;
            }
        }
    }
}
