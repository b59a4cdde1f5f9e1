//! Protection of a Sentinel's group against the loss of its data by a full copy (`sentinels`, `with-sentinel`).
//!
//! | Source of the copy | Who prevents it | How |
//! |---|---|---|
//! | the primary, restarted without its data | that primary | it meets its replicas first: [`replication::restart`] |
//! | a stranger at the primary's address | each replica | replication IDs of the group begin with its [`GroupMark`] |
//!
//! In both cases Sentinels then promote a replica.

pub(crate) mod gates;

use super::named_primary::{Inquiry, begin_corrections};
use super::replica::link::dismiss_replicas;
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::sessions::Hold;
use config::value::Text;
use engine::command::error::CommandError;
use engine::order::ShardId;
use parking_lot::{Mutex, MutexGuard};
use replication::history::Former;
use replication::id::GroupMark;
use replication::primary::{Introduction, ResyncRequest};
use replication::replica::LinkState;
use replication::restart::{Gap, Holding, ReplicaAddress, Restart, Standing};
use replication::{ReplicationId, ReplicationOffset};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU8, Ordering};

/// Time in milliseconds after the loss of its link in which a replica is taken to be newer than a snapshot of another history.
/// Later, the primary may have dropped its backlog, and its offset with it.
const RECENT: i64 = 600_000;

/// Replicas repeat their request after an error with this code.
const NOT_YET: CommandError = CommandError::new(
    "NOMASTERLINK This primary has restarted, and its replicas may have data that it lacks",
);

/// State of this server in the group of its Sentinels, which all cores share.
#[derive(Debug, Default)]
pub struct Guard {
    /// Name of the group. Unset on a server without Sentinels.
    group: OnceLock<(Text, GroupMark)>,
    /// The [`Standing`] of the state, for gates.
    standing: AtomicU8,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    stage: Stage,
    /// Passed to core 0, which continues it.
    inquiry: Option<Inquiry>,
    /// Number of replicas that the Sentinels consider up.
    expected: usize,
    /// True if the Sentinels consider the primary down that they have named.
    is_primary_failing: bool,
    /// Data of a replica whose link is down.
    holding: Holding,
    /// True once a client or a Sentinel has set the role.
    is_ordered: bool,
}

#[derive(Debug, Default)]
enum Stage {
    /// The keys are not counted yet, or this server is a replica that has never had a link.
    Starting,
    Restarted(Restart),
    #[default]
    Trusted,
}

impl Stage {
    fn standing(&self) -> Standing {
        match self {
            Stage::Starting => Standing::Waiting,
            Stage::Restarted(restart) => restart.standing(),
            Stage::Trusted => Standing::Trusted,
        }
    }
}

impl Guard {
    /// Makes this server one of the group that `inquiry` is about. Must be called before the cores start.
    pub(super) fn join(&self, inquiry: Inquiry) {
        let name = inquiry.group();
        let mark = GroupMark::of(name.as_bytes());
        self.group.get_or_init(|| (name.clone(), mark));
        *self.lock() = State {
            stage: Stage::Starting,
            expected: inquiry.expected_replicas(),
            is_primary_failing: inquiry.is_primary_failing(),
            inquiry: Some(inquiry),
            holding: Holding::Uncounted,
            is_ordered: false,
        };
        let standing = Standing::Waiting as u8;
        self.standing.store(standing, Ordering::Release);
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Name of the group; None on a server without Sentinels.
    pub(crate) fn group(&self) -> Option<&Text> {
        self.group.get().map(|(name, _)| name)
    }

    /// Start of the replication IDs that this server creates.
    pub(super) fn mark(&self) -> Option<GroupMark> {
        self.group.get().map(|(_, mark)| *mark)
    }

    /// Consequence for clients while this server is a primary.
    #[inline]
    pub(crate) fn standing(&self) -> Standing {
        match self.standing.load(Ordering::Acquire) {
            0 => Standing::Trusted,
            1 => Standing::Waiting,
            2 => Standing::Open,
            _ => Standing::Outdated,
        }
    }

    /// Replicas that have more data than this primary.
    pub(crate) fn claimants(&self) -> Vec<ReplicaAddress> {
        match &self.lock().stage {
            Stage::Restarted(restart) => restart.claimants().cloned().collect(),
            Stage::Starting | Stage::Trusted => Vec::new(),
        }
    }

    /// Data that this replica reports to its primary.
    pub(super) fn holding(&self) -> Holding {
        self.lock().holding
    }

    /// True if the history `offered` is that of a stranger, and would replace keys. `linked` is the history of this replica if it has
    /// had a link to the same address. Otherwise only the Sentinels can tell a stranger from a primary without the parameter.
    pub(crate) fn is_foreign(&self, linked: Option<ReplicationId>, offered: ReplicationId) -> bool {
        let Some(mark) = self.mark().filter(|mark| !offered.has_mark(*mark)) else {
            return false;
        };
        let state = self.lock();
        let is_suspect = state.is_primary_failing || linked.is_some_and(|own| own.has_mark(mark));
        is_suspect && state.holding != Holding::Nothing
    }

    /// Records what the Sentinels say: the number of replicas that are up, and whether the primary is down.
    pub(super) fn record_answer(&self, replicas: usize, is_primary_failing: bool) {
        let mut state = self.lock();
        (state.expected, state.is_primary_failing) = (replicas, is_primary_failing);
    }

    /// True once a client or a Sentinel has set the role.
    pub(super) fn is_ordered(&self) -> bool {
        self.lock().is_ordered
    }
}

/// Changes the state. If that changes the standing, waiting clients pass the gates again.
fn change<T>(context: &mut CoreContext, work: impl FnOnce(&mut State) -> T) -> T {
    let guard = &context.process.replication.guard;
    let mut state = guard.lock();
    let before = state.stage.standing();
    let result = work(&mut state);
    let after = state.stage.standing();
    guard.standing.store(after as u8, Ordering::Release);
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

/// Trusts an open primary, because a client is about to write. Returns the standing, which another core may have changed.
fn accept_write(context: &mut CoreContext) -> Standing {
    change(context, |state| {
        if state.stage.standing() == Standing::Open {
            state.stage = Stage::Trusted;
        }
        state.stage.standing()
    })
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
    let is_own = request.is_some_and(|request| request.history == own);
    let holding = match is_own {
        true => Holding::Nothing,
        false => replica.holding,
    };
    let (address, now) = (replica.address(), context.steady);
    let is_admitted = change(context, |state| match &mut state.stage {
        Stage::Starting => false,
        Stage::Restarted(restart) => is_server && restart.admits(address, holding, request, now),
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
    count_keys(context, |core, has_keys| {
        let replication = &core.context.process.replication;
        let report = replication.following.report().filter(|it| it.was_joined);
        let lost = report.and_then(|report| report.lost);
        replication.guard.lock().holding = match has_keys {
            true if lost.is_some_and(|at| core.context.steady.0 - at.0 < RECENT) => Holding::Recent,
            true => Holding::Keys,
            false => Holding::Nothing,
        };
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
    if is_starting {
        count_keys(context, begin_as_primary);
    } else if context.process.replication.guard.standing() == Standing::Outdated {
        // Sentinels promote the replicas that an outdated primary lists, so only those with more data may remain.
        dismiss_replicas(context);
    }
}

fn begin_as_primary(core: &mut ServerCore, has_keys: bool) {
    let start = Former {
        id: ReplicationId::NONE,
        end: ReplicationOffset::default(),
    };
    let context = &mut core.context;
    let gap = match has_keys {
        _ if context.process.replication.members.knows_origin() => None,
        // The append-only file has the writes up to the end of the last process.
        true if context.settings.append_only.appendonly => None,
        true => Some(Gap::After(
            context
                .process
                .replication
                .history()
                .former()
                .unwrap_or(start),
        )),
        false => Some(Gap::Everything),
    };
    let now = context.steady;
    change(context, |state| {
        if matches!(state.stage, Stage::Starting) {
            let restart = gap.map(|gap| Restart::new(gap, now));
            state.stage = restart.map_or(Stage::Trusted, Stage::Restarted);
        }
    });
}

/// Passes `then` whether any core has a key.
fn count_keys(context: &mut CoreContext, then: fn(&mut ServerCore, bool)) {
    debug_assert_eq!(context.me(), ShardId(0));
    let has_keys = |core: &mut ServerCore| {
        let mut databases = core.context.engine.shard_ref().databases();
        databases.any(|(_, database)| !database.is_empty())
    };
    context.ask_each(has_keys, move |core, found| {
        then(core, found.contains(&true));
    });
}
