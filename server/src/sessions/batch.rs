//! Parses several requests of a pipeline in advance, so that the memory of their keys can be prefetched before they run.
//!
//! Invariant: parsing in advance has no effect that a client can see. Before a login, which raises the size limits, requests
//! are parsed one at a time. If a request has to wait, the requests after it are dropped and parsed again later.

use engine::command::args::{Args, SharedWords, Span};
use engine::command::table::CommandId;
use engine::key::slot::Slot;
use engine::shard::known_key::KnownKey;
use engine::value::string::shared::SharedBytes;
use std::cell::Cell;

/// Maximum number of requests parsed in advance. With more of them, prefetched keys would evict each other from the CPU cache.
pub(super) const MOST: usize = 16;

/// Facts about a request that were found while its key was prefetched, so that they need not be found again.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Known {
    pub(super) command: Option<CommandId>,
    /// Slot of its first key.
    pub(super) slot: Option<Slot>,
    pub(super) key: Option<KnownKey>,
}

/// Position of a request: the index of its first span in the batch, and its start and end in the input.
struct Parsed {
    first_span: usize,
    start: usize,
    end: usize,
    known: Cell<Known>,
}

/// Requests parsed in advance.
#[derive(Default)]
pub(crate) struct Batch {
    requests: Vec<Parsed>,
    spans: Vec<Span>,
    /// Large arguments of the first request.
    shared: SharedWords,
    /// Arguments of the request that is being parsed.
    pub(super) parsing: Vec<Span>,
}

impl Batch {
    pub(super) fn clear(&mut self) {
        self.requests.clear();
        self.spans.clear();
    }

    pub(super) fn len(&self) -> usize {
        self.requests.len()
    }

    /// Adds the request that was just parsed, from `start` to `end` in the input.
    pub(super) fn take_parsed(&mut self, start: usize, end: usize) {
        self.requests.push(Parsed {
            first_span: self.spans.len(),
            start,
            end,
            known: Cell::default(),
        });
        self.spans.extend_from_slice(&self.parsing);
    }

    /// Makes `word` the argument at `index` of the first request.
    pub(super) fn replace_word(&mut self, index: usize, word: SharedBytes) {
        self.spans[index] = self.shared.push(word);
    }

    /// Releases the arguments of [`Batch::replace_word`] after their request has run.
    #[inline]
    pub(super) fn release_words(&mut self) {
        self.shared.clear();
    }

    /// Facts that are known about a request.
    pub(super) fn known(&self, index: usize) -> &Cell<Known> {
        &self.requests[index].known
    }

    /// Returns the arguments of a request and its end in `input`, which must be the input that was parsed.
    pub(super) fn request<'a>(&'a self, index: usize, input: &'a [u8]) -> (Args<'a>, usize) {
        let request = &self.requests[index];
        let behind = self
            .requests
            .get(index + 1)
            .map_or(self.spans.len(), |next| next.first_span);
        (
            Args::with_shared(
                &input[request.start..request.end],
                &self.spans[request.first_span..behind],
                &self.shared,
            ),
            request.end,
        )
    }
}
