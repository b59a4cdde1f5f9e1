//! Parses several requests of a pipeline in advance, so that the memory of their keys can be prefetched before they run.
//!
//! Invariant: parsing in advance has no effect that a client can see. Before a login, which raises the size limits, requests
//! are parsed one at a time. If a request has to wait, the requests after it are dropped and parsed again later.

use engine::command::args::{Args, SharedWords, Span};
use engine::command::table::{CommandId, Registered, table};
use engine::keyspace::key::HashSeed;
use engine::order::core::Core;
use engine::order::direct::Lenders;
use engine::order::prepared::{Entry, Prepared};
use engine::resp::whole_requests::WholeRequests;
use engine::shard::DbIndex;
use engine::shard::known_key::KeyHash;
use engine::value::string::shared::SharedBytes;
use std::ops::Range;

/// Maximum number of requests parsed in advance.
pub(super) const MOST: usize = engine::shard::MOST_PREFETCHED;

/// The same while they go to their holders, which prefetch for themselves. Each holder then gets longer parts of runs.
pub(super) const MOST_FOR_HOLDERS: u8 = 127;

/// Number of arguments for which a core keeps room.
const MAX_KEPT_SPANS: usize = 8192;

/// A complete request.
pub(super) struct BatchedRequest {
    /// Offset of its end from the start of the batch.
    pub(super) end: usize,
    /// Its part of the batch's spans.
    spans: Range<usize>,
    /// None if it is no valid call of a command.
    pub(super) prepared: Option<Prepared>,
}

impl BatchedRequest {
    #[inline(always)]
    pub(super) fn entry(&self, db: DbIndex) -> Option<Entry> {
        self.prepared
            .as_ref()?
            .entry(db, self.spans.end - self.spans.start)
    }

    #[inline(always)]
    fn args<'a>(&self, input: &'a [u8], spans: &'a [Span], shared: &'a SharedWords) -> Args<'a> {
        Args::with_shared(input, &spans[self.spans.clone()], shared)
    }
}

/// Requests parsed in advance. The `input` of its methods begins with the first request. After parsing it ends with the last one.
#[derive(Default)]
pub(crate) struct Batch {
    requests: Vec<BatchedRequest>,
    spans: Vec<Span>,
    /// Large arguments of the first request.
    shared: SharedWords,
    /// A buffer for the keys to prefetch. It is a field only so that each batch can reuse the allocation.
    keys: Vec<KeyHash>,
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

    /// Makes the request in `parsing`, which has `len` bytes, the first one.
    pub(super) fn take_parsed(&mut self, len: usize) {
        debug_assert!(self.requests.is_empty());
        if self.parsing.len() > MAX_KEPT_SPANS {
            // The emptied list passes from one client to the next.
            self.spans = std::mem::take(&mut self.parsing);
        } else {
            self.spans.extend_from_slice(&self.parsing);
        }
        self.add(len, 0);
    }

    /// Frees the room that a long request has left.
    pub(super) fn release_unused(&mut self) {
        self.clear();
        self.spans.shrink_to(MAX_KEPT_SPANS);
        self.parsing.clear();
        self.parsing.shrink_to(MAX_KEPT_SPANS);
    }

    /// Number of bytes in the first `count` requests.
    #[inline]
    pub(super) fn bytes_of(&self, count: usize) -> usize {
        self.requests[..count]
            .last()
            .map_or(0, |request| request.end)
    }

    /// Adds the next requests as long as they are whole, until the batch has `most`.
    #[inline(never)]
    pub(super) fn parse_whole(&mut self, input: WholeRequests<'_>, most: usize) {
        let mut start = self.bytes_of(self.len());
        for _ in self.len()..most {
            let first_span = self.spans.len();
            let Some(end) = input.parse_at(start, &mut self.spans) else {
                break;
            };
            self.add(end, first_span);
            start = end;
        }
    }

    #[inline(always)]
    fn add(&mut self, end: usize, first_span: usize) {
        self.requests.push(BatchedRequest {
            end,
            spans: first_span..self.spans.len(),
            prepared: None,
        });
    }

    /// Finds the command and the first key of each request. `last` is the client's previous command.
    #[inline(never)]
    pub(super) fn prepare(&mut self, seed: HashSeed, last: Option<CommandId>, input: &[u8]) {
        let table = table();
        let mut last = last.map(|id| table.registered(id));
        for request in &mut self.requests {
            let args = request.args(input, &self.spans, &self.shared);
            last = match last {
                Some(command) if command.is_called_by(&args) => last,
                // A copy of its own lets `args` stay in registers.
                _ => table
                    .guess(&args)
                    .or_else(|| find_command(request.args(input, &self.spans, &self.shared))),
            };
            if let Some(command) = last {
                request.prepared = Some(Prepared::new(command, &args, seed));
            }
        }
    }

    /// Prefetches the memory that the requests will access. Stops at the first request for another shard: from there on all go
    /// through the mesh, and the cores that run them prefetch for themselves.
    #[inline(never)]
    pub(super) fn prefetch(&mut self, engine: &Core, db: DbIndex, input: &[u8]) {
        let is_own = |key: &KeyHash| engine.placement().of_slot(key.slot) == engine.me();
        let mut has_further_keys = false;
        let keys = self.requests.iter().filter_map(|request| {
            let prepared = request.prepared.as_ref()?;
            has_further_keys |= prepared.command.has_further_keys;
            prepared.key
        });
        let shard = engine.shard_ref();
        shard.prefetch(keys.take_while(is_own).map(|key| (db, key)));
        if has_further_keys {
            self.keys.clear();
            self.add_further_keys(shard.seed(), input);
            shard.prefetch(
                self.keys
                    .iter()
                    .copied()
                    .filter(is_own)
                    .map(|key| (db, key)),
            );
        }
    }

    /// As [`Batch::prefetch`], during a loan.
    pub(super) fn prefetch_on(
        &mut self,
        lenders: &mut Lenders<'_>,
        engine: &mut Core,
        db: DbIndex,
        input: &[u8],
    ) {
        let requests = self.requests.iter();
        self.keys.clear();
        self.keys
            .extend(requests.filter_map(|request| request.prepared.as_ref()?.key));
        self.add_further_keys(engine.shard_ref().seed(), input);
        engine.prefetch_on(lenders, db, &self.keys);
    }

    #[inline(never)]
    fn add_further_keys(&mut self, seed: HashSeed, input: &[u8]) {
        for request in &self.requests {
            if let Some(prepared) = &request.prepared {
                let args = request.args(input, &self.spans, &self.shared);
                self.keys.extend(prepared.further_keys(args, seed));
            }
        }
    }

    /// Makes `word` the argument at `index` of the first request.
    pub(super) fn replace_word(&mut self, index: usize, word: SharedBytes) {
        self.spans[index] = self.shared.push(word);
    }

    /// True if a request has arguments of [`Batch::replace_word`], so that it can't be parsed again.
    pub(super) fn has_replaced_word(&self, request: &BatchedRequest) -> bool {
        let mut spans = self.spans[request.spans.clone()].iter();
        spans.any(|span| self.shared.get(*span).is_some())
    }

    /// Releases the arguments of [`Batch::replace_word`] after their request has run.
    #[inline]
    pub(super) fn release_words(&mut self) {
        self.shared.clear();
    }

    pub(super) fn requests(&self) -> &[BatchedRequest] {
        &self.requests
    }

    /// The arguments of a request, followed by those of the later ones.
    #[inline(always)]
    pub(super) fn words_from<'a>(&'a self, request: &BatchedRequest, input: &'a [u8]) -> Args<'a> {
        Args::with_shared(input, &self.spans[request.spans.start..], &self.shared)
    }

    /// Returns the arguments of a request. `input` must be the input that was parsed.
    #[inline(always)]
    pub(super) fn args<'a>(&'a self, request: &BatchedRequest, input: &'a [u8]) -> Args<'a> {
        request.args(input, &self.spans, &self.shared)
    }
}

/// The command of a valid request.
#[inline(never)]
pub(super) fn find_command(args: Args<'_>) -> Option<&'static Registered> {
    args.get(0)?;
    let search = || table().resolve(&args).ok().map(|id| table().registered(id));
    table().guess(&args).or_else(search)
}
