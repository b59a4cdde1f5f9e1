//! Simulated TCP connections. Their bytes stay in memory. The server holds one end of an unused
//! pipe for each, so it can move and close a connection as it would a socket.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::io::{PipeReader, Read};
use std::net::SocketAddr;
use std::os::fd::{AsRawFd, OwnedFd, RawFd};
use std::rc::Rc;
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;

use super::{Machine, Signal};
use crate::event_loop::CoreId;

/// Connections that a core has yet to accept.
pub(crate) type Backlog = RefCell<VecDeque<OwnedFd>>;

/// The other ends of the connections that the server has opened to one host.
pub(crate) type Dialled = RefCell<VecDeque<ClientSocket>>;

/// Connects the server's `socket` to the host `to`. Without such a host its operations never complete.
pub(crate) fn dial(machine: &Machine, socket: RawFd, to: SocketAddr) {
    // A closed connection may have had this descriptor.
    machine.wires.borrow_mut().remove(&socket);
    if let Some(host) = machine.scripted.borrow().get(&to) {
        let wire = Wire::open(machine, socket, to, (to.ip(), 0).into());
        host.borrow_mut().push_back(ClientSocket::of(wire));
    }
}

/// A send of the server.
#[derive(Clone, Copy, Debug)]
pub struct Arrival {
    /// The number that the client has given to the connection.
    pub connection: usize,
    /// The time of the send.
    pub time: Duration,
}

/// The sends to a program with many connections, which would take long to look at each.
pub type Arrivals = Rc<RefCell<VecDeque<Arrival>>>;

#[derive(Clone, Copy, PartialEq, Eq)]
enum ClientState {
    Open,
    HasEndedInput,
    /// It answers the server's next bytes with a reset.
    HasClosed,
    HasReset,
}

/// A connection, as the server's kernel sees it.
pub(crate) struct Wire {
    pub(crate) client_address: SocketAddr,
    pub(crate) server_address: SocketAddr,
    /// The core that has last received from it.
    pub(crate) core: Cell<Option<CoreId>>,
    /// Tells that core about changes.
    pub(crate) news: RefCell<Signal>,
    /// Gets the sends, under this number.
    watcher: RefCell<Option<(Arrivals, usize)>>,
    client: Cell<ClientState>,
    /// The error of all operations after a reset.
    failure: Cell<Errno>,
    input: RefCell<VecDeque<u8>>,
    output: RefCell<Vec<u8>>,
    /// Number of bytes that the server can send before the client reads.
    window: Cell<usize>,
}

impl Wire {
    pub(super) fn open(
        machine: &Machine,
        server_end: RawFd,
        client_address: SocketAddr,
        server_address: SocketAddr,
    ) -> Rc<Wire> {
        let wire = Rc::new(Wire {
            client_address,
            server_address,
            core: Cell::default(),
            news: RefCell::default(),
            watcher: RefCell::default(),
            client: Cell::new(ClientState::Open),
            failure: Cell::new(Errno::CONNRESET),
            input: RefCell::default(),
            output: RefCell::default(),
            window: Cell::new(usize::MAX),
        });
        machine.wires.borrow_mut().insert(server_end, wire.clone());
        wire
    }

    pub(crate) fn waiting_input(&self) -> usize {
        self.input.borrow().len()
    }

    pub(crate) fn is_readable(&self) -> bool {
        self.waiting_input() > 0 || self.has_hung_up()
    }

    pub(crate) fn has_hung_up(&self) -> bool {
        self.client.get() != ClientState::Open
    }

    /// As on Linux, the server can still read the bytes that have arrived.
    pub(crate) fn reset(&self) {
        self.news.borrow().raise();
        self.client.set(ClientState::HasReset);
    }

    pub(crate) fn is_writable(&self) -> bool {
        self.output.borrow().len() < self.window.get() || self.client.get() == ClientState::HasReset
    }

    /// As recv(2) on a socket that does not block.
    pub(crate) fn receive(&self, into: &mut [u8]) -> Result<usize, Errno> {
        match (self.input.borrow_mut().read(into), self.client.get()) {
            (Ok(count @ 1..), _) => Ok(count),
            (_, ClientState::Open) => Err(Errno::AGAIN),
            (_, ClientState::HasEndedInput | ClientState::HasClosed) => Ok(0),
            (_, ClientState::HasReset) => Err(self.failure.get()),
        }
    }

    /// As sendmsg(2) on a socket that does not block.
    pub(crate) fn send(&self, parts: &[&[u8]]) -> Result<usize, Errno> {
        if self.client.get() == ClientState::HasReset {
            return Err(self.failure.get());
        }
        if !self.is_writable() {
            return Err(Errno::AGAIN);
        }
        if self.client.get() == ClientState::HasClosed {
            self.reset();
        }
        let mut output = self.output.borrow_mut();
        let before = output.len();
        for part in parts {
            let room = self.window.get() - output.len();
            output.extend_from_slice(&part[..part.len().min(room)]);
        }
        if let Some((arrivals, connection)) = &*self.watcher.borrow() {
            arrivals.borrow_mut().push_back(Arrival {
                connection: *connection,
                time: super::own_machine().now(),
            });
        }
        Ok(output.len() - before)
    }
}

/// The client's end of a simulated connection. No method waits.
pub struct ClientSocket {
    wire: Rc<Wire>,
    /// None if the server has opened the connection.
    pipe: Option<PipeReader>,
}

impl ClientSocket {
    /// The other end of a socket whose close the test need not see.
    pub(super) fn of(wire: Rc<Wire>) -> Self {
        ClientSocket { wire, pipe: None }
    }

    /// True if the server has not read all that was sent.
    pub fn has_unread_input(&self) -> bool {
        self.wire.waiting_input() > 0
    }

    /// Fails a connection that the server has begun to open.
    pub(super) fn refuse(&self) {
        self.wire.failure.set(Errno::CONNREFUSED);
        self.reset();
    }

    pub(super) fn connect(
        machine: &Machine,
        core: CoreId,
        from: SocketAddr,
        to: SocketAddr,
    ) -> Self {
        let (pipe, server_end) = std::io::pipe().expect("descriptors are left");
        let wire = Wire::open(machine, server_end.as_raw_fd(), from, to);
        let thread = machine.thread_of(core);
        thread.backlog.borrow_mut().push_back(server_end.into());
        ClientSocket {
            wire,
            pipe: Some(pipe),
        }
    }

    /// Closes the connection, and opens another one to any listening core. Its sends are reported as before.
    ///
    /// # Panics
    /// If the calling thread is not simulated.
    pub fn reconnect(&mut self) {
        self.close();
        let (from, to) = (self.wire.client_address, self.wire.server_address);
        let next = Self::connect(&super::own_machine(), CoreId(0), from, to);
        next.wire.watcher.swap(&self.wire.watcher);
        *self = next;
    }

    /// Reports each send of the server to `arrivals`, under the number `connection`.
    pub fn report_to(&self, arrivals: &Arrivals, connection: usize) {
        self.wire
            .watcher
            .replace(Some((arrivals.clone(), connection)));
    }

    /// Sends bytes, however many the server has not read yet.
    pub fn send(&self, bytes: &[u8]) {
        if self.wire.client.get() == ClientState::Open {
            self.wire.news.borrow().raise();
            self.wire.input.borrow_mut().extend(bytes);
        }
    }

    /// True if [`ClientSocket::take_received`] has something.
    pub fn has_received(&self) -> bool {
        !self.wire.output.borrow().is_empty()
    }

    /// Takes the bytes that have arrived.
    pub fn take_received(&self) -> Vec<u8> {
        self.wire.news.borrow().raise();
        self.wire.output.take()
    }

    /// Limits the bytes that the server can send before the client takes them.
    pub fn set_window(&self, bytes: usize) {
        self.wire.news.borrow().raise();
        self.wire.window.set(bytes);
    }

    /// Closes the sending side.
    pub fn end_input(&self) {
        self.wire.news.borrow().raise();
        self.wire.client.set(ClientState::HasEndedInput);
    }

    /// Closes the connection. As on Linux, that resets it if the client has bytes to read.
    pub fn close(&self) {
        if self.has_received() {
            return self.reset();
        }
        self.wire.news.borrow().raise();
        self.wire.client.set(ClientState::HasClosed);
    }

    /// Resets the connection.
    pub fn reset(&self) {
        self.wire.reset();
    }

    /// True until the server has closed its end.
    ///
    /// # Panics
    /// If the server has opened the connection.
    pub fn is_open(&self) -> bool {
        let pipe = self.pipe.as_ref().expect("the server has accepted it");
        let mut pipe = [PollFd::new(pipe, PollFlags::IN)];
        poll(&mut pipe, Some(&Timespec::default())) != Ok(1)
    }

    /// The core that serves the connection, or that it has last left.
    pub fn core(&self) -> Option<CoreId> {
        self.wire.core.get()
    }
}
