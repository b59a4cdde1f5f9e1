//! Cuckoo filters, count-min sketches, top-k lists and t-digests, with the hashes and layouts of RedisBloom.
//!
//! Invariants:
//! - A clone shares all but a few KiB with its original, see [`Pages`].
//! - The result of a write follows from its arguments and from what a snapshot stores. Reads change nothing. So a replica that has
//!   loaded a snapshot stays equal to its primary.
//!
//! *Work* is counted in units of about a nanosecond. It follows from sizes, never from a clock.

#![forbid(unsafe_code)]

mod count_min;
mod cuckoo;
mod distribution;
mod grid;
mod heap;
mod murmur;
mod pages;
mod t_digest;
#[cfg(test)]
mod tests;
mod top_k;

pub use count_min::{CountMin, Weighted};
pub use cuckoo::{Budget, Cuckoo, CuckooHeader, InsertError};
pub use distribution::Distribution;
pub use grid::Grid;
pub use heap::Leader;
pub use murmur::murmur;
pub use pages::{BLOCK_BYTES, ColdBlock, Element, Pages};
pub use t_digest::{Centroid, DigestHeader, TDigest};
pub use top_k::TopK;

/// Most bytes of the cells of a sketch.
pub const MOST_BYTES: usize = 8 << 30;

/// The operations that all sketches have.
pub trait Sketch {
    /// The buckets, counters or centroids.
    fn cells(&self) -> &Pages<u8>;

    /// The same, to move, free or load them.
    fn cells_mut(&mut self) -> &mut Pages<u8>;

    /// Shows the contents, in a form that a save and load don't change. Errors: a cold block can't be read.
    fn show(&self, show: &mut dyn FnMut(&[u8])) -> std::io::Result<()>;

    /// Most allocations that it may have.
    fn allocations(&self) -> usize {
        self.cells().page_count()
    }

    /// Memory in bytes outside of the struct, with that of the pages that are not written yet.
    fn reserved_bytes(&self) -> usize {
        self.cells().reserved_bytes()
    }

    /// Frees about `count` allocations, and returns true if few are left. Afterwards the sketch can only be freed further.
    fn release(&mut self, count: usize) -> bool {
        self.cells_mut().release(count)
    }
}

// Each key of any paged type pays for the largest of these structs.
const _: () = assert!(size_of::<Cuckoo>() <= 80 && size_of::<CountMin>() <= 80);
const _: () = assert!(size_of::<TopK>() <= 80 && size_of::<TDigest>() <= 80);
