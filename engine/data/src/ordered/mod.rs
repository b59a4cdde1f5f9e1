//! Ordered maps, sets and sorting for the server's own records: nodes, links, clients, users, indexes.
//!
//! The standard library compiles about 10 KB of code for each type in a B-tree, and as much for each call of a sort. With a few hundred
//! such types and calls, that would be a fifth of Darter's code. These versions need a tenth of it. Keys and their elements can be
//! many millions, and stay with the standard library.

mod map;
mod set;
mod sort;
#[cfg(test)]
mod tests;

pub use map::{Entry, Iter, OrderedMap};
pub use set::OrderedSet;
pub use sort::ColdSort;
