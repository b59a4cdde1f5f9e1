//! The events of a link: its greeting, replies, refusals, silence and its end.

use std::collections::BTreeSet;

use engine::resp::elements::is_error;
use replication::ReplicationId;
use runtime::net::ConnId;

use super::core_state::current;
use super::jobs::JobKind;
use super::links::{Expected, Failure, Link, Origin, Usage};
use super::login::credentials;
use super::sending::{OPENING, finish, is_overdue};
use super::topology::{Goal, Node};
use super::wire::{RESUMED, Refusal, error_reply, text_of, write_control, write_words};
use super::{feeds, local_reads};
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::peers::links::{PeerEvent, PeerId};
use crate::sessions::Connection;

/// Time in milliseconds for which a former owner may be silent. One that is alive refuses its commands at once.
const FORMER_OWNER_SILENCE: i64 = 1000;
/// Time in milliseconds after which an unused link is closed.
const UNUSED_KEPT: i64 = 30_000;

/// Handles an event of a link.
pub(crate) fn link_event(core: &mut ServerCore, id: PeerId, event: PeerEvent<'_>) {
    match event {
        PeerEvent::Opened { .. } => {}
        PeerEvent::Connected(ends) => greet(core, id, ends.conn),
        PeerEvent::Received(bytes) => receive(core, id, bytes),
        PeerEvent::Closed(why) => break_link(core, id, &why),
    }
}

fn greet(core: &mut ServerCore, id: PeerId, conn: ConnId) {
    let (state, context) = current(core);
    let Some(link) = state.links.writable(id) else {
        return;
    };
    link.conn = Some(conn);
    link.owner_at = state
        .topology
        .is_owner(&link.origin.node)
        .then_some(context.steady);
    let login = &context.settings.replication;
    if let (Node::At(_), Some(password)) = (&link.origin.node, &login.masterauth) {
        let user = login
            .masteruser
            .as_ref()
            .map_or(&b"default"[..], |user| user.as_bytes());
        write_words(&mut link.out, &[b"AUTH", user, password.as_bytes()]);
        link.usage = Usage::Opening(2);
    }
    let identity = &link.identity;
    let numbers = [
        2 + u32::from(identity.is_resp3),
        identity.db.0,
        identity.no_touch.into(),
    ];
    let mut texts = numbers
        .map(|number| number.to_string().into_bytes())
        .to_vec();
    if let Some(user) = context.users.users.find(&identity.user) {
        texts.extend(credentials(user, identity.password.as_ref()));
    }
    let mut words: Vec<&[u8]> = vec![b"FORWARD", b"OPEN", &identity.user];
    words.extend(texts.iter().map(Vec::as_slice));
    write_words(&mut link.out, &words);
}

/// Checks the reply to FORWARD OPEN. Returns [`Origin::process`], or None if a stranger has the owner's address.
fn read_welcome(context: &CoreContext, node: &Node, reply: &[u8]) -> Option<u64> {
    let Node::At(address) = node else {
        return Some(0);
    };
    let (text, state) = (text_of(reply), &context.process.replication);
    let mut words = text.split(' ');
    let process = u64::from_str_radix(words.next()?.get(..16)?, 16).ok()?;
    let history = ReplicationId::parse(words.next()?.as_bytes())?;
    let was_joined = state.following.report().is_some_and(|it| it.was_joined);
    let own = was_joined.then(|| state.history().id());
    let is_expected = words.next() == address.id.as_ref().map(|id| id.as_str());
    (is_expected && !state.guard.is_foreign(own, history)).then_some(process)
}

fn take_greeting(core: &mut ServerCore, id: PeerId, missing: u8, reply: &[u8]) {
    let (state, context) = current(core);
    let Some(link) = state.links.all.get_mut(&id) else {
        return;
    };
    let fail = |why: &str, is_final| Failure {
        why: format!("{}: {why}", link.origin.node),
        is_final,
    };
    let result = match reply {
        // The rest of this error repeats the greeting, with its password.
        _ if reply.starts_with(b"-ERR unknown command") => Err(fail(
            "it is no Darter that accepts forwarded commands",
            true,
        )),
        _ if reply.starts_with(b"-NOAUTH") => Err(fail(
            "NOAUTH it needs a password. Set masterauth on this server",
            true,
        )),
        _ if is_error(reply) => Err(fail(
            &text_of(reply),
            !reply.starts_with(b"-ERR max number"),
        )),
        _ if missing > 1 => return link.usage = Usage::Opening(missing - 1),
        _ => read_welcome(context, &link.origin.node, reply)
            .ok_or_else(|| fail("another server has this address", false)),
    };
    let result = result.map(|process| link.origin.process = process);
    end_opening(core, id, result);
}

fn end_opening(core: &mut ServerCore, id: PeerId, result: Result<(), Failure>) {
    let (state, context) = current(core);
    if let Err(failure) = &result {
        tracing::debug!("Can't forward to {}", failure.why);
        state.end_shortcut(context);
    }
    for conn in state.links.end_opening(id, result, context.steady) {
        state.agenda.add(conn, context.steady);
    }
}

fn receive(core: &mut ServerCore, id: PeerId, bytes: &[u8]) {
    let (state, context) = current(core);
    let Some(link) = state.links.all.get_mut(&id) else {
        return;
    };
    link.active_at = context.steady;
    let (mut frames, origin) = (std::mem::take(&mut link.frames), link.origin.clone());
    if frames
        .cut(bytes, |reply| take_reply(core, id, &origin, reply))
        .is_err()
    {
        break_link(core, id, "it has sent a malformed reply");
    } else if let Some(link) = current(core).0.links.all.get_mut(&id) {
        link.frames = frames;
    }
}

#[inline]
fn take_reply(core: &mut ServerCore, id: PeerId, origin: &Origin, reply: &[u8]) {
    let Some(link) = current(core).0.links.all.get_mut(&id) else {
        return;
    };
    match link.usage {
        _ if link.is_resuming => link.is_resuming = reply != RESUMED,
        Usage::Opening(missing) => take_greeting(core, id, missing, reply),
        Usage::Feed(conn) => feeds::take_frame(core, conn, id, reply),
        Usage::Probe => local_reads::take_offset(core, id, reply),
        _ if !link.expects_replies() => break_link(core, id, "it has sent a reply to no command"),
        _ if reply.starts_with(b"?") => take_refusal(core, id, Refusal::parse(reply)),
        _ => {
            if let Some(Expected { conn, job, .. }) = link.count_reply() {
                finish(core, conn, job, reply, Some(origin));
            }
        }
    }
}

/// Takes all jobs of a link back: the owner has refused the first, and skips the others.
#[cold]
fn take_refusal(core: &mut ServerCore, id: PeerId, refusal: Refusal) {
    let (state, context) = current(core);
    let Some(link) = state.links.writable(id) else {
        return;
    };
    link.out.clear();
    write_control(&mut link.out, "RESUME");
    link.is_resuming = true;
    let (mut jobs, is_leased) = (link.take_expected(), link.usage == Usage::Leased);
    let Some(first) = jobs.pop_front() else {
        return;
    };
    let client = context.connections.get_mut(first.conn);
    let mut plain = client.map(|client| client.forwarding.plain());
    let goal = plain
        .as_mut()
        .and_then(|plain| Some(plain.jobs.get(first.job)?.goal.clone()));
    if refusal == Refusal::Revoked {
        state.links.close_with_idle(id);
    } else if plain.and_then(|plain| plain.watch.as_ref()?.lease) == Some(id) {
        state.links.close(id);
    } else if is_leased {
        state.links.release(id);
    }
    let (agenda, now) = (&mut state.agenda, context.steady);
    for Expected { conn, job, .. } in jobs {
        let Some(client) = context.connections.get_mut(conn) else {
            continue;
        };
        let plain = client.forwarding.plain();
        let Some(job) = plain.jobs.take_back(job).filter(|_| conn != first.conn) else {
            continue;
        };
        match &refusal {
            Refusal::Later(why) if goal.as_ref() == Some(&job.goal) => {
                plain.obstacle.clone_from(why);
                agenda.add_retry(conn, job.since, now);
            }
            // The reason may apply to other slots, too.
            Refusal::Later(_) => agenda.add_retry(conn, now, now),
            _ => agenda.add(conn, now),
        }
    }
    if let (Refusal::Elsewhere(redirection), None) = (&refusal, &state.view)
        && state.topology.primary != Some(Node::Here)
    {
        state.take_shortcut(context, redirection.node());
    }
    retry(core, first, refusal);
}

/// Schedules another attempt of a job that has not run, or only reads.
fn retry(core: &mut ServerCore, expected: Expected, refusal: Refusal) {
    /// Servers that disagree would pass a command back and forth.
    const WITHOUT_PAUSE: u32 = 3;
    let (state, context) = current(core);
    let (conn, now) = (expected.conn, context.steady);
    let Some(client) = context.connections.get_mut(conn) else {
        return;
    };
    let plain = client.forwarding.plain();
    let Some(job) = plain.jobs.take_back(expected.job) else {
        return;
    };
    if let (JobKind::Wait(nothing), Goal::Node(_), None) = (job.kind, &job.goal, plain.cancelled) {
        return finish(core, conn, expected.job, nothing, None);
    }
    context.statistics.counts.forwarding_retries += 1;
    job.failures += 1;
    if job.kind.blocks() {
        // The time for which it was blocked at its owner does not count.
        job.since.0 += now.0 - expected.sent_at.0;
    }
    match job.failures <= WITHOUT_PAUSE && !matches!(refusal, Refusal::Later(_)) {
        true => state.agenda.add(conn, now),
        false => state.agenda.add_retry(conn, job.since, now),
    }
    match refusal {
        Refusal::NoScript => job.with_scripts = true,
        Refusal::Revoked => {}
        Refusal::Later(why) => plain.obstacle = why,
        Refusal::Elsewhere(redirection) => {
            plain.obstacle = "the servers disagree about the owner".to_owned();
            job.redirection = state.view.is_some().then_some(redirection);
        }
    }
}

/// Ends a link. Its reads are sent again; its writes may have run.
fn break_link(core: &mut ServerCore, id: PeerId, why: &str) {
    let (state, context) = current(core);
    let Some(link) = state.links.all.get_mut(&id) else {
        return;
    };
    let (why, jobs) = (format!("{}: {why}", link.origin.node), link.take_expected());
    match link.usage {
        Usage::Opening(_) => {
            return end_opening(
                core,
                id,
                Err(Failure {
                    why,
                    is_final: false,
                }),
            );
        }
        Usage::Feed(conn) => state.agenda.add(conn, context.steady),
        _ => {}
    }
    state.links.close(id);
    let uncertain = error_reply(&format!(
        "UNCERTAIN The command may or may not have run, as no reply came from {why}"
    ));
    // A read that is sent again could see a later write of its own client.
    let (mut writers, mut closed) = (BTreeSet::new(), BTreeSet::new());
    for expected in jobs.into_iter().rev() {
        let client = core.context.connections.get_mut(expected.conn);
        let Some(job) = client.and_then(|it| it.forwarding.plain().jobs.get(expected.job)) else {
            continue;
        };
        if !job.writes && !writers.contains(&expected.conn) {
            retry(core, expected, Refusal::Later(why.clone()));
            continue;
        }
        writers.insert(expected.conn);
        core.context.statistics.counts.forwarding_uncertain += u64::from(job.writes);
        // Workers of job queues end at an error, but connect again.
        match job.kind.blocks() || core.context.settings.plain.disconnect_uncertain {
            true => _ = closed.insert(expected.conn),
            false => finish(core, expected.conn, expected.job, &uncertain, None),
        }
    }
    closed.into_iter().for_each(|conn| core.kill(conn));
}

/// The reason to end a link by itself, if there is one.
fn expiry(context: &CoreContext, link: &mut Link, is_owner: bool) -> Option<&'static str> {
    if is_owner {
        link.owner_at = Some(context.steady);
    }
    let silence = context.steady.0 - link.active_at.0;
    let is_replaced = link.origin.node != Node::Here
        && link
            .owner_at
            .is_some_and(|at| silence.min(context.steady.0 - at.0) >= FORMER_OWNER_SILENCE);
    match link.usage {
        Usage::Opening(_) | Usage::Probe => {
            (silence >= OPENING.as_millis() as i64).then_some("it does not answer")
        }
        _ if is_replaced => Some("it is silent, and has been replaced"),
        _ if link.expects_replies() => (!link.may_block && is_overdue(context, link.active_at))
            .then_some("it was silent for plain-timeout"),
        Usage::Idle | Usage::Shared | Usage::Retries => {
            (silence >= UNUSED_KEPT).then_some("it is not used")
        }
        Usage::Leased | Usage::Feed(_) => None,
    }
}

/// Ends the links that are silent or unused.
pub(super) fn check_links(core: &mut ServerCore) {
    if core.forwarding.is_none() {
        return;
    }
    let (state, context) = current(core);
    state.check_shortcut(context);
    state.links.drop_empty_pools(context.steady);
    let expired = state.links.all.iter_mut().filter_map(|(id, link)| {
        let is_owner = state.topology.is_owner(&link.origin.node);
        Some((*id, expiry(context, link, is_owner)?))
    });
    for (id, why) in expired.collect::<Vec<_>>() {
        break_link(core, id, why);
    }
}

/// Closes the links of a closed client, which ends its waits and subscriptions. Replies on shared links are dropped later.
pub(super) fn forget_client(core: &mut ServerCore, client: &mut Connection) {
    let (Some(state), Some(plain)) = (&mut core.forwarding, client.forwarding.as_plain()) else {
        return;
    };
    let leases = plain.jobs.iter().filter(|job| job.kind.needs_lease());
    let feeds = plain.feeds.iter().flat_map(|feeds| feeds.links());
    for link in leases.filter_map(|job| job.link).chain(feeds) {
        state.links.close(link);
        core.peers.hang_up(&mut core.context, link);
    }
}
