//! String that is too long for its key's entry. It supports point-in-time reads.
//!
//! Such a read returns the string block by block. Before a command changes a block that the reader has not reached, the
//! string saves a copy of it. Appending changes no block.
//!
//! Invariant: a string never becomes shorter in place. Commands that shorten it replace it.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::defrag::Mover;
use crate::table::past::PastReads;

const BLOCK: usize = if cfg!(test) { 16 } else { 4 << 10 };
/// Maximum number of blocks that one call passes to the reader.
const BATCH: usize = 4;

/// String in an allocation of its own; see the module comment.
#[derive(Debug)]
pub struct LongString {
    bytes: Vec<u8>,
    past: Option<Box<Past>>,
}

/// State of a point-in-time read.
#[derive(Debug)]
struct Past {
    /// Length of the string in bytes when the read began.
    len: usize,
    /// Index of the block that the reader receives next.
    next: usize,
    /// Original copies of the changed blocks that the reader has not received, by index.
    former: BTreeMap<usize, Box<[u8]>>,
}

impl Past {
    fn block(&self, number: usize) -> Range<usize> {
        let start = (number * BLOCK).min(self.len);
        start..(start + BLOCK).min(self.len)
    }

    /// Saves the blocks of a range that is about to change, unless the reader has received them.
    #[cold]
    fn note(&mut self, changed: Range<usize>, bytes: &[u8]) {
        let end = changed.end.min(self.len).div_ceil(BLOCK);
        for number in (changed.start / BLOCK).max(self.next)..end {
            let block = self.block(number);
            let copy = || bytes[block].into();
            self.former.entry(number).or_insert_with(copy);
        }
    }
}

impl LongString {
    /// Returns the content.
    #[inline]
    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Converts the string into its bytes.
    pub fn into_bytes(self) -> Vec<u8> {
        self.bytes
    }

    /// Capacity in bytes.
    pub fn capacity(&self) -> usize {
        self.bytes.capacity()
    }

    /// Returns the bytes for changes. The caller may change those in the range `some` and append others at the end.
    #[inline]
    pub fn change(&mut self, some: Range<usize>) -> &mut Vec<u8> {
        if let Some(past) = &mut self.past {
            past.note(some, &self.bytes);
        }
        &mut self.bytes
    }

    /// Passes some bytes of the point-in-time read to `tell`, in order. Returns true if there are more; otherwise the
    /// read has ended.
    pub fn tell_past(&mut self, tell: &mut dyn FnMut(&[u8])) -> bool {
        let Some(past) = &mut self.past else {
            return false;
        };
        for _ in 0..BATCH {
            match past.former.remove(&past.next) {
                Some(former) => tell(&former),
                None => tell(&self.bytes[past.block(past.next)]),
            }
            past.next += 1;
        }
        let has_more = past.next * BLOCK < past.len;
        if !has_more {
            self.end_past_read();
        }
        has_more
    }

    /// Moves the bytes; see [`crate::defrag`]. Returns the cursor of the end.
    pub(crate) fn defrag(&mut self, mover: &mut Mover<'_>) -> u64 {
        mover.vec(&mut self.bytes);
        0
    }
}

impl From<Vec<u8>> for LongString {
    fn from(bytes: Vec<u8>) -> Self {
        let past = None;
        LongString { bytes, past }
    }
}

impl PastReads for LongString {
    fn begin_past_read(&mut self) {
        let (len, next, former) = (self.bytes.len(), 0, BTreeMap::new());
        let now = || Box::new(Past { len, next, former });
        self.past.get_or_insert_with(now);
    }

    /// Bytes that the reader has not received yet.
    fn past_read_left(&self) -> Option<usize> {
        let past = self.past.as_ref()?;
        Some(past.len - past.block(past.next).start)
    }

    fn end_past_read(&mut self) {
        self.past = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn a_point_in_time_read_returns_the_original_bytes(
            was in prop::collection::vec(any::<u8>(), 0..300),
            steps in prop::collection::vec((0..400_usize, 0..40_usize, any::<u8>(), 0..2_u8), 0..60),
        ) {
            let (mut string, mut told) = (LongString::from(was.clone()), Vec::new());
            string.begin_past_read();
            for (start, count, byte, some) in steps {
                let end = start + count;
                let bytes = string.change(start..end);
                bytes.resize(bytes.len().max(end), 0);
                bytes[start..end].fill(byte);
                if some == 1 {
                    string.tell_past(&mut |bytes| told.extend_from_slice(bytes));
                }
                prop_assert!(string.past_read_left().is_none_or(|left| left + told.len() == was.len()));
            }
            while string.tell_past(&mut |bytes| told.extend_from_slice(bytes)) {}
            prop_assert_eq!(told, was);
        }
    }
}
