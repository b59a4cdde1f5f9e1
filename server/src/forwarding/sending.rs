//! Sends jobs, at once or after they have waited, and passes their replies to their clients.

use std::time::Duration;

use engine::order::UnblockReason;
use engine::order::block::Client;
use engine::resp::elements::{array_elements, bulk, element_len};
use engine::resp::reply::Protocol;
use engine::time::SteadyMillis;
use runtime::net::ConnId;

use super::client_state::Plain;
use super::core_state::{CoreForwarding, current};
use super::gates::SEVERAL_NODES;
use super::jobs::{Job, JobKind};
use super::links::{Expected, Failure, Links, Origin, PoolKey, Usage};
use super::topology::{Goal, NoOwner, Node};
use super::wire::{Redirection, error_reply, null_array, write_control, write_words};
use super::{feeds, parts};
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::core::output::Output;
use crate::peers::links::{Owner, PeerId, Route};
use crate::sessions::{Connection, Hold};
use lua::Sha;

/// Time in which a new link has to be greeted.
pub(super) const OPENING: Duration = Duration::from_secs(3);

/// Adds a job that the order of its client admits.
pub(super) fn submit(core: &mut ServerCore, client: &mut Connection, job: Job) {
    let (state, context) = current(core);
    let (conn, plain) = (client.conn, client.forwarding.plain());
    context.statistics.counts.forwarded += 1;
    // A job for this server runs alone: the next command would overtake it.
    if !job.kind.needs_lease()
        && let Ok(node @ Node::At(_)) = state.topology.resolve(&job.goal.clone())
        && let Some(link) = plain.jobs.link_to(node).or_else(|| {
            let key = (node.clone(), plain.identity.clone());
            state
                .links
                .acquire(key, Usage::Shared, conn, context.steady)
                .ok()?
        })
        && write_job(
            &mut state.links,
            context,
            link,
            (conn, plain.jobs.numbers().end),
            &job,
        )
    {
        return plain.jobs.push_sent(job, node, link, state.version);
    }
    // A later command that a gate refuses could end the watch too early.
    if job.kind.needs_watch() {
        client.hold = Hold::Forwarding;
    }
    plain.jobs.push_waiting(job);
    state.agenda.add(conn, context.steady);
}

/// Writes a job to a link. Returns false if that has no room.
#[inline]
fn write_job(
    links: &mut Links,
    context: &CoreContext,
    link: PeerId,
    (conn, number): (ConnId, u64),
    job: &Job,
) -> bool {
    let Some(link) = links
        .writable(link)
        .filter(|link| link.has_room(context.steady))
    else {
        return false;
    };
    let start = link.out.len();
    if job.with_scripts {
        write_scripts(&mut link.out, context, &job.request);
    }
    if job.redirection.as_ref().is_some_and(|it| it.asks) {
        write_control(&mut link.out, "ASKING");
    }
    link.out.extend_from_slice(&job.request);
    link.may_block = job.kind.blocks();
    let expected = Expected {
        conn,
        job: number,
        skipped: match job.kind {
            JobKind::Exec { queued, .. } => queued,
            _ => 0,
        },
        bytes: size_of::<Expected>() + link.out.len() - start,
        sent_at: context.steady,
    };
    link.expect(expected);
    true
}

/// Writes the cached scripts that `requests` name.
#[cold]
fn write_scripts(out: &mut Vec<u8>, context: &CoreContext, mut requests: &[u8]) {
    let mut names = std::collections::BTreeSet::new();
    while let Some(len) = element_len(requests) {
        let words = array_elements(&requests[..len]);
        names.extend(words.get(1).and_then(|word| Sha::parse(bulk(word)?)));
        requests = &requests[len..];
    }
    let cache = &context.process.scripts;
    let scripts: Vec<_> = names.into_iter().filter_map(|sha| cache.get(sha)).collect();
    let mut words: Vec<&[u8]> = vec![b"FORWARD", b"SCRIPTS"];
    words.extend(scripts.iter().map(|script| &*script.text));
    write_words(out, &words);
}

/// Sends the jobs that are due, and carries out what this tick has requested of the links.
#[inline(never)]
pub(super) fn end_tick(core: &mut ServerCore) {
    let now = core.context.steady;
    while let Some(conn) = current(core).0.agenda.take_due(now) {
        send_waiting(core, conn);
    }
    while let Some(key) = current(core).0.links.wanted.pop() {
        open_link(core, key);
    }
    while let Some(id) = current(core).0.links.ended.pop() {
        core.peers.hang_up(&mut core.context, id);
    }
    let (state, context) = current(core);
    for id in state.links.unsent.drain(..) {
        if let Some(link) = state
            .links
            .all
            .get_mut(&id)
            .filter(|link| !link.out.is_empty())
            && let Some(conn) = link.conn
        {
            let next = match link.usage {
                Usage::Shared => context.outgoing.buffers.take(),
                _ => Vec::new(),
            };
            context.act(Output::Send(conn, std::mem::replace(&mut link.out, next)));
        }
    }
}

fn open_link(core: &mut ServerCore, key: PoolKey) {
    let id = match &key.0 {
        Node::Here => core.peers.connect_to_self(Owner::Forwarding),
        Node::At(address) => {
            let source = core.context.settings.network.bind_source_addr.as_ref();
            let route = Route {
                host: address.host.clone(),
                port: address.port,
                source: source.and_then(|source| source.to_string().parse().ok()),
                timeout: OPENING,
            };
            let id = core
                .peers
                .connect_to(&mut core.context, Owner::Forwarding, route);
            // The address may come from the redirection of a node with other settings.
            if address.needs_tls || address.id.is_some() && core.context.settings.tls.cluster {
                core.peers.require_tls(id);
            }
            id
        }
    };
    let (state, context) = current(core);
    state.links.add(id, key, context.steady);
}

/// Result of an attempt to send a job.
enum Attempt {
    Sent,
    Later,
    /// The job ends without running, with this reply.
    Ended(Vec<u8>),
}

/// Sends a client's first waiting jobs, as far as they go to one server. None is sent while others are under way, as these may
/// be refused, too. The parts of one command need no order.
fn send_waiting(core: &mut ServerCore, conn: ConnId) {
    let (state, context) = current(core);
    let Some(mut client) = context.connections.take(conn) else {
        return;
    };
    let has_feeds = feeds::update(state, context, &mut client);
    let (protocol, plain) = (client.protocol, client.forwarding.plain());
    let (is_ordered, mut lane, mut ended) = (plain.parts.is_none(), None, Vec::new());
    let numbers = match is_ordered && plain.jobs.has_sent() {
        true => 0..0,
        false => plain.jobs.numbers(),
    };
    for number in numbers {
        let Some(job) = plain.jobs.get(number).filter(|job| job.link.is_none()) else {
            continue;
        };
        let (since, redirected) = (job.since, job.redirection.as_ref().map(Redirection::node));
        let node = redirected.map_or_else(|| state.topology.resolve(&job.goal).cloned(), Ok);
        if is_ordered && *lane.get_or_insert_with(|| node.clone()) != node {
            break;
        }
        match attempt(state, context, plain, protocol, (conn, number), node) {
            Attempt::Sent => {}
            Attempt::Ended(reply) => ended.push((number, reply)),
            Attempt::Later => {
                state.agenda.add_retry(conn, since, context.steady);
                if is_ordered {
                    break;
                }
            }
        }
    }
    context.connections.put(client);
    if has_feeds {
        context.release(conn, Hold::Forwarding);
    }
    for (number, reply) in ended {
        finish(core, conn, number, &reply, None);
    }
}

fn attempt(
    state: &mut CoreForwarding,
    context: &mut CoreContext,
    plain: &mut Plain,
    protocol: Protocol,
    (conn, number): (ConnId, u64),
    node: Result<Node, NoOwner>,
) -> Attempt {
    let end_of_wait = plain.end_of_wait();
    let Some(job) = plain.jobs.get(number) else {
        return Attempt::Sent;
    };
    if let Some(why) = end_of_wait {
        return Attempt::Ended(cancelled_reply(job.kind, why, protocol).to_vec());
    }
    if is_overdue(context, job.since) {
        context.statistics.counts.forwarding_timeouts += 1;
        return Attempt::Ended(error_reply(&unavailable(&plain.obstacle)));
    }
    let watch = plain.watch.as_ref().filter(|_| job.kind.needs_watch());
    let link = match (watch.and_then(|watch| watch.lease), node) {
        (Some(lease), Ok(node)) if state.links.leads_to(lease, &node) => Ok(Some(lease)),
        (Some(lease), _) => {
            state.links.close(lease);
            return Attempt::Ended(match job.kind {
                JobKind::Watch => b"+OK\r\n".to_vec(),
                _ => null_array(protocol).to_vec(),
            });
        }
        (None, Err(NoOwner::Several)) => return Attempt::Ended(error_reply(SEVERAL_NODES.line())),
        (None, Err(NoOwner::Unknown)) => Err(Failure {
            why: "no owner is known".to_owned(),
            is_final: false,
        }),
        (None, Ok(node)) => {
            let usage = match job.kind.needs_lease() {
                true => Usage::Leased,
                false if plain.obstacle.is_empty() => Usage::Shared,
                false => Usage::Retries,
            };
            let key = (node, plain.identity.clone());
            state.links.acquire(key, usage, conn, context.steady)
        }
    };
    match (link, job.kind) {
        (Ok(Some(link)), _) if write_job(&mut state.links, context, link, (conn, number), job) => {
            plain.jobs.note_sent(number, link);
            Attempt::Sent
        }
        (Ok(_), _) => Attempt::Later,
        (Err(failure), _) if failure.is_final => {
            Attempt::Ended(error_reply(&not_admitted(&failure.why)))
        }
        (Err(_), JobKind::Wait(nothing)) if matches!(job.goal, Goal::Node(_)) => {
            Attempt::Ended(nothing.to_vec())
        }
        (Err(failure), _) => {
            (job.redirection, plain.obstacle) = (None, failure.why);
            Attempt::Later
        }
    }
}

/// True if `plain-timeout` has passed.
pub(super) fn is_overdue(context: &CoreContext, since: SteadyMillis) -> bool {
    context.steady.0 - since.0 >= i64::from(context.settings.plain.timeout)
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

/// Ends a forwarded command that is blocked. The owner decides, as it may just have taken an element for the client.
/// `is_due` is true at the command's own timeout, which the owner of a first attempt keeps itself.
pub(crate) fn cancel_wait(
    core: &mut ServerCore,
    conn: ConnId,
    why: UnblockReason,
    is_due: bool,
) -> bool {
    let (state, context) = current(core);
    let Some(client) = context.connections.get_mut(conn) else {
        return false;
    };
    let plain = client.forwarding.plain();
    for job in plain.jobs.iter() {
        if let Some(link) = job.link.and_then(|link| state.links.writable(link)) {
            (link.may_block, link.active_at) = (false, context.steady);
            if !is_due || job.failures > 0 || !plain.obstacle.is_empty() {
                write_control(&mut link.out, "CANCEL");
            }
        }
    }
    match is_due {
        true => plain.is_late = true,
        false => plain.cancelled = Some(why),
    }
    state.agenda.add(conn, context.steady);
    true
}

/// Ends a job with this reply. `origin` is the server that has run it.
pub(super) fn finish(
    core: &mut ServerCore,
    conn: ConnId,
    number: u64,
    reply: &[u8],
    origin: Option<&Origin>,
) {
    let (state, context) = current(core);
    let Some(client) = context.connections.get_mut(conn) else {
        return;
    };
    let plain = client.forwarding.plain();
    let Some(job) = plain.jobs.remove(number) else {
        return;
    };
    if job.writes {
        plain.wrote_at = context.steady;
        origin
            .into_iter()
            .for_each(|origin| plain.note_write(origin));
    }
    match (job.kind, &mut plain.watch) {
        (JobKind::Watch, Some(watch)) => watch.lease = watch.lease.or(job.link),
        (
            JobKind::Exec {
                is_watched: true, ..
            },
            watch,
        ) => {
            let lease = watch.take().and_then(|watch| watch.lease);
            match (lease, job.link) {
                (_, Some(link)) => state.links.release(link),
                (lease, None) => _ = lease.and_then(|lease| state.links.close(lease)),
            }
        }
        (kind, _) if kind.needs_lease() => job
            .link
            .into_iter()
            .for_each(|link| state.links.release(link)),
        _ => {}
    }
    let is_last = plain.jobs.is_empty();
    if is_last {
        (plain.cancelled, plain.is_late) = (None, false);
        plain.obstacle.clear();
    } else if !plain.jobs.has_sent() {
        state.agenda.add(conn, context.steady);
    }
    let client = Client {
        connection: conn.bits(),
        place: job.place,
    };
    if plain.parts.is_none() {
        core.answer(client, reply);
    } else if let Some(merged) = parts::take_reply(plain, &job, number, reply, origin) {
        core.answer(client, merged);
    }
    if is_last {
        core.context.release(conn, Hold::Forwarding);
    }
}
