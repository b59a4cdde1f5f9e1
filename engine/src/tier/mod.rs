//! The files with the cold values of a shard, one for each partition, without I/O: [`Job`]s go out, and their results come back as [`JobResult`].
//!
//! ```text
//!   value ─ codec ─> item ─> one record, or fragments ─> buffer of a segment ─ Job::Write ─> file
//!   value <─ codec ─ item <─ checked records <──────────────────────────────── Job::Read ──┘
//! ```
//!
//! A file is scratch space. It has no index, as the entries of the keyspace point into it, and no later process reads it.

mod jobs;
pub(crate) mod piece_reads;
mod places;
pub(crate) mod reads;
pub(crate) mod record;
pub(crate) mod segments;
pub(crate) mod store;

pub(crate) use jobs::Ended;
pub use jobs::{Buffer, Job, JobResult, Read, TierFile, TierFiles};
pub use segments::{SEGMENT, SegmentId};

use crate::keyspace::HashSeed;
use crate::value::{Value, ValueRef};

/// Size in bytes from which a value is encoded and decoded on another thread.
pub(crate) const LARGE: usize = 256 << 10;

/// The stored form of values. A decoded value has the encoding and the scan order of the original.
#[derive(Clone, Copy)]
pub struct Codec {
    /// Appends the stored form.
    pub encode: fn(ValueRef<'_>, &mut Vec<u8>),
    /// Returns the value, for a shard with this seed.
    pub decode: fn(&[u8], HashSeed) -> Option<Value>,
}
