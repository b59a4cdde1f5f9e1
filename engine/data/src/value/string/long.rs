//! String that is too long for its key's entry. It supports point-in-time reads.
//!
//! Such a read returns the string block by block. Before a command changes a block that the reader has not reached, the
//! string saves a copy of it. Appending changes no block.
//!
//! Invariant: a string never becomes shorter in place. Commands that shorten it replace it.

use std::collections::BTreeMap;
use std::ops::Range;

use super::StringValue;
use super::shared::{SHARED_FROM, SharedBytes};
use crate::defrag::Mover;
use crate::table::past::PastReads;
use crate::table::size_class::block_bytes;

const BLOCK: usize = if cfg!(test) { 16 } else { 4 << 10 };
/// Maximum number of blocks that one call passes to the reader.
const BATCH: usize = 4;

/// String in an allocation of its own.
#[derive(Debug)]
pub struct LongString {
    content: Content,
    past: Option<Box<Past>>,
}

#[derive(Debug)]
enum Content {
    Own(Vec<u8>),
    /// At least [`SHARED_FROM`] bytes.
    Shared(SharedBytes),
}

impl Content {
    #[inline]
    fn bytes(&self) -> &[u8] {
        match self {
            Content::Own(bytes) => bytes,
            Content::Shared(bytes) => bytes,
        }
    }

    /// Makes the bytes shareable if they are large.
    #[inline]
    fn share_if_large(&mut self) {
        if let Content::Own(bytes) = self
            && bytes.len() >= SHARED_FROM
        {
            *self = Content::Shared(std::mem::take(bytes).into());
        }
    }
}

/// State of a point-in-time read.
#[derive(Debug)]
pub(crate) struct Past {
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
        self.content.bytes()
    }

    /// Returns the content if it can be shared.
    pub fn shared(&self) -> Option<&SharedBytes> {
        match &self.content {
            Content::Own(_) => None,
            Content::Shared(bytes) => Some(bytes),
        }
    }

    /// Converts the string into a value, without a copy.
    pub fn into_value(self) -> StringValue {
        match self.content {
            Content::Own(bytes) => StringValue::Raw(bytes),
            Content::Shared(bytes) => StringValue::Shared(bytes),
        }
    }

    /// Replaces the state of the point-in-time read, which [`LongString::into_value`] would drop.
    pub(crate) fn exchange_past(&mut self, past: Option<Box<Past>>) -> Option<Box<Past>> {
        std::mem::replace(&mut self.past, past)
    }

    /// Heap memory of the content in bytes.
    pub fn allocated(&self) -> usize {
        match &self.content {
            Content::Own(bytes) => block_bytes(bytes.capacity()),
            Content::Shared(bytes) => block_bytes(bytes.capacity()) + SharedBytes::OVERHEAD,
        }
    }

    /// Returns the bytes for changes. The caller may change those in the range `some` and append others at the end.
    #[inline]
    pub fn change(&mut self, some: Range<usize>) -> &mut Vec<u8> {
        if let Some(past) = &mut self.past {
            past.note(some, self.content.bytes());
        }
        self.content.share_if_large();
        match &mut self.content {
            Content::Own(bytes) => bytes,
            Content::Shared(bytes) => bytes.make_mut(),
        }
    }

    /// Passes some bytes of the point-in-time read to `reader`, in order. Returns true if there are more; otherwise the
    /// read has ended.
    pub fn read_past(&mut self, reader: &mut dyn FnMut(&[u8])) -> bool {
        let Some(past) = &mut self.past else {
            return false;
        };
        for _ in 0..BATCH {
            match past.former.remove(&past.next) {
                Some(former) => reader(&former),
                None => reader(&self.content.bytes()[past.block(past.next)]),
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
        let bytes = match &mut self.content {
            Content::Own(bytes) => Some(bytes),
            Content::Shared(bytes) => bytes.get_mut(),
        };
        if let Some(bytes) = bytes {
            mover.vec(bytes);
        }
        0
    }
}

impl From<Vec<u8>> for LongString {
    fn from(bytes: Vec<u8>) -> Self {
        let (mut content, past) = (Content::Own(bytes), None);
        content.share_if_large();
        LongString { content, past }
    }
}

impl From<SharedBytes> for LongString {
    fn from(bytes: SharedBytes) -> Self {
        let (content, past) = (Content::Shared(bytes), None);
        LongString { content, past }
    }
}

impl PastReads for LongString {
    fn begin_past_read(&mut self) {
        let (len, next, former) = (self.bytes().len(), 0, BTreeMap::new());
        let now = || Box::new(Past { len, next, former });
        self.past.get_or_insert_with(now);
    }

    /// Bytes that the reader has not received yet.
    fn past_read_left(&self) -> Option<usize> {
        let past = self.past.as_ref()?;
        Some(past.len - past.block(past.next).start)
    }

    fn past_bytes(&self) -> usize {
        self.past
            .as_ref()
            .map_or(0, |past| past.former.len() * BLOCK)
    }

    fn end_past_read(&mut self) {
        self.past = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn a_write_leaves_the_bytes_of_other_owners_unchanged() {
        let mut string = LongString::from(vec![1; SHARED_FROM]);
        let at = string.bytes().as_ptr();
        string.change(0..1)[0] = 2;
        let reply = string.shared().unwrap().clone();
        assert_eq!(reply.as_ptr(), at, "the only owner writes in place");
        string.begin_past_read();
        string.change(0..1)[0] = 3;
        assert_eq!((reply[0], string.bytes()[0]), (2, 3));
        let mut saved = Vec::new();
        while string.read_past(&mut |bytes| saved.extend_from_slice(bytes)) {}
        assert_eq!(saved, *reply);
    }

    proptest! {
        #[test]
        fn a_point_in_time_read_returns_the_original_bytes(
            was in prop::collection::vec(any::<u8>(), 0..300),
            steps in prop::collection::vec((0..400_usize, 0..40_usize, any::<u8>(), 0..2_u8), 0..60),
        ) {
            let (mut string, mut received) = (LongString::from(was.clone()), Vec::new());
            string.begin_past_read();
            for (start, count, byte, some) in steps {
                let end = start + count;
                let bytes = string.change(start..end);
                bytes.resize(bytes.len().max(end), 0);
                bytes[start..end].fill(byte);
                if some == 1 {
                    string.read_past(&mut |bytes| received.extend_from_slice(bytes));
                }
                prop_assert!(string.past_read_left().is_none_or(|left| left + received.len() == was.len()));
            }
            while string.read_past(&mut |bytes| received.extend_from_slice(bytes)) {}
            prop_assert_eq!(received, was);
        }
    }
}
