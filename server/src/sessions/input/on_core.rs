//! Methods of [`ServerCore`] for `input.rs`: parses requests in place, runs them, and applies back-pressure to clients that
//! send too fast.

use engine::command::args::Args;
use engine::command::table::table;
use engine::order::borrowing::Intake;
use engine::order::core::FirstKey;
use engine::resp::outgoing::LARGE;
use engine::resp::request::{Parsed, ProtocolError, RequestLimits, Sender};

use super::{Awaited, ClientInput};
use crate::core::ServerCore;
use crate::core::output::Output;
use crate::log::journaling::Journaling;
use crate::sessions::batch;
use crate::sessions::batch::{Batch, Known};
use crate::sessions::{Connection, Hold};
use runtime::allocator;
use runtime::net::ConnId;

/// Back-pressure: with this many bytes of unsent replies, a client's next commands wait.
const MOST_OWED: usize = 32 << 20;
/// A client held for that reason continues when its socket has fewer unsent bytes than this.
pub(in crate::sessions) const GO_ON_BELOW: usize = MOST_OWED / 2;
/// Maximum input in bytes that is buffered for a held client before the core stops reading from its socket. A single incomplete
/// request may be longer.
const READ_AHEAD: usize = 1 << 20;

/// An input buffer of at least this capacity, in bytes, is returned to the kernel as soon as it is empty.
const HUGE: usize = 32 << 20;

/// Progress in a client's input.
struct Served {
    /// Number of bytes that are processed.
    used: usize,
    /// Minimum length in bytes that the rest of the input must have before parsing can continue; 0 if unknown.
    need: usize,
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
fn owes_much(connection: &mut Connection, owed: usize) -> bool {
    connection.out.seal();
    let has_to_read = owed >= MOST_OWED;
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
    Inline { line: Box<[u8]>, end: usize },
    /// An incomplete request.
    Incomplete { need: usize },
    /// Bytes that violate the protocol.
    Broken(ProtocolError),
}

impl ServerCore {
    /// Processes bytes that arrived on a connection. Returns what has to follow them.
    pub fn receive(&mut self, conn: ConnId, bytes: &[u8]) -> Awaited {
        let Some(mut connection) = self.connections.take(conn) else {
            self.link_received(conn, bytes);
            return Awaited::Anything;
        };
        if connection.hold == Hold::Closing {
            self.connections.put(connection);
            return Awaited::Anything;
        }
        connection.socket.last_active = self.steady;
        self.statistics.counts.bytes_received += bytes.len() as u64;
        self.statistics.counts.reads += 1;
        self.follow_balance(&mut connection, bytes.len());
        if connection.input.bytes.is_empty() && !self.must_wait(&mut connection) {
            let Served { used, need } = self.serve(&mut connection, bytes);
            if used < bytes.len() && connection.hold != Hold::Closing {
                connection.input.keep(&bytes[used..], need);
            }
        } else {
            connection.input.append(bytes);
            self.serve_input(&mut connection);
        }
        self.check_query_buffer(&mut connection);
        self.measure_memory(&mut connection);
        let awaited = connection.input.awaited();
        self.connections.put(connection);
        awaited
    }

    /// Lets `read` append at most the given number of bytes to the large argument that [`ServerCore::receive`] awaits.
    ///
    /// The line end after the argument is left to a later tick. These bytes may have been sent after this tick has taken its
    /// logical time, so their command must not run in it.
    pub fn receive_directly(&mut self, conn: ConnId, read: impl FnOnce(&mut Vec<u8>, usize)) {
        let Some(mut connection) = self.connections.take(conn) else {
            return;
        };
        if let Some(large) = &mut connection.input.large {
            self.statistics.counts.bytes_received += large.fill_with(read) as u64;
            self.check_query_buffer(&mut connection);
        }
        self.connections.put(connection);
    }

    /// Runs the buffered requests of a client, unless it is held.
    pub(in crate::sessions) fn serve_input(&mut self, connection: &mut Connection) {
        if connection.input.bytes.is_empty() || self.must_wait(connection) {
            return;
        }
        let mut input = std::mem::take(&mut connection.input.bytes);
        let Served { used, need } = self.serve(connection, &input);
        input.drain(..used);
        if input.is_empty() && input.capacity() >= HUGE {
            // The shard that runs the request may copy its arguments only now. Freeing the input first avoids needing that
            // memory twice.
            input = Vec::new();
            allocator::return_unused_now();
        }
        connection.input.peak = connection.input.peak.max(input.len());
        connection.input.bytes = input;
        connection.input.separate_large(need);
    }

    /// Returns true if the next command of `connection` has to wait. The connection is served again when the reason is gone.
    fn must_wait(&mut self, connection: &mut Connection) -> bool {
        if connection.hold != Hold::None {
            return true;
        }
        if self.is_input_stopped() {
            connection.input.is_ready = true;
            self.make_ready(connection.conn);
            return true;
        }
        if connection.pipeline.depth() >= connection.output.expectation.most_under_way() {
            connection.hold = Hold::UnderWay;
            return true;
        }
        let owed = connection.owed() + connection.pipeline.held();
        owed >= LARGE && owes_much(connection, owed)
    }

    /// Runs requests from the start of `input` until one has to wait or is incomplete.
    fn serve(&mut self, connection: &mut Connection, input: &[u8]) -> Served {
        let (log, now) = (&self.engine.shard_ref().log, self.clock.logical);
        if Journaling::must_wait(log, &connection.pipeline, now) {
            connection.hold = Hold::Earlier;
            return Served { used: 0, need: 0 };
        }
        let mut batch = std::mem::take(&mut self.sessions.batch);
        std::mem::swap(&mut batch.parsing, &mut connection.input.partial);
        let (mut at, mut needed) = (0, 0);
        while at < input.len() {
            batch.clear();
            let mut behind = self.parse_ahead(connection, input, at, &mut batch);
            if connection.input.large.is_some() && batch.len() > 0 {
                self.sessions.last_large_argument = Some(self.steady);
                let (_, end) = batch.request(0, input);
                if let Err(error) = add_large(&mut connection.input, &mut batch, end) {
                    batch.clear();
                    behind = Behind::Broken(error);
                }
            }
            self.prefetch(connection, &batch, input);
            let (done, held) = self.run_batch(connection, &batch, input, at);
            batch.release_words();
            at = done;
            if let Some(ran) = held {
                if ran < batch.len() {
                    connection.input.ahead = ran;
                }
                connection.input.parser.restart();
                break;
            }
            connection.input.ahead = (2 * connection.input.ahead).min(batch::MOST);
            at = match behind {
                Behind::More => continue,
                Behind::Inline { line, end } => {
                    connection.input.request_len = end - at;
                    self.engine.shard().meter.start();
                    self.dispatch(
                        connection,
                        &Args::new(&line, &batch.parsing),
                        Known::default(),
                    );
                    end
                }
                Behind::Incomplete { need } => {
                    needed = need;
                    std::mem::swap(&mut batch.parsing, &mut connection.input.partial);
                    break;
                }
                Behind::Broken(error) => {
                    self.refuse_bytes(connection, &error);
                    input.len()
                }
            };
            if self.must_wait(connection) {
                break;
            }
        }
        self.sessions.batch = batch;
        let (used, need) = (at, needed);
        Served { used, need }
    }

    /// Parses up to a batch of complete requests, starting at `at`. Returns the kind of input that follows them.
    fn parse_ahead(
        &mut self,
        connection: &mut Connection,
        input: &[u8],
        at: usize,
        batch: &mut Batch,
    ) -> Behind {
        // Before authentication, requests are parsed one at a time: each of them may log the client in, which raises the size
        // limits.
        let most = match connection.login.is_authenticated() {
            true => connection.input.ahead,
            false => 1,
        };
        let limits = self.request_limits(connection);
        let mut start = at;
        while batch.len() < most && start < input.len() {
            match connection
                .input
                .parser
                .parse(&input[start..], &limits, &mut batch.parsing)
            {
                Ok(Parsed::Complete { consumed }) => {
                    batch.take_parsed(start, start + consumed);
                    start += consumed;
                }
                Ok(Parsed::Inline { consumed, line }) => {
                    return Behind::Inline {
                        line,
                        end: start + consumed,
                    };
                }
                Ok(Parsed::Incomplete { need }) => return Behind::Incomplete { need },
                Err(error) => return Behind::Broken(error),
            }
        }
        Behind::More
    }

    /// Runs the requests of a batch. Returns the end of the last one that ran as a position in `input`. If the next request has
    /// to wait, the second value is the number of requests that ran.
    fn run_batch(
        &mut self,
        connection: &mut Connection,
        batch: &Batch,
        input: &[u8],
        at: usize,
    ) -> (usize, Option<usize>) {
        let mut done = at;
        self.engine.shard().meter.start();
        for index in 0..batch.len() {
            let (args, end) = batch.request(index, input);
            connection.input.request_len = end - done;
            self.dispatch(connection, &args, batch.known(index).get());
            done = end;
            if self.must_wait(connection) {
                return (done, Some(index + 1));
            }
        }
        (done, None)
    }

    /// Prefetches the memory that the commands of a batch will access. Stops at the first command for another shard: from there
    /// on all commands go through the mesh, and the cores that run them prefetch for themselves.
    fn prefetch(&self, connection: &Connection, batch: &Batch, input: &[u8]) {
        if batch.len() < 2 || connection.pipeline.travels(self.clock.logical) {
            return;
        }
        let mut last = connection.last_command;
        let mut keys = [None; batch::MOST];
        for (index, key) in keys.iter_mut().enumerate().take(batch.len()) {
            let (args, _) = batch.request(index, input);
            if args.is_empty() {
                continue;
            }
            let Ok(id) = table().resolve_after(last, &args) else {
                continue;
            };
            last = Some(id);
            let slot = match self.engine.first_key(table().row(id), &args) {
                FirstKey::Here(here) => {
                    *key = Some((connection.db, here));
                    Some(here.slot())
                }
                FirstKey::Elsewhere => break,
                FirstKey::Unknown => None,
            };
            batch.known(index).set(Known {
                command: last,
                slot,
            });
        }
        let shard = self.engine.shard_ref();
        shard.prefetch(keys.iter().flatten().copied());
    }

    fn refuse_bytes(&mut self, connection: &mut Connection, error: &ProtocolError) {
        let mut reply = b"-ERR Protocol error: ".to_vec();
        reply.extend_from_slice(&error.text());
        reply.extend_from_slice(b"\r\n");
        connection.reply_now(&reply);
        self.close_when_sent(connection);
    }

    fn request_limits(&self, connection: &Connection) -> RequestLimits {
        RequestLimits {
            max_bulk: self.settings.memory.proto_max_bulk_len,
            sender: if connection.login.is_authenticated() {
                Sender::Known
            } else {
                Sender::Stranger
            },
            ..RequestLimits::default()
        }
    }

    /// Disconnects a client if its buffered input exceeds `client-query-buffer-limit`. Stops reading from a held client that
    /// sends too fast.
    fn check_query_buffer(&mut self, connection: &mut Connection) {
        let waiting = connection.input.waiting();
        if waiting as u64 > self.settings.memory.client_query_buffer_limit {
            tracing::warn!(
                "Closing client that reached max query buffer length: id={} qbuf={waiting}",
                connection.id
            );
            self.statistics.counts.query_buffer_limit_disconnections += 1;
            connection.hold = Hold::Closing;
            connection.input.discard();
            self.act(Output::Close(connection.conn));
            return;
        }
        let hold = connection.hold;
        let too_fast = hold.is_for_others()
            || matches!(
                hold,
                Hold::Answer | Hold::UnderWay | Hold::Earlier | Hold::OpenSlot | Hold::Handover
            );
        if waiting > READ_AHEAD && too_fast && !connection.input.is_paused {
            connection.input.is_paused = true;
            self.act(Output::PauseReceive(connection.conn));
        }
    }

    /// Ends the hold of `conn` if its reason is `hold`. The commands of the connection continue.
    pub(crate) fn release(&mut self, conn: ConnId, hold: Hold) {
        let Some(connection) = self.connections.get_mut(conn) else {
            return;
        };
        if connection.hold == hold {
            connection.hold = Hold::None;
            if !connection.input.held_back.is_empty() {
                let behind = std::mem::replace(
                    &mut connection.input.bytes,
                    std::mem::take(&mut connection.input.held_back),
                );
                connection.input.bytes.extend_from_slice(&behind);
            }
            let paused = std::mem::take(&mut connection.input.is_paused);
            connection.input.is_ready = true;
            self.make_ready(conn);
            if paused {
                self.act(Output::ResumeReceive(conn));
            }
        }
    }

    /// As [`ServerCore::release`], but runs the commands of the connection before it returns. Only after the messages of a tick.
    pub(crate) fn release_at_once(&mut self, conn: ConnId, hold: Hold) {
        self.release(conn, hold);
        self.forget_gates();
        self.engine.set_intake(Intake::Batches);
        if let Some(mut connection) = self.connections.take(conn) {
            self.serve_input(&mut connection);
            self.connections.put(connection);
        }
    }

    /// Ends all holds for this reason on this core.
    pub(crate) fn release_all(&mut self, hold: Hold) {
        let held = self.connections.iter().filter(|it| it.hold == hold);
        for conn in held.map(|it| it.conn).collect::<Vec<_>>() {
            self.release(conn, hold);
        }
    }

    /// Serves the connections that became ready.
    pub(crate) fn serve_ready(&mut self) {
        self.forget_gates();
        for _ in 0..self.ready_count() {
            if self.is_input_stopped() {
                return;
            }
            let Some(conn) = self.next_ready() else {
                return;
            };
            if let Some(mut connection) = self.connections.take(conn) {
                connection.input.is_ready = false;
                self.serve_input(&mut connection);
                if connection.output.delayed_since.is_some() {
                    self.mark(&mut connection);
                }
                let has_ended = connection.input.has_ended;
                self.connections.put(connection);
                if has_ended {
                    self.end_input(conn);
                }
            }
        }
    }
}
