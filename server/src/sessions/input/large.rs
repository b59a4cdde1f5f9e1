//! Large arguments of an incomplete request. Each is received into an allocation of its own, which can become a value without a
//! copy. An empty argument takes its place in the input, so the parser needs no knowledge of it.
//!
//! ```text
//!   input       *3 $3 SET $3 key $0 ..
//!   arguments                     └ index 2: 100000 bytes
//! ```
//!
//! Invariants:
//! - The arguments belong to the request at the start of the input.
//! - Only the last one may be incomplete. The input then ends with the length of the empty argument.

use crate::sessions::batch::Batch;
use engine::command::args::SharedWords;

/// The large arguments that have arrived so far.
#[derive(Default)]
pub(super) struct LargeArguments {
    /// Each argument with its index in the request.
    words: Vec<(usize, Vec<u8>)>,
    /// Number of bytes that have arrived, of all arguments.
    received: usize,
    /// Number of bytes that the last argument lacks.
    missing: usize,
}

impl LargeArguments {
    /// True if the request can have no further argument of this kind.
    pub(super) fn is_full(&self) -> bool {
        self.words.len() >= SharedWords::MOST
    }

    /// Adds an argument of `len` bytes, none of which have arrived.
    pub(super) fn begin(&mut self, index: usize, len: usize) {
        self.words.push((index, Vec::new()));
        self.missing = len;
    }

    /// Number of bytes that the last argument lacks.
    pub(super) fn missing(&self) -> usize {
        self.missing
    }

    /// Appends the bytes that the last argument lacks, and returns the others.
    pub(super) fn fill<'b>(&mut self, bytes: &'b [u8]) -> &'b [u8] {
        let taken = self.fill_with(|word, most| {
            word.extend_from_slice(&bytes[..most.min(bytes.len())]);
        });
        &bytes[taken..]
    }

    /// Lets `read` append at most the given number of bytes to the last argument, which has room for them. Returns the number
    /// of new bytes.
    pub(super) fn fill_with(&mut self, read: impl FnOnce(&mut Vec<u8>, usize)) -> usize {
        let Some((_, word)) = self.words.last_mut() else {
            return 0;
        };
        let before = word.len();
        word.reserve_exact(self.missing);
        read(word, self.missing);
        let taken = word.len() - before;
        self.missing -= taken;
        self.received += taken;
        taken
    }

    /// Number of bytes that have arrived, of all arguments.
    pub(super) fn received(&self) -> usize {
        self.received
    }

    /// Length in bytes of the argument at `index` so far; 0 unless it is the last of these.
    pub(super) fn received_at(&self, index: usize) -> usize {
        let last = self.words.last().filter(|(at, _)| *at == index);
        last.map_or(0, |(_, word)| word.len())
    }

    /// Number of bytes that are reserved for the rest of the last argument.
    pub(super) fn reserved(&self) -> usize {
        let last = self.words.last();
        last.map_or(0, |(_, word)| word.capacity() - word.len())
    }

    /// Frees the room for bytes that have not arrived.
    pub(super) fn shrink(&mut self) {
        if let Some((_, word)) = self.words.last_mut() {
            word.shrink_to_fit();
        }
    }

    /// Puts the arguments into their request, which is the first one of `batch`. Returns the length of the longest.
    pub(super) fn move_to(self, batch: &mut Batch) -> usize {
        debug_assert_eq!(self.missing, 0, "the request is complete");
        let mut longest = 0;
        for (index, word) in self.words {
            longest = longest.max(word.len());
            batch.replace_word(index, word.into());
        }
        longest
    }
}
