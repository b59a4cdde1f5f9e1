//! The links of a core, in a pool for each server and identity.
//!
//! ```text
//!   Opening ─> Idle ─> Shared: for all clients of the pool
//!               ^ └──> Leased, Feed, Probe: for one purpose
//!               └──────┘
//! ```

use engine::ordered::{OrderedMap, OrderedSet};
use engine::resp::command::write_words;
use std::collections::VecDeque;
use std::sync::Arc;

use engine::time::SteadyMillis;

use super::Tracking;
use super::abandoned::{AbandonedLinks, OwnerEnd};
use super::jobs::Job;
use super::wire::{Frames, write_control};
use super::{Action, ClientId, Facts, Identity, JobKind, Node};

/// With this many bytes of unanswered requests a link takes no more. Those of closed clients count, too.
pub const MAX_LINK_BYTES: usize = 8 << 20;
/// A link takes no more while a reply is this many milliseconds late. If its server is dead, writes that were held back can still
/// go to the successor.
const SUSPECT_AFTER: i64 = 250;
/// Largest number of connections that a pool opens at the same time.
const MOST_OPENING: usize = 32;
/// Pause after a connection has failed, in milliseconds.
const RECONNECT_AFTER: i64 = 100;

/// ID of a link. It is never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LinkId(u64);

/// Common properties of a pool's links.
pub(super) type PoolKey = (Node, Arc<Identity>);

/// The server that has answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Origin {
    pub(super) node: Node,
    /// Differs after a restart; 0 for this server.
    pub(super) process: u64,
}

impl Origin {
    pub(super) const HERE: Origin = Origin {
        node: Node::Here,
        process: 0,
    };
}

/// Purpose of a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Usage {
    /// This number of replies to the greeting is missing.
    Opening(u8),
    Idle,
    Shared(Traffic),
    /// For a blocking command or the watched keys of one client.
    Leased,
    /// For the subscriptions of all clients of the pool.
    Feed,
    /// For the question about the replication offset.
    Probe,
}

/// The commands that share a link. Kinds that hold up all commands behind them get their own.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Traffic {
    /// They were refused before, and may be again.
    pub(super) is_retry: bool,
    /// Their replies wait for replicas.
    pub(super) is_delayed: bool,
}

/// A job whose reply is missing.
#[derive(Clone, Copy, Debug)]
pub(super) struct Expected {
    pub(super) client: ClientId,
    pub(super) job: u64,
    /// Number of replies before its own: one for each queued command.
    pub(super) skipped: usize,
    pub(super) bytes: usize,
    pub(super) sent_at: SteadyMillis,
}

/// A connection to a main port.
pub(super) struct Link {
    pub(super) origin: Origin,
    /// Set by the greeting, before which the link carries no job.
    pub(super) owner_end: OwnerEnd,
    /// The connections that it has named in FORWARD ABANDON since its last refusal.
    pub(super) abandons: Vec<u64>,
    pub(super) identity: Arc<Identity>,
    pub(super) usage: Usage,
    /// Requests of this tick.
    pub(super) out: Vec<u8>,
    pub(super) frames: Frames,
    expected: VecDeque<Expected>,
    pub(super) bytes: usize,
    /// True between a refusal and the reply to FORWARD RESUME.
    pub(super) is_resuming: bool,
    /// True while its command may block for any time.
    pub(super) may_block: bool,
    /// Last time at which its server was an owner. One that only imports a slot never was.
    pub(super) owner_at: Option<SteadyMillis>,
    /// Time of the last reply, or of the first request after it.
    pub(super) active_at: SteadyMillis,
    /// For each unanswered ping, the time of the first change that it confirms.
    pub(super) pings: VecDeque<SteadyMillis>,
    /// The first error with which the owner has refused to queue a command of a transaction.
    pub(super) queueing_error: Option<String>,
}

impl Link {
    fn key(&self) -> PoolKey {
        (self.origin.node.clone(), self.identity.clone())
    }

    fn has_room(&self, now: SteadyMillis) -> bool {
        self.expected.is_empty()
            || self.bytes < MAX_LINK_BYTES && now.0 - self.active_at.0 < SUSPECT_AFTER
    }

    pub(super) fn expects_replies(&self) -> bool {
        !self.expected.is_empty()
    }

    /// True if the owner sends messages on it unasked, so that only pings show whether it works.
    pub(super) fn gets_pushes(&self) -> bool {
        match self.usage {
            Usage::Opening(_) => false,
            usage => usage == Usage::Feed || self.identity.tracking.is_some(),
        }
    }

    pub(super) fn ping(&mut self, since: SteadyMillis) {
        write_control(&mut self.out, "PING");
        self.pings.push_back(since);
    }

    /// Like [`Link::ping`]. The time in which the link has had nothing to say does not count as silence.
    pub(super) fn ping_after_rest(&mut self, since: SteadyMillis, now: SteadyMillis) {
        if self.pings.is_empty() {
            self.active_at = now;
        }
        self.ping(since);
    }

    pub(super) fn expected(&self) -> impl Iterator<Item = &Expected> {
        self.expected.iter()
    }

    #[cold]
    fn write_abandon(&mut self, connection: u64) {
        if !self.abandons.contains(&connection) {
            self.abandons.push(connection);
            let number = connection.to_string();
            write_words(&mut self.out, &[b"FORWARD", b"ABANDON", number.as_bytes()]);
        }
    }

    /// Appends a job, after the end of its client's abandoned links, and after its scripts if their source is given.
    #[inline]
    pub(super) fn write_job(
        &mut self,
        (client, number): (ClientId, u64),
        job: &Job,
        abandoned: &AbandonedLinks,
        scripts: Option<&dyn Facts>,
        now: SteadyMillis,
    ) {
        let start = self.out.len();
        for connection in abandoned.connections_of(self.owner_end.process) {
            self.write_abandon(connection);
        }
        if let Some(facts) = scripts {
            facts.write_scripts(&job.request, &mut self.out);
        }
        if job.redirection.as_ref().is_some_and(|it| it.asks) {
            write_control(&mut self.out, "ASKING");
        }
        self.out.extend_from_slice(&job.request);
        self.may_block = job.kind.blocks();
        if self.expected.is_empty() {
            self.active_at = now;
        }
        let bytes = size_of::<Expected>() + self.out.len() - start;
        self.bytes += bytes;
        self.expected.push_back(Expected {
            client,
            job: number,
            skipped: match job.kind {
                JobKind::Exec { queued, .. } => queued,
                _ => 0,
            },
            bytes,
            sent_at: now,
        });
    }

    /// Counts a reply. Returns the job that it answers.
    pub(super) fn count_reply(&mut self) -> Option<Expected> {
        let first = self.expected.front_mut()?;
        if first.skipped > 0 {
            first.skipped -= 1;
            return None;
        }
        self.bytes -= first.bytes;
        self.expected.pop_front()
    }

    /// Lets the replies to a client's jobs be dropped, as if it had left.
    pub(super) fn disown(&mut self, client: ClientId) {
        for expected in &mut self.expected {
            if expected.client == client {
                expected.client = ClientId::NOBODY;
            }
        }
    }

    /// Removes all jobs, as none of them will be answered.
    pub(super) fn take_expected(&mut self) -> VecDeque<Expected> {
        (self.bytes, self.queueing_error) = (0, None);
        // The owner may have skipped these requests.
        self.abandons.clear();
        std::mem::take(&mut self.expected)
    }
}

/// Reason why a link could not be opened.
#[derive(Clone, Debug)]
pub(super) struct Failure {
    pub(super) why: String,
    /// True if waiting does not help, as the server has refused the login.
    pub(super) is_final: bool,
}

impl Failure {
    /// A failure after which another attempt may succeed.
    pub(super) fn passing(why: String) -> Failure {
        Failure {
            why,
            is_final: false,
        }
    }
}

#[derive(Default)]
struct Pool {
    shared: Vec<(Usage, LinkId)>,
    idle: Vec<LinkId>,
    opening: usize,
    /// Clients that have found no link.
    waiters: OrderedSet<ClientId>,
    /// Set if the last attempt has failed, with its time.
    failure: Option<(Failure, SteadyMillis)>,
}

/// The links of a core.
#[derive(Default)]
pub(super) struct Links {
    pools: OrderedMap<PoolKey, Pool>,
    pub(super) all: OrderedMap<LinkId, Link>,
    /// Links with requests of this tick.
    unsent: Vec<LinkId>,
    /// Links to open at the end of this tick.
    wanted: Vec<PoolKey>,
    /// The actions that close links at the end of this tick.
    ended: Vec<Action>,
    /// The clients for which a closed link has tracked keys.
    pub(super) untracked: Vec<Arc<Tracking>>,
    /// Number of links that were opened so far.
    opened: u64,
}

impl Links {
    /// Finds a link for `client`. Without one it is None while a link is being opened; the client is among the waiters then.
    pub(super) fn acquire(
        &mut self,
        key: PoolKey,
        usage: Usage,
        client: ClientId,
        now: SteadyMillis,
    ) -> Result<Option<LinkId>, Failure> {
        let pool = match self.pools.get_mut(&key) {
            Some(pool) => pool,
            None => self.pools.entry(key.clone()).or_default(),
        };
        if let Some((_, id)) = pool.shared.iter().find(|(other, _)| *other == usage) {
            return Ok(Some(*id));
        }
        if let Some(id) = pool.idle.pop()
            && let Some(link) = self.all.get_mut(&id)
        {
            (link.usage, link.active_at) = (usage, now);
            if matches!(usage, Usage::Shared(_)) {
                pool.shared.push((usage, id));
            }
            return Ok(Some(id));
        }
        let most = match &pool.failure {
            Some((failure, at)) if now.0 - at.0 < RECONNECT_AFTER => return Err(failure.clone()),
            None if usage == Usage::Leased => MOST_OPENING,
            _ => 1,
        };
        pool.waiters.insert(client);
        if pool.opening < most.min(pool.waiters.len()) {
            pool.opening += 1;
            self.wanted.push(key);
        }
        Ok(None)
    }

    /// Passes on what this tick has requested.
    pub(super) fn flush(&mut self, now: SteadyMillis, out: &mut Vec<Action>) {
        while let Some(key) = self.wanted.pop() {
            self.opened += 1;
            let id = LinkId(self.opened);
            out.push(Action::Open(id, key.0.clone()));
            self.add(id, key, now);
        }
        self.flush_ended(out);
        for id in self.unsent.drain(..) {
            if let Some(link) = self.all.get_mut(&id).filter(|link| !link.out.is_empty()) {
                out.push(Action::Send {
                    link: id,
                    bytes: std::mem::take(&mut link.out),
                    wants_buffer: matches!(link.usage, Usage::Shared(_)) && !link.gets_pushes(),
                });
            }
        }
    }

    pub(super) fn flush_ended(&mut self, out: &mut Vec<Action>) {
        out.append(&mut self.ended);
    }

    pub(super) fn give_buffer(&mut self, id: LinkId, buffer: Vec<u8>) {
        if let Some(link) = self.all.get_mut(&id).filter(|link| link.out.is_empty()) {
            link.out = buffer;
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.all.is_empty() && self.pools.is_empty()
    }

    /// Adds a link that was wanted.
    fn add(&mut self, id: LinkId, (node, identity): PoolKey, now: SteadyMillis) {
        let link = Link {
            origin: Origin { node, process: 0 },
            owner_end: OwnerEnd::default(),
            abandons: Vec::new(),
            identity,
            usage: Usage::Opening(1),
            out: Vec::new(),
            frames: Frames::default(),
            expected: VecDeque::new(),
            bytes: 0,
            is_resuming: false,
            may_block: false,
            owner_at: None,
            active_at: now,
            pings: VecDeque::new(),
            queueing_error: None,
        };
        self.all.insert(id, link);
    }

    /// Ends the opening of a link. Returns the clients that have waited for it.
    pub(super) fn end_opening(
        &mut self,
        id: LinkId,
        result: Result<(), Failure>,
        now: SteadyMillis,
    ) -> OrderedSet<ClientId> {
        let Some(pool) = self
            .all
            .get(&id)
            .and_then(|link| self.pools.get_mut(&link.key()))
        else {
            return OrderedSet::new();
        };
        pool.opening -= 1;
        pool.failure = result.err().map(|failure| (failure, now));
        let waiters = std::mem::take(&mut pool.waiters);
        match pool.failure {
            None => self.release(id),
            Some(_) => _ = self.close(id),
        }
        waiters
    }

    /// True if the link is open, and leads to this server.
    pub(super) fn leads_to(&self, id: LinkId, node: &Node) -> bool {
        self.all
            .get(&id)
            .is_some_and(|link| link.origin.node == *node)
    }

    /// A link to whose `out` the caller appends.
    #[inline]
    pub(super) fn writable(&mut self, id: LinkId) -> Option<&mut Link> {
        let link = self.all.get_mut(&id)?;
        if link.out.is_empty() {
            self.unsent.push(id);
        }
        Some(link)
    }

    /// A link that takes another job.
    #[inline]
    pub(super) fn with_room(&mut self, id: LinkId, now: SteadyMillis) -> Option<&mut Link> {
        self.writable(id).filter(|link| link.has_room(now))
    }

    /// Returns a link without unanswered commands to its pool.
    pub(super) fn release(&mut self, id: LinkId) {
        if let Some(link) = self.all.get_mut(&id) {
            debug_assert!(!link.expects_replies() && link.usage != Usage::Idle);
            (link.usage, link.may_block) = (Usage::Idle, false);
            self.pools.entry(link.key()).or_default().idle.push(id);
        }
    }

    /// Removes a link. The caller deals with its jobs.
    pub(super) fn close(&mut self, id: LinkId) -> Option<Link> {
        let link = self.all.remove(&id)?;
        if let Some(pool) = self.pools.get_mut(&link.key()) {
            pool.shared.retain(|(_, shared)| *shared != id);
            pool.idle.retain(|idle| *idle != id);
        }
        self.ended.push(match link.usage {
            Usage::Shared(_) | Usage::Leased => Action::Abort(id),
            Usage::Opening(_) | Usage::Idle | Usage::Feed | Usage::Probe => Action::Close(id),
        });
        if link.gets_pushes() {
            self.untracked.extend(link.identity.tracking.clone());
        }
        Some(link)
    }

    /// Removes a link, and the idle links of its pool, which have the same login.
    pub(super) fn close_with_idle(&mut self, id: LinkId) {
        let pool = self.close(id).and_then(|it| self.pools.get_mut(&it.key()));
        for idle in pool
            .map(|it| std::mem::take(&mut it.idle))
            .unwrap_or_default()
        {
            self.close(idle);
        }
    }

    /// Removes the idle links that track no keys.
    pub(super) fn close_idle(&mut self) {
        let pools = self
            .pools
            .iter_mut()
            .filter(|((_, identity), _)| identity.tracking.is_none());
        for idle in Vec::from_iter(pools.flat_map(|(_, pool)| std::mem::take(&mut pool.idle))) {
            self.close(idle);
        }
    }

    /// Forgets the pools of former servers and users.
    pub(super) fn drop_empty_pools(&mut self, now: SteadyMillis) {
        self.pools.retain(|_, pool| {
            let is_recent = |(_, at): &(_, SteadyMillis)| now.0 - at.0 < 10 * RECONNECT_AFTER;
            let has_links = !pool.shared.is_empty() || !pool.idle.is_empty() || pool.opening > 0;
            has_links || pool.failure.as_ref().is_some_and(is_recent)
        });
    }
}
