//! Sends invalidation messages to clients.

use super::redirect::send_redirected;
use super::tracked::Tracked;
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::sessions::Connection;
use engine::order::Stamp;
use engine::resp::elements::{array_elements, bulk};
use engine::resp::reply::{Protocol, ReplyWriter};
use engine::shard::tracking::{Broadcast, Origin};
use runtime::mesh::{Clock, MonotonicClock};
use runtime::net::ConnId;
use std::ops::Bound;
use std::sync::Arc;

/// Channel of invalidation messages for RESP2 clients.
const CHANNEL: &[u8] = b"__redis__:invalidate";

/// The keys that an invalidation message names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Stale {
    /// These keys.
    Keys(Arc<[Box<[u8]>]>),
    /// All keys, after FLUSHALL or FLUSHDB.
    Everything,
}

impl Stale {
    pub(super) fn keys(keys: Vec<Box<[u8]>>) -> Self {
        Stale::Keys(keys.into())
    }

    /// Approximate length of the message in bytes.
    pub(super) fn size(&self) -> usize {
        match self {
            Stale::Keys(keys) => keys.iter().fold(32, |sum, key| sum + key.len() + 8),
            Stale::Everything => 32,
        }
    }

    /// Encodes the message.
    fn encode(&self, protocol: Protocol) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(64);
        let mut writer = ReplyWriter::new(&mut bytes, protocol);
        match protocol {
            Protocol::Resp3 => {
                writer.push(2);
                writer.bulk(b"invalidate");
            }
            Protocol::Resp2 => {
                writer.array(3);
                writer.bulk(b"message");
                writer.bulk(CHANNEL);
            }
        }
        match self {
            Stale::Keys(keys) => {
                writer.array(keys.len());
                keys.iter().for_each(|key| writer.bulk(key));
            }
            Stale::Everything => writer.null(),
        }
        bytes
    }
}

/// Client whose command caused an invalidation, relative to the client that receives it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    /// The receiving client itself.
    Own,
    /// Another client, or none (expiry, eviction).
    Foreign,
}

/// Sends the changed keys that match a tracked prefix to all cores with such clients.
pub(super) fn broadcast_invalid(core: &mut ServerCore) {
    let changed = Arc::new(core.context.engine.shard().tracking.take_broadcast());
    let me = core.context.me();
    let time = MonotonicClock.now();
    let listening: Vec<_> = core.context.process.tracking.prefix_cores().collect();
    if listening.contains(&me) {
        notify_listeners(core, &changed, time);
    }
    for other in listening.into_iter().filter(|other| *other != me) {
        let changed = changed.clone();
        core.context
            .tell_one(other, move |core| notify_listeners(core, &changed, time));
    }
}

/// Sends changed keys to the clients of this core that track their prefixes, one message per prefix.
fn notify_listeners(core: &mut ServerCore, changed: &Broadcast, time: Stamp) {
    // A limit may close listeners on the way.
    let mut due = Vec::new();
    for (prefix, conns) in core.tracking.listeners.iter() {
        let from = (Bound::Included(prefix), Bound::Unbounded);
        let below: Vec<(&[u8], Option<Origin>)> = changed
            .range::<[u8], _>(from)
            .take_while(|(key, _)| key.starts_with(prefix))
            .map(|(key, writer)| (&**key, *writer))
            .collect();
        if !below.is_empty() {
            due.push((below, Vec::from_iter(conns.iter().copied())));
        }
    }
    for (below, conns) in due {
        let all = Stale::keys(below.iter().map(|(key, _)| Box::from(*key)).collect());
        let size = all.size();
        for conn in conns {
            let client = core.context.connections.recipient(conn);
            if client.is_some_and(|client| client.takes_pushes_of(time)) {
                notify_listener(&mut core.context, conn, &below, &all);
                core.note_pushed(size);
            }
        }
    }
}

fn cause_of(context: &CoreContext, conn: ConnId, writer: Option<Origin>) -> Cause {
    match writer == Some(origin_of(context, conn)) {
        true => Cause::Own,
        false => Cause::Foreign,
    }
}

/// The identity of a connection of this core in the tables of shards.
fn origin_of(context: &CoreContext, conn: ConnId) -> Origin {
    Origin {
        core: context.me().0,
        connection: conn.bits(),
    }
}

/// Sends an invalidation to a client that has read the keys.
pub(super) fn notify_reader(
    context: &mut CoreContext,
    conn: ConnId,
    served: Option<&mut Connection>,
    stale: &Stale,
    writer: Option<Origin>,
) {
    let cause = cause_of(context, conn, writer);
    let wants = |tracked: &Tracked| {
        let is_loop = tracked.no_loop && cause == Cause::Own;
        !is_loop && !tracked.is_broadcast()
    };
    invalidate(context, conn, served, stale, cause, wants);
}

/// Sends an invalidation of all keys to all tracking clients of this core.
pub(super) fn notify_all(
    context: &mut CoreContext,
    mut served: Option<&mut Connection>,
    time: Stamp,
) {
    let has_trackers =
        context.connections.counts().trackers > 0 || context.connections.stand_ins() > 0;
    let others = has_trackers.then(|| context.connections.recipients());
    let there = others.into_iter().flatten().chain(served.as_deref());
    let tracking =
        there.filter(|connection| connection.tracked.is_some() && connection.takes_pushes_of(time));
    let conns: Vec<ConnId> = tracking.map(|connection| connection.conn).collect();
    for conn in conns {
        let served = served.as_deref_mut();
        invalidate(
            context,
            conn,
            served,
            &Stale::Everything,
            Cause::Foreign,
            |_| true,
        );
    }
}

/// Passes an owner's invalidation to a client of `plain-port`. Without one, all keys are invalid.
pub(crate) fn pass_on_invalidation(context: &mut CoreContext, conn: ConnId, push: Option<&[u8]>) {
    let keys = push
        .and_then(|push| array_elements(push).pop())
        .map(array_elements);
    let stale = match keys.filter(|keys| !keys.is_empty()) {
        Some(keys) => Stale::Keys(keys.into_iter().filter_map(bulk).map(Box::from).collect()),
        None => Stale::Everything,
    };
    invalidate(context, conn, None, &stale, Cause::Foreign, |_| true);
}

fn notify_listener(
    context: &mut CoreContext,
    conn: ConnId,
    below: &[(&[u8], Option<Origin>)],
    all: &Stale,
) {
    // Such a client hears from the primary, and reads nothing here.
    if context
        .connections
        .recipient(conn)
        .is_some_and(|client| client.forwarding.is_plain())
        && context.process.replication.following.is_replica()
        && !context.settings.plain.local_reads
    {
        return;
    }
    let origin = origin_of(context, conn);
    let is_own = |writer: &Option<Origin>| *writer == Some(origin);
    if !below.iter().any(|(_, writer)| is_own(writer)) {
        return invalidate(context, conn, None, all, Cause::Foreign, |_| true);
    }
    let others: Vec<Box<[u8]>> = below
        .iter()
        .filter(|(_, writer)| !is_own(writer))
        .map(|(key, _)| Box::from(*key))
        .collect();
    invalidate(context, conn, None, all, Cause::Own, |tracked| {
        !tracked.no_loop
    });
    if !others.is_empty() {
        let others = Stale::keys(others);
        invalidate(context, conn, None, &others, Cause::Foreign, |tracked| {
            tracked.no_loop
        });
    }
}

/// Sends an invalidation to a client or the client it redirects to, if `wants` returns true for its options.
pub(super) fn invalidate(
    context: &mut CoreContext,
    conn: ConnId,
    mut served: Option<&mut Connection>,
    stale: &Stale,
    cause: Cause,
    wants: impl Fn(&Tracked) -> bool,
) {
    let redirection = context.with_connection(conn, served.as_deref_mut(), |connection| {
        let is_arriving = connection.is_arriving();
        let tracked = connection.tracked.as_mut().filter(|own| wants(own))?;
        let redirect = tracked.redirect;
        if redirect.is_some() && is_arriving {
            tracked.held.push(stale.clone());
            return None;
        }
        if redirect.is_none()
            && (connection.protocol == Protocol::Resp3 || connection.forwarding.is_link())
        {
            connection.push_stale(stale, cause);
        }
        redirect
    });
    if let Some(redirect) = redirection.flatten() {
        send_redirected(
            context,
            origin_of(context, conn),
            redirect.id,
            served,
            stale,
        );
    }
}

/// Sends the invalidations that wait behind commands which are still blocked, and so have not caused them.
pub(super) fn release_invalidations(context: &mut CoreContext) {
    if context.connections.counts().trackers == 0 {
        return;
    }
    let waiting = context
        .connections
        .active()
        .filter(|client| client.tracked.is_some() && client.pipeline.held() > 0);
    let places = waiting.filter_map(|client| Some((client.conn, client.blocked.as_ref()?.place())));
    for (conn, place) in Vec::from_iter(places) {
        context.with_connection(conn, None, |client| {
            client.pipeline.advance_pushes(place, &mut client.out)
        });
    }
}

impl Connection {
    /// Queues an invalidation message.
    pub(super) fn push_stale(&mut self, stale: &Stale, cause: Cause) {
        self.note_overtaking(stale);
        // The other end of a link tells pushes from replies in both protocols.
        let protocol = if self.forwarding.is_link() {
            Protocol::Resp3
        } else {
            self.protocol
        };
        // An earlier command of the pipeline may be the writer. A blocked command changes at most two keys, which it names.
        let is_named = |key: &[u8]| self.pending.args().iter().any(|word| word == key);
        let is_of_blocked = cause == Cause::Own
            && self.blocked.is_some()
            && matches!(stale, Stale::Keys(keys) if keys.len() <= 2 && keys.iter().all(|key| is_named(key)));
        let cause = if is_of_blocked { cause } else { Cause::Foreign };
        self.push_behind(&stale.encode(protocol), cause);
    }

    /// Queues a message after the replies to all requests received so far. The reply to a blocked command is waited for only if
    /// that command may have caused the message, and only until [`release_invalidations`].
    pub(super) fn push_behind(&mut self, message: &[u8], cause: Cause) {
        // Nothing follows the reply to QUIT.
        if self.output.closes() {
            return;
        }
        let place = match &self.blocked {
            Some(blocked) if cause == Cause::Foreign => blocked.place(),
            _ => self.pipeline.next_place(),
        };
        self.output.add_invalidation(message.len());
        self.pipeline.send_before(place, message, &mut self.out);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::core::testing::{client, process, take_output};
    use engine::order::ShardId;
    use engine::session::client::tracking::Mode;

    #[test]
    fn noloop_omits_only_the_keys_that_the_client_has_written() {
        let mut core = ServerCore::new(ShardId(0), process(), Arc::default());
        let (tracking, context) = (&mut core.tracking, &mut core.context);
        let (mut client, prefixes) = (client(context, 0), [Box::from(*b"a")]);
        client.set_protocol(Protocol::Resp3);
        let options = Tracked::new(Mode::Broadcast(prefixes.clone().into()), true, None);
        tracking.track(context, &mut client, options, &prefixes);
        let writes = [(b"a1", Some(client.origin())), (b"a2", None), (b"b1", None)];
        context.connections.put(client);
        let changed = writes.map(|(key, writer)| (Box::from(*key), writer));
        notify_listeners(&mut core, &changed.into(), Stamp(0));
        assert_eq!(
            take_output(&mut core.context, 0),
            ">2 $10 invalidate *1 $2 a2 "
        );
    }
}
