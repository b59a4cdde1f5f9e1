//! The connection to the primary as a client for CLIENT LIST and CLIENT KILL, because Redis counts it among the clients.

use super::apply::STREAM;
use crate::core::context::CoreContext;
use crate::replication::core_state::CoreReplication;
use crate::sessions::Connection;
use peers::links::Ends;
use replication::replica::LinkState;
use runtime::net::ConnId;

impl CoreReplication {
    /// The primary as a client of this core, while its stream is received.
    pub(crate) fn primary_as_client(&mut self) -> Option<&Connection> {
        let followed = self.followed.as_deref_mut()?;
        let is_followed = followed.link.state() == LinkState::Connected;
        let client = followed.client.as_deref_mut().filter(|_| is_followed)?;
        client.last_command = followed.applying.last;
        Some(client)
    }
}

/// Describes the connection to the primary as a client.
pub(super) fn as_client(context: &CoreContext, ends: Ends) -> Box<Connection> {
    let (peer, local) = (ends.peer, ends.local);
    let (nobody, id) = (ConnId::from_bits(STREAM), context.process.next_client_id());
    let user = context.users.users.default_user().clone();
    let mut client = Connection::new(nobody, context.me(), id, peer, local, context.steady, user);
    client.replication.is_primary = true;
    client.socket.descriptor = ends.descriptor;
    Box::new(client)
}
