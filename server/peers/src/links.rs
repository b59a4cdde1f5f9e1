//! The stages of a core's connections to other servers. The core drives their sockets like those of clients.
//!
//! ```text
//!          add ─> Resolving ─> Due ─> Connecting ─> Connected
//!                               ^         │ refused, or too slow while there are other addresses
//!                               └─────────┘
//! ```
//!
//! Invariants:
//! - The last event of a link is [`PeerEvent::Closed`], unless its owner has ended it. Then no event follows.
//! - With `tls-replication` all links use TLS, and count as connected after the handshake.
//! - An event never arrives during a call of the owner.

use engine::time::SteadyMillis;
use runtime::net::socket::{connect_tcp, pair};
use runtime::net::{ConnId, PeerAddr, Stream};
use std::collections::{HashMap, VecDeque};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::os::fd::AsRawFd;
use std::path::Path;
use std::time::Duration;
use tls::Certificates;

/// ID of a link of this core. It is never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PeerId(u64);

/// Destination of a link.
#[derive(Clone, Debug)]
pub struct Route {
    /// Host name or address.
    pub host: String,
    /// TCP port.
    pub port: u16,
    /// Local address to use.
    pub source: Option<IpAddr>,
    /// Time in which one of the addresses should answer. If a name has several, each gets an equal part.
    pub timeout: Duration,
}

/// Both ends of an established connection.
#[derive(Clone, Debug)]
pub struct Ends {
    /// The connection.
    pub conn: ConnId,
    /// Address of the other server.
    pub peer: PeerAddr,
    /// Address of this side.
    pub local: PeerAddr,
    /// File descriptor of the socket.
    pub descriptor: i32,
}

/// Event of a link.
#[derive(Debug)]
pub enum PeerEvent<'a> {
    /// The socket exists, and bytes can be sent. The connection is still being established.
    Opened {
        /// The connection.
        conn: ConnId,
        /// Local address.
        local: Option<IpAddr>,
    },
    /// The connection is established.
    Connected(Ends),
    /// Bytes have arrived.
    Received(&'a [u8]),
    /// No address could be connected to, or the connection has ended, with the reason.
    Closed(String),
}

/// The links of a core. `O` names the module that receives the events of a link.
pub struct LinkTable<O> {
    last: u64,
    links: HashMap<PeerId, Link<O>>,
    of_conns: HashMap<ConnId, PeerId>,
    /// Links that need a socket for their next address.
    due: Vec<PeerId>,
}

struct Link<O> {
    owner: O,
    /// Name or address of the other server.
    host: String,
    /// The address that was tried last.
    tried: Option<SocketAddr>,
    /// True if the link uses TLS.
    is_encrypted: bool,
    source: Option<IpAddr>,
    /// Addresses that were not tried yet.
    addresses: VecDeque<SocketAddr>,
    /// Time that each address gets if there is another one.
    share: Duration,
    stage: Stage,
    /// Reason why the last address failed.
    why: String,
}

enum Stage {
    /// A thread resolves the name.
    Resolving,
    /// The link is in [`LinkTable::due`].
    Due,
    /// The same for a link to this very server.
    DueToSelf,
    Connecting {
        ends: Ends,
        until: SteadyMillis,
    },
    Connected(ConnId),
}

/// Result of [`LinkTable::open`].
pub enum Opening {
    /// The event [`PeerEvent::Opened`] for the owner.
    Begun(PeerEvent<'static>),
    /// The link leads to this very server, which has to accept the other end of the pair under this address.
    Paired(ConnId, PeerAddr),
    /// The reason why the link has to be ended.
    Failed(String),
}

impl<O> Default for LinkTable<O> {
    fn default() -> Self {
        LinkTable {
            last: 0,
            links: HashMap::new(),
            of_conns: HashMap::new(),
            due: Vec::new(),
        }
    }
}

impl<O: Copy> LinkTable<O> {
    /// Adds a link that waits for its addresses.
    pub fn add(&mut self, owner: O, host: &str, source: Option<IpAddr>) -> PeerId {
        self.last += 1;
        let id = PeerId(self.last);
        let link = Link {
            owner,
            host: host.to_owned(),
            tried: None,
            is_encrypted: false,
            source,
            addresses: VecDeque::new(),
            share: Duration::ZERO,
            stage: Stage::Resolving,
            why: "no address".to_owned(),
        };
        self.links.insert(id, link);
        id
    }

    /// Sets the addresses of a link, or the reason why there are none. Does nothing if the link was ended meanwhile.
    pub fn resolved(
        &mut self,
        id: PeerId,
        addresses: Result<Vec<SocketAddr>, String>,
        timeout: Duration,
    ) {
        let Some(link) = self.links.get_mut(&id) else {
            return;
        };
        match addresses {
            Ok(addresses) => {
                link.share = timeout / addresses.len().max(1) as u32;
                link.addresses = addresses.into();
            }
            Err(why) => link.why = why,
        }
        self.try_next(id);
    }

    /// Schedules the next address of a link. If there is none, the link fails.
    fn try_next(&mut self, id: PeerId) {
        if let Some(link) = self.links.get_mut(&id) {
            link.stage = Stage::Due;
            self.due.push(id);
        }
    }

    /// Removes a link. Returns its connection, which the caller must close.
    pub fn remove(&mut self, id: PeerId) -> Option<ConnId> {
        let conn = match self.links.remove(&id)?.stage {
            Stage::Connecting { ends, .. } => ends.conn,
            Stage::Connected(conn) => conn,
            Stage::Resolving | Stage::Due | Stage::DueToSelf => return None,
        };
        self.of_conns.remove(&conn);
        Some(conn)
    }

    /// Links that have other addresses than the one that has not answered in time.
    fn too_slow(&self, now: SteadyMillis) -> Vec<(PeerId, ConnId)> {
        let slow = self
            .links
            .iter()
            .filter_map(|(id, link)| match &link.stage {
                Stage::Connecting { ends, until }
                    if now >= *until && !link.addresses.is_empty() =>
                {
                    Some((*id, ends.conn))
                }
                _ => None,
            });
        slow.collect()
    }

    /// Schedules the next address of links whose current one does not answer. The caller closes their connections.
    pub fn skip_slow_addresses(&mut self, now: SteadyMillis, mut close: impl FnMut(ConnId)) {
        for (id, conn) in self.too_slow(now) {
            self.of_conns.remove(&conn);
            close(conn);
            self.try_next(id);
        }
    }

    /// The owner of a link that has not ended.
    #[inline]
    pub fn owner(&self, id: PeerId) -> Option<O> {
        self.links.get(&id).map(|link| link.owner)
    }

    /// The link that has this connection.
    #[inline]
    pub fn of_conn(&self, conn: ConnId) -> Option<PeerId> {
        self.of_conns.get(&conn).copied()
    }

    /// Makes a link that was just added use TLS, even without `tls-replication`.
    pub fn require_tls(&mut self, id: PeerId) {
        self.links
            .entry(id)
            .and_modify(|link| link.is_encrypted = true);
    }

    /// Adds a link to this very server. It is a pair of sockets, and so depends on no listener, password or certificate.
    pub fn add_to_self(&mut self, owner: O) -> PeerId {
        let id = self.add(owner, "", None);
        self.links
            .entry(id)
            .and_modify(|link| link.stage = Stage::DueToSelf);
        self.due.push(id);
        id
    }

    /// True if links need a socket.
    #[inline]
    pub fn has_due(&self) -> bool {
        !self.due.is_empty()
    }

    /// Takes the links that need a socket.
    pub fn take_due(&mut self) -> Vec<PeerId> {
        std::mem::take(&mut self.due)
    }

    /// The connections to other servers that were opened without TLS.
    pub fn unencrypted(&self) -> impl Iterator<Item = ConnId> {
        self.of_conns.iter().filter_map(|(conn, id)| {
            let link = self.links.get(id)?;
            (!link.is_encrypted && link.tried.is_some()).then_some(*conn)
        })
    }

    /// Opens a socket for a link that is due; None if the link has ended. `adopt` passes a socket to the runtime.
    pub fn open(
        &mut self,
        id: PeerId,
        now: SteadyMillis,
        uses_tls: bool,
        certificates: &Certificates,
        adopt: &mut impl FnMut(Stream) -> ConnId,
    ) -> Option<Opening> {
        let link = self.links.get_mut(&id)?;
        let opening = if matches!(link.stage, Stage::DueToSelf) {
            let paired = link.open_pair(now, adopt);
            paired.unwrap_or_else(|error| Opening::Failed(error.to_string()))
        } else {
            link.is_encrypted |= uses_tls;
            match link.open(now, certificates, adopt) {
                Some((conn, local)) => Opening::Begun(PeerEvent::Opened { conn, local }),
                None => Opening::Failed(std::mem::take(&mut link.why)),
            }
        };
        if let Stage::Connecting { ends, .. } = &link.stage {
            self.of_conns.insert(ends.conn, id);
        }
        Some(opening)
    }

    /// Records that a link is established. Returns its ends, unless it was established before.
    pub fn connected(&mut self, id: PeerId, conn: ConnId) -> Option<Ends> {
        match std::mem::replace(&mut self.links.get_mut(&id)?.stage, Stage::Connected(conn)) {
            Stage::Connecting { ends, .. } => Some(ends),
            _ => None,
        }
    }

    /// The address that a link has tried last.
    pub fn tried(&self, id: PeerId) -> Option<SocketAddr> {
        self.links.get(&id)?.tried
    }

    /// Records the end of a link's connection. Returns `why` if the link has to be ended, as it had been established.
    pub fn closed(&mut self, id: PeerId, conn: ConnId, why: String) -> Option<String> {
        self.of_conns.remove(&conn);
        match self.links.get_mut(&id) {
            Some(link) if matches!(link.stage, Stage::Connecting { .. }) => link.why = why,
            _ => return Some(why),
        }
        self.try_next(id);
        None
    }
}

impl<O> Link<O> {
    /// Opens a socket for the next address that allows it, and returns it with its local address. Returns None if there is none
    /// left.
    fn open(
        &mut self,
        now: SteadyMillis,
        certificates: &Certificates,
        adopt: &mut impl FnMut(Stream) -> ConnId,
    ) -> Option<(ConnId, Option<IpAddr>)> {
        while let Some(address) = self.addresses.pop_front() {
            self.tried = Some(address);
            let opened = connect_tcp(address, self.source).and_then(|socket| {
                let session = certificates.session_if(self.is_encrypted, &self.host)?;
                Ok((PeerAddr::of_local(&socket)?, Stream { socket, session }))
            });
            match opened {
                Ok((local, stream)) => {
                    let descriptor = stream.socket.as_raw_fd();
                    let ip = local.ip();
                    let conn = adopt(stream);
                    let ends = Ends {
                        conn,
                        peer: PeerAddr::Inet(address),
                        local,
                        descriptor,
                    };
                    let until = SteadyMillis(now.0 + self.share.as_millis() as i64);
                    self.stage = Stage::Connecting { ends, until };
                    return Some((conn, ip));
                }
                Err(error) => self.why = error.to_string(),
            }
        }
        None
    }

    #[cold]
    fn open_pair(
        &mut self,
        until: SteadyMillis,
        adopt: &mut impl FnMut(Stream) -> ConnId,
    ) -> io::Result<Opening> {
        let (near, far) = pair()?;
        let address = PeerAddr::Unix(Path::new("self").into());
        let far = adopt(far.into());
        let ends = Ends {
            descriptor: near.as_raw_fd(),
            conn: adopt(near.into()),
            peer: address.clone(),
            local: address.clone(),
        };
        self.stage = Stage::Connecting { ends, until };
        Ok(Opening::Paired(far, address))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpListener;

    /// Connects a link to these addresses at time 0, and returns it with its connection.
    fn link_to(links: &mut LinkTable<()>, addresses: &[SocketAddr]) -> Option<(PeerId, ConnId)> {
        let id = links.add((), "host", Some([127, 0, 0, 1].into()));
        let timeout = Duration::from_millis(1000);
        links.resolved(id, Ok(addresses.to_vec()), timeout);
        assert_eq!(std::mem::take(&mut links.due), [id]);
        let link = links.links.get_mut(&id).expect("it was added");
        let conn = ConnId::from_bits(id.0);
        let opened = link.open(SteadyMillis(0), &Certificates::default(), &mut |_| conn);
        opened.map(|(conn, _)| (id, conn))
    }

    fn listener() -> (TcpListener, SocketAddr) {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = listener.local_addr().expect("its address");
        (listener, address)
    }

    #[test]
    fn a_silent_address_gets_its_share_of_the_time() {
        let (_listener, address) = listener();
        let mut links = LinkTable::default();
        let opened = link_to(&mut links, &[address, address]).expect("a socket");
        assert_eq!(links.too_slow(SteadyMillis(499)), []);
        assert_eq!(links.too_slow(SteadyMillis(500)), [opened]);
        // The owner limits the time of the last address.
        let last = link_to(&mut links, &[address]).expect("a socket");
        assert_eq!(links.too_slow(SteadyMillis(5000)), [opened]);
        assert_eq!(links.remove(last.0), Some(last.1));
        assert_eq!(links.remove(last.0), None);
    }

    #[test]
    fn an_address_without_a_socket_is_skipped() {
        let (_listener, address) = listener();
        let mut links = LinkTable::default();
        // The local address is one of IPv4.
        let unusable = "[::1]:1".parse().expect("an address");
        assert!(link_to(&mut links, &[unusable]).is_none());
        assert!(link_to(&mut links, &[unusable, address]).is_some());
    }
}
