//! Lets time series of medium size give up only their full chunks. If such a series left as a whole, each new sample would read and
//! write all of it.
//!
//! A series with pieces keeps its open chunk and its index in memory for good. So when these fill half of `maxmemory`, further
//! series leave as a whole again: that is slow, but costs no keys.

use crate::keyspace::Entry;
use crate::value::collection::{Collection, Variant};
use crate::value::piece::Middle;
use crate::value::series::Series;

/// A series whose full chunks have fewer bytes leaves as a whole.
const MIN_MOVABLE_BYTES: usize = 8000;
/// About the bytes that stay for each cold chunk.
const BYTES_PER_CHUNK: u64 = 256;
/// About the bytes that stay for the settings and the first piece.
const BYTES_PER_SERIES: u64 = 1024;

/// An estimate of the memory that a shard's series with pieces keep.
#[derive(Default)]
pub(super) struct OpenSeries {
    /// Bytes of the series that the hand's last lap has met, and of those admitted since.
    bytes: u64,
    /// Bytes of the series that this lap has met.
    bytes_in_lap: u64,
}

/// The bytes that stay when all full chunks have left. None for other types.
fn staying_bytes(entry: Entry<'_>) -> Option<u64> {
    let series = Series::of(entry.hot_value()?)?;
    let open_chunk = u64::from(series.settings().tuning.chunk_size);
    Some(BYTES_PER_SERIES + open_chunk + series.len() as u64 * BYTES_PER_CHUNK)
}

impl OpenSeries {
    /// Counts a value that leaves in pieces anyway.
    pub(super) fn count(&mut self, entry: Entry<'_>) {
        self.bytes_in_lap += staying_bytes(entry).unwrap_or(0);
    }

    /// Returns true if a value is a series that should leave in pieces, as all such series then keep at most `room` bytes.
    #[must_use]
    pub(super) fn admit(&mut self, entry: Entry<'_>, largest_node: usize, room: u64) -> bool {
        let Some(staying) = staying_bytes(entry) else {
            return false;
        };
        let Middle::Hot(movable) = entry.value().middle(largest_node) else {
            return false;
        };
        let is_worth_it = movable >= MIN_MOVABLE_BYTES && movable as u64 > staying;
        if !is_worth_it || self.bytes.max(self.bytes_in_lap) + staying > room {
            return false;
        }
        self.bytes += staying;
        self.bytes_in_lap += staying;
        true
    }

    pub(super) fn end_lap(&mut self) {
        self.bytes = std::mem::take(&mut self.bytes_in_lap);
    }
}
