//! JSON documents.
//!
//! A value of up to 2 KB is *packed* into one allocation, with all that it contains (`packed.rs`). A larger array, object or
//! string is a *tree*: a B-tree with counts, whose leaves are runs of packed items, or trees again (`parts.rs`). So a document
//! takes about as much memory as its text, and a change moves a few kilobytes however large the document is.
//!
//! Copies share their trees and branches until one of them changes. That is all that snapshots, COPY and the rollback of a script
//! need: they keep a copy.

mod builder;
#[cfg(test)]
mod fuzz;
mod names;
mod narrow;
mod node;
mod number;
mod packed;
mod parse;
mod parts;
mod past;
pub mod path;
mod print;
mod rounding;
mod source;
#[cfg(test)]
mod tests;
mod tree;
mod view;

pub use builder::Builder;
pub use narrow::Precision;
pub use node::Node;
pub use number::Number;
pub use parse::{ParseError, parse};
pub use past::Piece;
pub use print::{Printer, Style};
pub use rounding::{rounded_number, rounding_warning};
pub use source::Source;
pub use view::{Json, Kind};

use super::collection::Collection;
use crate::defrag::Mover;
use crate::table::past::PastReads;
use crate::value::Encoding;
use past::Past;

/// Maximum number of arrays and objects around each other. Code that walks a document may recurse this deep.
pub const MOST_LEVELS: usize = 127;
/// Number of bytes that count as one element when the cost of saving or freeing a document is estimated.
const ELEMENT_BYTES: usize = 256;

/// The value of a JSON key.
#[derive(Debug, Default)]
pub struct Document {
    /// The outermost value.
    pub root: Node,
    past: Option<Box<Past>>,
}

impl Document {
    /// Continues the point-in-time read. A call may pass nothing to `reader`. Returns true if there is more; otherwise the read
    /// has ended.
    pub fn read_past(&mut self, reader: &mut dyn FnMut(Piece<'_>)) -> bool {
        let has_more = self.past.as_mut().is_some_and(|past| past.read(reader));
        if !has_more {
            self.end_past_read();
        }
        has_more
    }
}

impl From<Node> for Document {
    fn from(root: Node) -> Self {
        Document { root, past: None }
    }
}

impl Clone for Document {
    fn clone(&self) -> Self {
        self.root.clone().into()
    }
}

impl Collection for Document {
    fn len(&self) -> usize {
        self.allocated().div_ceil(ELEMENT_BYTES)
    }

    fn encoding(&self) -> Encoding {
        Encoding::Raw
    }

    fn allocated(&self) -> usize {
        size_of::<Self>() + self.root.view().memory()
    }

    fn release_some(&mut self, elements: usize) -> bool {
        self.root.release(&mut elements.max(1))
    }

    fn defrag(&mut self, cursor: u64, mover: &mut Mover<'_>) -> u64 {
        const STEP_BYTES: usize = 64 << 10;
        let end = cursor as usize + STEP_BYTES;
        self.root.defrag(cursor as usize..end, mover);
        if end < self.allocated() {
            end as u64
        } else {
            0
        }
    }

    fn past_reads(&self) -> Option<&dyn PastReads> {
        Some(self)
    }

    fn past_reads_mut(&mut self) -> Option<&mut dyn PastReads> {
        Some(self)
    }
}

impl PastReads for Document {
    fn begin_past_read(&mut self) {
        self.past
            .get_or_insert_with(|| Box::new(Past::new(self.root.clone())));
    }

    /// The text counts as one item.
    fn past_read_left(&self) -> Option<usize> {
        self.past.as_ref().map(|_| 1)
    }

    /// Counts only the loss of size, as the parts that are still shared are not known.
    fn past_bytes(&self) -> usize {
        let before = self
            .past
            .as_ref()
            .map_or(0, |past| past.root.view().memory());
        before.saturating_sub(self.root.view().memory())
    }

    fn end_past_read(&mut self) {
        self.past = None;
    }
}
