//! Commands that change the role of a server.
//!
//! They end its clients' connections, too, so that clients ask a Sentinel for the primary again.

use data::resp::value::Value;

use super::access::Access;
use super::context::Context;
use super::group::Group;
use super::info::Role;
use super::link::Request;
use super::server::{Server, ServerId};

/// Clients that must connect again after a change of role.
const CLIENTS: [&str; 2] = ["normal", "pubsub"];

/// Sends SLAVEOF in a transaction, and requests INFO to see the effect. `primary` is a host and port, or `NO ONE`. Returns false if
/// there is no connection.
pub(super) fn change_role(
    server: &mut Server,
    primary: &[&str; 2],
    access: &Access,
    cx: &mut Context,
) -> bool {
    let follows_it = server.primary_host.as_deref() == Some(primary[0])
        && server.primary_port.to_string() == primary[1];
    if server.hands_over && server.role == Role::Replica && !follows_it {
        // It refuses SLAVEOF in this state. Its clients go first, as their held writes would run after the abort.
        finish_change(server, access, cx);
        abort_handover(server, access, cx);
    }
    let mut requests = vec![Request::Other("MULTI"), Request::QueueRole];
    let mut bytes = access.encode(&["MULTI"]);
    bytes.extend(access.encode(&["SLAVEOF", primary[0], primary[1]]));
    let (more, rest) = consequences(&Request::Other("CLIENT KILL"), access);
    requests.extend(more);
    bytes.extend(rest);
    requests.push(Request::ChangeRole);
    bytes.extend(access.encode(&["EXEC"]));
    let is_sent = server.link.send_all(requests, bytes, cx);
    if is_sent {
        server.ordered = Some(cx.now);
        server.order = Some(primary.map(str::to_owned));
        server.request_info(access, cx);
    }
    is_sent
}

/// Makes a server that is handing over its role a primary again.
pub(super) fn abort_handover(server: &mut Server, access: &Access, cx: &mut Context) {
    let bytes = access.encode(&["FAILOVER", "ABORT"]);
    server.link.send(Request::Other("FAILOVER"), bytes, cx);
}

impl Group {
    /// Handles a transaction that was discarded although its SLAVEOF was queued: hardened servers lack CONFIG or CLIENT. Sends the
    /// commands one by one, so that the role changes without those. Returns false for any other reply.
    pub(super) fn repeat_without_transaction(
        &mut self,
        id: ServerId,
        reply: &Value,
        cx: &mut Context,
    ) -> bool {
        let mut servers = std::iter::once(&mut self.primary).chain(&mut self.replicas);
        let Some(server) = servers.find(|server| server.id == id) else {
            return false;
        };
        // With several transactions on their way, the order is that of the last one.
        if server.link.waits_for(&Request::ChangeRole) {
            return false;
        }
        let is_discarded = matches!(reply, Value::Error(line) if line.starts_with(b"EXECABORT"));
        let Some([host, port]) = server.order.take().filter(|_| is_discarded) else {
            return false;
        };
        let bytes = self.access.encode(&["SLAVEOF", &host, &port]);
        server.link.send(Request::ChangeRole, bytes, cx);
        finish_change(server, &self.access, cx);
        true
    }
}

/// Lets a server save its new role, and ends its clients' connections.
pub(super) fn finish_change(server: &mut Server, access: &Access, cx: &mut Context) {
    let (requests, bytes) = consequences(&Request::EndClients, access);
    server.link.send_all(requests, bytes, cx);
}

fn consequences(kill: &Request, access: &Access) -> (Vec<Request>, Vec<u8>) {
    let mut requests = vec![Request::Other("CONFIG REWRITE")];
    let mut bytes = access.encode(&["CONFIG", "REWRITE"]);
    for kind in CLIENTS {
        requests.push(kill.clone());
        bytes.extend(access.encode(&["CLIENT", "KILL", "TYPE", kind]));
    }
    (requests, bytes)
}
