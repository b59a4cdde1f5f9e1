//! The data structures of one index. They know nothing of cores or locks, which `shared/` adds.
//!
//! With `SCHEMA title TEXT color TAG price NUMERIC`, the hashes
//!
//! ```text
//!   shoe:7  title "Running shoes"  color red  price 80
//!   shoe:9  title "Red shoes"      color red  price 60
//! ```
//!
//! each become an [`Extract`], and then these [`Contents`]:
//!
//! ```text
//!               by document                           by value
//!   documents   0: shoe:7     1: shoe:9               shoe:7 -> 0   shoe:9 -> 1
//!   texts       0: running Srun shoes Sshoe           running -> 0   Srun -> 0   red -> 1
//!               1: red shoes Sshoe                    shoes -> 0 1   Sshoe -> 0 1           (S marks a stem)
//!   color       0: red        1: red                  red -> 0 1
//!   price       0: 80         1: 60                   60 -> 1   80 -> 0
//! ```
//!
//! A query finds documents in the right half, and tests or sorts them in the left. A write reads in the left
//! half what it has to remove from the right, so it needs no old value and leaves no garbage.
//!
//! Invariants:
//! - Both halves agree: a removal finds each entry that it looks for.
//! - A document keeps its id for as long as it exists, so a paused query goes on at an id.
//! - Each structure counts its memory as the allocator does, and shrinks with its entries.

mod contents;
mod dictionary;
mod documents;
mod extract;
mod former;
mod halves;
mod lengths;
mod names;
mod numbers;
mod owners;
mod postings;
pub(crate) mod saved_graph;
mod sketch;
mod sorted;
mod texts;
mod tight;
mod vectors;
mod vocabulary;

pub(crate) use contents::{
    Contents, EXACT_TAG, FOLDED_TAG, Failures, KeyState, Scratch, Update, Values,
};
pub(crate) use dictionary::{Dictionary, Occurrence, TokenCursor};
pub(crate) use extract::Extract;
pub(crate) use former::{FormerDocument, UsedParts};
pub(crate) use numbers::Interval;
pub(crate) use postings::{DISTINCT_LABELS, Posting, Reader};
pub(crate) use sorted::Sorted;
pub(crate) use vectors::{Linking, Probe};
pub(crate) use vocabulary::Bookmark;
