//! Gates of a primary: commands of its replicas, and writes that too few replicas would receive.

use crate::core::output::Output;
use crate::replication::refusals::{lacks_replicas, no_replicas};
use crate::sessions::gates::flags::{KEYSPACE, may_write};
use crate::sessions::gates::{Candidate, Gate, Stop, When};
use crate::sessions::{Connection, Hold};
use engine::command::flags::Flags;
use engine::command::id::Known;
use engine::command::spec::Run;
use engine::command::table::table;

/// Closes the connection of a replica that sends anything but REPLCONF.
pub(crate) const FROM_REPLICA: Gate = Gate {
    when: When::Client(Connection::is_replica),
    check: |candidate| match candidate.row().known() {
        Some(Known::Replconf) => Ok(()),
        _ => {
            refuse_replica(candidate);
            Err(Stop::Closing)
        }
    },
};

/// Refuses writes while fewer replicas than `min-replicas-to-write` are connected and up to date.
pub(crate) const TOO_FEW_REPLICAS: Gate = Gate {
    when: When::Server(lacks_replicas),
    check: |candidate| {
        // A script of `plain-port` has to wait before it begins, as it can't at its first write.
        let may_write_later = candidate.connection.forwarding.takes_part()
            && candidate.any(|core, command, args| {
                matches!(table().row(command).run, Run::Script)
                    && may_write(&core.context, command, args)
            });
        match candidate.has_any(Flags::WRITE) || may_write_later {
            true => Err(no_replicas(&candidate.core.context.process).into()),
            false => Ok(()),
        }
    },
};

/// Disconnects a replica that sent a command with a reply: it would read the reply as a part of the stream.
fn refuse_replica(candidate: &mut Candidate<'_>) {
    let command = table().full_name(candidate.command);
    if candidate.row().flags.intersects(KEYSPACE) {
        tracing::warn!(
            client = candidate.connection.id, peer = %candidate.connection.socket.peer, "== CRITICAL == This master is sending an error to its replica: 'Replica can't interact with the keyspace' \
             after processing the command '{command}'"
        );
    }
    tracing::warn!(
        client = candidate.connection.id, peer = %candidate.connection.socket.peer, "Replica generated a reply to command '{command}', disconnecting it: {}",
        candidate.connection.identity().logged()
    );
    candidate.connection.hold = Hold::Closing;
    candidate
        .core
        .context
        .act(Output::Close(candidate.connection.conn));
}
