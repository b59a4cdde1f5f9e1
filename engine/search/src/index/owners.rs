//! Ties the nodes of a graph to their documents. Each vector is a node, so a document may have several.
//!
//! A node usually has the id of its document, and is not listed here. So a field with one vector in each document stores nothing.
//!
//! ```text
//!   document   0   1       2          the second vector of document 1 has taken the id 2,
//!   nodes      0   1 2     4          so the vector of document 2 needs another id, too
//! ```

use data::defrag::Mover;
use data::ids::Column;
use data::table::size_class::size_class;

/// Stands for the owner of an orphan: a node that has lost its document, but is still in the graph.
const NOBODY: u32 = u32::MAX;

#[derive(Default)]
pub(crate) struct Owners {
    /// For a listed node, its document plus one.
    documents: Column<u32>,
    /// For a listed document, all its nodes.
    nodes: Column<Box<[u32]>>,
    list_bytes: usize,
}

impl Owners {
    /// The document of a node. None for an orphan.
    #[inline]
    pub(crate) fn document_of(&self, node: u32) -> Option<u32> {
        match self.documents.get(node) {
            None | Some(0) => Some(node),
            Some(&NOBODY) => None,
            Some(document) => Some(document - 1),
        }
    }

    /// The nodes of a document. For a document without vectors, that may be one unused id.
    #[inline]
    pub(crate) fn nodes_of<'a>(&'a self, document: &'a u32) -> &'a [u32] {
        match self.nodes.get(*document) {
            Some(nodes) if !nodes.is_empty() => nodes,
            _ if self.document_of(*document) == Some(*document) => std::slice::from_ref(document),
            _ => &[],
        }
    }

    /// Replaces the list of a document. Its other nodes must have been released or orphaned.
    pub(super) fn assign(&mut self, document: u32, nodes: &[u32]) {
        self.list_bytes -= size_class(size_of_val(&*self.nodes.remove(document)));
        if nodes.iter().any(|node| *node != document) {
            for node in nodes {
                *self.documents.at(*node) = document + 1;
            }
            self.list_bytes += size_class(size_of_val(nodes));
            *self.nodes.at(document) = nodes.into();
        }
    }

    pub(super) fn make_orphan(&mut self, node: u32) {
        *self.documents.at(node) = NOBODY;
    }

    pub(super) fn is_orphan(&self, node: u32) -> bool {
        self.document_of(node).is_none()
    }

    /// Forgets a node that was deleted.
    pub(super) fn release(&mut self, node: u32) {
        self.documents.remove(node);
    }

    pub(super) fn bytes(&self) -> usize {
        self.documents.bytes() + self.nodes.bytes() + self.list_bytes
    }

    /// See [`Column::defrag`].
    pub(super) fn defrag(&mut self, step: u32, mover: &mut Mover<'_>) -> bool {
        self.documents.defrag(step, mover, |_, _| {})
            | self
                .nodes
                .defrag(step, mover, |nodes, mover| mover.slice(nodes))
    }

    pub(super) fn release_some(&mut self, count: usize) -> bool {
        self.documents.release_some(count) && self.nodes.release_some(count)
    }
}
