//! The listening sockets and the links of the bus, in one epoll set.

use std::collections::HashMap;
use std::io::{self, ErrorKind, Read};
use std::net::{IpAddr, SocketAddr, TcpListener};
use std::os::fd::{BorrowedFd, OwnedFd};
use std::sync::Arc;
use std::time::Duration;

use cluster::bus::LinkId;
use cluster::describe::Traffic;
use runtime::net::socket::{connect_tcp, set_keepalive};
use rustix::buffer::spare_capacity;
use rustix::event::Timespec;
use rustix::event::epoll::{self, CreateFlags, Event, EventData, EventFlags};

use super::link::Link;

/// Largest number of sockets that one wait reports.
const EVENTS: usize = 256;
/// Silence after which the kernel probes a link. An accepted link of a vanished node would stay open forever otherwise.
const KEEPALIVE: Duration = Duration::from_secs(60);

/// A socket that needs attention.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ready {
    Waker,
    Listener(usize),
    Link(LinkId),
}

impl Ready {
    fn data(self) -> EventData {
        EventData::new_u64(match self {
            Ready::Waker => 0,
            Ready::Listener(index) => (index as u64) << 2 | 1,
            Ready::Link(LinkId::Opened(number)) => number << 2 | 2,
            Ready::Link(LinkId::Accepted(number)) => number << 2 | 3,
        })
    }

    fn of(event: &Event) -> Ready {
        let bits = { event.data }.u64();
        match (bits & 3, bits >> 2) {
            (0, _) => Ready::Waker,
            (1, index) => Ready::Listener(index as usize),
            (2, number) => Ready::Link(LinkId::Opened(number)),
            (_, number) => Ready::Link(LinkId::Accepted(number)),
        }
    }
}

/// News of a link.
pub(super) enum News {
    Nothing,
    /// It is established, with this local address.
    Connected(IpAddr),
    /// This number of bytes has arrived.
    Received(usize),
    /// It has ended, and is removed.
    Closed,
}

/// The listeners and connections of the bus thread.
pub(in crate::cluster) struct Sockets {
    epoll: OwnedFd,
    listeners: Vec<TcpListener>,
    /// Listeners that are not watched until the next tick, because accepting has failed.
    resting: Vec<usize>,
    links: HashMap<LinkId, Link>,
    /// Links with something to send.
    dirty: Vec<LinkId>,
    accepted: u64,
}

impl Sockets {
    /// Watches the listening sockets and the waker of the thread.
    ///
    /// # Errors
    /// The process has too many open files.
    pub(in crate::cluster) fn new(
        listeners: Vec<OwnedFd>,
        waker: BorrowedFd<'_>,
    ) -> io::Result<Self> {
        let epoll = epoll::create(CreateFlags::CLOEXEC)?;
        epoll::add(&epoll, waker, Ready::Waker.data(), EventFlags::IN)?;
        let listeners: Vec<TcpListener> = listeners.into_iter().map(TcpListener::from).collect();
        for (index, listener) in listeners.iter().enumerate() {
            listener.set_nonblocking(true)?;
            epoll::add(
                &epoll,
                listener,
                Ready::Listener(index).data(),
                EventFlags::IN,
            )?;
        }
        Ok(Sockets {
            epoll,
            listeners,
            resting: Vec::new(),
            links: HashMap::new(),
            dirty: Vec::new(),
            accepted: 0,
        })
    }

    /// Waits up to `millis` milliseconds. A socket is reported again until it is served.
    pub(super) fn wait(&mut self, millis: i64) -> Vec<Ready> {
        let timeout = Timespec {
            tv_sec: 0,
            tv_nsec: millis.clamp(0, 999) * 1_000_000,
        };
        let mut events = Vec::with_capacity(EVENTS);
        // A signal ends the wait without events.
        let _ = epoll::wait(&self.epoll, spare_capacity(&mut events), Some(&timeout));
        events.iter().map(Ready::of).collect()
    }

    /// Accepts a connection. Returns its link, the local address and the peer's.
    pub(super) fn accept(&mut self, index: usize) -> Option<(LinkId, IpAddr, IpAddr)> {
        let (stream, remote) = match self.listeners[index].accept() {
            Ok(accepted) => accepted,
            Err(error) if error.kind() == ErrorKind::WouldBlock => return None,
            Err(error) => {
                // Without a free descriptor the listener stays ready, and the thread would spin.
                tracing::debug!("Can't accept a connection on the cluster bus: {error}");
                self.watch_listener(index, EventFlags::empty());
                self.resting.push(index);
                return None;
            }
        };
        self.accepted += 1;
        let (link, local) = (LinkId::Accepted(self.accepted), stream.local_addr().ok()?);
        self.add(link, Link::new(stream, false)).ok()?;
        Some((link, local.ip(), remote.ip()))
    }

    /// Watches the listeners again that could not accept.
    pub(super) fn resume_listeners(&mut self) {
        while let Some(index) = self.resting.pop() {
            self.watch_listener(index, EventFlags::IN);
        }
    }

    fn watch_listener(&self, index: usize, flags: EventFlags) {
        let (listener, data) = (&self.listeners[index], Ready::Listener(index).data());
        // A change for a socket in the set needs no resources.
        let _ = epoll::modify(&self.epoll, listener, data, flags);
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
    ) -> io::Result<()> {
        self.add(id, Link::new(connect_tcp(to, source)?.into(), true))
    }

    fn add(&mut self, id: LinkId, link: Link) -> io::Result<()> {
        link.stream.set_nonblocking(true)?;
        link.stream.set_nodelay(true)?;
        set_keepalive(&link.stream, Some(KEEPALIVE))?;
        epoll::add(
            &self.epoll,
            &link.stream,
            Ready::Link(id).data(),
            interest(&link),
        )?;
        self.links.insert(id, link);
        Ok(())
    }

    /// Serves a link that is ready. Received bytes are in `buffer`.
    pub(super) fn serve(&mut self, id: LinkId, buffer: &mut [u8]) -> News {
        let Some(link) = self.links.get_mut(&id) else {
            return News::Nothing;
        };
        if link.awaits_room {
            self.dirty.push(id);
        }
        if std::mem::take(&mut link.is_connecting) {
            if let (Ok(None), Ok(local)) = (link.stream.take_error(), link.stream.local_addr()) {
                return News::Connected(local.ip());
            }
        } else {
            match link.stream.read(buffer).map_err(|error| error.kind()) {
                Ok(len @ 1..) => return News::Received(len),
                Err(ErrorKind::WouldBlock | ErrorKind::Interrupted) => return News::Nothing,
                Ok(0) | Err(_) => {}
            }
        }
        self.close(id);
        News::Closed
    }

    /// Queues a message until the next flush.
    pub(super) fn send(&mut self, id: LinkId, message: Arc<[u8]>) {
        if let Some(link) = self.links.get_mut(&id) {
            if link.unsent() == 0 {
                self.dirty.push(id);
            }
            link.push(message);
        }
    }

    /// Sends queued messages. Returns the links that are broken, and removes them.
    pub(super) fn flush(&mut self) -> Vec<LinkId> {
        let mut dirty = std::mem::take(&mut self.dirty);
        dirty.retain(|id| self.flush_link(*id).is_err());
        dirty.iter().for_each(|id| self.close(*id));
        dirty
    }

    fn flush_link(&mut self, id: LinkId) -> io::Result<()> {
        let Some(link) = self.links.get_mut(&id).filter(|link| !link.is_connecting) else {
            return Ok(());
        };
        link.flush()?;
        if link.awaits_room != (link.unsent() > 0) {
            link.awaits_room = !link.awaits_room;
            epoll::modify(
                &self.epoll,
                &link.stream,
                Ready::Link(id).data(),
                interest(link),
            )?;
        }
        Ok(())
    }

    pub(super) fn close(&mut self, id: LinkId) {
        self.links.remove(&id);
    }

    /// All links with their unsent bytes.
    pub(super) fn traffic(&self) -> impl ExactSizeIterator<Item = (LinkId, Traffic)> {
        self.links.iter().map(|(id, link)| {
            let (allocated, used) = (link.held(), link.unsent());
            (*id, Traffic { allocated, used })
        })
    }
}

fn interest(link: &Link) -> EventFlags {
    match link.awaits_room {
        true => EventFlags::IN | EventFlags::OUT,
        false => EventFlags::IN,
    }
}
