//! Events of connections: each goes to the server or Sentinel that owns the connection.

use std::net::IpAddr;

use data::resp::value::Value;

use super::action::Level;
use super::context::Owner;
use super::event::LinkId;
use super::link::{Link, Pong, Request};
use super::server::ServerId;
use super::{Sentinel, error_text};

impl Sentinel {
    /// A socket exists.
    pub(super) fn connected(&mut self, link: LinkId, local: IpAddr) {
        let cx = &mut self.cx;
        match cx.links.get(&link).cloned() {
            Some(Owner::Server { group, server }) => {
                let Some(group) = self.groups.get_mut(&group) else {
                    return;
                };
                let mut servers = std::iter::once(&mut group.primary)
                    .chain(&mut group.replicas)
                    .chain(&mut group.unconfirmed);
                if let Some(server) = servers.find(|one| one.id == server) {
                    server.link.connected(link, local, &group.access, cx);
                    // The server may have restarted with another role, and a request on the old connection may be lost.
                    if !server.link.is_channel(link) {
                        server.request_info(&group.access, cx);
                    }
                }
            }
            Some(Owner::Peer(id)) => {
                if let Some((peer, access)) = self.peers.with_access(&id) {
                    peer.link.connected(link, local, access, cx);
                }
            }
            None => {}
        }
    }

    /// A connection has ended.
    pub(super) fn closed(&mut self, link: LinkId, why: &str) {
        let Some(owner) = self.cx.links.remove(&link) else {
            return;
        };
        if let Some(connections) = self.link_of(&owner) {
            connections.closed(link);
        }
        self.complain(&owner, "connection", why);
    }

    /// A reply or a message has arrived.
    pub(super) fn replied(&mut self, link: LinkId, reply: &Value) {
        let now = self.cx.now;
        let Some(owner) = self.cx.links.get(&link).cloned() else {
            return;
        };
        let Some(connections) = self.link_of(&owner) else {
            return;
        };
        let is_channel = connections.is_channel(link);
        let request = connections.replied_to(link, now);
        if let Some(error) = error_text(reply) {
            let name = request.as_ref().map_or("connection", Request::name);
            self.take_error(&owner, link, name, request.as_ref(), &error);
        }
        match (request, &owner) {
            (None, _) if is_channel => self.take_message(reply),
            (None, _) => {}
            (Some(request), Owner::Server { group, server }) => {
                self.take_server_reply(group, *server, &request, reply);
            }
            (Some(request), Owner::Peer(id)) => self.take_peer_reply(id, &request, reply),
        }
    }

    fn take_error(
        &mut self,
        owner: &Owner,
        link: LinkId,
        name: &str,
        request: Option<&Request>,
        error: &str,
    ) {
        let is_alive = ["LOADING", "MASTERDOWN", "BUSY"];
        let is_alive = is_alive.iter().any(|code| error.starts_with(code));
        if !is_alive {
            self.complain(owner, name, error);
        }
        // Without a subscription the connection is useless.
        if request == Some(&Request::Subscribe) {
            let cx = &mut self.cx;
            let connections = match owner {
                Owner::Server { group, server } => {
                    let group = self.groups.get_mut(group);
                    group
                        .and_then(|group| group.server_mut(*server))
                        .map(|one| &mut one.link)
                }
                Owner::Peer(_) => None,
            };
            if let Some(connections) = connections {
                connections.close_one(link, cx);
            }
        }
    }

    /// Handles a message of a subscription.
    fn take_message(&mut self, message: &Value) {
        let (Value::Array(fields) | Value::Push(fields)) = message else {
            return;
        };
        if let [Value::Bulk(kind), _, Value::Bulk(text)] = &fields[..]
            && kind == b"message"
        {
            self.take_published_hello(text);
        }
    }

    fn take_server_reply(&mut self, group: &str, id: ServerId, request: &Request, reply: &Value) {
        let cx = &mut self.cx;
        let Some(group) = self.groups.get_mut(group) else {
            return;
        };
        match request {
            Request::Ping => {
                let server = group.server_mut(id);
                let pong = server.map_or(Pong::Invalid, |one| one.link.ponged(reply, cx.now));
                return group.take_pong(id, pong, cx);
            }
            Request::Info => {
                if let Some(text) = reply.text() {
                    group.take_info(id, text, cx);
                }
            }
            Request::HandOver => group.take_handover(reply, cx),
            Request::QueueRole => {
                if let Some(server) = group.server_mut(id).filter(|_| error_text(reply).is_some()) {
                    server.order = None;
                }
                return;
            }
            Request::EndClients => {
                if let Some(server) = group.server_mut(id) {
                    server.has_old_clients &= server.link.waits_for(request);
                }
                return;
            }
            Request::ChangeRole if group.repeat_without_transaction(id, reply, cx) => return,
            Request::ChangeRole => group.take_role_change(id, reply, cx),
            _ => return,
        }
        group.proceed(&mut self.peers, cx);
    }

    fn take_peer_reply(&mut self, id: &str, request: &Request, reply: &Value) {
        let cx = &mut self.cx;
        match request {
            Request::Ping => {
                if let Some(peer) = self.peers.get_mut(id) {
                    peer.link.ponged(reply, cx.now);
                }
            }
            // An outdated address may lead to a third Sentinel, or to this one. Its vote would count twice.
            Request::Id if matches!(reply, Value::Bulk(found) if found != id.as_bytes()) => {
                if let Some(peer) = self.peers.get_mut(id) {
                    peer.link.close(cx);
                }
                let owner = Owner::Peer(id.to_owned());
                self.complain(&owner, request.name(), "another Sentinel has this address");
            }
            Request::Census { group } => {
                if let Some(group) = self.groups.get_mut(group) {
                    group.take_list(id, reply);
                }
            }
            Request::Opinion { group } => {
                if let Some(group) = self.groups.get_mut(group) {
                    let peer = self.peers.get(id).map(|peer| &peer.address);
                    group.take_opinion(id, peer, reply, cx);
                    group.proceed(&mut self.peers, cx);
                }
            }
            _ => {}
        }
    }

    /// Logs an error of a server or Sentinel, unless it has been logged lately.
    fn complain(&mut self, owner: &Owner, command: &str, error: &str) {
        let now = self.cx.now;
        let Some(connections) = self.link_of(owner) else {
            return;
        };
        let code = error.split(' ').next().unwrap_or_default();
        if !connections.is_news(&format!("{command} {code}"), now) {
            return;
        }
        let (subject, address) = match owner {
            Owner::Server { group, server } => {
                let servers = self.groups.get(group).map(|group| group.servers());
                let server = servers.and_then(|mut all| all.find(|one| one.id == *server));
                (format!("{group}: server"), server.map(|one| &one.address))
            }
            Owner::Peer(id) => (
                "Sentinel".to_owned(),
                self.peers.get(id).map(|peer| &peer.address),
            ),
        };
        let peer = address.map(ToString::to_string);
        let place = peer.as_deref().unwrap_or_default();
        let line = format!("{subject} {place}: {command}: {error}");
        self.cx.log_for(peer, Level::Notice, line);
    }

    fn link_of(&mut self, owner: &Owner) -> Option<&mut Link> {
        match owner {
            Owner::Server { group, server } => {
                let group = self.groups.get_mut(group)?;
                Some(&mut group.server_mut(*server)?.link)
            }
            Owner::Peer(id) => Some(&mut self.peers.get_mut(id)?.link),
        }
    }
}
