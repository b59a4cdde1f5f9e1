//! Input of one client: received bytes that have not run yet, and the progress of parsing them.
//!
//! Invariant: the first unparsed byte starts a request.

mod large;
mod on_core;

use engine::command::args::{Args, Span};
use engine::resp::reply::{Protocol, ReplyWriter};
use engine::resp::request::RequestParser;
use engine::value::string::shared::SHARED_FROM;

use super::batch;
use large::LargeArguments;

pub(super) use on_core::GO_ON_BELOW;

/// A large argument gets all its memory when one of this many bytes has arrived. An announced length alone reserves nothing,
/// unless the client has just sent an argument of about this length.
const RESERVED_PER_BYTE: usize = 8;

/// Capacity in bytes that the buffer keeps when a large argument moves out of it.
const KEPT_BESIDE_LARGE: usize = 64 << 10;

/// Input that a client has to send next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Awaited {
    /// Any bytes.
    Anything,
    /// The rest of a large argument, which can be read into its place.
    LargeArgument,
}

/// See the module comment.
pub(crate) struct ClientInput {
    parser: RequestParser,
    /// Received bytes that are not parsed yet.
    bytes: Vec<u8>,
    /// Maximum length of `bytes` since the last [`ClientInput::shrink`].
    peak: usize,
    /// Arguments found so far in an incomplete request.
    partial: Vec<Span>,
    /// Arguments of that request that are not in `bytes`.
    large: Option<Box<LargeArguments>>,
    /// Length in bytes of the longest such argument since the client was last idle.
    longest: u32,
    /// Maximum number of requests to parse in advance. It adapts to the number that ran before a request had to wait, so that
    /// few are parsed in vain.
    ahead: usize,
    /// Size in bytes of the request that was parsed last.
    request_len: usize,
    /// A request that must not run yet, encoded again. It runs when the hold ends.
    held_back: Vec<u8>,
    /// True if that request may block on keys.
    may_block: bool,
    /// True while the runtime does not read from the socket.
    is_paused: bool,
    /// True while the client is among those that the core will serve without further input.
    is_ready: bool,
    /// True if the client has closed its sending side.
    has_ended: bool,
}

impl Default for ClientInput {
    fn default() -> Self {
        ClientInput {
            parser: RequestParser::default(),
            bytes: Vec::new(),
            peak: 0,
            partial: Vec::new(),
            large: None,
            longest: 0,
            ahead: batch::MOST,
            request_len: 0,
            held_back: Vec::new(),
            may_block: false,
            is_paused: false,
            is_ready: false,
            has_ended: false,
        }
    }
}

impl ClientInput {
    /// True if no received bytes wait.
    pub(super) fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    /// Drops all bytes that have not run, before the connection is closed.
    pub(super) fn discard(&mut self) {
        self.bytes = Vec::new();
        self.large = None;
    }

    /// Length of the incomplete argument if it gets an allocation of its own now. Its request has `have` bytes so far, and needs
    /// `need` up to the end of this argument.
    #[inline]
    fn large_argument(&self, have: usize, need: usize) -> Option<usize> {
        let start = self.parser.consumed();
        let len = need.checked_sub(start + "\r\n".len());
        let len = len.filter(|len| *len >= SHARED_FROM)?;
        let arrived = have - start;
        let is_credible = len <= (arrived * RESERVED_PER_BYTE).max(2 * self.longest as usize);
        let is_full = self.large.as_ref().is_some_and(|large| large.is_full());
        (arrived < len && is_credible && !is_full).then_some(len)
    }

    /// Keeps the bytes that have not run, while the buffer is empty. `need` is as for [`ClientInput::large_argument`].
    #[inline]
    fn keep(&mut self, rest: &[u8], need: usize) {
        let Some(len) = self.large_argument(rest.len(), need) else {
            return self.bytes.extend_from_slice(rest);
        };
        let (head, arrived) = rest.split_at(self.parser.consumed());
        self.bytes.extend_from_slice(head);
        self.begin_large(len).fill(arrived);
        self.replace_by_empty_argument();
    }

    /// Moves the incomplete argument at the end of the buffer into an allocation of its own, if it is large.
    fn separate_large(&mut self, need: usize) {
        let Some(len) = self.large_argument(self.bytes.len(), need) else {
            return;
        };
        let (bytes, start) = (std::mem::take(&mut self.bytes), self.parser.consumed());
        self.begin_large(len).fill(&bytes[start..]);
        self.bytes = bytes;
        self.replace_by_empty_argument();
        self.bytes
            .shrink_to(KEPT_BESIDE_LARGE.max(2 * self.bytes.len()));
    }

    fn begin_large(&mut self, len: usize) -> &mut LargeArguments {
        let large = self.large.get_or_insert_default();
        large.begin(self.partial.len(), len);
        large
    }

    /// Replaces the incomplete argument in the buffer by the beginning of an empty one.
    fn replace_by_empty_argument(&mut self) {
        if let Some(start) = self.parser.rewind_argument() {
            self.bytes.truncate(start);
            self.bytes.extend_from_slice(b"$0\r\n");
        }
    }

    /// Appends received bytes to those that wait.
    fn append(&mut self, bytes: &[u8]) {
        let rest = self.large.as_mut().map_or(bytes, |large| large.fill(bytes));
        self.bytes.extend_from_slice(rest);
    }

    #[inline]
    fn awaited(&self) -> Awaited {
        match &self.large {
            Some(large) if large.missing() > 0 => Awaited::LargeArgument,
            _ => Awaited::Anything,
        }
    }

    /// Number of received bytes that have not run.
    #[inline]
    fn waiting(&self) -> usize {
        self.bytes.len() + self.of_large(LargeArguments::received)
    }

    /// A size of the large arguments; 0 without any.
    #[inline]
    fn of_large(&self, size: impl FnOnce(&LargeArguments) -> usize) -> usize {
        self.large.as_deref().map_or(0, size)
    }

    /// Number of bytes that have arrived of a large argument that is not parsed to its end.
    fn unparsed_of_large(&self) -> usize {
        self.of_large(|large| large.received_at(self.partial.len()))
    }

    /// Notes that the client has closed its sending side.
    pub(super) fn end(&mut self) {
        self.has_ended = true;
    }

    /// True if buffered commands only wait for their turn.
    pub(super) fn goes_on_soon(&self) -> bool {
        self.is_ready && !self.is_empty()
    }

    /// Notes that the runtime does not read from the socket until the client's hold ends.
    pub(super) fn note_paused(&mut self) {
        self.is_paused = true;
    }

    /// Keeps a request, to run it when the client's hold ends. It is encoded again, as the original bytes may be gone by then.
    pub(super) fn hold_back(&mut self, args: &Args<'_>, may_block: bool) {
        self.may_block = may_block;
        let mut bytes = Vec::new();
        let mut writer = ReplyWriter::new(&mut bytes, Protocol::Resp2);
        writer.array(args.len());
        args.iter().for_each(|arg| writer.bulk(arg));
        self.held_back = bytes;
    }

    /// True if a request is held back that may block on keys.
    pub(super) fn holds_blocking_request(&self) -> bool {
        self.may_block && !self.held_back.is_empty()
    }

    /// Size in bytes of the request that was parsed last.
    pub(crate) fn request_len(&self) -> usize {
        self.request_len
    }

    /// Number of received bytes that are not parsed yet.
    pub(crate) fn unparsed(&self) -> usize {
        self.bytes.len().saturating_sub(self.parser.consumed()) + self.unparsed_of_large()
    }

    /// Frees capacity that was not needed since the last call, or all unused capacity if the client is idle.
    pub(crate) fn shrink(&mut self, is_idle: bool) {
        const KEPT: usize = 16 << 10;
        let needed = self.peak.max(self.bytes.len());
        self.peak = 0;
        if is_idle {
            self.bytes.shrink_to_fit();
            self.large.iter_mut().for_each(|large| large.shrink());
            self.longest = 0;
        } else if self.bytes.capacity() > 2 * needed.max(KEPT) {
            self.bytes.shrink_to(needed.max(KEPT));
        }
    }

    /// Capacity in bytes for input that is not parsed yet.
    pub(crate) fn capacity(&self) -> usize {
        self.bytes.capacity() + self.unparsed_of_large() + self.of_large(LargeArguments::reserved)
    }

    /// Total size in bytes of the arguments found so far in an incomplete request.
    pub(crate) fn partial_bytes(&self) -> usize {
        let small: usize = self.found().iter().map(|span| span.len as usize).sum();
        small + self.of_large(LargeArguments::received) - self.unparsed_of_large()
    }

    /// Arguments found so far in an incomplete request. Without such a request `partial` may hold arguments of another
    /// connection, as connections share and swap these buffers.
    fn found(&self) -> &[Span] {
        match self.parser.consumed() {
            0 => &[],
            _ => &self.partial,
        }
    }

    /// Size of the buffers in bytes.
    pub(super) fn memory(&self) -> usize {
        let large = self.of_large(|large| large.received() + large.reserved());
        self.bytes.capacity() + large + self.held_back.capacity() + size_of_val(self.found())
    }
}
