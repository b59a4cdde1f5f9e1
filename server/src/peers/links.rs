//! Connections of a core to other servers, driven by the core's sockets like those of clients.
//!
//! ```text
//!   connect_to ─> Resolving ─> Due ─> Connecting ─> Connected
//!                               ^         │ refused, or too slow while there are other addresses
//!                               └─────────┘
//! ```
//!
//! Invariants:
//! - The last event of a link is [`PeerEvent::Closed`], unless its owner has ended it by `hang_up`. Then no event follows.
//! - With `tls-replication` all links use TLS, and count as connected after the handshake.
//! - An event never arrives during a call of the owner.

use super::resolve::{literal, resolve};
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::core::output::Output;
use crate::core::process::Process;
use crate::forwarding::core_state::link_event;
use crate::forwarding::owner::accept_own;
use crate::replication::primary::probes::probe_event;
use crate::replication::replica::link::primary_event;
use crate::sentinel::core_state::sentinel_event;
use crate::tls::Certificates;
use cluster::sentinel::LinkId;
use engine::time::SteadyMillis;
use runtime::net::socket::connect_tcp;
use runtime::net::{CloseReason, ConnId, PeerAddr, Stream};
use std::collections::{HashMap, VecDeque};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

/// ID of a link of this core. It is never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct PeerId(u64);

/// Module that uses a link and receives its events.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Owner {
    /// The link of a replica to its primary.
    Replica,
    /// A primary's question about the commands of a replica.
    Probe,
    /// A link of the Sentinel.
    Sentinel(LinkId),
    /// A link for the commands of `plain-port`.
    Forwarding(cluster::forwarding::LinkId),
}

/// Destination of a link.
#[derive(Clone, Debug)]
pub(crate) struct Route {
    /// Host name or address.
    pub(crate) host: String,
    pub(crate) port: u16,
    /// Local address to use.
    pub(crate) source: Option<IpAddr>,
    /// Time in which one of the addresses should answer. If a name has several, each gets an equal part.
    pub(crate) timeout: Duration,
}

/// Both ends of an established connection.
#[derive(Clone, Debug)]
pub(crate) struct Ends {
    pub(crate) conn: ConnId,
    pub(crate) peer: PeerAddr,
    pub(crate) local: PeerAddr,
    pub(crate) descriptor: i32,
}

/// Event of a link.
#[derive(Debug)]
pub(crate) enum PeerEvent<'a> {
    /// The socket exists, and bytes can be sent. The connection is still being established.
    Opened {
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

/// The links of a core.
#[derive(Default)]
pub(crate) struct Links {
    last: u64,
    links: HashMap<PeerId, Link>,
    of_conns: HashMap<ConnId, PeerId>,
    /// Links that need a socket for their next address.
    due: Vec<PeerId>,
}

struct Link {
    owner: Owner,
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
    /// The link is in [`Links::due`].
    Due,
    /// The same for a link to this very server.
    DueToSelf,
    Connecting {
        ends: Ends,
        until: SteadyMillis,
    },
    Connected(ConnId),
}

impl Links {
    fn add(&mut self, owner: Owner, host: &str, source: Option<IpAddr>) -> PeerId {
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
    fn resolved(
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
    fn remove(&mut self, id: PeerId) -> Option<ConnId> {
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

    fn owner(&self, id: PeerId) -> Option<Owner> {
        self.links.get(&id).map(|link| link.owner)
    }
}

impl Link {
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
}

impl Links {
    /// Starts to connect to another server. `owner` receives the events.
    pub(crate) fn connect_to(
        &mut self,
        context: &mut CoreContext,
        owner: Owner,
        route: Route,
    ) -> PeerId {
        let id = self.add(owner, &route.host, route.source);
        let Route {
            host,
            port,
            timeout,
            ..
        } = route;
        if let Some(address) = literal(&host, port) {
            self.resolved(id, Ok(vec![address]), timeout);
            return id;
        }
        let work = move |_: &Process| resolve(&host, port).map_err(|error| error.to_string());
        let then = move |core: &mut ServerCore, addresses| {
            core.peers.resolved(id, addresses, timeout);
        };
        if let Err(error) = context.on_thread(work, then) {
            self.resolved(id, Err(error.to_string()), timeout);
        }
        id
    }

    /// Makes a link that was just started use TLS, even without `tls-replication`.
    pub(crate) fn require_tls(&mut self, id: PeerId) {
        self.links
            .entry(id)
            .and_modify(|link| link.is_encrypted = true);
    }

    /// Starts a link to this very server. It is a pair of sockets, and so depends on no listener, password or certificate.
    pub(crate) fn connect_to_self(&mut self, owner: Owner) -> PeerId {
        let id = self.add(owner, "", None);
        self.links
            .entry(id)
            .and_modify(|link| link.stage = Stage::DueToSelf);
        self.due.push(id);
        id
    }

    /// Ends a link at once. Its owner receives no more events.
    pub(crate) fn hang_up(&mut self, context: &mut CoreContext, id: PeerId) {
        if let Some(conn) = self.remove(id) {
            context.act(Output::Close(conn));
        }
    }

    /// True if [`open_links`] has work.
    pub(crate) fn has_links_to_open(&self) -> bool {
        !self.due.is_empty()
    }

    /// Ends the connections that were opened without TLS, after `tls-replication` was turned on. Their owners connect again.
    pub(crate) fn close_plain(&self, context: &mut CoreContext) {
        for (conn, id) in &self.of_conns {
            if self
                .links
                .get(id)
                .is_some_and(|link| !link.is_encrypted && link.tried.is_some())
            {
                context.act(Output::Close(*conn));
            }
        }
    }

    /// Tries the next address of links whose current one does not answer.
    pub(super) fn skip_slow_addresses(&mut self, context: &mut CoreContext) {
        for (id, conn) in self.too_slow(context.steady) {
            self.of_conns.remove(&conn);
            context.act(Output::Close(conn));
            self.try_next(id);
        }
    }
}

/// Opens the sockets of links that need one. `adopt` passes a socket, which may still be connecting, to the runtime.
pub(crate) fn open_links(core: &mut ServerCore, mut adopt: impl FnMut(Stream) -> ConnId) {
    // An owner may request another link when one fails. That one follows in the next tick.
    for id in std::mem::take(&mut core.peers.due) {
        let Some(link) = core.peers.links.get_mut(&id) else {
            continue;
        };
        if matches!(link.stage, Stage::DueToSelf) {
            open_pair(core, id, &mut adopt);
            continue;
        }
        link.is_encrypted |= core.context.settings.tls.replication;
        let certificates = &core.context.process.tls.certificates;
        match link.open(core.context.steady, certificates, &mut adopt) {
            Some((conn, local)) => {
                core.peers.of_conns.insert(conn, id);
                tell_owner(core, id, PeerEvent::Opened { conn, local });
            }
            None => {
                let why = std::mem::take(&mut link.why);
                end_link(core, id, why);
            }
        }
    }
}

#[cold]
fn open_pair(core: &mut ServerCore, id: PeerId, adopt: &mut impl FnMut(Stream) -> ConnId) {
    let (near, far) = match UnixStream::pair() {
        Ok(pair) => pair,
        Err(error) => return end_link(core, id, error.to_string()),
    };
    let address = PeerAddr::Unix(Path::new("self").into());
    accept_own(core, adopt(OwnedFd::from(far).into()), address.clone());
    let ends = Ends {
        descriptor: near.as_raw_fd(),
        conn: adopt(OwnedFd::from(near).into()),
        peer: address.clone(),
        local: address,
    };
    core.peers.of_conns.insert(ends.conn, id);
    let until = core.context.steady;
    core.peers
        .links
        .entry(id)
        .and_modify(|link| link.stage = Stage::Connecting { ends, until });
}

/// Handles the establishment of a connection that this server has opened.
pub(crate) fn link_connected(core: &mut ServerCore, conn: ConnId) {
    let Some(id) = core.peers.of_conns.get(&conn).copied() else {
        return;
    };
    let Some(link) = core.peers.links.get_mut(&id) else {
        return;
    };
    if let Stage::Connecting { ends, .. } =
        std::mem::replace(&mut link.stage, Stage::Connected(conn))
    {
        tell_owner(core, id, PeerEvent::Connected(ends));
    }
}

/// Handles bytes from another server. Ignores those of ended links.
pub(crate) fn link_received(core: &mut ServerCore, conn: ConnId, bytes: &[u8]) {
    if let Some(id) = core.peers.of_conns.get(&conn).copied() {
        tell_owner(core, id, PeerEvent::Received(bytes));
    }
}

/// The other server sends no more, which ends a link. Returns false if `conn` belongs to no link.
pub(crate) fn link_ended(core: &mut ServerCore, conn: ConnId) -> bool {
    let id = core.peers.of_conns.get(&conn).copied();
    if let Some(id) = id {
        core.context.act(Output::Close(conn));
        end_link(core, id, "the connection was closed".to_owned());
    }
    id.is_some()
}

/// Handles the end of a connection. Returns false if `conn` belongs to no link.
pub(crate) fn link_closed(
    core: &mut ServerCore,
    conn: ConnId,
    reason: CloseReason,
    tls_failure: Option<&str>,
) -> bool {
    let Some(id) = core.peers.of_conns.remove(&conn) else {
        return false;
    };
    let why = match (tls_failure, reason) {
        (Some(why), _) => why.to_owned(),
        (_, CloseReason::Broken(errno)) => io::Error::from_raw_os_error(errno).to_string(),
        _ => "the connection was closed".to_owned(),
    };
    if let Some(peer) = tls_failure.and_then(|_| core.peers.links.get(&id)?.tried) {
        core.context
            .process
            .tls
            .failures
            .report("connecting to", peer, &why);
    }
    match core.peers.links.get_mut(&id) {
        Some(link) if matches!(link.stage, Stage::Connecting { .. }) => {
            link.why = why;
            core.peers.try_next(id);
        }
        _ => end_link(core, id, why),
    }
    true
}

fn end_link(core: &mut ServerCore, id: PeerId, why: String) {
    let owner = core.peers.owner(id);
    core.peers.remove(id);
    if let Some(owner) = owner {
        pass_event(core, owner, id, PeerEvent::Closed(why));
    }
}

fn tell_owner(core: &mut ServerCore, id: PeerId, event: PeerEvent<'_>) {
    if let Some(owner) = core.peers.owner(id) {
        pass_event(core, owner, id, event);
    }
}

fn pass_event(core: &mut ServerCore, owner: Owner, id: PeerId, event: PeerEvent<'_>) {
    match owner {
        Owner::Forwarding(link) => link_event(core, link, event),
        Owner::Probe => probe_event(core, id, event),
        Owner::Replica => primary_event(core, id, event),
        Owner::Sentinel(link) => sentinel_event(core, link, id, event),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpListener;

    /// Connects a link to these addresses at time 0, and returns it with its connection.
    fn link_to(links: &mut Links, addresses: &[SocketAddr]) -> Option<(PeerId, ConnId)> {
        let id = links.add(Owner::Replica, "host", Some([127, 0, 0, 1].into()));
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
        let mut links = Links::default();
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
        let mut links = Links::default();
        // The local address is one of IPv4.
        let unusable = "[::1]:1".parse().expect("an address");
        assert!(link_to(&mut links, &[unusable]).is_none());
        assert!(link_to(&mut links, &[unusable, address]).is_some());
    }
}
