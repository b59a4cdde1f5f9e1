//! Sends invalidation messages to clients.

use super::core_state::CoreTracking;
use super::redirect::send_redirected;
use super::tracked::Tracked;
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

impl CoreTracking {
    /// Sends the changed keys that match a tracked prefix to all cores with such clients.
    pub(super) fn broadcast_invalid(&mut self, context: &mut CoreContext) {
        let changed = Arc::new(context.engine.shard().tracking.take_broadcast());
        let me = context.me();
        let time = MonotonicClock.now();
        let listening: Vec<_> = context.process.tracking.prefix_cores().collect();
        if listening.contains(&me) {
            self.notify_listeners(context, &changed, time);
        }
        for core in listening.into_iter().filter(|core| *core != me) {
            let changed = changed.clone();
            context.tell_one(core, move |core| {
                core.tracking
                    .notify_listeners(&mut core.context, &changed, time)
            });
        }
    }

    /// Sends changed keys to the clients of this core that track their prefixes, one message per prefix.
    fn notify_listeners(&mut self, context: &mut CoreContext, changed: &Broadcast, time: Stamp) {
        let listeners = std::mem::take(&mut self.listeners);
        for (prefix, conns) in listeners.iter() {
            let from = (Bound::Included(prefix), Bound::Unbounded);
            let below: Vec<(&[u8], Option<Origin>)> = changed
                .range::<[u8], _>(from)
                .take_while(|(key, _)| key.starts_with(prefix))
                .map(|(key, writer)| (&**key, *writer))
                .collect();
            if below.is_empty() {
                continue;
            }
            let all = Stale::keys(below.iter().map(|(key, _)| Box::from(*key)).collect());
            for conn in conns.iter() {
                let client = context.connections.recipient(*conn);
                if client.is_some_and(|client| client.takes_pushes_of(time)) {
                    notify_listener(context, *conn, &below, &all);
                }
            }
        }
        self.listeners = listeners;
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
    let is_own = |writer: &Option<Origin>| cause_of(context, conn, *writer) == Cause::Own;
    let others: Vec<Box<[u8]>> = below
        .iter()
        .filter(|(_, writer)| !is_own(writer))
        .map(|(key, _)| Box::from(*key))
        .collect();
    if others.len() == below.len() {
        return invalidate(context, conn, None, all, Cause::Foreign, |_| true);
    }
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
    use crate::core::testing::{client, context, take_output};
    use engine::session::client::tracking::Mode;

    #[test]
    fn noloop_omits_only_the_keys_that_the_client_has_written() {
        let (mut tracking, context) = (CoreTracking::default(), &mut context());
        let (mut client, prefixes) = (client(context, 0), [Box::from(*b"a")]);
        client.set_protocol(Protocol::Resp3);
        let options = Tracked::new(Mode::Broadcast(prefixes.clone().into()), true, None);
        tracking.track(context, &mut client, options, &prefixes);
        let writes = [(b"a1", Some(client.origin())), (b"a2", None), (b"b1", None)];
        context.connections.put(client);
        let changed = writes.map(|(key, writer)| (Box::from(*key), writer));
        tracking.notify_listeners(context, &changed.into(), Stamp(0));
        assert_eq!(take_output(context, 0), ">2 $10 invalidate *1 $2 a2 ");
    }
}
