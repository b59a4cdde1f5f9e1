//! TCP between simulated hosts. A process has a [`Wire`] for each of its sockets, and the network carries segments between them.
//!
//! As with TCP, the segments of one direction arrive in their order, and those that a silent route drops are sent again later.
//! Send buffers have no limit, and a connection never times out by itself.
//!
//! A process holds one descriptor of an unused pair of real sockets for each simulated socket. The other descriptor tells the
//! network of the close, wherever the process drops its own.

use std::cell::{RefCell, RefMut};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::os::fd::{AsRawFd, OwnedFd, RawFd};
use std::os::unix::net::UnixStream;
use std::rc::Rc;
use std::time::Duration;

use rustix::event::{Timespec, epoll};
use rustix::io::Errno;

use super::{Arrivals, Backlog, ClientSocket, Host, Machine, Process, Signal, Wire};

/// Time that a segment takes between two hosts. The seed adds up to as much again.
const USUAL_DELAY: Duration = Duration::from_micros(100);
/// Pause after a segment's first loss. It doubles with each further loss.
const FIRST_RETRY: Duration = Duration::from_millis(200);
/// Longest pause between two retries. Linux goes up to two minutes, which would only make runs longer.
const MAX_RETRY: Duration = Duration::from_millis(3200);
/// The first local port of outgoing connections, and the number of such ports.
const LOCAL_PORTS: (usize, usize) = (32_768, 28_000);

/// The state of the network path from one address to another.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Route {
    /// Segments arrive within a fraction of a millisecond.
    #[default]
    Open,
    /// Segments take this much longer.
    Slow(Duration),
    /// Segments are dropped, and the sender gets no error.
    Silent,
    /// Segments are dropped, and the sender gets a reset, as from a firewall.
    Rejecting,
}

enum Segment {
    Connect,
    Accept,
    Data(Vec<u8>),
    EndOfData,
    Reset,
}

/// One end of a connection. The other end of number `n` has the number `n ^ 1`.
struct End {
    address: SocketAddr,
    /// None before the connection is accepted, and after the close.
    socket: Option<Socket>,
    /// Segments that have not reached the other end, with their earliest arrivals. The end has a timer while there are any.
    outgoing: VecDeque<(Duration, Segment)>,
    next_retry: Duration,
}

/// The open socket of an [`End`].
struct Socket {
    descriptor: Descriptor,
    /// The network's side of the process's wire.
    wire: ClientSocket,
    is_established: bool,
}

/// A descriptor that a process holds.
struct Descriptor {
    number: RawFd,
    process: Rc<Process>,
    /// Hangs up when the process closes the descriptor.
    _watched: OwnedFd,
}

/// The connections of a listening socket that no thread has accepted yet.
#[derive(Default)]
pub(crate) struct AcceptQueue {
    pub(crate) backlog: Rc<Backlog>,
    /// Signals of the threads that have ever asked to accept.
    pub(crate) listening: RefCell<Vec<Signal>>,
}

struct Listener {
    port: u16,
    descriptor: Descriptor,
    queue: Rc<AcceptQueue>,
}

/// Owner of a watched descriptor, by its index.
#[derive(Clone, Copy)]
enum Watched {
    End(usize),
    Listener(usize),
}

/// Gets the sender's and the receiver's address and the bytes of each delivery.
pub(super) type TrafficWatcher = Box<dyn FnMut(SocketAddr, SocketAddr, &[u8])>;

/// The hosts that have power, and all between them.
#[derive(Default)]
pub(crate) struct Network {
    pub(super) hosts: BTreeMap<IpAddr, Rc<Host>>,
    pub(super) names: BTreeMap<String, IpAddr>,
    /// Routes that were changed, by sender and receiver.
    pub(super) routes: BTreeMap<(IpAddr, IpAddr), Route>,
    pub(super) watcher: Option<TrafficWatcher>,
    ends: Vec<End>,
    /// None for those that were closed.
    listeners: Vec<Option<Listener>>,
    /// The time at which each end with outgoing segments tries to deliver them.
    timers: BTreeSet<(Duration, usize)>,
    /// The sends of processes since the last step.
    sends: Arrivals,
    /// Reports closed descriptors, under their indexes in `watched`. None until the first socket.
    closes: Option<OwnedFd>,
    watched: Vec<Watched>,
}

/// A network that is borrowed together with its machine.
pub(crate) struct Sockets<'a> {
    machine: &'a Machine,
    network: RefMut<'a, Network>,
}

impl Machine {
    pub(crate) fn sockets(&self) -> Sockets<'_> {
        Sockets {
            machine: self,
            network: self.network.borrow_mut(),
        }
    }
}

/// The calls of a process.
impl Sockets<'_> {
    /// Listens on a port of the host. Hosts have only one address, which is of IPv4.
    pub(crate) fn listen(&mut self, process: &Rc<Process>, at: SocketAddr) -> io::Result<OwnedFd> {
        if at.is_ipv6() {
            return Err(Errno::AFNOSUPPORT.into());
        }
        if self.listener_at(&process.host, at.port()).is_some() {
            return Err(Errno::ADDRINUSE.into());
        }
        let index = self.network.listeners.len();
        let (own, descriptor) = self.new_descriptor(process, Watched::Listener(index));
        self.network.listeners.push(Some(Listener {
            port: at.port(),
            descriptor,
            queue: Rc::default(),
        }));
        Ok(own)
    }

    /// The queue of a listening socket of the network.
    pub(crate) fn accept_queue(&self, listener: RawFd) -> Option<Rc<AcceptQueue>> {
        // An earlier listener with this number may be closed, and not yet removed.
        let mut latest_first = self.network.listeners.iter().rev().flatten();
        let found = latest_first.find(|it| it.descriptor.number == listener)?;
        Some(found.queue.clone())
    }

    /// Begins to connect. The socket takes no bytes until the connection is established.
    pub(crate) fn connect(&mut self, process: &Rc<Process>, mut to: SocketAddr) -> OwnedFd {
        if to.ip().is_loopback() {
            to.set_ip(process.host.address);
        }
        let end = self.add_ends(process.host.address, to);
        let own = self.open(end, process);
        self.socket(end).expect("it is new").wire.set_window(0);
        self.send(end, Segment::Connect);
        own
    }

    /// Two sockets of one process that are connected to each other.
    pub(crate) fn pair(&mut self, process: &Rc<Process>) -> (OwnedFd, OwnedFd) {
        let address = process.host.address;
        let end = self.add_ends(address, (address, 0).into());
        let pair = (self.open(end, process), self.open(end ^ 1, process));
        self.establish(end);
        self.establish(end ^ 1);
        pair
    }

    /// The address of a host name, or the address that the text is.
    pub(crate) fn resolve(&self, name: &str) -> io::Result<IpAddr> {
        let address = self.network.names.get(name).copied();
        let address = address.or_else(|| name.parse().ok());
        address.ok_or_else(|| io::Error::other("Name or service not known"))
    }
}

/// The calls of the machine.
impl Sockets<'_> {
    /// Takes up what the thread that has just run has sent and closed.
    pub(super) fn collect(&mut self) {
        let sends = self.network.sends.take();
        for end in sends.into_iter().map(|send| send.connection) {
            let bytes = self.socket(end).map(|socket| socket.wire.take_received());
            if let Some(bytes) = bytes.filter(|bytes| !bytes.is_empty()) {
                self.send(end, Segment::Data(bytes));
            }
        }
        // The close of a listener closes the connections of its backlog.
        while let closed @ [_, ..] = &self.closed_descriptors()[..] {
            for index in closed {
                match self.network.watched[*index] {
                    Watched::End(end) => self.close(end),
                    Watched::Listener(listener) => self.network.listeners[listener] = None,
                }
            }
        }
    }

    /// Delivers the segments that are due.
    pub(super) fn deliver(&mut self) {
        let now = self.machine.now();
        while self.next_delivery().is_some_and(|time| time <= now) {
            let (_, end) = self.network.timers.pop_first().expect("there is a timer");
            self.deliver_from(end);
        }
    }

    /// The time at which a segment is due next.
    pub(super) fn next_delivery(&self) -> Option<Duration> {
        self.network.timers.first().map(|(time, _)| *time)
    }

    /// Closes the sockets of a process that has ended.
    pub(super) fn close_all(&mut self, process: &Rc<Process>) {
        self.collect();
        let is_own = |descriptor: &Descriptor| Rc::ptr_eq(&descriptor.process, process);
        for end in 0..self.network.ends.len() {
            if self.socket(end).is_some_and(|it| is_own(&it.descriptor)) {
                self.close(end);
            }
        }
        for listener in &mut self.network.listeners {
            listener.take_if(|listener| is_own(&listener.descriptor));
        }
    }

    /// Takes a host off the network, after its processes have ended. Its peers are not told.
    pub(super) fn unplug(&mut self, host: &Host) {
        let network = &mut *self.network;
        network.hosts.remove(&host.address);
        let ends = &mut network.ends;
        let is_own = |end: &End| end.address.ip() == host.address;
        network.timers.retain(|(_, end)| !is_own(&ends[*end]));
        let own = ends.iter_mut().filter(|end| is_own(end));
        own.for_each(|end| end.outgoing.clear());
    }
}

impl Sockets<'_> {
    /// Adds the two ends of a connection, and returns the number of the one that connects.
    fn add_ends(&mut self, from: IpAddr, to: SocketAddr) -> usize {
        let first = self.network.ends.len();
        let port = (LOCAL_PORTS.0 + first / 2 % LOCAL_PORTS.1) as u16;
        let ends = [(from, port).into(), to].map(|address| End {
            address,
            socket: None,
            outgoing: VecDeque::new(),
            next_retry: FIRST_RETRY,
        });
        self.network.ends.extend(ends);
        first
    }

    fn new_descriptor(&mut self, process: &Rc<Process>, owner: Watched) -> (OwnedFd, Descriptor) {
        let (own, watched) = UnixStream::pair().expect("descriptors are left");
        let network = &mut *self.network;
        let closes = network.closes.get_or_insert_with(|| {
            epoll::create(epoll::CreateFlags::CLOEXEC).expect("descriptors are left")
        });
        let index = epoll::EventData::new_u64(network.watched.len() as u64);
        epoll::add(closes, &watched, index, epoll::EventFlags::HUP).expect("there is memory");
        network.watched.push(owner);
        let descriptor = Descriptor {
            number: own.as_raw_fd(),
            process: process.clone(),
            _watched: watched.into(),
        };
        (own.into(), descriptor)
    }

    /// Indexes in `watched` of descriptors that processes have closed.
    fn closed_descriptors(&self) -> Vec<usize> {
        let Some(closes) = &self.network.closes else {
            return Vec::new();
        };
        let mut room = [std::mem::MaybeUninit::<epoll::Event>::uninit(); 64];
        let (events, _) = epoll::wait(closes, &mut room, Some(&Timespec::default()))
            .expect("a call without a wait is not interrupted");
        let indexes = events.iter().map(|event| event.data.u64() as usize);
        BTreeSet::from_iter(indexes).into_iter().collect()
    }

    /// Gives an end its socket, and returns the descriptor for the process.
    fn open(&mut self, end: usize, process: &Rc<Process>) -> OwnedFd {
        let (own, descriptor) = self.new_descriptor(process, Watched::End(end));
        let [local, peer] = [end, end ^ 1].map(|end| self.network.ends[end].address);
        let wire = ClientSocket::of(Wire::open(self.machine, descriptor.number, peer, local));
        wire.report_to(&self.network.sends, end);
        self.network.ends[end].socket = Some(Socket {
            descriptor,
            wire,
            is_established: false,
        });
        own
    }

    fn socket(&mut self, end: usize) -> Option<&mut Socket> {
        self.network.ends[end].socket.as_mut()
    }

    fn establish(&mut self, end: usize) {
        let socket = self.socket(end).expect("the end is open");
        socket.is_established = true;
        socket.wire.set_window(usize::MAX);
    }

    /// As on Linux, a close with unread input resets the connection.
    fn close(&mut self, end: usize) {
        let Some(socket) = self.network.ends[end].socket.take() else {
            return;
        };
        if socket.wire.has_unread_input() || !socket.is_established {
            self.send(end, Segment::Reset);
        } else {
            self.send(end, Segment::EndOfData);
        }
    }

    fn listener_at(&self, host: &Rc<Host>, port: u16) -> Option<&Listener> {
        let mut listeners = self.network.listeners.iter().flatten();
        listeners.find(|it| it.port == port && Rc::ptr_eq(&it.descriptor.process.host, host))
    }

    /// The route from an end to the other one.
    fn route(&self, end: usize) -> Route {
        let [from, to] = [end, end ^ 1].map(|end| self.network.ends[end].address.ip());
        if !self.network.hosts.contains_key(&to) {
            return Route::Silent;
        }
        let route = self.network.routes.get(&(from, to));
        route.copied().unwrap_or_default()
    }

    fn send(&mut self, end: usize, segment: Segment) {
        let delay = match self.route(end) {
            Route::Slow(delay) => delay,
            Route::Open | Route::Silent | Route::Rejecting => Duration::ZERO,
        };
        let due = self.machine.now() + delay + USUAL_DELAY + self.machine.draw_span(USUAL_DELAY);
        if self.network.ends[end].outgoing.is_empty() {
            self.network.timers.insert((due, end));
        }
        self.network.ends[end].outgoing.push_back((due, segment));
    }

    /// Delivers the due segments of an end whose timer has run out, and sets the timer for the others.
    fn deliver_from(&mut self, end: usize) {
        let now = self.machine.now();
        while let Some((due, segment)) = self.network.ends[end].outgoing.front() {
            if *due > now {
                let timer = (*due, end);
                self.network.timers.insert(timer);
                return;
            }
            // A handshake also needs the way back.
            let is_unanswered =
                matches!(segment, Segment::Connect) && self.route(end ^ 1) == Route::Silent;
            match self.route(end) {
                Route::Rejecting => return self.reset(end),
                Route::Open | Route::Slow(_) if !is_unanswered => {}
                _ => return self.retry_later(end),
            }
            let sender = &mut self.network.ends[end];
            sender.next_retry = FIRST_RETRY;
            let (_, segment) = sender.outgoing.pop_front().expect("there is one");
            self.receive(end ^ 1, segment);
        }
    }

    fn retry_later(&mut self, end: usize) {
        let sender = &mut self.network.ends[end];
        // A socket that was closed while it connected stops trying.
        if sender.socket.is_none() && matches!(sender.outgoing[0], (_, Segment::Connect)) {
            return sender.outgoing.clear();
        }
        let retry = self.machine.now() + sender.next_retry;
        sender.next_retry = MAX_RETRY.min(2 * sender.next_retry);
        self.network.timers.insert((retry, end));
    }

    /// Fails the socket of an end, and drops what it has not delivered.
    fn reset(&mut self, end: usize) {
        self.network.ends[end].outgoing.clear();
        self.network.timers.retain(|(_, other)| *other != end);
        match self.socket(end) {
            Some(socket) if socket.is_established => socket.wire.reset(),
            Some(socket) => socket.wire.refuse(),
            None => {}
        }
    }

    fn receive(&mut self, end: usize, segment: Segment) {
        let [local, peer] = [end, end ^ 1].map(|end| self.network.ends[end].address);
        match (segment, self.socket(end)) {
            (Segment::Connect, _) => self.accept(end),
            (Segment::Reset, _) => self.reset(end),
            (Segment::Accept | Segment::Data(_), None) => self.send(end, Segment::Reset),
            (Segment::EndOfData, None) => {}
            (Segment::Accept, Some(_)) => self.establish(end),
            (Segment::EndOfData, Some(socket)) => socket.wire.end_input(),
            (Segment::Data(bytes), Some(socket)) => {
                socket.wire.send(&bytes);
                if let Some(watcher) = &mut self.network.watcher {
                    watcher(peer, local, &bytes);
                }
            }
        }
    }

    fn accept(&mut self, end: usize) {
        let address = self.network.ends[end].address;
        let host = &self.network.hosts[&address.ip()];
        let Some(listener) = self.listener_at(host, address.port()) else {
            return self.send(end, Segment::Reset);
        };
        let (process, queue) = (listener.descriptor.process.clone(), listener.queue.clone());
        let own = self.open(end, &process);
        self.establish(end);
        self.send(end, Segment::Accept);
        queue.backlog.borrow_mut().push_back(own);
        queue.listening.borrow().iter().for_each(Signal::raise);
    }
}
