//! The events of an open link: replies, refusals, silence and its end.

use engine::ordered::OrderedSet;
use engine::time::SteadyMillis;

use super::jobs::Setback;
use super::links::{Expected, Failure, Link, Origin, Usage};
use super::wire::text_of;
use super::wire::with_short_cursor;
use super::wire::{RESUMED, Refusal, error_reply, write_control};
use super::{
    Action, ClientId, Counter, Facts, Forwarder, Frame, Goal, JobKind, LinkId, Node, OPENING,
    Settings,
};

/// Time in milliseconds for which a former owner may be silent. One that is alive refuses its
/// commands at once.
const FORMER_OWNER_SILENCE: i64 = 1000;
/// Time in milliseconds after which an unused link is closed.
pub(super) const UNUSED_KEPT: i64 = 30_000;

/// Silence in milliseconds after which a link that gets pushes is pinged.
const PING_AFTER: i64 = 1000;

/// The reply with which a job ends.
pub(super) struct Outcome<'a> {
    pub(super) frame: Frame,
    /// The bytes to which `frame` may refer.
    pub(super) received: &'a [u8],
    /// The server that has run the job.
    pub(super) origin: Option<&'a Origin>,
}

impl Outcome<'_> {
    /// A reply that no server has sent.
    pub(super) fn made(reply: Vec<u8>) -> Self {
        Outcome {
            frame: Frame::Made(reply),
            received: &[],
            origin: None,
        }
    }

    pub(super) fn bytes(&self) -> &[u8] {
        self.frame.bytes(self.received)
    }
}

impl Forwarder {
    pub(super) fn receive(
        &mut self,
        id: LinkId,
        received: &[u8],
        facts: &dyn Facts,
        out: &mut Vec<Action>,
    ) {
        let Some(link) = self.links.all.get_mut(&id) else {
            return;
        };
        link.active_at = self.now;
        let (mut frames, origin) = (std::mem::take(&mut link.frames), link.origin.clone());
        let result = frames.cut(received, |frame| {
            let outcome = Outcome {
                frame,
                received,
                origin: Some(&origin),
            };
            self.take_reply(id, outcome, facts, out);
        });
        if result.is_err() {
            self.break_link(id, "it has sent a malformed reply", out);
        } else if let Some(link) = self.links.all.get_mut(&id) {
            link.frames = frames;
        }
    }

    #[inline]
    fn take_reply(
        &mut self,
        id: LinkId,
        outcome: Outcome<'_>,
        facts: &dyn Facts,
        out: &mut Vec<Action>,
    ) {
        let Some(link) = self.links.all.get_mut(&id) else {
            return;
        };
        let reply = outcome.bytes();
        match link.usage {
            Usage::Feed => self.take_from_feed(id, outcome, facts, out),
            _ if reply.starts_with(b">") && link.gets_pushes() => self.take_push(id, outcome, out),
            _ if link.is_resuming => link.is_resuming = reply != RESUMED,
            Usage::Opening(missing) => self.take_greeting(id, missing, reply, facts, out),
            Usage::Probe => self.take_offset(id, reply, facts, out),
            _ if !link.expects_replies() => {
                self.break_link(id, "it has sent a reply to no command", out)
            }
            _ if reply.starts_with(b"?") => {
                if let Some(first) = link.expected().next()
                    && let Some(client) = self.clients.get_mut(first.client)
                {
                    client.jobs.take_last_ids(first.job, reply);
                }
                self.take_refusal(id, Refusal::parse(reply), facts, out)
            }
            _ => {
                let Some(Expected {
                    client,
                    job,
                    sent_at,
                    ..
                }) = link.count_reply()
                else {
                    if reply.starts_with(b"-") {
                        link.queueing_error.get_or_insert_with(|| text_of(reply));
                    }
                    return;
                };
                if !link.abandons.is_empty()
                    && let Some(client) = self.clients.get_mut(client)
                {
                    client
                        .writes
                        .abandoned
                        .confirm(link.owner_end.process, sent_at);
                }
                // The client has seen QUEUED in place of that error.
                let outcome = match link.queueing_error.take() {
                    Some(why) if reply.starts_with(b"-EXECABORT") => Outcome::made(error_reply(
                        &format!("EXECABORT Transaction discarded because of: {why}"),
                    )),
                    _ => outcome,
                };
                self.finish(client, job, outcome, out);
            }
        }
    }

    /// Ends a job.
    pub(super) fn finish(
        &mut self,
        id: ClientId,
        number: u64,
        outcome: Outcome<'_>,
        out: &mut Vec<Action>,
    ) {
        let Some(client) = self.clients.get_mut(id) else {
            return;
        };
        let Some(job) = client.jobs.remove(number) else {
            return;
        };
        if job.writes {
            client.writes.last_at = self.now;
            if let Some(origin) = outcome.origin {
                client.writes.note(origin);
            }
        }
        match (job.kind, &mut client.watch, job.link) {
            (JobKind::Watch, Some(watch), link) => watch.lease = watch.lease.or(link),
            (kind, watch, link) if kind.needs_watch() => {
                let lease = watch.take().and_then(|watch| watch.lease);
                match link {
                    Some(link) => self.links.release(link),
                    None => _ = lease.and_then(|lease| self.links.close(lease)),
                }
            }
            (kind, _, Some(link)) if kind.needs_lease() => self.links.release(link),
            _ => {}
        }
        client.update_publisher(&job, &outcome, self.now);
        if client.parts.is_some() {
            if let Some(merged) =
                client.take_part(&job, number, &outcome, (&self.topology, self.now))
            {
                out.push(Action::Reply(id, job.place, Frame::Made(merged)));
            }
        } else if job.kind == JobKind::Scan
            && let Some(reply) = with_short_cursor(outcome.bytes())
        {
            out.push(Action::Reply(id, job.place, Frame::Made(reply)));
        } else if let JobKind::LastId { later_words } = job.kind {
            client.take_last_id(later_words, &outcome);
        } else if job.kind != JobKind::Receipt {
            out.push(Action::Reply(id, job.place, outcome.frame));
        }
        if client.jobs.is_empty() {
            (client.cancelled, client.is_late) = (None, false);
            client.obstacle.clear();
            out.push(Action::Resume(id));
        } else if !client.jobs.has_sent() {
            self.agenda.add(id, self.now);
        }
    }

    /// Takes all jobs of a link back: the owner has refused the first, and skips the others.
    #[cold]
    fn take_refusal(
        &mut self,
        id: LinkId,
        refusal: Refusal,
        facts: &dyn Facts,
        out: &mut Vec<Action>,
    ) {
        let Some(link) = self.links.writable(id) else {
            return;
        };
        link.out.clear();
        link.pings.clear();
        write_control(&mut link.out, "RESUME");
        link.is_resuming = true;
        let (mut jobs, is_leased) = (link.take_expected(), link.usage == Usage::Leased);
        let Some(first) = jobs.pop_front() else {
            return;
        };
        let mut client = self.clients.get_mut(first.client);
        let job = client.as_mut().and_then(|it| it.jobs.get(first.job));
        let is_write_refused = job.as_ref().is_some_and(|job| job.writes);
        let goal = job.map(|job| job.goal.clone());
        if refusal == Refusal::Revoked {
            self.links.close_with_idle(id);
        } else if client.and_then(|it| it.watching_link()) == Some(id) {
            self.links.close(id);
        } else if is_leased {
            self.links.release(id);
        }
        let (agenda, now) = (&mut self.agenda, self.now);
        for skipped in jobs {
            let Some(client) = self.clients.get_mut(skipped.client) else {
                continue;
            };
            let job = client.jobs.take_back(skipped.job, Setback::Refused);
            let Some(job) = job.filter(|_| skipped.client != first.client) else {
                continue;
            };
            match &refusal {
                // The reason may concern only writes. After the same pause, the read could land behind that write each time.
                Refusal::Later(_) if is_write_refused && !job.writes => agenda.add(client.id, now),
                Refusal::Later(why) if goal.as_ref() == Some(&job.goal) => {
                    client.obstacle.clone_from(why);
                    agenda.add_retry(client.id, job.since, now);
                }
                // The reason may apply to other slots, too.
                Refusal::Later(_) => agenda.add_retry(client.id, now, now),
                _ => agenda.add(client.id, now),
            }
        }
        if let (Refusal::Elsewhere(redirection), None) = (&refusal, self.owners.view())
            && self.topology.primary != Some(Node::Here)
        {
            self.take_shortcut(redirection.address.clone(), facts);
        }
        self.retry(first, Setback::Refused, refusal, out);
    }

    /// Schedules another attempt of a job that has not run, or only reads.
    fn retry(
        &mut self,
        expected: Expected,
        setback: Setback,
        refusal: Refusal,
        out: &mut Vec<Action>,
    ) {
        /// Servers that disagree would pass a command back and forth.
        const WITHOUT_PAUSE: u32 = 3;
        let (id, now) = (expected.client, self.now);
        let Some(client) = self.clients.get_mut(id) else {
            return;
        };
        let Some(job) = client.jobs.take_back(expected.job, setback) else {
            return;
        };
        if let (JobKind::Wait(nothing), Goal::Node(_), None) =
            (job.kind, &job.goal, client.cancelled)
        {
            return self.finish(id, expected.job, Outcome::made(nothing.to_vec()), out);
        }
        out.push(Action::Count(Counter::Retries));
        job.failures += 1;
        if job.kind.blocks() {
            // The time for which it was blocked at its owner does not count.
            job.since.0 += now.0 - expected.sent_at.0;
        }
        match job.failures <= WITHOUT_PAUSE && !matches!(refusal, Refusal::Later(_)) {
            true => self.agenda.add(id, now),
            false => self.agenda.add_retry(id, job.since, now),
        }
        match refusal {
            Refusal::NoScript => job.with_scripts = true,
            Refusal::Revoked => {}
            Refusal::Later(why) => {
                client.obstacle = why;
                if self.owners.view().is_some() && client.ask_for_last_ids(expected.job) {
                    self.agenda.add(id, now);
                }
            }
            Refusal::Elsewhere(redirection) => {
                client.obstacle = "the servers disagree about the owner".to_owned();
                job.redirection = self.owners.view().is_some().then_some(redirection);
            }
        }
    }

    /// Ends a link. Its reads are sent again; its writes may have run.
    #[cold]
    pub(super) fn break_link(&mut self, id: LinkId, why: &str, out: &mut Vec<Action>) {
        let Some(link) = self.links.all.get_mut(&id) else {
            return;
        };
        let (why, jobs) = (format!("{}: {why}", link.origin.node), link.take_expected());
        let owner_end = link.owner_end;
        match link.usage {
            Usage::Opening(_) => return self.end_opening(id, Err(Failure::passing(why)), out),
            Usage::Feed => {
                out.push(Action::LogLostFeed(link.origin.node.clone(), why.clone()));
                self.begin_gap(id);
            }
            _ => {}
        }
        self.links.close(id);
        let uncertain = error_reply(&format!(
            "UNCERTAIN The command may or may not have run, as no reply came from {why}"
        ));
        // A read that is sent again could see a later write of its own client.
        let (mut writers, mut closed) = (OrderedSet::new(), OrderedSet::new());
        for expected in jobs.into_iter().rev() {
            let client = self.clients.get_mut(expected.client);
            let has_given_up = client.as_ref().is_some_and(|client| client.has_given_up);
            let Some(job) = client.and_then(|it| it.jobs.get(expected.job)) else {
                continue;
            };
            if !job.writes && !job.lacks_last_ids() && !writers.contains(&expected.client) {
                self.retry(
                    expected,
                    Setback::Unanswered,
                    Refusal::Later(why.clone()),
                    out,
                );
                continue;
            }
            writers.insert(expected.client);
            if job.writes {
                out.push(Action::Count(Counter::Uncertain));
            }
            // Workers of job queues end at an error, but connect again.
            if job.kind.blocks() || has_given_up || self.settings.disconnects_uncertain {
                closed.insert(expected.client);
            } else {
                let outcome = Outcome::made(uncertain.clone());
                self.finish(expected.client, expected.job, outcome, out);
            }
        }
        for writer in writers {
            if let Some(client) = self.clients.get_mut(writer) {
                client.writes.abandoned.add(owner_end, self.now);
            }
        }
        for client in closed {
            self.forget_client(client, out);
            out.push(Action::Disconnect(client));
        }
    }

    /// Ends the links that are silent or unused, and pings those that get pushes.
    pub(super) fn check_links(&mut self, heard_until: SteadyMillis, out: &mut Vec<Action>) {
        self.links.drop_empty_pools(self.now);
        let (mut expired, mut quiet) = (Vec::new(), Vec::new());
        for (id, link) in &mut self.links.all {
            if self.topology.is_owner(&link.origin.node) {
                link.owner_at = Some(self.now);
            }
            let is_at_rest = link.gets_pushes() && !link.expects_replies() && !link.is_resuming;
            let is_former = link.owner_at.is_some_and(|at| at < self.now);
            if let Some(why) = expiry(link, &self.settings, heard_until) {
                expired.push((*id, why));
            } else if is_at_rest
                && let Some(tracking) = &link.identity.tracking
                && (is_former || !self.clients.track_by(tracking))
            {
                expired.push((*id, "it is not used"));
            } else if is_at_rest
                && link.pings.is_empty()
                && self.now.0 - link.active_at.0 >= PING_AFTER
            {
                quiet.push(*id);
            }
        }
        for (id, why) in expired {
            self.break_link(id, why, out);
        }
        for id in quiet {
            if let Some(link) = self.links.writable(id) {
                link.active_at = self.now;
                link.ping(self.now);
            }
        }
    }
}

/// The reason to end a link by itself, if there is one.
fn expiry(link: &Link, settings: &Settings, now: SteadyMillis) -> Option<&'static str> {
    let silence = now.0 - link.active_at.0;
    let is_replaced = link.origin.node != Node::Here
        && link
            .owner_at
            .is_some_and(|at| silence.min(now.0 - at.0) >= FORMER_OWNER_SILENCE);
    match link.usage {
        Usage::Opening(_) | Usage::Probe => {
            (silence >= OPENING.as_millis() as i64).then_some("it does not answer")
        }
        usage if is_replaced && usage != Usage::Feed => Some("it is silent, and has been replaced"),
        _ if link.expects_replies() || !link.pings.is_empty() => (!link.may_block
            && settings.is_overdue(link.active_at, now))
        .then_some("it was silent for plain-timeout"),
        Usage::Idle | Usage::Shared(_) => (silence >= UNUSED_KEPT).then_some("it is not used"),
        Usage::Leased | Usage::Feed => None,
    }
}
