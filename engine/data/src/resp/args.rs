//! Arguments of a command: spans of a shared buffer. The buffer may belong to a socket, to a message from another core, or to a
//! queued transaction.
//!
//! A large argument may have an allocation of its own instead, which can become a value without a copy. Its span begins at
//! `u32::MAX` minus its index among these [`SharedWords`]. So it ends beyond any buffer, and the bounds check tells the two
//! kinds apart at no further cost.

use std::ops::Index;

pub use super::request::Span;
use crate::appender::append_range;
use crate::table::cell::prefetch;
use crate::value::string::shared::{SHARED_FROM, SharedBytes};

/// Arguments with allocations of their own.
#[derive(Clone, Debug, Default)]
pub struct SharedWords(Vec<SharedBytes>);

static NO_SHARED_WORDS: SharedWords = SharedWords(Vec::new());

impl SharedWords {
    /// Maximum number of words. Being below their length, it keeps the end of each span above 4 GiB.
    pub const MOST: usize = SHARED_FROM / 2;

    /// True if no further word can be added.
    pub fn is_full(&self) -> bool {
        self.0.len() >= Self::MOST
    }

    /// Adds a word and returns its span.
    ///
    /// # Panics
    /// If the list is full, or the word has fewer than [`SHARED_FROM`] bytes.
    pub fn push(&mut self, word: SharedBytes) -> Span {
        assert!(!self.is_full() && word.len() >= SHARED_FROM);
        let (start, len) = (!(self.0.len() as u32), word.len() as u32);
        self.0.push(word);
        Span { start, len }
    }

    /// The word with this span, if it is one of these.
    #[inline]
    pub fn get(&self, span: Span) -> Option<&SharedBytes> {
        self.0.get(!span.start as usize)
    }

    /// Removes all words.
    #[inline]
    pub fn clear(&mut self) {
        if !self.0.is_empty() {
            self.0.clear();
        }
    }
}

/// Marks a branch as rare.
#[cold]
#[inline]
fn rarely() {}

/// Borrowed arguments; index 0 is the command's name. Cheap to copy.
#[derive(Clone, Copy)]
pub struct Args<'a> {
    bytes: &'a [u8],
    spans: &'a [Span],
    shared: &'a SharedWords,
}

impl<'a> Args<'a> {
    /// The arguments at `spans` of `bytes`. Invariant: the spans lie within `bytes`, in ascending order.
    pub fn new(bytes: &'a [u8], spans: &'a [Span]) -> Self {
        Args::with_shared(bytes, spans, &NO_SHARED_WORDS)
    }

    /// As [`Args::new`], but spans may also be those of `shared`. Invariant: `bytes` are shorter than 4 GiB.
    #[inline]
    pub fn with_shared(bytes: &'a [u8], spans: &'a [Span], shared: &'a SharedWords) -> Self {
        Args {
            bytes,
            spans,
            shared,
        }
    }

    /// Number of arguments, the name included.
    pub fn len(&self) -> usize {
        self.spans.len()
    }

    /// True if there is not even a name.
    pub fn is_empty(&self) -> bool {
        self.spans.is_empty()
    }

    /// The argument at `index`, `None` if there are fewer.
    #[inline]
    pub fn get(&self, index: usize) -> Option<&'a [u8]> {
        Some(self.word(*self.spans.get(index)?))
    }

    /// The argument at `index`, borrowed from the buffer. Panics if there are fewer; the check of the command's arity rules
    /// that out.
    #[inline]
    pub fn at(&self, index: usize) -> &'a [u8] {
        self.word(self.spans[index])
    }

    #[inline]
    fn word(&self, span: Span) -> &'a [u8] {
        match self.bytes.get(span.range()) {
            Some(word) => word,
            None => {
                rarely();
                &self.shared.0[!span.start as usize]
            }
        }
    }

    /// The argument at `index`, if it has an allocation of its own. Panics as [`Args::at`] does.
    #[inline]
    pub fn shared(&self, index: usize) -> Option<&'a SharedBytes> {
        let span = self.spans[index];
        self.shared
            .get(span)
            .filter(|_| span.range().end > self.bytes.len())
    }

    /// True if the argument at `index` exists and equals `word`, ignoring case.
    #[inline]
    pub fn is(&self, index: usize, word: &str) -> bool {
        self.get(index)
            .is_some_and(|arg| arg.eq_ignore_ascii_case(word.as_bytes()))
    }

    /// Iterates over all arguments.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = &'a [u8]> + use<'a> {
        let this = *self;
        (0..this.len()).map(move |index| this.at(index))
    }

    /// Iterates over the arguments two at a time. An odd last one is left out.
    #[inline]
    pub fn pairs(&self) -> impl ExactSizeIterator<Item = (&'a [u8], &'a [u8])> + Clone + use<'a> {
        let this = *self;
        this.spans
            .as_chunks()
            .0
            .iter()
            .map(move |[first, second]| (this.word(*first), this.word(*second)))
    }

    /// The part of the buffer from the first to the last argument, and the spans relative to it. `None` if arguments
    /// may lie outside the buffer.
    #[inline]
    pub fn stretch(&self) -> Option<(&'a [u8], impl Iterator<Item = Span> + use<'a>)> {
        if !self.shared.0.is_empty() {
            return None;
        }
        debug_assert!(self.spans.is_sorted_by_key(|span| span.start));
        let ends = self.spans.first().zip(self.spans.last());
        let (start, end) =
            ends.map_or((0, 0), |(first, last)| (first.start, last.start + last.len));
        let spans = self.spans.iter().map(move |span| Span {
            start: span.start - start,
            len: span.len,
        });
        Some((&self.bytes[start as usize..end as usize], spans))
    }

    /// Appends the [stretch](Args::stretch) to `bytes`, and the arguments' new places to `spans`. Returns false instead if there
    /// is none, or if `bytes` would exceed `max_len`.
    #[inline(always)]
    pub fn append_to(&self, bytes: &mut Vec<u8>, spans: &mut Vec<Span>, max_len: usize) -> bool {
        let (Some(first), Some(last)) = (self.spans.first(), self.spans.last()) else {
            return true;
        };
        let (start, base) = (first.start as usize, bytes.len());
        let len = last.start.wrapping_add(last.len).wrapping_sub(first.start) as usize;
        if !self.shared.0.is_empty() || base + len > max_len {
            return false;
        }
        append_range(bytes, self.bytes, start, len);
        let shift = (base as u32).wrapping_sub(first.start);
        let moved = |span: &Span| Span {
            start: span.start.wrapping_add(shift),
            ..*span
        };
        // Most commands have too few words to repay the preparations of a loop.
        match self.spans {
            [only] => spans.push(moved(only)),
            [_, _] => spans.extend_from_slice(&[moved(first), moved(last)]),
            [_, middle, _] => spans.extend_from_slice(&[moved(first), moved(middle), moved(last)]),
            [_, second, third, _] => {
                spans.extend_from_slice(&[moved(first), moved(second), moved(third), moved(last)])
            }
            [_, second, third, fourth, _] => spans.extend_from_slice(&[
                moved(first),
                moved(second),
                moved(third),
                moved(fourth),
                moved(last),
            ]),
            all => spans.extend(all.iter().map(moved)),
        }
        true
    }

    /// Removes and returns the first `count` arguments. Panics if there are fewer.
    #[inline(always)]
    pub fn take(&mut self, count: usize) -> Args<'a> {
        let spans;
        (spans, self.spans) = self.spans.split_at(count);
        Args { spans, ..*self }
    }

    /// Prefetches the words and spans that follow at some distance, for commands that another core has written in a row.
    #[inline(always)]
    pub fn prefetch_later(&self) {
        if let Some(first) = self.spans.first() {
            prefetch(self.bytes.as_ptr().wrapping_add(first.start as usize + 384));
            prefetch(self.spans.as_ptr().wrapping_add(32).cast());
        }
    }

    /// The arguments from index `first` on.
    #[inline]
    pub fn skip(&self, first: usize) -> Args<'a> {
        Args {
            spans: &self.spans[first.min(self.spans.len())..],
            ..*self
        }
    }

    /// The `count` arguments from index `first` on. Panics if there are fewer.
    #[inline]
    pub fn few(&self, first: usize, count: usize) -> Args<'a> {
        Args {
            spans: &self.spans[first..first + count],
            ..*self
        }
    }
}

impl Index<usize> for Args<'_> {
    type Output = [u8];

    #[inline]
    fn index(&self, index: usize) -> &[u8] {
        self.at(index)
    }
}

/// Arguments with a buffer of their own, for a command that outlives the buffer it arrived in: queued by MULTI, waiting for a
/// lock, or part of a transaction over several shards.
#[derive(Clone, Debug, Default)]
pub struct OwnedArgs {
    bytes: Vec<u8>,
    spans: Vec<Span>,
    shared: Option<Box<SharedWords>>,
}

impl OwnedArgs {
    /// No arguments.
    pub fn new() -> Self {
        Self::default()
    }

    /// No arguments, with memory reserved for `words` arguments of `bytes` bytes in total.
    pub fn with_capacity(words: usize, bytes: usize) -> Self {
        OwnedArgs {
            bytes: Vec::with_capacity(bytes),
            spans: Vec::with_capacity(words),
            shared: None,
        }
    }

    /// Copies `args`.
    pub fn copy(args: &Args<'_>) -> Self {
        let mut owned = OwnedArgs::new();
        owned.assign(args);
        owned
    }

    /// Replaces the arguments by those of `args` and reuses the memory. Also copies the few bytes between the arguments, so
    /// that a single copy is enough.
    #[inline]
    pub fn assign(&mut self, args: &Args<'_>) {
        self.clear();
        if !args.append_to(&mut self.bytes, &mut self.spans, usize::MAX) {
            (0..args.len()).for_each(|index| self.push_from(args, index));
        }
    }

    /// Appends an argument.
    pub fn push(&mut self, word: &[u8]) {
        let start = self.bytes.len() as u32;
        self.bytes.extend_from_slice(word);
        self.spans.push(Span {
            start,
            len: word.len() as u32,
        });
    }

    /// Appends the argument at `index` of `args`. One with an allocation of its own is shared instead of copied.
    pub fn push_from(&mut self, args: &Args<'_>, index: usize) {
        match args
            .shared(index)
            .filter(|_| !self.shared_words().is_full())
        {
            Some(word) => self
                .spans
                .push(self.shared.get_or_insert_default().push(word.clone())),
            None => self.push(args.at(index)),
        }
    }

    #[inline]
    fn shared_words(&self) -> &SharedWords {
        self.shared.as_deref().unwrap_or(&NO_SHARED_WORDS)
    }

    /// Removes all arguments and keeps the memory.
    #[inline]
    pub fn clear(&mut self) {
        self.bytes.clear();
        self.spans.clear();
        self.shared = None;
    }

    /// Borrows the arguments.
    #[inline]
    pub fn as_args(&self) -> Args<'_> {
        Args::with_shared(&self.bytes, &self.spans, self.shared_words())
    }

    /// Allocated memory in bytes.
    #[inline]
    pub fn allocated(&self) -> usize {
        let shared: usize = self.shared_words().0.iter().map(|word| word.len()).sum();
        shared + self.bytes.capacity() + self.spans.capacity() * size_of::<Span>()
    }
}

impl<'a> FromIterator<&'a [u8]> for OwnedArgs {
    fn from_iter<I: IntoIterator<Item = &'a [u8]>>(words: I) -> Self {
        let mut owned = OwnedArgs::new();
        words.into_iter().for_each(|word| owned.push(word));
        owned
    }
}
