//! Containers for dense numeric ids, such as those of documents in a search index.

mod column;
mod roster;
mod set;

pub use column::{Column, Vacancy};
pub(crate) use roster::Roster;
pub use set::IdSet;
