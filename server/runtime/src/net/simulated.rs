//! Driver of a core's sockets on a [simulated machine](crate::simulation). It completes operations
//! as io_uring does. An operation on any other socket never completes.

use std::io;
use std::net::{SocketAddr, TcpStream};
use std::os::fd::{AsFd, AsRawFd, IntoRawFd, RawFd};
use std::rc::Rc;
use std::time::Duration;

use rustix::io::Errno;

use super::PeerAddr;
use super::buffers::Buffers;
use super::epoll::{BUFFER_SHIFT, HAS_BUFFER, MORE, result_of};
use super::kernel::{Completion, Operation, Span, Timeout};
use super::token::Token;
use crate::simulation::{Access, Backlog, Machine, Process, Signal, Wire};

/// Largest number of buffers that one connection fills in a turn.
const MAX_BUFFERS_AT_ONCE: usize = 64;
/// The order among cores relies on the clock advancing between a reply and its client's next command. A real send takes far longer.
const SHORTEST_SEND: Duration = Duration::from_nanos(10);

/// An operation that waits for its socket.
struct Armed {
    operation: Operation,
    token: Token,
    wire: Option<Rc<Wire>>,
    /// The connections that an accept takes.
    backlog: Option<Rc<Backlog>>,
}

/// The operations of one core.
pub(super) struct Simulated {
    machine: Rc<Machine>,
    backlog: Rc<Backlog>,
    /// Stands for the watched eventfd.
    pub(super) wake_up: Signal,
    /// Operations pushed since the last submission.
    orders: Vec<(Operation, Token)>,
    pushed: u64,
    armed: Vec<Armed>,
    completions: Vec<Completion>,
}

impl Simulated {
    pub(super) fn new(machine: Rc<Machine>) -> Self {
        Simulated {
            backlog: machine.running().backlog.clone(),
            machine,
            wake_up: Signal::default(),
            orders: Vec::new(),
            pushed: 0,
            armed: Vec::new(),
            completions: Vec::new(),
        }
    }

    pub(super) fn push(&mut self, operation: Operation, token: Token) {
        self.pushed += 1;
        self.orders.push((operation, token));
    }

    pub(super) fn pushed(&self) -> u64 {
        self.pushed
    }

    pub(super) fn submitted(&self) -> u64 {
        self.pushed - self.orders.len() as u64
    }

    pub(super) fn reap(&mut self, into: &mut Vec<Completion>) {
        into.append(&mut self.completions);
    }

    pub(super) fn submit(&mut self) {
        self.machine.clone().in_kernel(|| self.take_orders());
    }

    fn take_orders(&mut self) {
        if !self.orders.is_empty() {
            self.machine.charge(|costs| costs.system_call);
        }
        for (operation, token) in std::mem::take(&mut self.orders) {
            match operation {
                Operation::Cancel(token) => {
                    if let Some(index) = self.armed.iter().position(|it| it.token == token) {
                        self.armed.remove(index);
                        self.complete(token, -libc::ECANCELED, 0);
                    }
                }
                Operation::SendPrompt(fd, span) => {
                    self.machine.spend(SHORTEST_SEND);
                    self.machine.charge(|costs| costs.send_of(span.len()));
                    self.machine.catch_up();
                    match wire(&self.machine, fd).map_or(Err(Errno::AGAIN), |it| send(&it, span)) {
                        Ok(taken) if taken == span.len() => {}
                        outcome => self.complete(token, result_of(outcome), 0),
                    }
                }
                Operation::ReadFile { .. } => self.complete(token, -libc::EAGAIN, 0),
                Operation::Watch(_) => self.arm(operation, token, None),
                Operation::Accept(fd) | Operation::AcceptOnce(fd) => {
                    let backlog = Some(self.backlog_of(fd));
                    self.armed.push(Armed {
                        operation,
                        token,
                        wire: None,
                        backlog,
                    });
                }
                Operation::Receive(fd)
                | Operation::ReceiveOnce(fd, _)
                | Operation::SendPatient(fd, _) => {
                    self.arm(operation, token, wire(&self.machine, fd))
                }
            }
        }
    }

    fn arm(&mut self, operation: Operation, token: Token, wire: Option<Rc<Wire>>) {
        if let Some(wire) = &wire {
            wire.core.set(self.machine.running().core.get());
            wire.news
                .replace(self.machine.running().socket_news.clone());
        }
        self.armed.push(Armed {
            operation,
            token,
            wire,
            backlog: None,
        });
    }

    /// The backlog of a listener on the network, or else that to which the test adds this core's clients.
    fn backlog_of(&self, listener: RawFd) -> Rc<Backlog> {
        let Some(queue) = self.machine.sockets().accept_queue(listener) else {
            return self.backlog.clone();
        };
        let news = self.machine.running().socket_news.clone();
        let mut listening = queue.listening.borrow_mut();
        if !listening.contains(&news) {
            listening.push(news);
        }
        queue.backlog.clone()
    }

    /// Submits the pushed operations, lets other threads run, and completes what has become possible.
    pub(super) fn enter(&mut self, timeout: Timeout, buffers: &mut Buffers) {
        self.machine
            .clone()
            .in_kernel(|| self.take_turn(timeout, buffers));
    }

    fn take_turn(&mut self, timeout: Timeout, buffers: &mut Buffers) {
        self.take_orders();
        let (awaited, timeout) = match timeout {
            Timeout::Zero => (0, Some(Duration::ZERO)),
            Timeout::Bounded(count, span) => (count as usize, Some(span)),
            Timeout::Endless => (1, None),
        };
        // The scheduler asks after each step of any thread, so the sockets are counted only when they have changed.
        let news = self.machine.running().socket_news.clone();
        news.raise();
        let woken = &self.machine.woken_to_accept;
        let mut is_woken_to_accept = false;
        let has_enough = || {
            // With costs a connection wakes one thread, as on Linux. Otherwise the seed chooses among all.
            let has_connection = self.backlog.borrow().len() > woken.get();
            let has_changed = news.take() || self.wake_up.is_raised() || has_connection;
            let goes_on = awaited == 0 || has_changed && self.events() >= awaited;
            if goes_on
                && has_connection
                && self.machine.conditions.costs.is_some()
                && self.listens()
            {
                is_woken_to_accept = true;
                woken.update(|count| count + 1);
            }
            goes_on.then_some(())
        };
        self.machine.wait_for(timeout, has_enough);
        woken.update(|count| count - usize::from(is_woken_to_accept));
        if self.wake_up.take() {
            self.complete(Token::Wake, 1, MORE);
        }
        let mut armed = std::mem::take(&mut self.armed);
        armed.retain(|it| !self.is_ready(it) || self.carry_out(it, buffers));
        self.armed = armed;
    }

    fn listens(&self) -> bool {
        let mut operations = self.armed.iter().map(|armed| armed.operation);
        operations.any(|it| matches!(it, Operation::Accept(_) | Operation::AcceptOnce(_)))
    }

    fn events(&self) -> usize {
        let mut events = self.completions.len() + usize::from(self.wake_up.is_raised());
        for armed in &self.armed {
            events += usize::from(self.is_ready(armed));
        }
        events
    }

    fn is_ready(&self, armed: &Armed) -> bool {
        if let Some(backlog) = &armed.backlog {
            return !backlog.borrow().is_empty();
        }
        match (armed.operation, &armed.wire) {
            (_, None) => false,
            (Operation::SendPatient(..), Some(wire)) => wire.is_writable(),
            (_, Some(wire)) => wire.is_readable(),
        }
    }

    /// Completes an operation that is ready. Returns true if it stays armed.
    fn carry_out(&mut self, armed: &Armed, buffers: &mut Buffers) -> bool {
        match (armed.operation, &armed.wire) {
            (Operation::SendPatient(_, span), Some(wire)) => {
                self.machine.charge(|costs| costs.send_of(span.len()));
                self.complete(armed.token, result_of(send(wire, span)), 0);
                false
            }
            (Operation::ReceiveOnce(_, max_bytes), Some(wire)) => {
                self.receive(wire, armed.token, Some(max_bytes as usize), buffers)
            }
            (_, Some(wire)) => {
                let count = match self.machine.conditions.cuts_input {
                    true => 1 + self.machine.draw(3) as usize,
                    false => MAX_BUFFERS_AT_ONCE,
                };
                (0..count)
                    .take_while(|_| wire.is_readable())
                    .all(|_| self.receive(wire, armed.token, None, buffers))
            }
            (_, None) => {
                let most = match armed.operation {
                    Operation::AcceptOnce(_) => 1 + super::listener::TAKEN_IN_TURN,
                    _ => usize::MAX,
                };
                let backlog = armed
                    .backlog
                    .clone()
                    .expect("only an accept is ready without a wire");
                for socket in (0..most).map_while(|_| backlog.borrow_mut().pop_front()) {
                    self.machine.access(&*backlog, Access::Write);
                    self.machine.charge(|costs| costs.connection);
                    self.complete(armed.token, socket.into_raw_fd(), MORE);
                }
                true
            }
        }
    }

    /// Fills a buffer, with at most `once` bytes if that ends the operation. Returns true if the
    /// operation stays armed.
    fn receive(
        &mut self,
        wire: &Wire,
        token: Token,
        once: Option<usize>,
        buffers: &mut Buffers,
    ) -> bool {
        let Some((buffer, room)) = buffers.take_or_grow() else {
            self.complete(token, -libc::ENOBUFS, 0);
            return false;
        };
        let mut size = room.len().min(once.unwrap_or(usize::MAX));
        if self.machine.conditions.cuts_input && self.machine.draw(2) == 0 {
            size = size.min(1 + self.machine.draw(wire.waiting_input() as u64 + 1) as usize);
        }
        let outcome = wire.receive(&mut room[..size]);
        self.machine
            .charge(|costs| costs.receive_of(outcome.unwrap_or(0)));
        let filled = HAS_BUFFER | u32::from(buffer) << BUFFER_SHIFT;
        let flags = match (outcome, once) {
            (Ok(1..), None) => filled | MORE,
            (Ok(1..), Some(_)) => filled,
            _ => {
                buffers.put_back(buffer);
                0
            }
        };
        self.complete(token, result_of(outcome), flags);
        flags & MORE != 0
    }

    fn complete(&mut self, token: Token, result: i32, flags: u32) {
        self.completions.push(Completion {
            token,
            result,
            flags,
        });
    }
}

fn wire(machine: &Machine, fd: RawFd) -> Option<Rc<Wire>> {
    machine.wires.borrow().get(&fd).cloned()
}

fn send(wire: &Wire, span: Span) -> Result<usize, Errno> {
    use std::slice::from_raw_parts;
    // SAFETY: the caller of `Kernel::push` keeps all that a span points to valid and unchanged until
    // the operation has completed.
    let parts: Vec<&[u8]> = unsafe {
        match span {
            Span::Bytes(start, len) => vec![from_raw_parts(start, len as usize)],
            Span::Message(header, _) => {
                from_raw_parts((*header).msg_iov, (*header).msg_iovlen as _)
                    .iter()
                    .map(|part| from_raw_parts(part.iov_base.cast(), part.iov_len))
                    .collect()
            }
        }
    };
    wire.send(&parts)
}

/// See [`super::socket::has_hung_up`].
pub(super) fn has_hung_up(machine: &Machine, fd: RawFd) -> bool {
    wire(machine, fd).is_some_and(|wire| wire.has_hung_up())
}

/// As shutdown(2) for both directions.
pub(super) fn shut_down(machine: &Machine, socket: impl AsFd) {
    if let Some(wire) = wire(machine, socket.as_fd().as_raw_fd()) {
        wire.reset();
    }
}

/// The addresses of the client and of the server.
pub(super) fn addresses(machine: &Machine, socket: impl AsFd) -> io::Result<(PeerAddr, PeerAddr)> {
    let wire = wire(machine, socket.as_fd().as_raw_fd()).ok_or(Errno::NOTCONN)?;
    Ok([wire.client_address, wire.server_address]
        .map(PeerAddr::Inet)
        .into())
}

/// A direct read, which appends at most `max_bytes` to `into`, within its capacity.
pub(super) fn read(
    machine: &Machine,
    socket: impl AsFd,
    into: &mut Vec<u8>,
    max_bytes: usize,
) -> Result<usize, Errno> {
    let wire = wire(machine, socket.as_fd().as_raw_fd()).ok_or(Errno::NOTCONN)?;
    let before = into.len();
    into.resize(into.capacity().min(before + max_bytes), 0);
    let outcome = wire.receive(&mut into[before..]);
    into.truncate(before + outcome.unwrap_or(0));
    outcome
}

/// See [`super::socket::discard_input`].
pub(super) fn discard_input(machine: &Machine, socket: impl AsFd) {
    if let Some(wire) = wire(machine, socket.as_fd().as_raw_fd()) {
        while let Ok(1..) = wire.receive(&mut [0; 4096]) {}
    }
}

/// As connect(2) on a socket that blocks for at most `timeout`.
pub(super) fn connect_and_wait(
    machine: &Machine,
    process: &Rc<Process>,
    address: SocketAddr,
    timeout: Duration,
) -> io::Result<TcpStream> {
    let socket = machine.sockets().connect(process, address);
    let wire = wire(machine, socket.as_raw_fd()).expect("the socket is new");
    let answered = machine.wait_for(Some(timeout), || wire.is_writable().then_some(()));
    answered.ok_or(io::ErrorKind::TimedOut)?;
    wire.send(&[])?;
    Ok(socket.into())
}

/// As read(2) on a socket that blocks for at most `timeout`.
pub(super) fn wait_and_read(
    machine: &Machine,
    socket: impl AsFd,
    buffer: &mut [u8],
    timeout: Duration,
) -> io::Result<usize> {
    let wire = wire(machine, socket.as_fd().as_raw_fd()).ok_or(Errno::NOTCONN)?;
    if !wire.is_readable() {
        machine.wait_for(Some(timeout), || wire.is_readable().then_some(()));
    }
    Ok(wire.receive(buffer)?)
}

/// As write(2). It never has to wait, as the network's send buffers have no limit.
pub(super) fn write(machine: &Machine, socket: impl AsFd, bytes: &[u8]) -> io::Result<usize> {
    let wire = wire(machine, socket.as_fd().as_raw_fd()).ok_or(Errno::NOTCONN)?;
    Ok(wire.send(&[bytes])?)
}
