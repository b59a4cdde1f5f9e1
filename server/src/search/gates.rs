//! The gates of search.

use super::changes::Command;
use crate::sessions::Hold;
use crate::sessions::gates::{Candidate, Gate, Stop, When};
use cluster::definitions::{Change, Extent};
use engine::command::args::OwnedArgs;
use engine::command::error::CommandError;
use engine::command::execute::key_positions;
use engine::command::flags::Flags;
use engine::search::schema::{deletes_documents, public_name};
use engine::shard::context::Caller;

/// Holds the writers of an index that is behind with its updates, as its queries would wait ever longer. Other clients go on.
pub(crate) const CONGESTED_INDEX: Gate = Gate {
    when: When::Server(|process, _| process.ledger.indexes.has_congestion()),
    check: |candidate| {
        if !candidate.has_any(crate::sessions::gates::flags::WRITES)
            || candidate.connection.db != engine::shard::indexes::INDEXED
        {
            return Ok(());
        }
        let reliefs = candidate.core.context.process.ledger.indexes.reliefs();
        let edition = candidate.core.context.engine.shard_ref().edition();
        let keys = key_positions(candidate.row().keys, candidate.args);
        let mut indexes = keys
            .into_iter()
            .flat_map(|at| edition.catalog().of_key(candidate.args.at(at)));
        if !indexes.any(|index| {
            edition
                .shared(index.serial)
                .is_some_and(|shared| shared.is_congested())
        }) {
            return Ok(());
        }
        candidate.core.search.holds_writers.get_or_insert(reliefs);
        candidate
            .core
            .context
            .engine
            .shard()
            .indexes
            .look_for_work();
        Err(Stop::Hold(
            candidate.core.sessions.turns.hold(candidate.connection),
        ))
    },
};

/// Takes over the changes of definitions that one step on the shards can't make: they delete documents in batches, or concern
/// other nodes of a cluster. So it comes last. It also holds [new rules of time series](super::new_rules).
pub(crate) const DEFINITION: Gate = Gate {
    when: When::Command(Flags::DEFINES_INDEX.union(Flags::RELATES_KEYS)),
    check: |candidate| {
        if candidate.row().flags.contains(Flags::RELATES_KEYS) {
            super::new_rules::check(candidate)
        } else {
            check(candidate)
        }
    },
};

const PRIMARY_DOWN: CommandError =
    CommandError::new("CLUSTERDOWN Indexes can't be changed while a primary is down");
const NOT_QUEUED: CommandError = CommandError::new(
    "CROSSSLOT A change of an index on several nodes can't be a part of a transaction",
);
const TOO_MANY: CommandError =
    CommandError::new("TRYAGAIN Too many changes of indexes are under way");

fn check(candidate: &mut Candidate<'_>) -> Result<(), Stop> {
    let view = candidate
        .core
        .cluster
        .as_ref()
        .map(|cluster| &**cluster.view);
    let shared = view.filter(|view| view.has_other_primaries());
    let extent = match shared {
        Some(_) if candidate.is_queued() => return Err(NOT_QUEUED.into()),
        // The change would wait for it in vain.
        Some(view) if view.has_failed_owner() => return Err(PRIMARY_DOWN.into()),
        Some(_) => Extent::Cluster,
        None if candidate.is_queued() => return Ok(()),
        None => Extent::Server,
    };
    let words = original_words(candidate);
    if extent == Extent::Server && !deletes_documents(&words.as_args()) {
        return Ok(());
    }

    let (context, connection) = (&mut candidate.core.context, &mut *candidate.connection);
    // A client has one change at a time, but those of clients that give up and connect again would pile up.
    if candidate.core.search.changes.len() >= context.settings.network.maxclients as usize {
        return Err(TOO_MANY.into());
    }
    let mut caller = Caller::default().from_connection(connection.origin());
    let login = &connection.login;
    caller.user = login.user().ticket().filter(|_| login.is_checked());
    let command = Command {
        id: candidate.command,
        began: context.engine.shard_ref().meter.now(),
        client: connection.next_client(),
        caller,
        db: connection.db,
        words,
    };
    connection.hold = Hold::Answer;
    connection.replication.note_write();
    context.statistics.called(candidate.command);
    let change = Change::new(
        extent,
        context.settings.plain.timeout.into(),
        context.steady,
    );
    candidate
        .core
        .search
        .changes
        .begin(command, change, context.steady);
    Err(Stop::Forwarded)
}

/// The change under its public name, which `rename-command` may have replaced.
fn original_words(candidate: &Candidate<'_>) -> OwnedArgs {
    let name = public_name(candidate.row().name().to_string().as_bytes()).unwrap_or_default();
    let arguments = candidate.args.skip(1);
    [name.as_bytes()]
        .into_iter()
        .chain(arguments.iter())
        .collect()
}
