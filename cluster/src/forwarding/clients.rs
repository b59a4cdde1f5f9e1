//! The clients of a core, and all that the machine keeps for each.

use std::fmt;
use std::sync::Arc;

use engine::order::UnblockReason;
use engine::resp::reply::Protocol;
use engine::shard::DbIndex;

use super::caching::{Cache, Tracking};
use super::jobs::Jobs;
use super::parts::Parts;
use super::watch::Watch;
use super::{Action, Forwarder, Goal, JobKind, Writes};

/// ID of a client, which is never reused. Its lower 31 bits are a small index that no other client
/// of the core has at the same time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClientId(pub u64);

impl ClientId {
    /// Stands for all subscribers where a client has to be named.
    pub(super) const NOBODY: ClientId = ClientId(u64::MAX);

    /// A client that stands for work of the server itself. Such clients have their own indices.
    pub fn own(serial: u32, index: u32) -> ClientId {
        ClientId(u64::from(serial) << 32 | 1 << 31 | u64::from(index))
    }

    /// True for such a client.
    #[inline]
    pub fn is_own(self) -> bool {
        self.0 >> 31 & 1 == 1
    }

    /// The two kinds of clients take turns in one table.
    fn index(self) -> usize {
        (self.0 as u32).rotate_left(1) as usize
    }
}

/// The password with which a client has logged in.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Password(pub Arc<[u8]>);

impl fmt::Debug for Password {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Password(..)")
    }
}

/// The state of a client that affects its commands. Clients share a link if it is equal.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Identity {
    /// Name of its user.
    pub user: Box<[u8]>,
    /// None if the user needs none.
    pub password: Option<Password>,
    /// True for RESP3.
    pub is_resp3: bool,
    /// The selected database.
    pub db: DbIndex,
    /// True if its reads don't count for eviction.
    pub no_touch: bool,
    /// True for work of the server itself, which gets links of its own.
    pub is_own: bool,
    /// Set if it caches replies. It then shares no link.
    pub tracking: Option<Arc<Tracking>>,
}

impl Identity {
    pub(super) fn protocol(&self) -> Protocol {
        match self.is_resp3 {
            true => Protocol::Resp3,
            false => Protocol::Resp2,
        }
    }
}

/// The client of a command.
#[derive(Clone, Copy, Debug)]
pub struct Sender<'a> {
    /// Its ID.
    pub client: ClientId,
    /// Its state, which must not change while it has jobs.
    pub identity: &'a Arc<Identity>,
}

/// Summary of the state that ties a client to its core.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Load {
    /// Memory of its unanswered jobs in bytes; 0 only without any.
    pub bytes: usize,
    /// True if it watches keys.
    pub watches: bool,
    /// True if it caches replies.
    pub tracks: bool,
}

impl Load {
    /// Memory of a client without jobs in bytes.
    pub const BASE: usize = size_of::<Client>();

    /// True while forwarded commands are unanswered.
    pub fn has_jobs(self) -> bool {
        self.bytes > 0
    }
}

/// State of a client.
#[derive(Debug, Default)]
pub(super) struct Client {
    pub(super) id: ClientId,
    /// As of its last job.
    pub(super) identity: Arc<Identity>,
    pub(super) jobs: Jobs,
    /// Set while the jobs are the parts of one command.
    pub(super) parts: Option<Box<Parts>>,
    pub(super) watch: Option<Box<Watch>>,
    pub(super) cache: Option<Box<Cache>>,
    /// Set if the blocked command is to end.
    pub(super) cancelled: Option<UnblockReason>,
    /// True if the timeout of the blocked command has passed.
    pub(super) is_late: bool,
    /// True after [`Event::GaveUp`](super::Event::GaveUp).
    pub(super) has_given_up: bool,
    /// The last reason why a job had to wait.
    pub(super) obstacle: String,
    pub(super) writes: Writes,
    /// Goal of the last command that may publish, until the next job.
    pub(super) publishing: Option<Goal>,
}

impl Client {
    /// The reason not to send the blocked command any more. A short timeout does not end one that
    /// only waits for a new link, as its data may be there.
    pub(super) fn end_of_wait(&self) -> Option<UnblockReason> {
        let is_over = self.is_late && !self.obstacle.is_empty();
        self.cancelled.or(is_over.then_some(UnblockReason::Timeout))
    }

    pub(super) fn load(&self) -> Load {
        Load {
            bytes: self.jobs.memory()
                + self.parts.as_deref().map_or(0, Parts::memory_of_later_jobs),
            watches: self.watch.is_some(),
            tracks: self.cache.is_some(),
        }
    }
}

/// The clients by their index. Each command looks its client up several times.
#[derive(Default)]
pub(super) struct Clients(Vec<Option<Box<Client>>>);

impl Clients {
    pub(super) fn add(&mut self, id: ClientId, writes: Writes) {
        let len = self.0.len().max(id.index() + 1);
        self.0.resize_with(len, || None);
        let former = self.0[id.index()].replace(Box::new(Client {
            id,
            writes,
            ..Client::default()
        }));
        debug_assert!(former.is_none(), "the index of a new client is free");
    }

    #[inline]
    pub(super) fn get(&self, id: ClientId) -> Option<&Client> {
        self.0.get(id.index())?.as_deref().filter(|it| it.id == id)
    }

    #[inline]
    pub(super) fn get_mut(&mut self, id: ClientId) -> Option<&mut Client> {
        let client = self.0.get_mut(id.index())?.as_deref_mut();
        client.filter(|it| it.id == id)
    }

    /// The client of a new job, with its identity updated.
    #[inline]
    pub(super) fn of_sender(&mut self, sender: Sender<'_>) -> Option<&mut Client> {
        let client = self.get_mut(sender.client)?;
        if !Arc::ptr_eq(&client.identity, sender.identity) {
            client.identity = sender.identity.clone();
        }
        Some(client)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Client> {
        self.0.iter().filter_map(Option::as_deref)
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = &mut Client> {
        self.0.iter_mut().filter_map(Option::as_deref_mut)
    }
}

impl Forwarder {
    /// The load of a client.
    #[inline]
    pub fn load(&self, client: ClientId) -> Load {
        let client = self.clients.get(client);
        client.map(Client::load).unwrap_or_default()
    }

    /// The encoded requests of a client's jobs that wait for a key or for an owner.
    pub fn waiting_requests(&self, client: ClientId) -> Vec<&[u8]> {
        let Some(client) = self.clients.get(client) else {
            return Vec::new();
        };
        let is_retrying = !client.obstacle.is_empty();
        let later = client
            .parts
            .iter()
            .flat_map(|parts| parts.later_jobs.iter());
        client
            .jobs
            .iter()
            .chain(later)
            .filter(|job| is_retrying || job.link.is_none() || job.kind == JobKind::Blocking)
            .map(|job| job.request.as_slice())
            .collect()
    }

    /// The record of a client's writes.
    pub fn writes(&self, client: ClientId) -> Option<&Writes> {
        Some(&self.clients.get(client)?.writes)
    }

    pub(super) fn give_up(&mut self, id: ClientId) {
        if let Some(client) = self.clients.get_mut(id) {
            client.has_given_up = true;
            self.agenda.add(id, self.now);
        }
    }

    /// Closes the links of a client, which ends its waits. Replies on shared
    /// links are dropped later.
    pub(super) fn forget_client(&mut self, id: ClientId, out: &mut Vec<Action>) {
        let Some(client) = self.clients.get(id) else {
            return;
        };
        let leases = client.jobs.iter().filter(|job| job.kind.needs_lease());
        for link in leases.filter_map(|job| job.link) {
            self.links.close(link);
        }
        self.unwatch(id);
        self.clients.0[id.index()] = None;
        // Close the links now. Otherwise the owner could still serve a BLPOP of this client, which
        // has disconnected, and the popped element would be lost.
        self.links.flush_ended(out);
    }
}
