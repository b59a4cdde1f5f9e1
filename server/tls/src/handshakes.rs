//! Threads for the handshakes of accepted connections. One handshake takes as long as hundreds of commands.
//!
//! ```text
//!   core or bus thread    accept ──┐                              ┌──> adopt, with the bytes that have followed
//!   handshake thread               └──> handshake ──> detach ─────┘
//! ```
//!
//! A waiting handshake costs a descriptor and little else, so there is no queue in which silent peers could delay others. When
//! descriptors get short, the oldest handshake ends.

use engine::ordered::OrderedSet;
use std::collections::HashMap;
use std::io;
use std::net::{SocketAddr, TcpStream};
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

use engine::order::ShardId;
use parking_lot::Mutex;
use runtime::clock::Instant;
use runtime::net::{
    ConnId, Detachment, EventFd, HEARING_PERIOD, Net, NetConfig, NetDriver, NetEvent, NetOps,
    Stream, Wait,
};
use runtime::processors;
use runtime::threads::Threads;
use runtime::tls::Session;

use crate::{SharedTls, explain};

/// Longest duration of a handshake.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Number of cores for which there is one thread.
const CORES_PER_THREAD: u16 = 4;
/// Largest number of peers whose messages are processed before the answers leave.
const BATCH: u16 = 8;
/// Connected clients come first. Beside a busy core a thread still gets a quarter of the processor.
const NICENESS: i32 = 5;

/// The thread that takes a connection after its handshake.
pub enum Destination {
    /// A core, which finds it among its arrivals.
    Core(ShardId),
    /// The thread of the cluster bus, to which this function passes it.
    Bus(Box<dyn FnOnce(Arrival) + Send>),
}

impl Destination {
    fn activity(&self) -> &'static str {
        match self {
            Destination::Core(_) => "accepting a client connection from",
            Destination::Bus(_) => "accepting a cluster node connection from",
        }
    }
}

/// An accepted connection whose handshake is over.
#[derive(Debug)]
pub struct Arrival {
    /// The socket and its session.
    pub stream: Stream,
    /// Address of the other side.
    pub peer: SocketAddr,
    /// Address of this side.
    pub local: SocketAddr,
    /// Plain bytes that have arrived together with the end of the handshake.
    pub input: Vec<u8>,
}

impl Arrival {
    /// True if nothing follows the input. No event reports that again.
    pub fn has_ended(&self) -> bool {
        self.stream
            .session
            .as_ref()
            .is_some_and(|it| it.has_peer_closed())
    }
}

/// The threads, each of which starts with its first connection, and their counts.
pub(crate) struct Handshakes {
    threads: Box<[Mutex<Option<Inbox>>]>,
    turn: AtomicUsize,
    /// Number of handshakes that may wait.
    pub(crate) room: AtomicUsize,
    pub(crate) waiting: AtomicU64,
    pub(crate) completed: AtomicU64,
    pub(crate) failed: AtomicU64,
}

impl Handshakes {
    pub(crate) fn new(cores: u16) -> Self {
        Handshakes {
            threads: (0..cores.div_ceil(CORES_PER_THREAD))
                .map(|_| Mutex::default())
                .collect(),
            turn: AtomicUsize::new(0),
            room: AtomicUsize::new(usize::MAX),
            waiting: AtomicU64::new(0),
            completed: AtomicU64::new(0),
            failed: AtomicU64::new(0),
        }
    }
}

/// Passes an accepted socket to a thread. Unless the handshake fails, `destination` gets an [`Arrival`].
pub fn begin_handshake(
    tls: &Arc<SharedTls>,
    threads: &Arc<Threads>,
    socket: OwnedFd,
    destination: Destination,
) {
    let Handshakes {
        threads: inboxes,
        turn,
        ..
    } = &tls.handshakes;
    let mut thread = inboxes[turn.fetch_add(1, Relaxed) % inboxes.len()].lock();
    // An inbox that fails is dropped, so the next connection starts a new thread.
    let inbox = thread
        .take()
        .map_or_else(|| Inbox::start(tls.clone(), threads.clone()), Ok);
    match inbox.and_then(|inbox| inbox.put(socket, destination).map(|()| inbox)) {
        Ok(inbox) => *thread = Some(inbox),
        Err(error) => tracing::warn!("Can't begin a TLS handshake: {error}"),
    }
}

/// The way to a thread.
struct Inbox {
    sockets: Sender<(OwnedFd, Destination)>,
    waker: EventFd,
}

impl Inbox {
    fn start(tls: Arc<SharedTls>, threads: Arc<Threads>) -> io::Result<Inbox> {
        let waker = EventFd::new()?;
        let ((sockets, accepted), watched) = (channel(), waker.clone());
        let run = move || {
            processors::yield_to_others(NICENESS);
            let mut thread = Thread {
                tls,
                threads,
                all: HashMap::new(),
                deadlines: OrderedSet::new(),
                established: Vec::new(),
            };
            if let Err(error) = thread.run(&accepted, watched) {
                tracing::warn!("A thread for TLS handshakes has failed: {error}");
            }
        };
        runtime::thread::spawn("darter-tls", run)?;
        Ok(Inbox { sockets, waker })
    }

    fn put(&self, socket: OwnedFd, destination: Destination) -> io::Result<()> {
        self.sockets
            .send((socket, destination))
            .map_err(|error| io::Error::other(error.to_string()))?;
        self.waker.wake();
        Ok(())
    }
}

struct Handshake {
    destination: Destination,
    peer: SocketAddr,
    local: SocketAddr,
    deadline: Instant,
    /// None until the session is established.
    input: Option<Vec<u8>>,
}

/// State of a thread.
struct Thread {
    tls: Arc<SharedTls>,
    threads: Arc<Threads>,
    all: HashMap<ConnId, Handshake>,
    /// The deadline and the ID of each.
    deadlines: OrderedSet<(Instant, u64)>,
    /// Connections that may have sent their last message of the handshake.
    established: Vec<ConnId>,
}

impl Thread {
    fn run(
        &mut self,
        accepted: &Receiver<(OwnedFd, Destination)>,
        waker: EventFd,
    ) -> io::Result<()> {
        // On epoll a pause takes effect before the next read, so the end of the stream is left for the destination.
        let mut net = Net::new(&NetConfig {
            driver: NetDriver::Epoll,
            buffers_first: BATCH,
            buffers_most: BATCH,
            ..NetConfig::default()
        })?;
        net.ops().watch(waker);
        loop {
            for (socket, destination) in accepted.try_iter() {
                if let Err(error) = self.add(net.ops(), socket, destination) {
                    tracing::debug!("Can't begin a TLS handshake: {error}");
                }
            }
            self.pass_on(net.ops());
            self.end_oldest(net.ops());
            self.threads.allocations.note_thread();
            let wake = (!self.all.is_empty()).then(|| Instant::now() + HEARING_PERIOD);
            net.turn(Wait::Until(wake), &mut |ops, event| {
                self.on_event(ops, event)
            })?;
        }
    }

    fn add(
        &mut self,
        ops: &mut NetOps,
        socket: OwnedFd,
        destination: Destination,
    ) -> io::Result<()> {
        let socket = TcpStream::from(socket);
        let (peer, local) = (socket.peer_addr()?, socket.local_addr()?);
        let contexts = self.tls.certificates.contexts()?;
        let config = match destination {
            Destination::Core(_) => contexts.for_client(),
            Destination::Bus(_) => contexts.for_bus.clone(),
        };
        let session = Some(Session::server(config).map_err(io::Error::other)?);
        let conn = ops.adopt(Stream {
            socket: socket.into(),
            session,
        });
        let deadline = Instant::now() + TIMEOUT;
        self.deadlines.insert((deadline, conn.bits()));
        self.all.insert(
            conn,
            Handshake {
                destination,
                peer,
                local,
                deadline,
                input: None,
            },
        );
        self.tls.handshakes.waiting.fetch_add(1, Relaxed);
        Ok(())
    }

    fn remove(&mut self, conn: ConnId) -> Option<Handshake> {
        let handshake = self.all.remove(&conn)?;
        self.deadlines.remove(&(handshake.deadline, conn.bits()));
        self.tls.handshakes.waiting.fetch_sub(1, Relaxed);
        Some(handshake)
    }

    fn on_event(&mut self, ops: &mut NetOps, event: NetEvent<'_>) {
        match event {
            NetEvent::Connected { conn } => {
                self.all
                    .entry(conn)
                    .and_modify(|it| it.input = Some(Vec::new()));
                self.established.push(conn);
            }
            NetEvent::Received { conn, bytes } => self
                .input(conn)
                .into_iter()
                .for_each(|input| input.extend(bytes)),
            NetEvent::Progressed { conn } if self.input(conn).is_some() => {
                self.established.push(conn)
            }
            NetEvent::Ended { conn } if self.input(conn).is_none() => ops.close(conn),
            NetEvent::Closed { conn, .. } => match ops.tls_failure(conn) {
                Some(error) => self.fail(conn, &explain(error)),
                // Health checks connect and leave.
                None => drop(self.remove(conn)),
            },
            _ => {}
        }
    }

    fn input(&mut self, conn: ConnId) -> Option<&mut Vec<u8>> {
        self.all.get_mut(&conn)?.input.as_mut()
    }

    fn fail(&mut self, conn: ConnId, why: &str) {
        if let Some(Handshake {
            destination, peer, ..
        }) = self.remove(conn)
        {
            self.tls
                .failures
                .report(destination.activity(), peer.ip(), why);
            self.tls.handshakes.failed.fetch_add(1, Relaxed);
        }
    }

    fn pass_on(&mut self, ops: &mut NetOps) {
        for conn in std::mem::take(&mut self.established) {
            match ops.detach(conn) {
                Detachment::Done(stream) => self.deliver(conn, stream),
                Detachment::Pausing => self.established.push(conn),
                // `Progressed` follows.
                Detachment::Sending => {}
                Detachment::Ending => ops.close(conn),
            }
        }
    }

    fn deliver(&mut self, conn: ConnId, stream: Stream) {
        let Some(Handshake {
            destination,
            peer,
            local,
            input,
            ..
        }) = self.remove(conn)
        else {
            return;
        };
        let input = input.unwrap_or_default();
        let arrival = Arrival {
            stream,
            peer,
            local,
            input,
        };
        self.tls.handshakes.completed.fetch_add(1, Relaxed);
        match destination {
            Destination::Core(core) => {
                self.tls.arrivals.put(core, arrival);
                self.threads.wake(core);
            }
            Destination::Bus(deliver) => deliver(arrival),
        }
    }

    /// Ends the handshakes that are overdue, or for which there is no room.
    fn end_oldest(&mut self, ops: &mut NetOps) {
        let Handshakes { threads, room, .. } = &self.tls.handshakes;
        let room = room.load(Relaxed).div_ceil(threads.len());
        while let Some(&(deadline, conn)) = self.deadlines.first() {
            let why = match () {
                () if deadline <= ops.heard_until() => {
                    "the TLS handshake has not ended within 10 seconds"
                }
                () if self.all.len() > room => {
                    "too many TLS handshakes are waiting, and this is the oldest"
                }
                () => return,
            };
            ops.close(ConnId::from_bits(conn));
            self.fail(ConnId::from_bits(conn), why);
        }
    }
}
