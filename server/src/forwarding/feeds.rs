//! Sharded channels on `plain-port`. The client is a subscriber of this node. Where the bus does not bring a channel's messages
//! here, a link of the client subscribes at the owner, and follows the slot when it moves.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cluster::slots::Slot;
use engine::command::error::CommandError;
use engine::resp::elements::{array_elements, bulk, is_error};
use engine::resp::reply::Protocol;
use engine::time::SteadyMillis;
use runtime::net::ConnId;

use super::client_state::Identity;
use super::core_state::{CoreForwarding, current};
use super::links::Usage;
use super::sending::{is_overdue, not_admitted, unavailable};
use super::topology::Node;
use super::wire::{text_of, write_words};
use crate::cluster::core_state::is_served;
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::peers::links::PeerId;
use crate::pubsub::Kind;
use crate::sessions::gates::{Candidate, Stop};
use crate::sessions::{Connection, Hold};

/// Pause before a subscription is tried again, in milliseconds.
const PAUSE: i64 = 20;

/// The subscriptions of a client at other nodes.
#[derive(Debug, Default)]
pub(super) struct Feeds {
    links: BTreeMap<Node, PeerId>,
    sources: BTreeMap<Box<[u8]>, Source>,
    /// The channels of an SSUBSCRIBE that waits for their owners, and its start.
    pending: Option<(Vec<Box<[u8]>>, SteadyMillis)>,
    /// The error with which an owner has refused the user.
    denial: Option<String>,
}

#[derive(Clone, Copy, Debug)]
struct Source {
    link: PeerId,
    is_confirmed: bool,
}

impl Feeds {
    pub(super) fn links(&self) -> impl Iterator<Item = PeerId> {
        self.links.values().copied()
    }

    fn receives(&self, state: &CoreForwarding, channel: &[u8]) -> bool {
        is_local(state, channel) || self.sources.get(channel).is_some_and(|it| it.is_confirmed)
    }

    /// The link to the owner of a channel, if it is ready.
    fn link_for(
        &mut self,
        state: &mut CoreForwarding,
        channel: &[u8],
        (conn, identity): (ConnId, &Arc<Identity>),
        now: SteadyMillis,
    ) -> Option<PeerId> {
        let node = state.topology.owner(Slot::of(channel)).ok()?;
        if !self.links.contains_key(node) {
            let key = (node.clone(), identity.clone());
            match state.links.acquire(key, Usage::Feed(conn), conn, now) {
                Ok(link) => _ = self.links.insert(node.clone(), link?),
                Err(failure) if failure.is_final => self.denial = Some(not_admitted(&failure.why)),
                Err(_) => {}
            }
        }
        self.links.get(node).copied()
    }
}

/// True if the messages of a channel reach this node anyway.
fn is_local(state: &CoreForwarding, channel: &[u8]) -> bool {
    let (view, slot) = (state.view.as_ref(), Slot::of(channel));
    view.is_some_and(|view| is_served(view, slot))
}

/// Holds SSUBSCRIBE until the owners have confirmed, so that no later message is missed.
pub(super) fn subscribe(candidate: &mut Candidate<'_>) -> Result<(), Stop> {
    let (state, context) = current(candidate.core);
    state.agenda.add(candidate.connection.conn, context.steady);
    let feeds = candidate
        .connection
        .forwarding
        .plain()
        .feeds
        .get_or_insert_default();
    let since = feeds
        .pending
        .take()
        .map_or(context.steady, |(_, since)| since);
    let channels = candidate.args.skip(1);
    if channels
        .iter()
        .all(|channel| feeds.receives(state, channel))
    {
        return Err(Stop::Admitted);
    }
    let timeout = || is_overdue(context, since).then(|| unavailable(""));
    if let Some(error) = feeds.denial.take().or_else(timeout) {
        return Err(CommandError::with(error).into());
    }
    feeds.pending = Some((channels.iter().map(Box::from).collect(), since));
    Err(Stop::Hold(Hold::Forwarding))
}

/// Admits a command that ends subscriptions. The owners learn of it at the end of the tick.
pub(super) fn unsubscribe(candidate: &mut Candidate<'_>) -> Result<(), Stop> {
    let (state, context) = current(candidate.core);
    state.agenda.add(candidate.connection.conn, context.steady);
    Err(Stop::Admitted)
}

/// Brings the subscriptions at the owners in line with those of the client. Returns true if its SSUBSCRIBE can go on.
pub(super) fn update(
    state: &mut CoreForwarding,
    context: &mut CoreContext,
    client: &mut Connection,
) -> bool {
    let (conn, now, plain) = (client.conn, context.steady, client.forwarding.plain());
    let Some(mut feeds) = plain.feeds.take() else {
        return false;
    };
    let mut wanted = BTreeSet::from_iter(client.pubsub.list(Kind::ShardChannel));
    wanted.extend(
        feeds
            .pending
            .iter()
            .flat_map(|(channels, _)| channels.clone()),
    );
    feeds
        .links
        .retain(|_, link| state.links.all.contains_key(link));
    let identity = Arc::new(Identity {
        user: plain.identity.user.clone(),
        password: plain.identity.password.clone(),
        ..Identity::default()
    });
    let mut former = std::mem::take(&mut feeds.sources);
    for channel in &wanted {
        if !is_local(state, channel)
            && let Some(link) = feeds.link_for(state, channel, (conn, &identity), now)
        {
            let source = former.remove(channel).filter(|source| source.link == link);
            let source = source.unwrap_or_else(|| {
                send(state, link, b"SSUBSCRIBE", channel);
                Source {
                    link,
                    is_confirmed: false,
                }
            });
            feeds.sources.insert(channel.clone(), source);
        }
    }
    for (channel, source) in former
        .iter()
        .filter(|(channel, _)| !wanted.contains(*channel))
    {
        send(state, source.link, b"SUNSUBSCRIBE", channel);
    }
    let used = BTreeSet::from_iter(feeds.sources.values().map(|source| source.link));
    for link in feeds.links().filter(|link| !used.contains(link)) {
        state.links.close(link);
    }
    if !wanted.iter().all(|channel| feeds.receives(state, channel)) {
        state.agenda.add(conn, SteadyMillis(now.0 + PAUSE));
    }
    let goes_on = feeds.pending.as_ref().is_some_and(|(channels, since)| {
        let has_failed = feeds.denial.is_some() || is_overdue(context, *since);
        has_failed
            || channels
                .iter()
                .all(|channel| feeds.receives(state, channel))
    });
    let is_denied = feeds.pending.is_none() && feeds.denial.take().is_some();
    plain.feeds = (!wanted.is_empty()).then_some(feeds);
    if is_denied {
        // As after ACL SETUSER: the client must not wait for messages that never come.
        context.close_when_sent(client);
    }
    goes_on
}

fn send(state: &mut CoreForwarding, link: PeerId, command: &[u8], channel: &[u8]) {
    if let Some(link) = state.links.writable(link) {
        write_words(&mut link.out, &[command, channel]);
    }
}

/// Handles a message or a confirmation from an owner.
pub(super) fn take_frame(core: &mut ServerCore, conn: ConnId, link: PeerId, frame: &[u8]) {
    let (state, context) = current(core);
    let now = context.steady;
    context.with_connection(conn, None, |client| {
        let feeds = client.forwarding.plain().feeds.as_mut()?;
        let words: Vec<_> = array_elements(frame).into_iter().filter_map(bulk).collect();
        let [kind, channel, ..] = words[..] else {
            feeds.denial = is_error(frame).then(|| text_of(frame));
            state.agenda.add(conn, SteadyMillis(now.0 + PAUSE));
            return state.links.close(link).map(drop);
        };
        let source = feeds
            .sources
            .get_mut(channel)
            .filter(|source| source.link == link)?;
        match kind {
            b"ssubscribe" => {
                source.is_confirmed = true;
                state.agenda.add(conn, now);
            }
            // The slot has left. A new topology ends the pause early.
            b"sunsubscribe" if source.is_confirmed => {
                feeds.sources.remove(channel);
                state.agenda.add(conn, SteadyMillis(now.0 + PAUSE));
            }
            b"smessage"
                if client.pubsub.has(Kind::ShardChannel, channel) && !is_local(state, channel) =>
            {
                match client.protocol {
                    Protocol::Resp2 => client.push_message(frame),
                    Protocol::Resp3 => client.push_message(&[b">", &frame[1..]].concat()),
                }
            }
            _ => {}
        }
        Some(())
    });
}
