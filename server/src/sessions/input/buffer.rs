//! A buffer whose bytes are taken from the front. A pipeline may be held after each command, so
//! taking a command must not move all that follow it.

use std::ops::Deref;

/// Capacity in bytes that the buffer of an active client may keep without needing it.
const KEPT: usize = 16 << 10;

/// Received bytes that have not run. Dereferences to them.
#[derive(Default)]
pub(super) struct InputBuffer {
    bytes: Vec<u8>,
    /// Number of bytes at the front that have run.
    start: u32,
    /// Maximum length since the last [`InputBuffer::shrink_to_peak`].
    peak: u32,
}

impl Deref for InputBuffer {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        &self.bytes[self.start as usize..]
    }
}

impl InputBuffer {
    pub(super) fn capacity(&self) -> usize {
        self.bytes.capacity()
    }

    #[inline]
    pub(super) fn extend_from_slice(&mut self, bytes: &[u8]) {
        if self.bytes.len() + bytes.len() > self.capacity() && self.start as usize >= self.len() / 4
        {
            self.compact();
        }
        self.bytes.extend_from_slice(bytes);
    }

    /// Removes the first `used` bytes.
    pub(super) fn consume(&mut self, used: usize) {
        let end = self.start as usize + used;
        match u32::try_from(end) {
            Ok(start) if end < self.bytes.len() => self.start = start,
            _ => {
                self.bytes.drain(..end);
                self.start = 0;
            }
        }
        self.peak = self.peak.max(self.len().try_into().unwrap_or(u32::MAX));
    }

    /// Puts a request before all others. Usually it fits into the place that it was taken from.
    pub(super) fn prepend(&mut self, mut request: Vec<u8>) {
        match (self.start as usize).checked_sub(request.len()) {
            Some(start) => {
                self.bytes[start..][..request.len()].copy_from_slice(&request);
                self.start = start as u32;
            }
            None => {
                request.extend_from_slice(self);
                (self.bytes, self.start) = (request, 0);
            }
        }
    }

    pub(super) fn truncate(&mut self, len: usize) {
        self.bytes.truncate(self.start as usize + len);
    }

    pub(super) fn shrink_to(&mut self, capacity: usize) {
        self.compact();
        self.bytes.shrink_to(capacity);
    }

    /// Frees capacity that was not needed since the last call.
    pub(super) fn shrink_to_peak(&mut self) {
        let peak = std::mem::take(&mut self.peak) as usize;
        let needed = peak.max(self.len()).max(KEPT);
        if self.capacity() > 2 * needed {
            self.shrink_to(needed);
        }
    }

    fn compact(&mut self) {
        self.bytes.drain(..std::mem::take(&mut self.start) as usize);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use engine::random::Random;

    #[test]
    fn it_holds_the_same_bytes_as_a_vector() {
        let (mut buffer, mut model, mut dice) = (InputBuffer::default(), vec![], Random::new(1));
        for _ in 0..20_000 {
            let new: Vec<u8> = (0..dice.below(20)).map(|_| dice.below(256) as u8).collect();
            let some = dice.below(model.len() as u64 + 1) as usize;
            match dice.below(9) {
                0 | 1 => {
                    buffer.consume(some);
                    model.drain(..some);
                }
                2 => {
                    buffer.prepend(new.clone());
                    model = [new, model].concat();
                }
                3 => {
                    buffer.truncate(some);
                    model.truncate(some);
                }
                4 => buffer.shrink_to(some),
                _ => {
                    buffer.extend_from_slice(&new);
                    model.extend(new);
                }
            }
            assert_eq!(*buffer, *model);
        }
    }

    #[test]
    fn a_steady_pipeline_is_rarely_moved_and_does_not_grow() {
        let (mut buffer, mut moves) = (InputBuffer::default(), 0);
        buffer.extend_from_slice(&[0; 10_000]);
        for _ in 0..10_000 {
            let next = buffer[10..].as_ptr();
            buffer.consume(10);
            buffer.prepend(vec![0; 10]);
            buffer.consume(10);
            buffer.extend_from_slice(&[0; 10]);
            moves += usize::from(buffer.as_ptr() != next);
        }
        assert!(moves <= 40 && buffer.capacity() <= 25_000, "{moves} moves");
    }
}
