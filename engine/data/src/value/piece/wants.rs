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
    /// The indices of the nodes to keep; None for all.
    pub only_nodes: Option<Vec<u32>>,
}

impl Want {
    /// Asks for all nodes of a piece.
    pub fn whole(piece: Arc<Piece>) -> Want {
        Want {
            piece,
            sought: None,
            only_nodes: None,
        }
    }

    /// Lets the read also serve another want of the same piece.
    pub fn widen(&mut self, other: Want) {
        self.sought.take_if(|_| other.sought.is_none());
        match (&mut self.only_nodes, other.only_nodes) {
            (Some(own), Some(more)) => own.extend(more),
            _ => self.only_nodes = None,
        }
    }
}

/// The pieces that a command lacks. Their contents may show that it lacks further ones.
#[derive(Debug, Default)]
pub struct Wants {
    /// Those that it touches.
    pub needed: Vec<Want>,
    /// Those that the next commands of a consumer will touch.
    pub ahead: Vec<Arc<Piece>>,
    /// True if the command can also read its pieces later, a few at a time.
    pub are_optional: bool,
    /// Addresses of the pieces that it is certain to touch, loaded or not.
    touched: HashSet<usize, foldhash::fast::RandomState>,
    /// The same for single nodes, with their indices.
    touched_nodes: HashSet<(usize, u32), foldhash::fast::RandomState>,
    /// Bytes of both.
    touched_bytes: usize,
}

impl Wants {
    /// Bytes that the command is certain to touch, loaded or not.
    pub fn touched_bytes(&self) -> usize {
        self.touched_bytes
    }

    /// True if the command lacks a piece, and would have more than `limit` bytes of them in memory.
    pub fn exceeds(&self, limit: usize) -> bool {
        let count = self.touched.len() + self.touched_nodes.len();
        !self.needed.is_empty() && count > FEW_PIECES && self.touched_bytes > limit
    }

    pub(in crate::value) fn need(&mut self, node: &impl Sheddable) {
        if let Some(cold) = node.cold() {
            self.need_cold(cold);
        }
    }

    pub(in crate::value) fn need_cold(&mut self, cold: &ColdNode) {
        let is_new = self.touched.insert(Arc::as_ptr(&cold.piece).addr());
        if is_new {
            self.touched_bytes += cold.piece.size;
        }
        // Of a piece with several nodes, the node that was named before may have been loaded alone.
        if !cold.is_loaded() && (is_new || cold.piece.nodes > 1) {
            self.add(cold, None);
        }
    }

    /// As [`Wants::need`], for one of many nodes that may be far apart. Their whole pieces could be many times their size.
    pub(in crate::value) fn need_alone(&mut self, node: &impl Sheddable) {
        let Some(cold) = node.cold() else { return };
        let address = Arc::as_ptr(&cold.piece).addr();
        if !self.touched_nodes.insert((address, cold.index)) {
            return;
        }
        self.touched_bytes += cold.piece.size / cold.piece.nodes;
        if !cold.is_loaded() {
            // A consumer that asks for a few entries at a time would otherwise read each piece many times.
            let only_nodes = (self.needed.len() >= FEW_PIECES).then(|| vec![cold.index]);
            self.push(Want {
                only_nodes,
                ..Want::whole(cold.piece.clone())
            });
        }
    }

    pub(in crate::value) fn add(&mut self, cold: &ColdNode, sought: Option<&Arc<[u8]>>) {
        self.push(Want {
            sought: sought.cloned(),
            ..Want::whole(cold.piece.clone())
        });
    }

    fn push(&mut self, want: Want) {
        match self.needed.last_mut() {
            Some(last) if Arc::ptr_eq(&last.piece, &want.piece) => last.widen(want),
            _ => self.needed.push(want),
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
