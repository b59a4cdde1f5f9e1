//! The gate of commands that change a definition. It comes last, and does what one step on the shards
//! can't: it deletes documents in batches, and repeats the change on the other nodes of a cluster.

use engine::command::args::{Args, OwnedArgs};
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::commands::search::deleting_change;
use engine::order::core::Queued;
use engine::resp::elements::{integer, is_error};
use engine::shard::caller::UserTicket;

use super::core_state::{Purge, spread};
use crate::core::ServerCore;
use crate::core::own_units::own_command;
use crate::sessions::Hold;
use crate::sessions::gates::{Candidate, Gate, Stop, When};

pub(crate) const DEFINITION: Gate = Gate {
    when: When::Command(Flags::DEFINES_INDEX),
    check,
};

/// Number of documents that a shard deletes at once.
const BATCH: u64 = 6;
/// A batch grows by one after this many, so that no writer can keep a drop from ending.
const BATCHES_TO_GROW: u64 = 8192;
const PRIMARY_DOWN: CommandError =
    CommandError::new("CLUSTERDOWN Indexes can't be changed while a primary is down");
const NOT_QUEUED: CommandError = CommandError::new(
    "CROSSSLOT A change of an index on several nodes can't be a part of a transaction",
);

fn check(candidate: &mut Candidate<'_>) -> Result<(), Stop> {
    let is_shared = !candidate.row().docs.is_internal
        && candidate.core.cluster.as_ref().is_some_and(|it| {
            it.view.members.iter().filter(|it| it.1).count() > 1
                || it.view.mine.len() < it.view.owned()
        });
    if candidate.is_queued() {
        return if is_shared {
            Err(NOT_QUEUED.into())
        } else {
            Ok(())
        };
    }
    // A failed primary would miss the change, and return with its old definitions.
    if is_shared
        && candidate
            .core
            .cluster
            .as_ref()
            .is_some_and(|it| it.view.has_failed_owner())
    {
        return Err(PRIMARY_DOWN.into());
    }
    if let Some(change) = deleting_change(candidate.args) {
        purge(candidate, &change)?;
    }
    if is_shared {
        Err(run_everywhere(candidate))
    } else {
        Ok(())
    }
}

fn user(candidate: &Candidate<'_>) -> Option<UserTicket> {
    let login = &candidate.connection.login;
    login.user().ticket().filter(|_| login.is_checked())
}

/// Holds the command for one batch, unless the last one was deleted. The command then passes all gates
/// again, so a pause or a failover stops the deletion as it stops any write.
fn purge(candidate: &mut Candidate<'_>, change: &Args<'_>) -> Result<(), Stop> {
    let (conn, user) = (candidate.connection.conn, user(candidate));
    let Some(batches) = candidate
        .core
        .search
        .purges
        .remove(&conn.bits())
        .unwrap_or(Some(0))
    else {
        return Ok(());
    };
    let count = (BATCH + batches / BATCHES_TO_GROW).to_string();
    let command = own_command(
        "_ft.purge",
        candidate.connection.db,
        &Vec::from_iter([count.as_bytes()].into_iter().chain(change.iter())),
    );
    candidate
        .core
        .context
        .run_for(user, command, move |core, reply| {
            if core.context.connections.get(conn).is_some() {
                // After an error, the command itself meets and reports it.
                core.search.purges.insert(
                    conn.bits(),
                    (integer(&reply) > Some(0)).then_some(batches + 1),
                );
                core.search.between_batches.push(Purge::ByClient(conn));
            }
        });
    Err(Stop::Hold(Hold::Answer))
}

/// This node checks and makes the change first.
fn run_everywhere(candidate: &mut Candidate<'_>) -> Stop {
    let (user, args, connection) = (
        user(candidate),
        OwnedArgs::copy(candidate.args),
        &mut *candidate.connection,
    );
    let (conn, client) = (connection.conn, connection.next_client());
    let answer = move |core: &mut ServerCore, reply: Vec<u8>| {
        core.answer(client, reply);
        core.context.release(conn, Hold::Answer);
    };
    let (context, command) = (
        &mut candidate.core.context,
        Queued {
            command: Some(candidate.command),
            db: connection.db,
            args: args.clone(),
        },
    );
    connection.hold = Hold::Answer;
    connection.replication.note_write();
    context.statistics.called(candidate.command);
    context.run_for(user, command, move |core, reply| match is_error(&reply) {
        true => answer(core, reply),
        false => spread(core, &args.as_args(), move |core, result| {
            let failure = result.err().map(|why| format!("-UNCERTAIN This node has made the change, but another may not have. Repeat it there: {why}\r\n"));
            answer(core, failure.map_or(reply, String::into_bytes));
        }),
    });
    Stop::Forwarded
}
