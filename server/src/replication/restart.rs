//! Protection of a Sentinel's group against the loss of its data by a full copy (`sentinels`, `with-sentinel`).
//!
//! | Source of the copy | Who prevents it | How |
//! |---|---|---|
//! | the primary, restarted without its data | that primary | it meets its replicas first: [`replication::restart`] |
//! | a stranger at the primary's address | each replica | replication IDs of the group begin with its [mark](replication::id::GroupMark) |
//!
//! In both cases Sentinels then promote a replica.

pub(crate) mod gates;
pub(crate) mod labels;

use super::named_primary::begin_corrections;
use super::replica::link::dismiss_replicas;
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::sessions::Hold;
use engine::command::error::CommandError;
use engine::order::ShardId;
use replication::primary::{Introduction, ResyncRequest};
use replication::replica::LinkState;
use replication::restart::{Contents, Gap, Holding, ReplicaAddress, Restart, Standing};
use storage::replication::guard::{Stage, State};

/// Replicas repeat their request after an error with this code.
const NOT_YET: CommandError = CommandError::new(
    "NOMASTERLINK This primary has restarted, and its replicas may have data that it lacks",
);

/// Changes the state. If that changes the standing, waiting clients pass the gates again.
fn change<T>(context: &mut CoreContext, work: impl FnOnce(&mut State) -> T) -> T {
    let guard = &context.process.replication.guard;
    let mut state = guard.lock();
    let before = state.stage.standing();
    let result = work(&mut state);
    let after = state.stage.standing();
    if before != after {
        labels::label_standing(context, &state.stage);
    }
    guard.publish(after);
    drop(state);
    if before == after {
        return result;
    }
    match after {
        Standing::Outdated => tracing::warn!(
            "A replica has data that this primary lacks since its restart. It serves nothing, so that Sentinel promotes that \
             replica. To discard the replica's data instead, send REPLICAOF NO ONE to this server"
        ),
        Standing::Open => tracing::info!("No reachable replica has more data than this primary"),
        Standing::Waiting | Standing::Trusted => {}
    }
    release_clients(context);
    result
}

/// Lets the commands that wait for the replicas pass the gates again.
fn release_clients(context: &mut CoreContext) {
    context.tell_all(|core| core.context.release_all(Hold::Load));
}

/// Records that a client or a Sentinel sets the role. The data of a server that is told to be the primary counts, whatever its
/// replicas have.
pub(crate) fn role_ordered(context: &mut CoreContext, is_primary: bool) {
    change(context, |state| {
        (state.is_ordered, state.is_primary_failing) = (true, false);
        if is_primary {
            state.stage = Stage::Trusted;
        }
    });
}

/// Makes this primary outdated for the sake of former members that are known to have newer data.
/// It was never elected, so it has acknowledged none of its own writes.
pub(super) fn give_way(
    context: &mut CoreContext,
    replicas: impl IntoIterator<Item = ReplicaAddress>,
) {
    let now = context.steady;
    let mut restart = Restart::new(Gap::Everything, now);
    // They may stop asking until their parameter is changed, too.
    replicas
        .into_iter()
        .for_each(|it| restart.claim(it, Holding::Unreported, now));
    let has_sentinels = context.process.replication.guard.group().is_some();
    if has_sentinels && restart.standing() == Standing::Outdated {
        change(context, |state| state.stage = Stage::Restarted(restart));
    }
}

/// Records that a client may be about to write. If that `is_certain`, an open primary is trusted at once. Returns the standing,
/// which another core may have changed.
fn accept_write(context: &mut CoreContext, is_certain: bool) -> Standing {
    change(context, |state| {
        if is_certain && state.stage.standing() == Standing::Open {
            state.stage = Stage::Trusted;
        } else if let Stage::Restarted(restart) = &mut state.stage {
            restart.expect_write();
        }
        state.stage.standing()
    })
}

/// Trusts this primary if a client has changed its data.
fn look_for_write(context: &mut CoreContext) {
    let was_waiting = match &context.process.replication.guard.lock().stage {
        Stage::Restarted(restart) if restart.may_have_changed() => {
            restart.standing() == Standing::Waiting
        }
        _ => return,
    };
    count_data(context, move |core, contents| {
        change(&mut core.context, |state| {
            if let Stage::Restarted(restart) = &mut state.stage
                && restart.may_have_changed()
            {
                if contents.changes > state.first_changes {
                    state.stage = Stage::Trusted;
                } else if was_waiting {
                    restart.note_unchanged();
                }
            }
        });
    });
}

/// Decides whether a replica gets data now.
///
/// # Errors
/// It has to ask again.
pub(super) fn admit(
    context: &mut CoreContext,
    replica: &Introduction,
    request: Option<ResyncRequest>,
) -> Result<(), CommandError> {
    let replication = &context.process.replication;
    // A client without a port, such as a backup, is no replica that Sentinels could promote.
    let is_server = replica.port != 0 && !replica.wants_snapshot_only;
    let standing = replication.guard.standing();
    if standing == Standing::Trusted || standing == Standing::Open && !is_server {
        return Ok(());
    }
    // Replicas of an open primary have their data from it.
    let own = replication.history().id();
    // A replica at the very position of the loaded snapshot has the same data.
    let loaded = replication
        .history()
        .former()
        .filter(|loaded| loaded.end.0 > 0);
    let is_at_snapshot = request.zip(loaded).is_some_and(|(request, loaded)| {
        loaded.id == request.history && loaded.end == request.offset
    });
    // A replica that has loaded its AOF can't ask for a partial resync.
    let position = request.or(replica.aof_position.map(ResyncRequest::from));
    let is_own = is_at_snapshot || position.is_some_and(|position| position.history == own);
    let holding = match is_own {
        true => Holding::Nothing,
        false => replica.holding,
    };
    let (address, now) = (replica.address(), context.steady);
    let is_admitted = change(context, |state| match &mut state.stage {
        Stage::Starting => false,
        Stage::Restarted(restart) => is_server && restart.admits(address, holding, position, now),
        Stage::Trusted => true,
    });
    is_admitted.then_some(()).ok_or(NOT_YET)
}

/// Does the periodic work, on core 0.
pub(super) fn run_tasks(context: &mut CoreContext) {
    let process = context.process.clone();
    let (guard, following) = (&process.replication.guard, &process.replication.following);
    if guard.group().is_none() || following.is_starting() {
        return;
    }
    let inquiry = guard.lock().inquiry.take();
    if let Some(inquiry) = inquiry {
        begin_corrections(context, inquiry);
    }
    match following.report().map(|report| report.state) {
        None => run_on_primary(context),
        Some(LinkState::Sync | LinkState::Connected) => change(context, |state| {
            (state.stage, state.holding) = (Stage::Trusted, Holding::Uncounted);
        }),
        Some(_) => run_without_link(context),
    }
}

fn run_without_link(context: &mut CoreContext) {
    if context.process.replication.guard.standing() == Standing::Waiting {
        // Clients may still wait from the time when this server was a primary.
        release_clients(context);
    }
    count_data(context, |core, contents| {
        let replication = &core.context.process.replication;
        let report = replication.following.report().filter(|it| it.was_joined);
        let lost = report.and_then(|report| report.lost);
        let link_down_ms = lost.map(|at| core.context.steady.0 - at.0);
        replication.guard.lock().holding = contents.holding(link_down_ms);
    });
}

fn run_on_primary(context: &mut CoreContext) {
    let now = context.steady;
    let is_starting = change(context, |state| {
        state.holding = Holding::Uncounted;
        if let Stage::Restarted(restart) = &mut state.stage {
            restart.tick(state.expected, now);
        }
        matches!(state.stage, Stage::Starting)
    });
    look_for_write(context);
    if is_starting {
        count_data(context, begin_as_primary);
    } else if context.process.replication.guard.standing() == Standing::Outdated {
        // Sentinels promote the replicas that an outdated primary lists, so only those with more data may remain.
        dismiss_replicas(context);
    }
}

fn begin_as_primary(core: &mut ServerCore, contents: Contents) {
    let context = &mut core.context;
    let replication = &context.process.replication;
    let snapshot_end = replication.history().former();
    let gap = contents.gap(replication.guard.source(), snapshot_end);
    // Members compare their data when they connect.
    let gap = gap.filter(|_| !replication.members.knows_origin());
    let now = context.steady;
    change(context, |state| {
        if matches!(state.stage, Stage::Starting) {
            state.first_changes = contents.changes;
            let restart = gap.map(|gap| Restart::new(gap, now));
            state.stage = restart.map_or(Stage::Trusted, Stage::Restarted);
        }
    });
}

fn has_definitions(context: &CoreContext) -> bool {
    let catalog = context.engine.shard_ref().catalog();
    let has_indexes = catalog.all().next().is_some();
    has_indexes || !context.process.scripting.libraries.list().is_empty()
}

/// On core 0: passes `then` the summary of the data of all cores.
pub(crate) fn count_data(
    context: &mut CoreContext,
    then: impl FnOnce(&mut ServerCore, Contents) + 'static,
) {
    debug_assert_eq!(context.me(), ShardId(0));
    let count = |core: &mut ServerCore| {
        let shard = core.context.engine.shard_ref();
        let has_keys = shard.databases().next().is_some();
        (has_keys, shard.changed_elements())
    };
    context.ask_each(count, move |core, counts| {
        let contents = Contents {
            has_keys: counts.iter().any(|(has_keys, _)| *has_keys),
            has_definitions: has_definitions(&core.context),
            changes: counts.iter().map(|(_, changes)| *changes).sum(),
        };
        then(core, contents);
    });
}
