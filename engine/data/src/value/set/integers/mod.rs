//! Sorted integers in about as few bits as their differences need: 2 + log2 of the mean difference for each.
//!
//! A [`Block`] holds some hundred integers in one allocation. A [`Tree`] holds any number of them in many blocks.

mod bits;
mod block;
mod finder;
mod leaf;
#[cfg(test)]
pub(super) mod tests;
mod tree;

pub(super) use block::{Block, BlockIter};
pub(super) use finder::Finder;
pub(super) use tree::{Tree, TreeIter};
