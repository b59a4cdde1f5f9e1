//! Runs the requests in a client's input, batch by batch, until one has to wait or is incomplete.

use super::ClientInput;
use super::buffer::InputBuffer;
use super::large::LargeArguments;
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::log::journaling::Journaling;
use crate::monitoring::note_requests;
use crate::sessions::batch::{self, Batch, BatchedRequest};
use crate::sessions::{Connection, Hold};
use engine::command::args::Args;
use engine::order::borrowing::Intake;
use engine::order::direct::Lenders;
use engine::order::prepared::Prepared;
use engine::resp::outgoing::LARGE;
use engine::resp::request::{Parsed, ProtocolError, RequestLimits, Sender};
use runtime::allocator;

/// An input buffer of at least this capacity, in bytes, is returned to the kernel as soon as it is empty.
const HUGE: usize = 32 << 20;

/// Progress in a client's input.
pub(super) struct Served {
    /// Number of bytes that are processed.
    pub(super) used: usize,
    /// Minimum length in bytes that the rest of the input must have before parsing can continue; 0 if unknown.
    pub(super) need: usize,
}

/// Completes the first request of `batch`, which ends at `end` in the buffer, with its large arguments.
#[cold]
fn add_large(input: &mut ClientInput, batch: &mut Batch, end: usize) -> Result<(), ProtocolError> {
    let Some(large) = input.large.take() else {
        return Ok(());
    };
    // The parser has not counted them.
    u32::try_from(end + large.received()).map_err(|_| ProtocolError::RequestTooLarge)?;
    input.longest = input.longest.max(large.move_to(batch) as u32);
    Ok(())
}

/// Holds a client that has too many unsent replies. `owed` is their size in bytes. Returns true if the client is held.
#[cold]
fn owes_much(
    context: &CoreContext,
    connection: &mut Connection,
    owed: usize,
    input: usize,
) -> bool {
    connection.out.seal();
    let has_to_read = owed >= connection.room_before(context, input);
    if has_to_read {
        connection.hold = Hold::Output;
    }
    has_to_read
}

/// Content of the input after the complete requests of a batch.
enum Behind {
    /// Possibly more complete requests.
    More,
    /// An inline command.
    Inline { line: Box<[u8]>, len: usize },
    /// An incomplete request.
    Incomplete { need: usize },
    /// Bytes that violate the protocol.
    Broken(ProtocolError),
}

impl ServerCore {
    /// Runs the buffered requests of a client, unless it is held.
    pub(in crate::sessions) fn serve_input(
        &mut self,
        connection: &mut Connection,
        lenders: Option<&mut Lenders<'_>>,
    ) {
        connection.renew_room(&self.context);
        let waiting = connection.input.waiting();
        if connection.input.bytes.is_empty() || must_wait(&mut self.context, connection, waiting) {
            return;
        }
        let mut input = std::mem::take(&mut connection.input.bytes);
        let Served { used, need } = self.serve(connection, &input, lenders);
        input.consume(used);
        if input.is_empty() && input.capacity() >= HUGE {
            // The shard that runs the request may copy its arguments only now. Freeing the input first avoids needing that
            // memory twice.
            input = InputBuffer::default();
            allocator::return_unused_now();
        }
        connection.input.bytes = input;
        connection.input.separate_large(need);
    }

    /// Runs requests from the start of `input` until one has to wait or is incomplete.
    pub(super) fn serve(
        &mut self,
        connection: &mut Connection,
        input: &[u8],
        mut lenders: Option<&mut Lenders<'_>>,
    ) -> Served {
        let (log, now) = (
            &self.context.engine.shard_ref().log,
            self.context.clock.logical,
        );
        if Journaling::must_wait(log, &connection.pipeline, now) {
            connection.hold = Hold::Earlier;
            return Served { used: 0, need: 0 };
        }
        if connection.out.tail.capacity() == 0 {
            // The buffer that was sent last is still in the cache.
            connection.out.tail = self.context.outgoing.buffers.take();
        }
        let mut batch = std::mem::take(&mut self.sessions.batch);
        std::mem::swap(&mut batch.parsing, &mut connection.input.partial);
        let (mut at, mut needed) = (0, 0);
        while at < input.len() {
            batch.clear();
            let mut behind = parse_ahead(&self.context, connection, &input[at..], &mut batch);
            let has_large = connection.input.large.is_some() && batch.len() > 0;
            if has_large && let Err(error) = self.complete_large(connection, &mut batch) {
                batch.clear();
                behind = Behind::Broken(error);
            }
            let (parsed, later) = input[at..].split_at(batch.bytes_of(batch.len()));
            let held = self.run_batch(
                connection,
                &mut batch,
                parsed,
                later.len(),
                lenders.as_deref_mut(),
            );
            let ran = held.unwrap_or(batch.len());
            let done = at + batch.bytes_of(ran);
            let requests = batch.requests()[..ran]
                .iter()
                .map(|request| batch.args(request, parsed));
            let size = if has_large { usize::MAX } else { done - at };
            note_requests(self, connection, size, requests);
            batch.release_words();
            at = done;
            if let Some(ran) = held {
                if ran < batch.len() && self.context.engine.intake() != Intake::AwaitsLoan {
                    connection.input.ahead = ran as u8;
                }
                connection.input.parser.restart();
                break;
            }
            connection.input.ahead = (2 * connection.input.ahead).min(batch::MOST_FOR_HOLDERS);
            at = match behind {
                Behind::More => continue,
                Behind::Inline { line, len } => {
                    self.run_inline(connection, Args::new(&line, &batch.parsing), len);
                    at + len
                }
                Behind::Incomplete { need } => {
                    needed = need;
                    std::mem::swap(&mut batch.parsing, &mut connection.input.partial);
                    break;
                }
                Behind::Broken(error) => {
                    refuse_bytes(&mut self.context, connection, &error);
                    input.len()
                }
            };
            if must_wait(&mut self.context, connection, input.len() - at) {
                break;
            }
        }
        self.sessions.batch = batch;
        let (used, need) = (at, needed);
        Served { used, need }
    }

    /// Gives the first request of `batch` its large arguments, which were received into buffers of their own.
    fn complete_large(
        &mut self,
        connection: &mut Connection,
        batch: &mut Batch,
    ) -> Result<(), ProtocolError> {
        self.sessions.last_large_argument = Some(self.context.steady);
        let end = batch.bytes_of(1);
        let size = connection.input.of_large(LargeArguments::received);
        connection.output.expectation.raise(size);
        add_large(&mut connection.input, batch, end)
    }

    /// Runs the requests of a batch, which `later` bytes of input follow. If the next request has to wait, returns the number of
    /// those that ran.
    fn run_batch(
        &mut self,
        connection: &mut Connection,
        batch: &mut Batch,
        input: &[u8],
        later: usize,
        mut lenders: Option<&mut Lenders<'_>>,
    ) -> Option<usize> {
        batch.requests().first()?;
        let engine = &mut self.context.engine;
        batch.prepare(engine.shard_ref().seed(), connection.last_command, input);
        match &mut lenders {
            _ if batch.len() == 1 => {}
            Some(lenders) => batch.prefetch_on(lenders, engine, connection.db, input),
            None if connection.pipeline.travels(self.context.clock.logical) => {}
            None => batch.prefetch(engine, connection.db, input),
        }
        engine.shard().meter.start();
        let (mut ran, mut used) = (0, 0);
        let mut has_to_wait = false;
        while !has_to_wait && let Some(request) = batch.requests().get(ran) {
            self.context.update_time();
            lenders.take_if(|lenders| !lenders.have_time(&self.context.engine));
            let is_keyed = |request: &BatchedRequest| request.entry(connection.db).is_some();
            // A single command among others costs less if it runs directly than if it is delivered before the next one.
            let may_begin_run = is_keyed(request)
                && !connection.transaction.is_open()
                && (lenders.is_none() || batch.requests().get(ran + 1).is_some_and(is_keyed));
            if may_begin_run && let taken @ 1.. = self.take_run(connection, batch, ran, input) {
                ran += taken;
                used = batch.bytes_of(ran);
            } else if lenders.is_some() || !self.awaits_loan(connection, batch, request, input) {
                connection.input.request_len = (request.end - used) as u32;
                let args = batch.args(request, input);
                self.dispatch(
                    connection,
                    &args,
                    request.prepared.as_ref(),
                    lenders.as_deref_mut(),
                );
                (ran, used) = (ran + 1, request.end);
            }
            has_to_wait = must_wait(&mut self.context, connection, input.len() - used + later);
        }
        self.context.mark(connection);
        has_to_wait.then_some(ran)
    }

    /// True if a request has to wait for a loan, and has stopped the intake for that.
    #[inline(always)]
    fn awaits_loan(
        &mut self,
        connection: &Connection,
        batch: &Batch,
        request: &BatchedRequest,
        input: &[u8],
    ) -> bool {
        let engine = &mut self.context.engine;
        engine.intake() == Intake::UntilLocks
            && request.prepared.is_some_and(|Prepared { command, .. }| {
                command.has_further_keys
                    && !connection.transaction.is_open()
                    && !batch.has_replaced_word(request)
                    && engine.await_loan(command.row, &batch.args(request, input))
            })
    }

    /// Runs an inline command, whose line has `len` bytes.
    #[inline(never)]
    fn run_inline(&mut self, connection: &mut Connection, args: Args<'_>, len: usize) {
        connection.input.request_len = len as u32;
        let engine = &mut self.context.engine;
        let prepared = batch::find_command(args)
            .map(|command| Prepared::new(command, &args, engine.shard_ref().seed()));
        engine.shard().meter.start();
        self.context.update_time();
        self.dispatch(connection, &args, prepared.as_ref(), None);
        self.context.mark(connection);
        note_requests(self, connection, len, [args].into_iter());
    }
}

/// Returns true if the next command of `connection` has to wait. The connection is served again when the reason is gone.
/// `input` is the number of its received bytes that have not run.
#[inline(always)]
pub(super) fn must_wait(
    context: &mut CoreContext,
    connection: &mut Connection,
    input: usize,
) -> bool {
    if connection.hold != Hold::None {
        return true;
    }
    let is_stopped = context.is_input_stopped();
    if is_stopped || context.engine.shard().ends_turn() {
        context.clock.is_heavy |= !is_stopped;
        connection.input.is_ready = true;
        context.make_ready(connection.conn);
        return true;
    }
    if let depth @ 1.. = connection.pipeline.depth() {
        let expectation = &mut connection.output.expectation;
        expectation.note_command(connection.last_command.map_or(0, |id| id.index()), depth);
        expectation.raise(connection.input.request_len());
        if expectation.is_full(depth) {
            connection.hold = Hold::UnderWay;
            return true;
        }
    }
    let owed = connection.owed() + connection.pipeline.held();
    owed >= LARGE && owes_much(context, connection, owed, input)
}

/// Parses up to a batch of complete requests at the start of `input`. Returns the kind of input that follows them.
fn parse_ahead(
    context: &CoreContext,
    connection: &mut Connection,
    input: &[u8],
    batch: &mut Batch,
) -> Behind {
    let limits = request_limits(context, connection);
    let ClientInput { parser, ahead, .. } = &mut connection.input;
    let most = match connection.pipeline.travels(context.clock.logical) {
        true => usize::from(*ahead),
        false => usize::from(*ahead).min(batch::MOST),
    };
    loop {
        // Before authentication this parser is not available. So each request runs before the next one is parsed, and may raise
        // the size limits for it.
        if let Some(whole) = parser.whole_requests(input, &limits) {
            batch.parse_whole(whole, most);
        }
        if batch.len() > 0 {
            return Behind::More;
        }
        match parser.parse(input, &limits, &mut batch.parsing) {
            Ok(Parsed::Complete { consumed }) => batch.take_parsed(consumed),
            Ok(Parsed::Inline { consumed, line }) => {
                return Behind::Inline {
                    line,
                    len: consumed,
                };
            }
            Ok(Parsed::Incomplete { need }) => return Behind::Incomplete { need },
            Err(error) => return Behind::Broken(error),
        }
    }
}

fn refuse_bytes(context: &mut CoreContext, connection: &mut Connection, error: &ProtocolError) {
    tracing::debug!(client = connection.id, peer = %connection.socket.peer, "Protocol error from client: {}", connection.identity().logged());
    let mut reply = b"-ERR Protocol error: ".to_vec();
    reply.extend_from_slice(&error.text());
    reply.extend_from_slice(b"\r\n");
    connection.reply_now(&reply);
    context.close_when_sent(connection);
}

fn request_limits(context: &CoreContext, connection: &Connection) -> RequestLimits {
    RequestLimits {
        max_bulk: context.settings.memory.proto_max_bulk_len,
        sender: if connection.is_stranger(&context.users.users) {
            Sender::Stranger
        } else {
            Sender::Known
        },
        ..RequestLimits::default()
    }
}
