//! A turn of the sockets: submits queued operations, waits if requested, and reports completed operations.

use super::buffers::Buffers;
use super::connection::{Connection, Stage};
use super::epoll::Poll;
use super::hearing::Hearing;
use super::kernel::{Completion, Kernel, Timeout};
use super::listener;
use super::outbox::Progress;
use super::receive::Receive;
use super::socket;
use super::token::Token;
use super::uring::Ring;
use super::{CloseReason, ConnId, ListenerId, ListenerKind, NetEvent, NetOps, PeerAddr};
use crate::clock::Instant;
use std::os::fd::{FromRawFd, OwnedFd};
use std::time::Duration;

/// Since Linux 6.13 one call of io_uring completes only about this many waiting operations, however many are ready.
const OPERATIONS_PER_CALL: usize = 20;

/// Number of completions from which a turn asks io_uring for no more. A turn of epoll takes as many events.
const MAX_COMPLETIONS: usize = 512;

/// Settings of a core's sockets. The defaults suit a server of small requests.
#[derive(Clone, Debug)]
pub struct NetConfig {
    /// Number of operations in one submission; more are submitted in several steps. A power of two.
    pub entries: u32,
    /// Size of a receive buffer in bytes, and so the most that one `Received` event delivers.
    pub buffer_bytes: usize,
    /// Initial number of receive buffers.
    pub buffers_first: u16,
    /// Largest number of receive buffers, 1 to 16384.
    pub buffers_most: u16,
    /// Interface to the kernel.
    pub driver: NetDriver,
    /// Idle time before the first TCP keepalive probe on accepted and adopted connections; None disables probes.
    pub keepalive: Option<Duration>,
    /// Receives messages for the log: one line each, without a line end.
    pub warn: fn(&str),
}

impl Default for NetConfig {
    fn default() -> Self {
        NetConfig {
            entries: 1024,
            buffer_bytes: 16 * 1024,
            buffers_first: 64,
            buffers_most: 1024,
            driver: NetDriver::IoUring,
            keepalive: None,
            warn: |_| {},
        }
    }
}

/// Interface to the kernel for sockets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NetDriver {
    /// io_uring, with one ring for each core.
    IoUring,
    /// epoll, which every machine allows.
    Epoll,
}

/// Time that a turn may wait for events.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wait {
    /// Don't wait.
    No,
    /// Until an event, or until this time.
    Until(Option<Instant>),
    /// Until this number of events, or for this long.
    Gather(u32, Duration),
}

/// Sockets of one core.
pub struct Net {
    ops: NetOps,
    buffers: Buffers,
    completions: Vec<Completion>,
    /// Slots of the connections whose send completed in this turn.
    answered: Vec<u32>,
    /// True if this turn may have left a socket waiting.
    has_left_work: bool,
    warn: fn(&str),
}

/// Callback that receives events.
pub(super) type Listener<'a> = dyn FnMut(&mut NetOps, NetEvent<'_>) + 'a;

impl Net {
    /// Creates the driver and its buffers for the calling thread.
    ///
    /// # Errors
    /// io_uring is not available or there is no memory for it; `probe` explains the reason.
    pub fn new(config: &NetConfig) -> std::io::Result<Self> {
        let kernel = open_kernel(config)?;
        let buffers = Buffers::new(
            &kernel,
            config.buffer_bytes,
            config.buffers_first,
            config.buffers_most,
        )?;
        Ok(Net {
            ops: NetOps::new(kernel, config.keepalive),
            buffers,
            completions: Vec::new(),
            answered: Vec::new(),
            has_left_work: false,
            warn: config.warn,
        })
    }

    /// Returns memory that was not needed since the last call. To be called some times a second, between turns.
    pub fn release_unused(&mut self) {
        // Between turns all received buffers were processed, unless the kernel held back completions.
        if !self.ops.kernel.has_overflowed() {
            self.buffers.release_unused();
        }
    }

    /// The operations, for use outside of a turn.
    pub fn ops(&mut self) -> &mut NetOps {
        &mut self.ops
    }

    /// Submits queued operations. The next turn reports the results.
    ///
    /// # Errors
    /// As [`Net::turn`].
    pub fn submit(&mut self) -> std::io::Result<()> {
        self.ops.kernel.submit()
    }

    /// Submits queued operations, waits as `wait` says unless there are events already, and calls `on` with each event. Returns
    /// the number of completions and closed connections; 0 means that nothing happened.
    ///
    /// # Errors
    /// The ring has become unusable.
    pub fn turn(&mut self, wait: Wait, on: &mut Listener<'_>) -> std::io::Result<usize> {
        self.collect(wait)?;
        let happened = self.report(on);
        self.note_end_of_turn(Instant::now());
        Ok(happened)
    }

    /// Advances [`NetOps::heard_until`] after the events of a turn.
    #[inline]
    pub(crate) fn note_end_of_turn(&mut self, now: Instant) {
        let NetOps { hearing, conns, .. } = &mut self.ops;
        if crate::clock::is_simulated() {
            // A simulated turn serves all sockets, and a test that moves the clock means that the peers were silent.
            *hearing = Hearing::new(now);
        } else {
            hearing.note_turn(now, !self.has_left_work, conns.len());
        }
    }

    /// The first half of a turn: submits, waits, and takes the completions.
    #[inline]
    pub(crate) fn collect(&mut self, wait: Wait) -> std::io::Result<()> {
        let retry = self.ops.revive_listeners();
        let in_haste = std::mem::take(&mut self.ops.in_haste);
        let timeout = if self.ops.gone.is_empty() && !in_haste {
            timeout(wait, retry)
        } else {
            Timeout::Zero
        };
        self.ops.kernel.enter(timeout, &mut self.buffers)?;
        self.ops.kernel.reap(&mut self.completions);
        self.has_left_work = self.ops.kernel.has_left_work();
        if self.has_left_work && !self.ops.is_on_epoll() {
            self.collect_rest_of_ring()?;
        }
        Ok(())
    }

    /// Repeats the call of io_uring while its limit has left ready sockets out. Each of them would wait for further ticks otherwise.
    fn collect_rest_of_ring(&mut self) -> std::io::Result<()> {
        let mut last_call = 0;
        while self.has_left_work && self.completions.len() < MAX_COMPLETIONS {
            // Operations are counted, as a peer that sends without pause would make the turn take all that it has.
            let operations =
                self.completions[last_call..].chunk_by(|one, next| one.token == next.token);
            if operations.count() < OPERATIONS_PER_CALL {
                break;
            }
            last_call = self.completions.len();
            self.ops.kernel.enter(Timeout::Zero, &mut self.buffers)?;
            self.ops.kernel.reap(&mut self.completions);
            self.has_left_work = self.ops.kernel.has_left_work();
        }
        Ok(())
    }

    /// The second half of a turn: calls `on` with each event.
    pub(crate) fn report(&mut self, on: &mut Listener<'_>) -> usize {
        let mut completions = std::mem::take(&mut self.completions);
        let mut happened = completions.len();
        self.settle_prompt_sends(&completions, on);
        for completion in completions.drain(..) {
            self.dispatch(completion, on);
        }
        self.completions = completions;
        self.buffers.publish();
        while let Some((conn, reason)) = self.ops.gone.pop_front() {
            happened += 1;
            if let Some(connection) = self.ops.conns.get_mut(conn) {
                if let Some(tls) = &mut connection.tls {
                    tls.send_last_records(&connection.fd);
                }
                if matches!(
                    reason,
                    CloseReason::Finished | CloseReason::Broken(libc::EPROTO)
                ) {
                    socket::discard_input(&connection.fd);
                }
            }
            // The slot is freed last: the owner may adopt other sockets in this call, before it forgets the connection.
            on(&mut self.ops, NetEvent::Closed { conn, reason });
            self.ops.kernel.release(conn.index() as u32);
            self.ops.conns.remove(conn);
        }
        happened
    }

    /// Completes the prompt sends that the kernel has processed without a completion: these have sent everything.
    fn settle_prompt_sends(&mut self, completions: &[Completion], on: &mut Listener<'_>) {
        self.answered.clear();
        self.answered
            .extend(completions.iter().filter_map(|c| match c.token {
                Token::Send(index) => Some(index),
                _ => None,
            }));
        if self.ops.kernel.has_overflowed() {
            // The missing completions may include that of a failed send. The available ones are processed now.
            self.ops.forget_prompts(&self.answered);
            self.ops.in_haste = true;
            return;
        }
        while let Some(conn) = self.ops.take_prompt() {
            let index = conn.index() as u32;
            if !self.answered.contains(&index) {
                self.sent(index, self.ops.in_flight(conn) as i32, on);
            }
        }
    }

    fn dispatch(&mut self, completion: Completion, on: &mut Listener<'_>) {
        match completion.token {
            Token::Cancel => {}
            Token::ReadFile(index) => {
                self.ops.file_reads.complete(index, completion.result);
                on(&mut self.ops, NetEvent::FileRead);
            }
            Token::Wake if completion.more() => {}
            Token::Wake => self.ops.arm_watch(),
            Token::Accept(index) => self.accepted(index, completion, on),
            Token::Send(index) => self.sent(index, completion.result, on),
            Token::Receive(index) => {
                self.received(index, completion, on);
                if let Some(buffer) = completion.buffer() {
                    self.buffers
                        .note_filled(buffer, completion.result.max(0) as usize);
                    self.buffers.give_back(buffer);
                }
            }
        }
    }

    fn accepted(&mut self, index: u32, completion: Completion, on: &mut Listener<'_>) {
        let fd = (completion.result >= 0).then(|| {
            // SAFETY: the kernel has just created this descriptor for us, and no other code has it.
            unsafe { OwnedFd::from_raw_fd(completion.result) }
        });
        let Some(Some(listener)) = self.ops.listeners.get_mut(index as usize) else {
            return;
        };
        let leaving = listener.stage == listener::Stage::Leaving;
        if fd.is_some() {
            listener.succeeded();
        } else if listener.failed(-completion.result) {
            let error = std::io::Error::from_raw_os_error(-completion.result);
            (self.warn)(&format!(
                "Accepting connections failed, trying again soon: {error}"
            ));
        }
        // A cancelled operation may have been woken for a connection, for which no other thread will be.
        if !completion.more() && (fd.is_some() || leaving) {
            listener.take_waiting(listener::TAKEN_IN_TURN);
        }
        let taken = std::mem::take(&mut listener.taken);
        let kind = listener.kind.clone();
        let armed = listener.stage == listener::Stage::Armed;
        match (completion.more(), leaving) {
            (true, _) => {}
            (false, true) => self.ops.listeners[index as usize] = None,
            (false, false) if armed => self.ops.arm_accept(index),
            (false, false) => {}
        }
        for socket in fd.into_iter().chain(taken) {
            self.report_accepted(index, &kind, socket, on);
        }
    }

    fn report_accepted(
        &mut self,
        index: u32,
        kind: &ListenerKind,
        socket: OwnedFd,
        on: &mut Listener<'_>,
    ) {
        if *kind == ListenerKind::Offering {
            return on(&mut self.ops, NetEvent::Offered { socket });
        }
        let Ok((peer, local)) = addresses(&socket, kind) else {
            return;
        };
        self.ops.traffic.accepted += 1;
        let conn = self.ops.admit(socket.into());
        on(
            &mut self.ops,
            NetEvent::Accepted {
                listener: ListenerId(index),
                conn,
                peer,
                local,
            },
        );
    }

    /// Handles the result of a receive operation.
    ///
    /// Invariant: the recorded state matches the kernel's before the callback runs, so that the callback can change it.
    fn received(&mut self, index: u32, completion: Completion, on: &mut Listener<'_>) {
        let Some(conn) = self.ops.conns.at(index) else {
            return;
        };
        match completion.result {
            0 => self.ended(conn, on),
            1.. => {
                if !completion.more() {
                    self.ops
                        .change_receive_of_any_stage(conn, Receive::disarmed);
                }
                self.deliver(conn, completion, on);
            }
            error => match -error {
                libc::ENOBUFS => {
                    self.has_left_work = true;
                    if !self.buffers.grow_for(self.ops.conns.len())
                        && let Some(connection) = self.ops.conns.get_mut(conn)
                    {
                        connection.receptions.pace_after_shortage();
                    }
                    self.ops
                        .change_receive_of_any_stage(conn, Receive::disarmed);
                }
                libc::ECANCELED | libc::EINTR | libc::EAGAIN => {
                    self.ops
                        .change_receive_of_any_stage(conn, Receive::disarmed);
                }
                _ if self
                    .ops
                    .conns
                    .get(conn)
                    .is_some_and(Connection::outlasts_errors) =>
                {
                    self.ended(conn, on)
                }
                errno => {
                    self.set_receive_ended(conn);
                    self.ops.depart(conn, CloseReason::Broken(errno));
                }
            },
        }
        self.ops.settle(conn);
    }

    fn deliver(&mut self, conn: ConnId, completion: Completion, on: &mut Listener<'_>) {
        let connection = self.ops.conns.get(conn).filter(|it| it.is_open());
        let (Some(connection), Some(buffer)) = (connection, completion.buffer()) else {
            return;
        };
        let bytes = self.buffers.bytes(buffer, completion.result as usize);
        self.ops.traffic.received += bytes.len() as u64;
        self.ops.floods.count(bytes.len(), connection.receptions);
        // The operation that follows an ended one is submitted with the next turn.
        self.ops.readable = (!completion.more()).then_some(conn);
        match connection.tls {
            None => on(&mut self.ops, NetEvent::Received { conn, bytes }),
            Some(_) => self.ops.open_received(conn, bytes, on),
        }
        self.ops.readable = None;
    }

    fn ended(&mut self, conn: ConnId, on: &mut Listener<'_>) {
        self.set_receive_ended(conn);
        // After close_notify the owner knows of the end already.
        if let Some(connection) = self.ops.conns.get(conn)
            && connection.is_open()
            && !connection
                .tls
                .as_ref()
                .is_some_and(|tls| tls.session.has_peer_closed())
        {
            on(&mut self.ops, NetEvent::Ended { conn });
        }
    }

    fn set_receive_ended(&mut self, conn: ConnId) {
        if let Some(connection) = self.ops.conns.get_mut(conn) {
            connection.receive = Receive::Ended;
        }
    }

    fn sent(&mut self, index: u32, result: i32, on: &mut Listener<'_>) {
        let Some(conn) = self.ops.conns.at(index) else {
            return;
        };
        let Some(connection) = self.ops.conns.get_mut(conn) else {
            return;
        };
        self.ops.traffic.sent += u64::from(result.max(0).unsigned_abs());
        if connection.stage.is_over() {
            connection.outbox.forget_flight();
            return self.ops.settle(conn);
        }
        let is_connecting = connection.outbox.is_connecting();
        let taken = match result {
            taken @ 0.. => taken as usize,
            error if matches!(-error, libc::EINTR | libc::EAGAIN) => {
                if is_connecting {
                    return self.ops.submit_patient_send(conn);
                }
                0
            }
            _ if connection.outlasts_errors() => {
                // After an error that leaves the socket open, later bytes must not follow a gap.
                socket::shut_down(&connection.fd);
                connection.outbox.span_len()
            }
            error => {
                connection.outbox.forget_flight();
                return self.ops.depart(conn, CloseReason::Broken(-error));
            }
        };
        match connection.outbox.advance(taken) {
            None => {}
            Some(Progress::Partly) => {
                self.ops.submit_patient_send(conn);
                on(&mut self.ops, NetEvent::Progressed { conn });
            }
            Some(Progress::Done { .. }) if connection.tls.is_some() => {
                self.ops.sealed_sent(conn, on);
                self.finish(conn);
            }
            Some(Progress::Done { buf, written }) => {
                if connection.outbox.launch() {
                    self.ops.submit_prompt_send(conn);
                    self.ops.hurry_if_awaited(conn);
                }
                on(
                    &mut self.ops,
                    match is_connecting {
                        true => NetEvent::Connected { conn },
                        false => NetEvent::Sent { conn, buf, written },
                    },
                );
                self.finish(conn);
            }
        }
    }

    fn finish(&mut self, conn: ConnId) {
        let finished = |connection: &Connection| {
            connection.stage == Stage::Finishing && !connection.outbox.is_in_flight()
        };
        if self.ops.conns.get(conn).is_some_and(finished) {
            self.ops.depart(conn, CloseReason::Finished);
        }
    }

    /// Cancels all operations at the end. Returns true if the kernel has completed all of them.
    fn recall(&mut self) -> bool {
        for index in 0..self.ops.listeners.len() as u32 {
            self.ops.unlisten(ListenerId(index));
        }
        for conn in self.ops.conns.ids() {
            self.ops.close(conn);
            // close_notify would end a connection whose socket the owner keeps open.
            if let Some(connection) = self.ops.conns.get_mut(conn) {
                connection.tls = None;
            }
        }
        for _ in 0..100 {
            if self.ops.conns.len() == 0 && !self.ops.has_listeners() {
                return true;
            }
            let soon = Instant::now() + Duration::from_millis(10);
            let mut close_new = |ops: &mut NetOps, event: NetEvent<'_>| {
                if let NetEvent::Accepted { conn, .. } = event {
                    ops.close(conn);
                }
            };
            if self.turn(Wait::Until(Some(soon)), &mut close_new).is_err() {
                break;
            }
        }
        false
    }
}

impl Drop for Net {
    fn drop(&mut self) {
        if !self.recall() {
            // Leaks memory that the kernel may still use, so that it is not reused.
            std::mem::forget(std::mem::take(&mut self.ops.conns));
            self.buffers.leak();
        }
    }
}

fn open_kernel(config: &NetConfig) -> std::io::Result<Kernel> {
    simulated!(|machine| Ok(Kernel::Simulated(super::simulated::Simulated::new(machine))));
    match config.driver {
        NetDriver::IoUring => Ring::new(config.entries).map(Kernel::Ring),
        NetDriver::Epoll => Poll::new().map(Kernel::Poll),
    }
}

fn addresses(fd: &OwnedFd, kind: &ListenerKind) -> std::io::Result<(PeerAddr, PeerAddr)> {
    simulated!(|machine| super::simulated::addresses(&machine, fd));
    match kind {
        ListenerKind::Tcp | ListenerKind::Offering => {
            Ok((PeerAddr::of_peer(fd)?, PeerAddr::of_local(fd)?))
        }
        ListenerKind::Unix(path) => {
            Ok((PeerAddr::Unix(path.clone()), PeerAddr::Unix(path.clone())))
        }
    }
}

fn timeout(wait: Wait, retry: Option<Instant>) -> Timeout {
    let until = match (wait, retry) {
        (Wait::No, _) => return Timeout::Zero,
        (Wait::Gather(least, span), _) => return Timeout::Bounded(least, span),
        (Wait::Until(None), None) => return Timeout::Endless,
        (Wait::Until(Some(until)), Some(retry)) => until.min(retry),
        (Wait::Until(until), retry) => match until.or(retry) {
            Some(until) => until,
            None => return Timeout::Endless,
        },
    };
    match until.saturating_duration_since(Instant::now()) {
        Duration::ZERO => Timeout::Zero,
        left => Timeout::Bounded(1, left),
    }
}
