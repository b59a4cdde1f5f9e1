//! Buffers of replies that were sent, kept for the next ones.

use engine::spares::Spares;
use engine::time::SteadyMillis;

/// Maximum size of all kept buffers in bytes.
const LIMIT: usize = 1 << 20;
/// Maximum capacity in bytes of a buffer that is always kept.
const SMALL: usize = 1 << 10;
/// A larger buffer is kept if another one was sent within this many milliseconds. Otherwise each INFO would raise the memory use
/// that the next one reports.
const LARGE_AGAIN: i64 = 10;
/// Capacity in bytes from which a buffer is kept even then, as a new one would need new pages.
const COSTLY: usize = 16 << 10;

/// Empty buffers for replies.
pub(crate) struct ReplyBuffers {
    spares: Spares<Vec<u8>>,
    /// Time at which a large buffer was last sent.
    last_large: SteadyMillis,
}

impl Default for ReplyBuffers {
    fn default() -> Self {
        ReplyBuffers {
            spares: Spares::new(LIMIT),
            last_large: SteadyMillis(0),
        }
    }
}

impl ReplyBuffers {
    /// Returns an empty buffer.
    #[inline]
    pub(crate) fn take(&mut self) -> Vec<u8> {
        self.spares.take()
    }

    /// Keeps or frees a buffer that was sent. With a memory limit no large one is kept, as it would cause keys to be evicted.
    #[inline]
    pub(super) fn give_back(&mut self, mut buffer: Vec<u8>, now: SteadyMillis, has_limit: bool) {
        if buffer.capacity() > SMALL {
            let last = std::mem::replace(&mut self.last_large, now);
            let is_rare = now.0 - last.0 > LARGE_AGAIN && buffer.capacity() < COSTLY;
            if has_limit || is_rare {
                return;
            }
        }
        buffer.clear();
        self.spares.keep(buffer);
    }

    /// Size of the kept buffers.
    pub(crate) fn bytes(&self) -> usize {
        self.spares.bytes()
    }

    /// Frees the buffers that were not needed since the last call.
    pub(super) fn release_unused(&mut self) {
        self.spares.release_unused();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_buffer_is_kept_only_if_it_is_frequent_or_costly() {
        let mut buffers = ReplyBuffers::default();
        let mut is_kept = |size: usize, now: i64, has_limit: bool| {
            buffers.give_back(vec![1; size], SteadyMillis(now), has_limit);
            let next = buffers.take();
            assert!(next.is_empty());
            next.capacity() == size
        };
        assert!(is_kept(SMALL, 1000, true));
        assert!(!is_kept(6000, 1001, false), "the first reply of INFO");
        assert!(!is_kept(6000, 1100, false), "another one, much later");
        assert!(is_kept(6000, 1100 + LARGE_AGAIN, false));
        assert!(is_kept(COSTLY, 2000, false));
        assert!(!is_kept(COSTLY, 2000, true));
    }
}
