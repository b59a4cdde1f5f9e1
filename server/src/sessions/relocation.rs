//! The [handover](super::handover) of a subscriber or a tracking client. Other cores address such a
//! client by its core, so it can only change that while no message is on its way.
//!
//! ```text
//!   old core       hold input and output · detach the socket · keep collecting its messages
//!   reassignment                                                register it for the new core
//!   new core                                                     adopt the socket, before any message
//! ```
//!
//! Invariant: a core with arriving clients runs nothing before it has adopted them, and is not lent.

use super::Connection;
use super::handover::{Handover, Mobility};
use crate::balance::layout::Layout;
use crate::core::ServerCore;
use engine::order::ShardId;
use engine::time::SteadyMillis;
use runtime::net::{ConnId, Stream};

/// A client that has given up its socket, and waits for a reassignment.
pub(super) struct Detached {
    pub(super) connection: Box<Connection>,
    pub(super) socket: Stream,
    pub(super) to: ShardId,
    /// Time at which it returns to its old core instead.
    pub(super) until: SteadyMillis,
}

impl Connection {
    /// True if other cores send messages for this client.
    #[inline]
    pub(crate) fn is_addressed(&self) -> bool {
        self.pubsub.is_subscribed() || self.tracked.is_some()
    }
}

/// During a reassignment: passes all detached clients to their new cores.
pub(crate) fn relocate_clients(cores: &mut [&mut ServerCore], layout: &Layout) {
    for from in 0..cores.len() {
        for client in std::mem::take(&mut cores[from].context.connections.detached) {
            let to = Some(client.to)
                .filter(|to| layout.serves(*to))
                .unwrap_or(ShardId(layout.serving.start));
            let handover = cores[from].readdress(client, to);
            cores[from].context.statistics.counts.client_handovers += 1;
            cores[to.index()]
                .context
                .connections
                .arriving
                .push(handover);
        }
    }
}

impl ServerCore {
    /// Lets all cores send the messages for a client to the core `to`.
    fn readdress(
        &mut self,
        Detached {
            mut connection,
            socket,
            ..
        }: Detached,
        to: ShardId,
    ) -> Handover {
        self.pubsub.pass_on(&self.context, &mut connection, to);
        self.tracking.pass_on(&self.context, &mut connection, to);
        self.sessions.forget_memory(&self.context, &mut connection);
        connection.output.unlist();
        Handover {
            socket,
            connection,
            users: self.context.users.revision,
        }
    }

    /// Keeps the clients for which no reassignment comes in time. To be called just before the flush.
    pub(super) fn recall_overdue_clients(&mut self) {
        let (detached, now) = (&mut self.context.connections.detached, self.context.steady);
        let is_in_vain = !self.context.process.balance.takes_requests();
        for mut client in
            Vec::from_iter(detached.extract_if(.., |it| is_in_vain || now >= it.until))
        {
            client.connection.mobility = Mobility::after_failure(now);
            let handover = self.readdress(client, self.context.me());
            self.context.connections.arriving.push(handover);
        }
    }

    /// Takes over the arriving clients. `adopt` is [`runtime::net::NetOps::adopt`].
    #[cold]
    pub(crate) fn adopt_arriving_clients(&mut self, adopt: &mut dyn FnMut(Stream) -> ConnId) {
        for handover in std::mem::take(&mut self.context.connections.arriving) {
            self.take_over(handover, adopt);
        }
    }
}
