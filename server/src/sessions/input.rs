//! Input of one client: received bytes that have not run yet, and the progress of parsing them.
//!
//! Invariant: the first unparsed byte starts a request.

mod buffer;
mod large;
mod limits;
mod serving;

use super::Hold;
use super::batch;
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::core::output::Output;
use crate::peers::links::link_received;
use buffer::InputBuffer;
use data::ordered::OrderedMap;
use data::table::cell::prefetch_whole;
use engine::command::args::{Args, Span};
use engine::order::borrowing::Intake;
use engine::order::direct::Lenders;
use engine::resp::reply::{Protocol, ReplyWriter};
use engine::resp::request::RequestParser;
use engine::shard::refills::Past;
use engine::time::SteadyMillis;
use engine::value::string::shared::SHARED_FROM;
use large::LargeArguments;
use limits::{check_query_buffer, is_too_far_ahead};
use runtime::net::ConnId;
use serving::{Served, must_wait};

/// A large argument gets all its memory when one of this many bytes has arrived. An announced length alone reserves nothing,
/// unless the client has just sent an argument of about this length.
const RESERVED_PER_BYTE: usize = 8;

/// Input that a client has to send next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Awaited {
    /// Any bytes.
    Anything,
    /// The rest of a large argument, which can be read into its place.
    LargeArgument,
}

/// Received bytes of one client, and the state of their parser.
pub(crate) struct ClientInput {
    parser: RequestParser,
    /// Received bytes that are not parsed yet.
    bytes: InputBuffer,
    /// Arguments found so far in an incomplete request.
    partial: Vec<Span>,
    /// Arguments of that request that are not in `bytes`.
    large: Option<Box<LargeArguments>>,
    /// Length in bytes of the longest such argument since the client was last idle.
    longest: u32,
    /// Maximum number of requests to parse in advance. It adapts to the number that ran before a request had to wait, so that
    /// few are parsed in vain.
    ahead: u8,
    /// Size in bytes of the request that was parsed last.
    pub(super) request_len: u32,
    held_back: Option<Box<HeldRequest>>,
    /// True while the runtime does not read from the socket.
    is_paused: bool,
    /// True if the client seems to read its replies only after it has sent its whole pipeline.
    pub(super) reads_last: bool,
    /// True while the client is among those that the core will serve without further input.
    is_ready: bool,
    /// True if the client has closed its sending side.
    pub(super) has_ended: bool,
    /// True if it had been silent for [`GIVEN_UP_AFTER`](super::lifecycle::GIVEN_UP_AFTER) by then.
    pub(super) has_ended_late: bool,
    /// The shards' verdict, if the next blocking command is a [late pop](super::late_pop).
    pub(super) checked_pop: Option<Past>,
    /// Time at which the last bytes were received.
    pub(super) received_at: SteadyMillis,
}

/// A request that must not run yet. It runs when the hold ends.
#[derive(Debug)]
struct HeldRequest {
    /// The request, encoded again.
    bytes: Vec<u8>,
    /// True if it may block on keys.
    may_block: bool,
}

impl Default for ClientInput {
    fn default() -> Self {
        ClientInput {
            parser: RequestParser::default(),
            bytes: InputBuffer::default(),
            partial: Vec::new(),
            large: None,
            longest: 0,
            ahead: batch::MOST as u8,
            request_len: 0,
            held_back: None,
            is_paused: false,
            reads_last: false,
            is_ready: false,
            has_ended: false,
            has_ended_late: false,
            checked_pop: None,
            received_at: SteadyMillis(0),
        }
    }
}

impl ClientInput {
    /// The received bytes that have not run, without a request that is held back.
    pub(crate) fn buffered(&self) -> &[u8] {
        &self.bytes
    }

    /// True if no received bytes wait.
    pub(super) fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    /// True if the buffer ends with a long piece of an argument, which may still get an allocation of its own. That needs the
    /// parser, so during a hold the buffer would take the whole argument, with up to twice its size.
    pub(super) fn ends_in_long_argument(&self) -> bool {
        const LONG: usize = 1 << 10;
        self.bytes.len() >= self.parser.consumed() + LONG
    }

    /// Drops all bytes that have not run, before the connection is closed.
    pub(super) fn discard(&mut self) {
        self.bytes = InputBuffer::default();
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
        (arrived <= len && is_credible && !is_full).then_some(len)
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
        self.bytes.shrink_to(2 * self.bytes.len());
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
    pub(super) fn waiting(&self) -> usize {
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

    /// True if buffered commands only wait for their turn.
    pub(super) fn goes_on_soon(&self) -> bool {
        self.is_ready && !self.is_empty()
    }

    /// True while the runtime does not read from the socket.
    pub(super) fn is_paused(&self) -> bool {
        self.is_paused
    }

    /// Notes that the runtime does not read from the socket until the client's hold ends. Returns true if it has read so far.
    pub(super) fn note_paused(&mut self) -> bool {
        !std::mem::replace(&mut self.is_paused, true)
    }

    /// Ends a pause of the socket until the client reads replies. Returns false if there is none.
    pub(super) fn resume_until_read(&mut self) -> bool {
        self.reads_last |= self.is_paused;
        std::mem::take(&mut self.is_paused)
    }

    /// Keeps a request, to run it when the client's hold ends. It is encoded again, as the original bytes may be gone by then.
    pub(super) fn hold_back(&mut self, args: &Args<'_>, may_block: bool) {
        let mut bytes = Vec::new();
        let mut writer = ReplyWriter::new(&mut bytes, Protocol::Resp2);
        writer.array(args.len());
        args.iter().for_each(|arg| writer.bulk(arg));
        bytes.shrink_to_fit();
        self.held_back = Some(Box::new(HeldRequest { bytes, may_block }));
    }

    /// True if a request is held back that may block on keys.
    pub(super) fn holds_blocking_request(&self) -> bool {
        self.held_back.as_ref().is_some_and(|held| held.may_block)
    }

    /// Size in bytes of the request that was parsed last.
    pub(crate) fn request_len(&self) -> usize {
        self.request_len as usize
    }

    /// Number of received bytes that are not parsed yet.
    pub(crate) fn unparsed(&self) -> usize {
        self.bytes.len().saturating_sub(self.parser.consumed()) + self.unparsed_of_large()
    }

    /// Frees capacity that was not needed since the last call, or all unused capacity if the client is idle.
    pub(crate) fn shrink(&mut self, is_idle: bool) {
        self.bytes.shrink_to_peak();
        if is_idle {
            self.bytes.shrink_to(0);
            self.large.iter_mut().for_each(|large| large.shrink());
            self.longest = 0;
        }
    }

    /// Bytes of the buffers while they are empty.
    #[inline]
    pub(super) fn spare_bytes(&self) -> usize {
        if !self.is_empty() {
            return 0;
        }
        self.bytes.capacity() + self.partial.capacity() * size_of::<Span>()
    }

    /// Frees these buffers.
    pub(super) fn free_spares(&mut self) {
        if self.is_empty() && self.parser.consumed() == 0 {
            self.bytes = InputBuffer::default();
            self.partial = Vec::new();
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

    /// Size of the buffers in bytes. A small one does not count: its size depends on where the network has cut a request, and on
    /// moves between cores, and these must not decide which client is evicted.
    pub(super) fn memory(&self) -> usize {
        const SMALL: usize = 512;
        let buffer = Some(self.bytes.capacity()).filter(|size| *size > SMALL);
        let large = self.of_large(|large| large.received() + large.reserved());
        let held = self.held_back.as_ref().map_or(0, |held| held.bytes.len());
        buffer.unwrap_or(0) + large + held + size_of_val(self.found())
    }
}

impl CoreContext {
    /// Ends the hold of `conn` if its reason is `hold`. The commands of the connection continue.
    pub(crate) fn release(&mut self, conn: ConnId, hold: Hold) {
        let Some(connection) = self.connections.get_mut(conn) else {
            return;
        };
        if connection.hold == hold {
            connection.hold = Hold::None;
            if let Some(held) = connection.input.held_back.take() {
                connection.input.bytes.prepend(held.bytes);
                // The request will be counted again.
                let commands = &mut connection.socket.traffic.commands;
                *commands = commands.saturating_sub(1);
            }
            connection.input.is_ready = true;
            self.make_ready(conn);
        }
    }

    /// Ends all holds for this reason on this core.
    pub(crate) fn release_all(&mut self, hold: Hold) {
        debug_assert_ne!(hold, Hold::Blocked, "a blocked client may be dormant");
        let held = self
            .connections
            .active()
            .filter(|client| client.hold == hold);
        let held: OrderedMap<_, _> = held.map(|client| (client.id, client.conn)).collect();
        for (_, conn) in held {
            self.release(conn, hold);
        }
    }
}

impl ServerCore {
    /// Processes bytes that arrived on a connection. Returns what has to follow them.
    pub fn receive(&mut self, conn: ConnId, bytes: &[u8]) -> Awaited {
        let Some(mut connection) = self.context.connections.take(conn) else {
            link_received(self, conn, bytes);
            return Awaited::Anything;
        };
        prefetch_whole(&*connection);
        if connection.hold == Hold::Closing {
            self.context.connections.put(connection);
            return Awaited::Anything;
        }
        connection.socket.last_active = self.context.steady;
        connection.input.received_at = self.context.steady;
        self.context.statistics.counts.bytes_received += bytes.len() as u64;
        connection.socket.traffic.received += bytes.len() as u64;
        connection.socket.traffic.reads += 1;
        self.context.statistics.counts.reads += 1;
        self.follow_balance(&mut connection);
        let commands;
        let bytes = match &mut connection.memcached {
            None => bytes,
            Some(codec) => {
                commands = codec
                    .translate_requests(bytes, self.context.settings.network.memcached_item_max);
                &commands
            }
        };
        connection.renew_room(&self.context);
        // As in `serve_ready`, which has not reached this client yet.
        if connection.input.is_ready && self.context.engine.shard().is_late(self.context.now) {
            connection.pipeline.served();
        }
        if connection.input.bytes.is_empty() && !must_wait(&mut self.context, &mut connection, 0) {
            let Served { used, need } = self.serve(&mut connection, bytes, None);
            if used < bytes.len() && connection.hold != Hold::Closing {
                connection.input.keep(&bytes[used..], need);
            }
        } else {
            connection.input.append(bytes);
            if connection.hold == Hold::Output {
                // More input may give it more room.
                connection.hold = Hold::None;
            }
            // A client that waits for its turn must not get one with each part of its input.
            if !connection.input.is_ready {
                self.serve_input(&mut connection, None);
            }
        }
        check_query_buffer(&mut self.context, &mut connection);
        self.sessions.measure_memory(&self.context, &mut connection);
        let awaited = connection.input.awaited();
        self.context.connections.put(connection);
        awaited
    }

    /// False for links between servers. They carry the requests of many clients, so they need more than one client's share.
    pub(crate) fn is_single_client(&self, conn: ConnId) -> bool {
        self.context
            .connections
            .get(conn)
            .is_some_and(|it| !it.forwarding.is_link())
    }

    /// Lets `read` append at most the given number of bytes to the large argument that [`ServerCore::receive`] awaits.
    ///
    /// The line end after the argument is left to a later tick. These bytes may have been sent after this tick has taken its
    /// logical time, so their command must not run in it.
    pub fn receive_directly(&mut self, conn: ConnId, read: impl FnOnce(&mut Vec<u8>, usize)) {
        let Some(mut connection) = self.context.connections.take(conn) else {
            return;
        };
        if let Some(large) = &mut connection.input.large {
            let received = large.fill_with(read) as u64;
            self.context.statistics.counts.bytes_received += received;
            connection.socket.traffic.received += received;
            connection.socket.traffic.reads += u64::from(received > 0);
            check_query_buffer(&mut self.context, &mut connection);
        }
        self.context.connections.put(connection);
    }

    /// As [`CoreContext::release`], but runs the commands of the connection before it returns. Only after the messages of a tick.
    pub(crate) fn release_at_once(&mut self, conn: ConnId, hold: Hold) {
        self.context.release(conn, hold);
        self.sessions.forget_gates();
        self.context.engine.set_intake(Intake::Batches);
        self.context.override_pause();
        if let Some(mut connection) = self.context.connections.take(conn) {
            self.serve_input(&mut connection, None);
            self.context.connections.put(connection);
        }
    }

    /// Serves the connections that became ready. During a loan their commands may run directly on the `lenders`.
    pub(crate) fn serve_ready(&mut self, mut lenders: Option<&mut Lenders<'_>>) {
        self.sessions.forget_gates();
        let (count, now) = (self.context.ready_count(), self.context.now);
        // A client may have waited for the slow command that has made this tick late. Its next commands need a time after that.
        let is_late = count > 0 && self.context.engine.shard().is_late(now);
        for _ in 0..count {
            if self.context.is_input_stopped() {
                return;
            }
            let Some(conn) = self.context.next_ready() else {
                return;
            };
            if let Some(mut connection) = self.context.connections.take(conn) {
                connection.input.is_ready = false;
                if is_late {
                    connection.pipeline.served();
                }
                self.serve_input(&mut connection, lenders.as_deref_mut());
                // The end of a hold is not enough: each short one would let more input in than has run.
                if connection.input.is_paused
                    && !is_too_far_ahead(&self.context, &connection)
                    && connection.hold != Hold::Forwarding
                    && !connection.is_held_for_handover()
                {
                    connection.input.is_paused = false;
                    if connection.forwarding.is_plain() {
                        // Its silence was not its own, so it has not given up.
                        connection.socket.last_active = self.context.steady;
                    }
                    self.context.act(Output::ResumeReceive(conn));
                    // Its input did not count while the server was behind, and no more may follow.
                    check_query_buffer(&mut self.context, &mut connection);
                }
                // The next client must not get the same room.
                self.sessions.measure_memory(&self.context, &mut connection);
                if connection.output.delayed_since().is_some() {
                    self.context.mark(&mut connection);
                }
                let has_ended = connection.input.has_ended;
                self.context.connections.put(connection);
                if has_ended {
                    self.end_input(conn);
                }
            }
        }
    }
}
