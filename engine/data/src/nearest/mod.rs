//! The search for nearest neighbours among vectors, for search indexes and vector sets.

mod distance;
mod fetch;
mod graph;
#[cfg(test)]
mod tests;
mod walk;

pub use distance::{Scalar, differing_bits};
pub use fetch::{SIDE_BY_SIDE, fetch_vectors};
pub(crate) use graph::Journal;
pub use graph::{Graph, Insertion, Links};
pub use walk::{Near, Walk};

/// The vectors of a graph's nodes.
pub trait Space {
    /// A stored vector, or that of a query.
    type Point;

    /// The vector of a node of the graph.
    fn point(&self, id: u32) -> &Self::Point;

    /// The distance, which must be symmetric.
    fn distance(&self, one: &Self::Point, other: &Self::Point) -> f32;

    /// Further nodes at which each walk begins, as few links may lead to them.
    fn landmarks(&self) -> &[u32] {
        &[]
    }

    /// The memory that a distance reads.
    fn bytes(point: &Self::Point) -> &[u8];

    /// True for copies of one vector.
    fn are_equal(one: &Self::Point, other: &Self::Point) -> bool {
        Self::bytes(one) == Self::bytes(other)
    }
}
