//! Watched keys. Those of another server are watched by a link that the client leases.
//!
//! Invariant: a transaction with watched keys runs where all of them have been watched without a
//! break, or not at all.

use super::clients::Client;
use super::topology::NoOwner;
use super::wire::write_control;
use super::{ClientId, Forwarder, Goal, LinkId, Node, Sender};

/// The watched keys of a client.
#[derive(Debug, Default)]
pub(super) struct Watch {
    /// Their slots.
    goal: Goal,
    /// The link that watches them, unless the client's own connection does. The watch has failed
    /// if that link is closed.
    pub(super) lease: Option<LinkId>,
}

/// The place of a command that adds to the watched keys, or depends on them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WatchRoute {
    /// A link watches keys of the client, or did.
    Leased,
    /// No link does, and this server owns the keys.
    Here,
    /// No link does, and this server does not own the keys, or has to end an abandoned link first.
    Elsewhere,
}

/// Reason why a command does not suit the watched keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WatchError {
    /// The client's identity is no longer that of its link.
    IdentityChanged,
    /// The keys have different owners.
    SeveralNodes,
}

impl Client {
    pub(super) fn watching_link(&self) -> Option<LinkId> {
        self.watch.as_ref()?.lease
    }
}

impl Forwarder {
    /// The slots of the keys that a client watches.
    pub fn watched(&self, client: ClientId) -> Goal {
        let watch = self.clients.get(client).and_then(|it| it.watch.as_ref());
        watch.map(|it| it.goal.clone()).unwrap_or_default()
    }

    /// Decides about a command whose `goal` includes the [watched](Self::watched) slots.
    pub fn route_watched(&self, sender: Sender<'_>, goal: &Goal) -> Result<WatchRoute, WatchError> {
        let client = self.clients.get(sender.client);
        let lease = client.and_then(Client::watching_link);
        let link = lease.and_then(|lease| self.links.all.get(&lease));
        if link.is_some_and(|link| link.identity != *sender.identity) {
            return Err(WatchError::IdentityChanged);
        }
        let needs_link =
            client.is_some_and(|client| client.writes.abandoned.lead_to(self.settings.process));
        match self.topology.resolve(goal) {
            Err(NoOwner::Several) => Err(WatchError::SeveralNodes),
            _ if lease.is_some() => Ok(WatchRoute::Leased),
            Ok(Node::Here) if !needs_link => Ok(WatchRoute::Here),
            _ => Ok(WatchRoute::Elsewhere),
        }
    }

    pub(super) fn watch(&mut self, id: ClientId, goal: Goal) {
        if let Some(client) = self.clients.get_mut(id) {
            client.watch.get_or_insert_default().goal = goal;
        }
    }

    pub(super) fn unwatch(&mut self, id: ClientId) {
        let watch = self.clients.get_mut(id).and_then(|it| it.watch.take());
        if let Some(lease) = watch.and_then(|watch| watch.lease)
            && let Some(link) = self.links.writable(lease)
        {
            write_control(&mut link.out, "UNWATCH");
            self.links.release(lease);
        }
    }
}
