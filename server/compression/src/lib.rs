//! Compresses values with zstd, and trains its dictionaries on them. [`engine::shard::compression`] chooses the values.
//!
//! ```text
//!   ShardCompressor of each shard ── samples, sizes ──> Dictionaries ──> Training, on a thread
//!                                 <── the current one ──              <── a better dictionary
//! ```
//!
//! A string is compressed as it is, and other values in the [stored form](persistence::tier) of the tier. Compressed bytes never leave
//! the process, so they are no format.

mod codec;
mod dictionaries;
#[cfg(test)]
mod tests;
mod training;

pub use codec::ShardCompressor;
pub use dictionaries::{Dictionaries, Figures, MOST_BYTES};
pub use training::Training;
