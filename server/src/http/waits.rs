//! Lists the clients and connections that wait for this core, for the warning `clients_unanswered`.

use crate::core::ServerCore;
use crate::sessions::lifecycle::GIVEN_UP_AFTER;
use crate::sessions::pause::Reason;
use crate::sessions::{Connection, Hold};
use reports::http::{CoreWaits, Stall, WaitingClient};
use runtime::net::socket::accept_queue;
use std::collections::HashSet;

pub(super) fn of_core(core: &mut ServerCore) -> CoreWaits {
    let given_up = core.monitoring.given_up.take();
    let context = &core.context;
    let held_for_disk: HashSet<_> = core.log.held_for_disk().collect();
    let clients = context.connections.active().filter_map(|client| {
        let stall = if held_for_disk.contains(&client.conn) {
            Stall::Disk
        } else if core.replication.holds_for_replicas(client.conn) {
            Stall::OtherServer
        } else {
            stall_of(client)?
        };
        let answered = client
            .socket
            .traffic
            .commands
            .wrapping_sub(client.pipeline.depth() as u64);
        Some(WaitingClient {
            id: client.id,
            answered,
            stall,
        })
    });
    let pause = &core.sessions.pause;
    let reason = if pause.is_for(Reason::Client, context.steady) {
        Stall::ClientPause
    } else {
        Stall::OwnPause
    };
    let listeners = core.reconfigured.listeners.owned.iter();
    let queues = Vec::from_iter(listeners.map(|listener| accept_queue(&listener.socket)));
    let counts = &context.statistics.counts;
    CoreWaits {
        clients: clients.collect(),
        given_up,
        pause: pause.what(context.steady).and(Some(reason)),
        has_unaccepted: queues.iter().any(|queue| queue.is_waiting),
        accepted: counts.connections_received + counts.rejected_connections,
        dropped: queues.iter().map(|queue| u64::from(queue.dropped)).sum(),
    }
}

/// The reason why an ordinary client waits for the server, if it does.
fn stall_of(client: &Connection) -> Option<Stall> {
    if !client.awaits_server()
        || client.replication.is_link()
        || !client.pipeline.is_idle() && !client.expects_reply()
    {
        return None;
    }
    match client.hold {
        Hold::Blocked | Hold::Output => None,
        // A subscriber may have new messages at each reading.
        Hold::None | Hold::Closing | Hold::Handover if client.pipeline.is_idle() => None,
        Hold::Disk => Some(Stall::Disk),
        Hold::Memory => Some(Stall::Tier),
        Hold::Load | Hold::WriteBlock | Hold::Cluster | Hold::OpenSlot | Hold::Forwarding => {
            Some(Stall::OtherServer)
        }
        _ if client.forwarding.has_jobs() => Some(Stall::OtherServer),
        _ => Some(Stall::Command),
    }
}

/// Notes a client that has left without its reply. Clients with short timeouts never wait long enough to be noticed otherwise.
pub(super) fn note_closed(core: &mut ServerCore, client: &mut Connection) {
    if client.idle(core.context.steady) >= GIVEN_UP_AFTER
        && let Some(stall) = stall_of(client)
    {
        core.monitoring.given_up = Some(stall);
    }
}
