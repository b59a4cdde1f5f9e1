//! Invalidation messages to another client (CLIENT TRACKING ON REDIRECT).

use super::addresses::{Listing, list};
use super::delivery::{Cause, Stale};
use super::tracked::Redirect;
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::sessions::{Connection, Hold};
use engine::order::ShardId;
use engine::resp::reply::{Protocol, ReplyWriter};
use engine::shard::tracking::Origin;
use runtime::mesh::{Clock, MonotonicClock};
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
    let Some(mut client) = context.connections.take(conn) else {
        return Some(Target::Moving);
    };
    list(context, &mut client, Listing::Target, None);
    let redirect = Redirect::to(&client);
    context.connections.put(client);
    Some(Target::Here(redirect))
}

/// Sends an invalidation for `reader` to the client with the CLIENT ID `target`, which may be on another core.
pub(super) fn send_redirected(
    context: &mut CoreContext,
    reader: Origin,
    target: u64,
    served: Option<&mut Connection>,
    stale: &Stale,
) {
    let time = MonotonicClock.now();
    let addresses = &context.process.tracking.addresses;
    match addresses.read(context.me(), |addresses| addresses.of_target(target, time)) {
        None => report_broken(context, reader, served),
        Some(target) if target.core == context.me().0 => {
            deliver_redirected(context, reader, target, served, stale)
        }
        Some(target) => {
            let stale = stale.clone();
            context.tell_one(ShardId(target.core), move |core| {
                deliver_redirected(&mut core.context, reader, target, None, &stale);
                core.note_pushed(stale.size());
            });
        }
    }
}

/// Passes an invalidation for `reader` to `target`, a client of this core.
pub(super) fn deliver_redirected(
    context: &mut CoreContext,
    reader: Origin,
    target: Origin,
    mut served: Option<&mut Connection>,
    stale: &Stale,
) {
    let target = ConnId::from_bits(target.connection);
    if !notify_target(context, target, served.as_deref_mut(), stale) {
        report_broken(context, reader, served);
    }
}

/// Tells the core of `reader` that its target is disconnected.
fn report_broken(context: &mut CoreContext, reader: Origin, served: Option<&mut Connection>) {
    let time = MonotonicClock.now();
    let addresses = &context.process.tracking.addresses;
    let reader = addresses.read(context.me(), |addresses| addresses.of_reader(reader, time));
    let core = ShardId(reader.core);
    let conn = ConnId::from_bits(reader.connection);
    match core == context.me() {
        true => note_broken(context, conn, served),
        false => {
            context.tell_unless_parked(core, move |core| note_broken(&mut core.context, conn, None))
        }
    }
}

/// Sends a redirected invalidation to a client of this core. Returns false if it is disconnected.
fn notify_target(
    context: &mut CoreContext,
    target: ConnId,
    served: Option<&mut Connection>,
    stale: &Stale,
) -> bool {
    let is_notified = context.with_connection(target, served, |connection| {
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
