//! Subscribers of `plain-port`: the adapter for both ends of `cluster/src/forwarding/feeds.rs`.

use super::client_state::client_id;
use super::core_state::current;
use super::owner::{NO_REPLY, forget_link, refuse, state_of};
use crate::core::ServerCore;
use crate::sessions::gates::{Candidate, Stop};
use crate::sessions::{Connection, Hold};
use cluster::forwarding::wire::PONG;
use cluster::forwarding::{Event, Sender, Topic, TopicKind};
use engine::command::number::integer;
use engine::order::block::Client;
use engine::resp::command::write_words;
use peers::link_login::may_run;
use runtime::net::ConnId;

/// Lets the reply to an admitted command wait until the other servers know of its effect. An empty
/// reply before it holds it back.
pub(super) fn delay_reply(candidate: &mut Candidate<'_>) {
    let ((state, _), client) = (current(candidate.core), &mut *candidate.connection);
    if state.machine.has_feeds() {
        state
            .delayed
            .push((client.conn, client.pipeline.wait(candidate.command, false)));
        *client.forwarding.unconfirmed() += 1;
    }
}

/// Ends the delay of [`delay_reply`].
pub(super) fn confirm(core: &mut ServerCore, conn: ConnId, place: u32) {
    if let Some(client) = core.context.connections.get_mut(conn) {
        *client.forwarding.unconfirmed() -= 1;
        let has_jobs = client.forwarding.has_jobs();
        if client.forwarding.is_dismissed() {
            // By the next tick its error has been sent.
            return core
                .context
                .tell_one(core.context.me(), move |core| core.kill(conn));
        }
        core.answer(
            Client {
                connection: conn.bits(),
                place,
            },
            Vec::new(),
        );
        if !has_jobs {
            core.context.release(conn, Hold::Forwarding);
        }
    }
}

/// Tells the machine which subscriptions have changed, and which replies wait for that.
#[inline]
pub(super) fn pass_changes(core: &mut ServerCore) {
    let changes = std::mem::take(&mut core.pubsub.plain_changes);
    let (state, context) = current(core);
    for (conn, topic, identity) in changes {
        let client = client_id(conn);
        let event = match &identity {
            Some(identity) => Event::Subscribed(Sender { client, identity }, topic),
            None => Event::Unsubscribed(client, topic),
        };
        state.handle(context, event);
    }
    for (conn, place) in std::mem::take(&mut state.delayed) {
        let Some(mut client) = context.connections.take(conn) else {
            continue;
        };
        state.catch_up(context, &mut client);
        match client.hold {
            // CLIENT TRACKING still looks for the target of its redirection.
            Hold::Answer => state.delayed.push((conn, place)),
            _ => state.handle(context, Event::Confirm(client_id(conn), place)),
        }
        context.connections.put(client);
    }
}

/// Handles FORWARD LISTEN.
pub(super) fn listen(candidate: &mut Candidate<'_>) -> Option<Stop> {
    if !candidate.core.pubsub.listen(&mut candidate.core.context) {
        return Some(Stop::Hold(
            candidate.core.sessions.turns.hold(candidate.connection),
        ));
    }
    let (context, link, args) = (
        &candidate.core.context,
        &mut *candidate.connection,
        candidate.args,
    );
    let count = u32::try_from(integer(args.get(4)?).ok()?).ok()?;
    let topic = Topic(TopicKind::of(args.at(2), "subscribe")?, args.at(3).into());
    if !link.forwarding.is_feed() {
        // A shutdown need not wait for a feed, which carries no writes.
        forget_link(context, link);
        link.forwarding.check_feed(context.users.revision);
        link.pin();
    }
    if count == 0 || may_listen(link, &topic) {
        candidate
            .core
            .pubsub
            .remote
            .set(context, link.conn, &topic, count);
    } else {
        let mut denial = Vec::new();
        write_words(&mut denial, &[b"denied", args.at(2), args.at(3)]);
        link.reply_now(&denial);
    }
    Some(NO_REPLY)
}

fn may_listen(link: &Connection, Topic(kind, name): &Topic) -> bool {
    let command: &[u8] = match kind {
        TopicKind::Channel => b"subscribe",
        TopicKind::Pattern => b"psubscribe",
        TopicKind::ShardChannel => b"ssubscribe",
    };
    may_run(link.login.user(), link.db, &[command, name])
}

/// True while this core's subscribers wait for the last messages of a slot's former owner, which this node's own must not overtake.
#[inline]
pub(crate) fn awaits_former_owner(core: &mut ServerCore) -> bool {
    core.forwarding.is_some() && current(core).0.machine.awaits_former_owner()
}

/// Handles FORWARD PING. A feed ends if its group has another primary.
pub(super) fn ping(candidate: &mut Candidate<'_>) -> Stop {
    let needs_primary =
        candidate.connection.forwarding.is_feed() && candidate.core.cluster.is_none();
    match state_of(candidate.core)
        .obstacle(|_| ())
        .filter(|_| needs_primary)
    {
        Some(refusal) => refuse(candidate, &refusal),
        None => Stop::Answered(PONG),
    }
}

/// Closes the feeds that a change of the users no longer allows. A busy feed sends no request at
/// which that would be noticed.
pub(super) fn check_permissions(core: &mut ServerCore) {
    for conn in Vec::from_iter(core.pubsub.remote.connections()) {
        let users = &core.context.users;
        if let Some(feed) = core.context.connections.get_mut(conn)
            && feed.forwarding.check_feed(users.revision) != Some(users.revision)
            && !core
                .pubsub
                .remote
                .topics(conn)
                .all(|topic| may_listen(feed, topic))
        {
            core.kill(conn);
        }
    }
}
