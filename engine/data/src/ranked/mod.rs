//! Sorted index of the large form of sorted sets: members in the order of (score, bytes), with their ranks.
//!
//! It is a B+tree whose inner nodes store the number of members below each child (an order statistic tree). So finding
//! the rank of a member, the member of a rank, or the size of a range takes a single descent.
//!
//! ```text
//! inner:  first (score, member) of each child | counts | children          up to 31
//! leaf:   addresses of members, 6 bytes each                                up to 85, one allocation of 512 bytes
//! member: length | score | bytes                                            one allocation, see `member`
//! ```
//!
//! The tree does not own its members. A sorted set stores them in a table by bytes, which owns them, and passes a
//! [`MemberPtr`] of each to the tree. This is sound because a member's address and bytes never change, and because the
//! set removes a member from the tree before it frees it, as [`Tree::insert`] requires. A score is stored in its member.
//! Inner nodes copy the first score of each leaf, so a descent reads no members until it arrives at a leaf.
//!
//! The bytes that members store and that searches take are those of a [`name`], which may be shorter than the member.
//!
//! Scores are never NaN. `0` and `-0` are equal.

mod build;
mod entries;
mod leaf;
pub mod member;
#[cfg(test)]
mod model;
pub mod name;
mod node;
mod probe;
mod tree;
mod walk;

pub use entries::Entries;
pub use member::MemberPtr;
pub use probe::{Key, LexBound, Probe, ScoreBound};
pub use tree::Tree;
pub use walk::Walk;
