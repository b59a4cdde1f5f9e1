//! Decides where a command runs, and sends jobs, at once or after they have waited.

use engine::command::error::CommandError;
use engine::order::UnblockReason;
use engine::resp::reply::Protocol;

use super::jobs::Job;
use super::links::Traffic;
use super::links::{Failure, Usage};
use super::parts::LEFT_OUT;
use super::receiving::Outcome;
use super::topology::NoOwner;
use super::wire::{Redirection, error_reply, null_array, write_control};
use super::{Action, ClientId, Counter, Facts, Forwarder, Goal, JobKind, Node, Sender};

/// The error for a command whose keys have different owners.
pub const SEVERAL_NODES: CommandError = CommandError::new(
    "CROSSSLOT Keys in request are on several nodes, so it can't be atomic. Give them one hash tag",
);

/// Decision about a client's next command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decision {
    /// It runs on this server. If that can't run it now, it is forwarded.
    Here,
    /// It is forwarded.
    Forward,
    /// It waits for [`Action::Resume`], and so do the commands behind it.
    Hold,
    /// Its keys have different owners, and the client has no jobs.
    SeveralNodes,
}

/// Result of an attempt to send a job.
enum Attempt {
    Sent,
    Later,
    /// The job ends without running, with this reply.
    Ended(Vec<u8>),
}

impl Forwarder {
    /// Decides about a command or a transaction. `reads_here` is true for a
    /// [local read](Self::local_read). One that [needs a lease](JobKind::needs_lease) has to wait
    /// until the client has no jobs.
    #[inline]
    pub fn route(&self, client: ClientId, goal: &Goal, writes: bool, reads_here: bool) -> Decision {
        let Some(client) = self.clients.get(client) else {
            return Decision::Hold;
        };
        let jobs = &client.jobs;
        let node = match self.topology.resolve(goal) {
            _ if reads_here => &Node::Here,
            Ok(node) => node,
            Err(_) if !jobs.is_empty() => return Decision::Hold,
            Err(NoOwner::Several) => return Decision::SeveralNodes,
            Err(NoOwner::Unknown) => return Decision::Forward,
        };
        match node {
            _ if !jobs.admits(node, writes, self.version, &self.settings) => Decision::Hold,
            // Only a job ends an abandoned link of this server to itself.
            Node::Here if reads_here || !client.writes.abandoned.lead_to(self.settings.process) => {
                Decision::Here
            }
            Node::Here | Node::At(_) => Decision::Forward,
        }
    }

    /// Adds a job that the order of its client admits.
    pub(super) fn submit(&mut self, sender: Sender<'_>, mut job: Job) {
        let Some(client) = self.clients.of_sender(sender) else {
            return;
        };
        job.publishes = client
            .publishing
            .take()
            .is_some_and(|goal| goal == job.goal);
        let (id, jobs, now) = (client.id, &mut client.jobs, self.now);
        if !self.settings.is_ordered {
            jobs.waive_order();
        }
        // A job for this server runs alone: the next command would overtake it.
        if !job.kind.needs_lease()
            && let Ok(node @ Node::At(_)) = self.topology.resolve(&job.goal)
            && let Some(link_id) = jobs.link_to(node).or_else(|| {
                let key = (node.clone(), sender.identity.clone());
                let is_delayed = self.settings.delays_writes && (job.writes || jobs.has_write());
                self.links
                    .acquire(
                        key,
                        Usage::Shared(Traffic {
                            is_retry: false,
                            is_delayed,
                        }),
                        id,
                        now,
                    )
                    .ok()?
            })
            && let Some(link) = self.links.with_room(link_id, now)
        {
            link.write_job(
                (id, jobs.numbers().end),
                &job,
                &client.writes.abandoned,
                None,
                now,
            );
            return jobs.push_sent(job, node, link_id, self.version);
        }
        jobs.push_waiting(job);
        self.agenda.add(id, now);
    }

    /// Sends the jobs that are due, and passes on what this tick has requested of the links.
    pub(super) fn flush(&mut self, facts: &dyn Facts, out: &mut Vec<Action>) {
        while let Some(client) = self.agenda.take_due(self.now) {
            self.update_cache(client, out);
            self.send_waiting(client, facts, out);
        }
        self.update_feeds(out);
        self.note_untracked(out);
        self.links.flush(self.now, out);
    }

    /// Sends a client's first waiting jobs, as far as they go to one server. None is sent while
    /// others are under way, as these may be refused, too. The parts of one command need no order.
    fn send_waiting(&mut self, id: ClientId, facts: &dyn Facts, out: &mut Vec<Action>) {
        let Some(client) = self.clients.get(id) else {
            return;
        };
        if client.has_given_up && !client.obstacle.is_empty() {
            self.forget_client(id, out);
            return out.push(Action::Disconnect(id));
        }
        if let Some(start) = client.parts.as_ref().and_then(|it| it.start())
            && self.now < start
        {
            return self.agenda.add(id, start);
        }
        let (is_ordered, mut lane, mut ended) = (client.parts.is_none(), None, Vec::new());
        if is_ordered && client.jobs.has_sent() {
            return;
        }
        for number in client.jobs.numbers() {
            let job = self.clients.get_mut(id).and_then(|it| it.jobs.get(number));
            let Some(job) = job.filter(|job| job.link.is_none()) else {
                continue;
            };
            let (since, redirected) = (job.since, job.redirection.as_ref().map(Redirection::node));
            let node = redirected.map_or_else(|| self.topology.resolve(&job.goal).cloned(), Ok);
            if is_ordered && *lane.get_or_insert_with(|| node.clone()) != node {
                break;
            }
            let prepares_next = matches!(job.kind, JobKind::Receipt | JobKind::LastId { .. });
            if is_ordered
                && job.publishes
                && let Ok(node) = &node
                && self.awaits_receipt(id, number, node)
            {
                break;
            }
            let is_separated = node == Err(NoOwner::Several);
            if is_separated
                && !self.settings.is_overdue(since, self.now)
                && self
                    .clients
                    .get_mut(id)
                    .is_some_and(|client| client.split_first_job(facts))
            {
                return self.send_waiting(id, facts, out);
            }
            match self.attempt((id, number), node, facts, out) {
                None | Some(Attempt::Sent) => {}
                Some(Attempt::Ended(reply)) => ended.push((number, reply)),
                Some(Attempt::Later) => {
                    self.agenda.add_retry(id, since, self.now);
                    if is_ordered {
                        break;
                    }
                }
            }
            let client = self.clients.get(id);
            let is_full = is_ordered && client.is_some_and(|client| client.jobs.is_window_full());
            // Only the first job can be split, and a job that prepares the next one runs alone.
            if is_separated || prepares_next || is_full {
                break;
            }
        }
        for (number, reply) in ended {
            self.finish(id, number, Outcome::made(reply), out);
        }
    }

    /// Tries to send a waiting job to `node`. Returns None if there is no such job.
    fn attempt(
        &mut self,
        (id, number): (ClientId, u64),
        node: Result<Node, NoOwner>,
        facts: &dyn Facts,
        out: &mut Vec<Action>,
    ) -> Option<Attempt> {
        let client = self.clients.get_mut(id)?;
        let (end_of_wait, lease) = (client.end_of_wait(), client.watching_link());
        let traffic = Traffic {
            is_retry: !client.obstacle.is_empty(),
            is_delayed: self.settings.delays_writes && client.jobs.has_write(),
        };
        let (job, protocol) = (client.jobs.get(number)?, client.identity.protocol());
        let end = |reply: &[u8]| Some(Attempt::Ended(reply.to_vec()));
        let fail = |error: &str| Some(Attempt::Ended(error_reply(error)));
        if let Some(why) = end_of_wait {
            return end(cancelled_reply(job.kind, why, protocol));
        }
        if self.settings.is_overdue(job.since, self.now) {
            out.push(Action::Count(Counter::Timeouts));
            return fail(&unavailable(&client.obstacle));
        }
        let link = match (lease.filter(|_| job.kind.needs_watch()), node) {
            (Some(lease), Ok(node)) if self.links.leads_to(lease, &node) => Ok(Some(lease)),
            (Some(lease), _) => {
                self.links.close(lease);
                return match job.kind {
                    JobKind::Watch => end(b"+OK\r\n"),
                    _ => end(null_array(protocol)),
                };
            }
            (None, Err(NoOwner::Several)) => return fail(SEVERAL_NODES.line()),
            (None, Err(NoOwner::Unknown)) if job.goal.is_optional() => return end(LEFT_OUT),
            (None, Err(NoOwner::Unknown)) => Err(Failure::passing("no owner is known".to_owned())),
            (None, Ok(node)) => {
                let usage = match job.kind.needs_lease() {
                    true => Usage::Leased,
                    false => Usage::Shared(traffic),
                };
                let key = (node, client.identity.clone());
                self.links.acquire(key, usage, id, self.now)
            }
        };
        match (link, job.kind) {
            (Ok(None), _) => {}
            (Ok(Some(link_id)), _) => {
                if let Some(link) = self.links.with_room(link_id, self.now) {
                    let scripts = job.with_scripts.then_some(facts);
                    link.write_job(
                        (id, number),
                        job,
                        &client.writes.abandoned,
                        scripts,
                        self.now,
                    );
                    client.jobs.note_sent(number, link_id);
                    return Some(Attempt::Sent);
                }
            }
            (Err(_), _) if job.goal.is_optional() && !job.writes => return end(LEFT_OUT),
            (Err(failure), _) if failure.is_final => return fail(&not_admitted(&failure.why)),
            (Err(_), JobKind::Wait(nothing)) if matches!(job.goal, Goal::Node(_)) => {
                return end(nothing);
            }
            (Err(failure), _) => (job.redirection, client.obstacle) = (None, failure.why),
        }
        Some(Attempt::Later)
    }

    /// Ends a blocked job. The owner decides, as it may just have taken an element for the client.
    /// `why` is None at the command's own timeout, which the owner of a first attempt keeps itself.
    pub(super) fn cancel_wait(&mut self, id: ClientId, why: Option<UnblockReason>) {
        let Some(client) = self.clients.get_mut(id).filter(|it| !it.jobs.is_empty()) else {
            return;
        };
        for job in client.jobs.iter() {
            if let Some(link) = job.link.and_then(|link| self.links.writable(link)) {
                (link.may_block, link.active_at) = (false, self.now);
                if why.is_some() || job.failures > 0 || !client.obstacle.is_empty() {
                    write_control(&mut link.out, "CANCEL");
                }
            }
        }
        match why {
            None => client.is_late = true,
            Some(_) => client.cancelled = why,
        }
        self.agenda.add(id, self.now);
    }
}

/// The error after `plain-timeout`.
pub(super) fn unavailable(obstacle: &str) -> String {
    let why = if obstacle.is_empty() {
        "the owner does not answer"
    } else {
        obstacle
    };
    format!("UNAVAILABLE The command has had no effect, as plain-timeout has passed: {why}")
}

/// The error if the owner refuses a link.
pub(super) fn not_admitted(why: &str) -> String {
    format!("ERR Can't forward to {why}")
}

/// The reply of a blocked command that ends without being served.
fn cancelled_reply(kind: JobKind, why: UnblockReason, protocol: Protocol) -> &'static [u8] {
    match (why, kind) {
        (UnblockReason::Timeout, JobKind::Wait(nothing)) => nothing,
        (UnblockReason::Timeout, _) => null_array(protocol),
        (UnblockReason::Unblocked, _) => b"-UNBLOCKED client unblocked via CLIENT UNBLOCK\r\n",
        (UnblockReason::Disconnected | UnblockReason::HalfClosed, _) => b"",
    }
}
