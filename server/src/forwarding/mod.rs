//! `plain-port`: serves clients that know neither clusters nor Sentinels, and forwards their commands to the owner of the data.
//!
//! The rules and their state are in [`cluster::forwarding`]. This module turns commands and the
//! events of sockets into the events of that machine, and carries out its actions.

mod class;
pub(crate) mod client_state;
pub(crate) mod core_state;
mod facts;
pub(crate) mod gates;
pub(crate) mod own_jobs;
pub(crate) mod owner;
mod parts;
pub(crate) mod permissions;
pub(crate) mod publishers;
pub(crate) mod subscribers;
pub(crate) mod transaction;

use crate::core::ServerCore;
use crate::core::modules::Module;
use client_state::client_id;
use cluster::forwarding::Event;
use core_state::step;
use runtime::net::{ConnId, PeerAddr};

/// Sends the commands that have waited, and watches the links.
pub(crate) const MODULE: Module = Module {
    periodic: |core| {
        owner::cancel_waits(core);
        subscribers::check_permissions(core);
        if core.forwarding.is_some() {
            step(core, |context| Event::Periodic(context));
            core_state::free_descriptors(core);
        }
    },
    before_flush: |core| {
        if core.forwarding.is_some() {
            subscribers::pass_changes(core);
            step(core, |context| Event::Flush(context));
        }
    },
    has_work: |core| !core.pubsub.plain_changes.is_empty(),
    deadline: |core| core.forwarding.as_ref()?.machine.deadline(),
    client_closed: |core, client| {
        if core.forwarding.is_some() && client.forwarding.is_plain() {
            core_state::forget_client(core, client_id(client.conn));
        }
        owner::forget_link(&core.context, client);
        core.pubsub.remote.remove(&core.context, client.conn);
    },
    is_needed: |core| {
        core.forwarding
            .as_ref()
            .is_some_and(|it| !it.machine.is_empty())
    },
    ..Module::IDLE
};

/// Accepts a new client of `plain-port`, or refuses it.
pub(crate) fn accept(
    core: &mut ServerCore,
    conn: ConnId,
    peer: PeerAddr,
    local: PeerAddr,
    descriptor: Option<i32>,
) {
    core.accept(conn, peer, local, descriptor);
    // A Sentinel has no data to serve.
    if let Some(client) = core
        .context
        .connections
        .get_mut(conn)
        .filter(|_| core.sentinel.is_none())
    {
        client.forwarding.begin_plain(core.context.steady);
        client.update_gates();
        // Behind a load balancer an ID may be used at another server, as by CLIENT TRACKING
        // REDIRECT. It must not name a stranger there, and has to fit a double.
        client.id +=
            u64::from_str_radix(&core.context.process.instance.run_id[..4], 16).unwrap_or(0) << 36;
    }
}

/// Closes the subscribers whose messages were in a part of the replication stream that a full sync skips.
pub(crate) fn note_skipped_stream(core: &mut ServerCore) {
    if core.forwarding.is_some() {
        subscribers::pass_changes(core);
        step(core, |_| Event::StreamSkipped);
    }
}

/// Changes the text of INFO to that of a single server which is ready. Libraries choose their mode by these lines.
pub(crate) fn as_single_server(info: String) -> String {
    let changes = [
        ("\nredis_mode:cluster\r", "\nredis_mode:standalone\r"),
        ("\ncluster_enabled:1\r", "\ncluster_enabled:0\r"),
        ("\nrole:slave\r", "\nrole:master\r"),
        ("\nloading:1\r", "\nloading:0\r"),
    ];
    let change = |info: String, (from, to)| info.replace(from, to);
    changes.into_iter().fold(info, change)
}
