//! The listening sockets and the links of the bus, on the same socket layer as those of the cores.

use super::send_queue::SendQueue;
use cluster::bus::LinkId;
use cluster::describe::Traffic;
use runtime::clock::Instant;
use runtime::net::socket::connect_tcp;
use runtime::net::{
    ConnId, EventFd, ListenerKind, Net, NetConfig, NetDriver, NetEvent, NetOps, PeerAddr, Stream,
    Wait,
};
use runtime::tls::Session;
use std::collections::HashMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::time::Duration;
use tls::explain;

/// Bytes that are read from a link at once.
const READ: usize = 64 << 10;
/// Largest number of links that are read in a turn. Each may need a signature for TLS, which delays the answers to the others.
const READS: u16 = 32;
/// Silence after which the kernel probes a link. An accepted link of a vanished node would stay open forever otherwise.
const KEEPALIVE: Duration = Duration::from_secs(60);

/// An event of the sockets.
pub(super) enum News {
    /// A peer has connected.
    Offered(OwnedFd),
    /// A link is established, with this local address.
    Connected(LinkId, IpAddr),
    Received(LinkId, Vec<u8>),
    /// A link has ended, and has to be closed.
    Closed(LinkId),
    /// The reason why a link with this peer has ended.
    TlsFailed(IpAddr, String),
}

struct Link {
    conn: ConnId,
    local: IpAddr,
    remote: IpAddr,
    queue: SendQueue,
}

#[derive(Default)]
struct Links {
    all: HashMap<LinkId, Link>,
    of_conns: HashMap<ConnId, LinkId>,
    /// Links that may have something to send.
    dirty: Vec<LinkId>,
}

/// The listeners and connections of the bus thread.
pub(super) struct Sockets {
    net: Net,
    links: Links,
    accepted: u64,
    /// True if the next turn submits sends. Their success ends no wait.
    has_sends: bool,
}

impl Sockets {
    /// Watches the listening sockets and the waker of the thread.
    ///
    /// # Errors
    /// The process has too many open files.
    pub(super) fn new(listeners: Vec<OwnedFd>, waker: EventFd) -> io::Result<Self> {
        let mut net = Net::new(&NetConfig {
            // It neither accepts nor reads between turns, as a silent node must not.
            driver: NetDriver::Epoll,
            buffer_bytes: READ,
            buffers_first: 1,
            buffers_most: READS,
            keepalive: Some(KEEPALIVE),
            warn: |line| tracing::warn!("Cluster bus: {line}"),
            ..NetConfig::default()
        })?;
        net.ops().watch(waker);
        for listener in listeners {
            net.ops().listen(listener, ListenerKind::Offering);
        }
        Ok(Sockets {
            net,
            links: Links::default(),
            accepted: 0,
            has_sends: false,
        })
    }

    /// Sends what was flushed, and waits up to `millis` milliseconds for news.
    pub(super) fn turn(&mut self, millis: i64) -> Vec<News> {
        let wait = match std::mem::take(&mut self.has_sends) {
            true => Wait::No,
            false => Wait::Until(Some(
                Instant::now() + Duration::from_millis(millis.max(0) as u64),
            )),
        };
        let mut news = Vec::new();
        self.net
            .turn(wait, &mut |ops, event| {
                self.links.take(ops, event, &mut news)
            })
            .expect("a wait of epoll fails only for invalid arguments");
        news
    }

    /// Frees buffers that were not needed since the last call.
    pub(super) fn release_unused(&mut self) {
        self.net.release_unused();
    }

    /// Takes over a connection. Returns its link, the local address and the peer's; None if the peer has left.
    pub(super) fn accept(&mut self, stream: Stream) -> Option<(LinkId, IpAddr, IpAddr)> {
        let local = PeerAddr::of_local(&stream.socket).and_then(ip_of).ok()?;
        let remote = PeerAddr::of_peer(&stream.socket).and_then(ip_of).ok()?;
        self.accepted += 1;
        let id = LinkId::Accepted(self.accepted);
        self.links
            .add(id, self.net.ops().adopt(stream), local, remote);
        Some((id, local, remote))
    }

    /// Starts to connect.
    ///
    /// # Errors
    /// No network leads to the address, or the process has too many open files.
    pub(super) fn connect(
        &mut self,
        id: LinkId,
        to: SocketAddr,
        source: Option<IpAddr>,
        session: Option<Box<Session>>,
    ) -> io::Result<()> {
        let socket = connect_tcp(to, source)?;
        let local = PeerAddr::of_local(&socket).and_then(ip_of)?;
        let conn = self.net.ops().adopt_connecting(Stream { socket, session });
        self.links.add(id, conn, local, to.ip());
        Ok(())
    }

    /// Queues a message until the next flush.
    pub(super) fn send(&mut self, id: LinkId, message: Arc<[u8]>) {
        if let Some(link) = self.links.all.get_mut(&id) {
            if link.queue.traffic().used == 0 {
                self.links.dirty.push(id);
            }
            link.queue.push(message);
        }
    }

    /// Passes queued messages to the sockets.
    pub(super) fn flush(&mut self) {
        for id in self.links.dirty.drain(..) {
            if let Some(link) = self.links.all.get_mut(&id)
                && let Some(piece) = link.queue.next_piece()
            {
                self.net.ops().send(link.conn, piece);
                self.has_sends = true;
            }
        }
    }

    pub(super) fn has(&self, id: LinkId) -> bool {
        self.links.all.contains_key(&id)
    }

    pub(super) fn close(&mut self, id: LinkId) {
        if let Some(link) = self.links.all.remove(&id) {
            self.links.of_conns.remove(&link.conn);
            self.net.ops().close(link.conn);
        }
    }

    /// All links with their unsent bytes.
    pub(super) fn traffic(&self) -> impl ExactSizeIterator<Item = (LinkId, Traffic)> {
        self.links
            .all
            .iter()
            .map(|(id, link)| (*id, link.queue.traffic()))
    }
}

impl Links {
    fn add(&mut self, id: LinkId, conn: ConnId, local: IpAddr, remote: IpAddr) {
        let queue = SendQueue::default();
        self.of_conns.insert(conn, id);
        self.all.insert(
            id,
            Link {
                conn,
                local,
                remote,
                queue,
            },
        );
    }

    fn take(&mut self, ops: &NetOps, event: NetEvent<'_>, news: &mut Vec<News>) {
        let conn = match event {
            NetEvent::Offered { socket } => return news.push(News::Offered(socket)),
            NetEvent::Accepted { .. } | NetEvent::Progressed { .. } | NetEvent::FileRead => return,
            NetEvent::Connected { conn }
            | NetEvent::Received { conn, .. }
            | NetEvent::Sent { conn, .. }
            | NetEvent::Ended { conn }
            | NetEvent::Closed { conn, .. } => conn,
        };
        let found = self
            .of_conns
            .get(&conn)
            .and_then(|id| Some((*id, self.all.get_mut(id)?)));
        let Some((id, link)) = found else { return };
        match event {
            NetEvent::Connected { .. } => news.push(News::Connected(id, link.local)),
            NetEvent::Received { bytes, .. } => news.push(News::Received(id, bytes.to_vec())),
            NetEvent::Sent { written, .. } => {
                link.queue.advance(written);
                self.dirty.push(id);
            }
            _ => {
                news.extend(
                    ops.tls_failure(conn)
                        .map(|error| News::TlsFailed(link.remote, explain(error))),
                );
                news.push(News::Closed(id));
            }
        }
    }
}

fn ip_of(address: PeerAddr) -> io::Result<IpAddr> {
    address.ip().ok_or(io::ErrorKind::Unsupported.into())
}
