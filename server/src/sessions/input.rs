//! Input of one client: received bytes that have not run yet, and the progress of parsing them.
//!
//! Invariant: the first unparsed byte starts a request.

mod on_core;

use engine::command::args::{Args, Span};
use engine::resp::reply::{Protocol, ReplyWriter};
use engine::resp::request::RequestParser;

use super::batch;

pub(super) use on_core::GO_ON_BELOW;

/// See the module comment.
pub(crate) struct ClientInput {
    parser: RequestParser,
    /// Received bytes that are not parsed yet.
    bytes: Vec<u8>,
    /// Maximum length of `bytes` since the last [`ClientInput::shrink`].
    peak: usize,
    /// Arguments found so far in an incomplete request.
    partial: Vec<Span>,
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
            ahead: batch::MOST,
            request_len: 0,
            held_back: Vec::new(),
            may_block: false,
            is_paused: false,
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
    }

    /// Notes that the client has closed its sending side.
    pub(super) fn end(&mut self) {
        self.has_ended = true;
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
        self.bytes.len().saturating_sub(self.parser.consumed())
    }

    /// Frees capacity that was not needed since the last call, or all unused capacity if the client is idle.
    pub(crate) fn shrink(&mut self, is_idle: bool) {
        const KEPT: usize = 16 << 10;
        let needed = self.peak.max(self.bytes.len());
        self.peak = 0;
        if is_idle {
            self.bytes.shrink_to_fit();
        } else if self.bytes.capacity() > 2 * needed.max(KEPT) {
            self.bytes.shrink_to(needed.max(KEPT));
        }
    }

    /// Capacity of the buffer in bytes.
    pub(crate) fn capacity(&self) -> usize {
        self.bytes.capacity()
    }

    /// Total size in bytes of the arguments found so far in an incomplete request.
    pub(crate) fn partial_bytes(&self) -> usize {
        self.found().iter().map(|span| span.len as usize).sum()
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
        self.bytes.capacity() + self.held_back.capacity() + size_of_val(self.found())
    }
}
