//! Notices that the primary's host name has got another address.
//!
//! No error shows that on the old connection, because a former address drops all packets. The primary that has restarted at the new
//! address would wait for this replica's data until `repl-timeout` ends the link.

use std::net::IpAddr;

use super::Followed;
use super::connection::connect_anew;
use crate::core::context::CoreContext;
use crate::core::process::Process;
use engine::time::SteadyMillis;
use peers::login::shown;
use runtime::net::socket::resolve;

/// Time in milliseconds after which a heartbeat is overdue, and between two lookups.
const LOOKUP_DELAY: i64 = 1000;
/// The time of the next lookup while one is running.
const NEVER: SteadyMillis = SteadyMillis(i64::MAX);

/// Looks the name up while the primary's heartbeat is overdue, and connects anew if the name no longer leads to the connected address.
pub(super) fn follow_name(context: &mut CoreContext, followed: &mut Followed) {
    let now = context.steady;
    let period = i64::from(context.settings.replication.ping_replica_period) * 1000;
    if now.0 - followed.link.received_at().0 <= period + LOOKUP_DELAY || now < followed.next_lookup
    {
        return;
    }
    let client = followed.client.as_ref();
    let Some(connected) = client.and_then(|client| client.socket.peer.ip()) else {
        return;
    };
    let host = String::from_utf8_lossy(followed.primary.host.as_bytes()).into_owned();
    if host.parse::<IpAddr>().is_ok() {
        return;
    }
    let (port, attempt) = (followed.primary.port, followed.attempt);
    followed.next_lookup = NEVER;
    let work = move |_: &Process| resolve(&host, port);
    context.on_thread(work, move |core, result| {
        let Some(followed) = &mut core.replication.followed else {
            return;
        };
        followed.next_lookup = SteadyMillis(core.context.steady.0 + LOOKUP_DELAY);
        // A failed lookup says nothing about the primary. `repl-timeout` then ends the link, and the next attempt reports the failure.
        let Ok(Ok(addresses)) = result else {
            return;
        };
        let has_moved = addresses.iter().all(|address| address.ip() != connected);
        if has_moved && followed.attempt == attempt {
            let peer = shown(&followed.primary);
            tracing::info!(%peer, "The MASTER {peer} is silent, and no longer at {connected}");
            connect_anew(core);
        }
    });
}
