//! Arrays and the cells of sketches, which are read and written at any position.
//!
//! Each of their pieces has one node, and a write makes that whole node hot. With several nodes, scattered writes would leave ever
//! smaller pieces, and keep outdated nodes on the disk.

use super::{ColdNode, Middle, Shedder};
use crate::value::{Contents, ValueRef};

/// A value with such pieces. A position is an index of an array, or that of a byte among cells.
pub trait Divisible {
    /// True if a node is cold.
    fn has_pieces(&self) -> bool;

    /// The nodes, from the node of a position on. None stands for a node that can be read without the disk.
    fn cold_nodes(&self, position: u64) -> Box<dyn Iterator<Item = Option<&ColdNode>> + '_>;

    /// See [`ValueRef::middle`]. Invariant: no node is cold.
    fn middle(&self, largest: usize) -> Middle;

    /// Moves some nodes out of memory, from the position `next` on. Returns true if there may be more.
    fn shed(&mut self, next: &mut u64, shedder: &mut Shedder<'_>) -> bool;
}

impl Contents {
    /// The array, or the cells of the sketch.
    pub fn divisible(&self) -> Option<&dyn Divisible> {
        match self {
            Contents::Array(array) => Some(array),
            other => Some(other.cells()?),
        }
    }

    pub(in crate::value) fn may_have_pieces(&self) -> bool {
        match self {
            Contents::Series(series) => series.may_have_pieces(),
            other => other.divisible().is_some_and(Divisible::has_pieces),
        }
    }

    pub(in crate::value) fn shed(&mut self, next: &mut u64, shedder: &mut Shedder<'_>) -> bool {
        match self {
            Contents::Series(series) => series.shed(next, shedder),
            Contents::Array(array) => array.shed(next, shedder),
            other => other
                .cells_mut()
                .is_some_and(|cells| cells.shed(next, shedder)),
        }
    }
}

impl<'a> ValueRef<'a> {
    /// See [`Contents::divisible`].
    pub fn divisible(self) -> Option<&'a dyn Divisible> {
        match self {
            ValueRef::Paged(paged) => paged.contents.divisible(),
            _ => None,
        }
    }
}
