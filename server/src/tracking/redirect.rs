//! Invalidation messages to another client (CLIENT TRACKING ON REDIRECT).

use super::delivery::{Cause, Stale};
use super::tracked::Redirect;
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::sessions::{Connection, Hold};
use engine::order::ShardId;
use engine::resp::reply::{Protocol, ReplyWriter};
use engine::shard::tracking::Origin;
use runtime::net::ConnId;
use runtime::waiting::Waiting;

/// Answer of the core that knows a client.
enum Target {
    Here(Redirect),
    /// The client is on its way to another core.
    Moving,
}

impl Redirect {
    /// Creates a redirection to this client.
    pub fn to(client: &Connection) -> Self {
        Redirect {
            id: client.id,
            core: client.core,
            conn: client.conn,
            is_broken: false,
        }
    }
}

/// Asks all cores for the client with this CLIENT ID, and calls `then` with it as a target for redirection.
pub(crate) fn look_up_target(
    context: &mut CoreContext,
    id: u64,
    waiting: Waiting,
    then: impl FnOnce(&mut ServerCore, Waiting, Option<Redirect>) + 'static,
) {
    let find = move |core: &mut ServerCore| find_target(&mut core.context, id);
    context.ask_each(find, move |core, found| {
        match found.into_iter().flatten().next() {
            Some(Target::Moving) => look_up_target(&mut core.context, id, waiting, then),
            Some(Target::Here(redirect)) => then(core, waiting, Some(redirect)),
            None => then(core, waiting, None),
        }
    });
}

fn find_target(context: &mut CoreContext, id: u64) -> Option<Target> {
    let conn = context.connections.find(id)?.conn;
    let Some(client) = context.connections.get_mut(conn) else {
        return Some(Target::Moving);
    };
    client.pin();
    Some(Target::Here(Redirect::to(client)))
}

/// Sends an invalidation to the client that `reader` redirects to, which may be on another core.
pub(super) fn send_redirected(
    context: &mut CoreContext,
    reader: Origin,
    to: Redirect,
    mut served: Option<&mut Connection>,
    stale: &Stale,
) {
    if to.core != context.me() {
        let stale = stale.clone();
        return context.tell_one(to.core, move |core| {
            send_redirected(&mut core.context, reader, to, None, &stale)
        });
    }
    if notify_target(context, to, served.as_deref_mut(), stale) {
        return;
    }
    let (core, conn) = (ShardId(reader.core), ConnId::from_bits(reader.connection));
    match core == context.me() {
        true => note_broken(context, conn, served),
        false => context.tell_one(core, move |core| note_broken(&mut core.context, conn, None)),
    }
}

/// Sends a redirected invalidation to a client of this core. Returns false if it is disconnected.
fn notify_target(
    context: &mut CoreContext,
    to: Redirect,
    served: Option<&mut Connection>,
    stale: &Stale,
) -> bool {
    let is_notified = context.with_connection(to.conn, served, |connection| {
        // A client that has sent QUIT receives nothing after its last reply.
        if connection.hold == Hold::Closing {
            return false;
        }
        // With RESP2, messages can only be told apart from replies while the client is subscribed.
        if connection.protocol == Protocol::Resp3 || connection.pubsub.is_subscribed() {
            connection.push_stale(stale, Cause::Foreign);
        }
        true
    });
    is_notified.unwrap_or(false)
}

/// Marks the redirection of `reader` as broken: its target is disconnected and has missed an invalidation.
fn note_broken(context: &mut CoreContext, reader: ConnId, served: Option<&mut Connection>) {
    context.with_connection(reader, served, |connection| {
        let Some(redirect) = connection
            .tracked
            .as_mut()
            .and_then(|tracked| tracked.redirect.as_mut())
        else {
            return;
        };
        redirect.is_broken = true;
        let id = redirect.id;
        if connection.protocol == Protocol::Resp3 {
            let mut bytes = Vec::new();
            let mut writer = ReplyWriter::new(&mut bytes, Protocol::Resp3);
            writer.push(2);
            writer.bulk(b"tracking-redir-broken");
            writer.integer(id as i64);
            connection.push_behind(&bytes, Cause::Foreign);
        }
    });
}
