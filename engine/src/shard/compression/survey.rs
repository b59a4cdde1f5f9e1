//! Estimates the share of a shard's bytes that could still be compressed.
//!
//! A few large values among many small keys may take most of the memory. So large entries are drawn from their own index, and a
//! **survey** adds up samples until it has seen enough bytes, however many keys that takes.

use crate::keyspace::Entry;

/// Bytes of the uniform samples of a survey. If entries just below the index's 8 KiB have a tenth of the memory, it meets six.
const SURVEY_BYTES: usize = 512 << 10;
/// Most bytes that one entry adds to these.
const MAX_ENTRY_BYTES: usize = 8 << 10;
/// On a small shard this share of the keys is enough.
const SURVEY_SHARE: f64 = 0.125;
/// Number of large entries that a survey examines, if there are that many.
const SURVEY_LARGE_KEYS: usize = 256;

/// Shares of a shard's bytes.
#[derive(Clone, Copy)]
pub(super) struct Shares {
    /// Plain values that would compress.
    pub plain: f64,
    pub compressed: f64,
}

/// The samples since the last estimate.
#[derive(Default)]
pub(super) struct Survey {
    /// Bytes of the shard at the start.
    pub data_bytes: u64,
    /// The sum of all samples' estimates for the plain, compressible bytes of the shard.
    pub plain_bytes: f64,
    /// The same for compressed bytes.
    pub compressed_bytes: f64,
    /// Number of examined entries from the index.
    pub large_keys: usize,
    samples: u32,
    sampled_bytes: usize,
    sampled_share: f64,
}

impl Survey {
    /// Begins a sample of this share of the keys. Forgets earlier samples if much of the data is newer.
    pub(super) fn begin_sample(&mut self, share: f64, data_bytes: u64) {
        if data_bytes > self.data_bytes + self.data_bytes / 8 {
            *self = Survey {
                data_bytes,
                ..Survey::default()
            };
        }
        self.samples += 1;
        self.sampled_share += share;
    }

    /// Counts an entry of the uniform sample.
    pub(super) fn count(&mut self, entry: Entry<'_>) {
        self.sampled_bytes += entry.allocated().min(MAX_ENTRY_BYTES);
    }

    /// The estimate for a shard with this many large keys. None while more samples are needed.
    pub(super) fn result(&self, large_keys: usize) -> Option<Shares> {
        let is_complete = (self.sampled_bytes >= SURVEY_BYTES
            || self.sampled_share >= SURVEY_SHARE)
            && self.large_keys >= large_keys.min(SURVEY_LARGE_KEYS);
        let total = self.data_bytes.max(1) as f64 * f64::from(self.samples);
        is_complete.then(|| Shares {
            plain: self.plain_bytes / total,
            compressed: self.compressed_bytes / total,
        })
    }
}
