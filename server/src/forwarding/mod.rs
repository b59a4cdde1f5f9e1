//! `plain-port`: serves clients that know neither clusters nor Sentinels, and forwards their commands to the owner of the data.
//!
//! ```text
//!   client ─> gate ─┬─> runs here, like a command of the main port
//!                   └─> job ─> link ─> the owner's main port ─┬─> reply ─> the job's place in the client's pipeline
//!                        ^                                    │
//!                        └────────── refusal: it has not run ─┘
//! ```
//!
//! Invariants:
//! - A write is sent again only after a refusal, which no command can imitate (see [`wire`]).
//! - After a refusal the owner skips the rest of the link's commands. So none overtakes one that is sent again.
//! - Commands from a link are never forwarded, so there are no loops.

mod class;
pub(crate) mod client_state;
pub(crate) mod core_state;
pub(crate) mod events;
mod feeds;
pub(crate) mod gates;
mod jobs;
mod links;
mod local_reads;
mod login;
pub(crate) mod owner;
mod parts;
pub(crate) mod sending;
mod topology;
pub(crate) mod transaction;
mod wire;

pub(crate) use links::MAX_LINK_BYTES;

use runtime::net::{ConnId, PeerAddr};

use crate::core::ServerCore;
use crate::core::modules::Module;

/// Sends the commands that have waited, and watches the links.
pub(crate) const MODULE: Module = Module {
    periodic: |core| {
        owner::cancel_waits(core);
        events::check_links(core);
    },
    before_flush: |core| {
        if core.forwarding.is_some() {
            sending::end_tick(core);
        }
    },
    deadline: |core| core.forwarding.as_ref()?.agenda.first(),
    client_closed: |core, client| {
        events::forget_client(core, client);
        owner::forget_link(&core.context, client);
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
