//! Gate of a server with `replicas-before-reply`.

use crate::core::context::CoreContext;
use crate::sessions::gates::flags::WRITES;
use crate::sessions::gates::{Gate, When};
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::id::Known;
use engine::command::table::table;

/// Replicas accept this code as a reply to their PING: they must still be able to vote.
const OUTDATED: CommandError = CommandError::new(
    "OUTDATED A replica has newer data than this primary, which therefore acknowledges no writes.",
);

/// Marks clients that write, so that their replies wait for replicas. Refuses PING on a primary that lacks data of its group,
/// which makes any Sentinel replace it. It is the last gate: a command that is refused or held needs no mark.
pub(crate) const REPLICAS_BEFORE_REPLY: Gate = Gate {
    when: When::Server(|_, settings| settings.replication.replicas_before_reply > 0),
    check: |candidate| {
        let (members, row) = (
            &candidate.core.context.process.replication.members,
            candidate.row(),
        );
        if row.is(Known::Ping) && members.is_outdated() {
            return Err(OUTDATED.into());
        }
        // Messages are no data, and Sentinels publish on the connection that carries their PINGs.
        if candidate.has_any(WRITES) && !row.flags.contains(Flags::PUBSUB) {
            let unconfirmed = &mut candidate.connection.replication.unconfirmed;
            *unconfirmed = unconfirmed.or(members.reign());
        }
        Ok(())
    },
};

/// Marks the blocked writes, which have passed the gate before this server began to wait for replicas.
pub(crate) fn mark_blocked_writers(context: &mut CoreContext) {
    let Some(reign) = context.process.replication.members.reign() else {
        return;
    };
    let writes = |command| table().row(command).flags.intersects(WRITES);
    let writers = context
        .connections
        .iter()
        .filter(|client| client.blocked.is_some() && client.last_command.is_some_and(writes));
    for conn in Vec::from_iter(writers.map(|client| client.conn)) {
        if let Some(client) = context.connections.get_mut(conn) {
            client.replication.unconfirmed = Some(reign);
        }
    }
}
