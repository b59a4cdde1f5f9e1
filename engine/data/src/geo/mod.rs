//! Geographic positions as scores of a sorted set. A score is the number of a cell that is small enough to represent a
//! point. Nearby cells have similar numbers, so a search reads a few ranges of scores.
//!
//! This module is pure geometry. Its results are identical to those of Redis in every bit, because clients compare the
//! printed numbers.

mod cell;
mod cover;
mod distance;
mod polygon;
mod position;
mod search;

pub use cell::Cell;
pub use distance::distance;
pub use polygon::Polygon;
pub use position::Position;
pub use search::{Match, Search, Shape};

#[cfg(test)]
mod tests;
