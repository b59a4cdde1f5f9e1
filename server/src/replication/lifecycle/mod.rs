//! Drives the [`Lifecycle`] of a server in a Sentinel's group or in a cluster: passes it the events of the server, and carries out
//! its actions on core 0.

pub(crate) mod gates;
pub(crate) mod versions;

use super::failover::abort_failover;
use super::named_primary::begin_corrections;
use super::replica::link::history::dismiss_replicas;
use super::replica::role::{Requester, change_role, record_in_role};
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::core::exclusive::NO_CLIENT;
use crate::log::shipping::complete_log;
use crate::sessions::Hold;
use config::topic::replication::Primary;
use engine::command::error::CommandError;
use engine::id::Id;
use engine::order::ShardId;
use engine::shard::context::Caller;
use engine::time::SteadyMillis;
use peers::login::shown;
use replication::DataVersion;
use replication::lifecycle::{Action, Applicant, Lifecycle, ReplicaAddress, Role, Service};
use replication::primary::{Introduction, Product, ResyncRequest};
use replication::replica::LinkState;
use replication::version::label::Label;
use replication::version::{Counter, Mandate, adapter};
use runtime::waiting::Waiting;

/// Replicas repeat their request after an error with this code.
const NOT_YET: CommandError = CommandError::new(
    "NOMASTERLINK This primary has restarted, and its replicas may have data that it lacks",
);
/// Time in milliseconds after which a fetch ends if it has no connection.
const FETCH_CONNECTION: i64 = 5000;

/// The state of core 0.
#[derive(Default)]
pub(super) struct Driver {
    /// True once the end of the load has been noticed.
    has_begun: bool,
    /// The start of a fetch whose end has not been requested yet.
    fetching_since: Option<SteadyMillis>,
    /// The last label that the AOF was sent.
    label: Label,
}

/// Passes an input to the life cycle. If that changes the service, waiting clients pass the gates again.
fn change<T>(context: &mut CoreContext, input: impl FnOnce(&mut Lifecycle) -> T) -> T {
    let (result, changed) = context.process.replication.life.change(input);
    let Some(service) = changed else {
        return result;
    };
    match service {
        Service::Comparing => tracing::info!(
            "Commands on data wait until the replicas have reported the versions of their data"
        ),
        Service::Yielding => tracing::warn!(
            "A replica has data that this primary lacks since its restart. It serves nothing, so that the replica replaces it"
        ),
        Service::Serving if context.settings.replication.replicaof.is_none() => {
            tracing::info!("No reachable replica has more data than this primary")
        }
        Service::Serving | Service::Loading => {}
    }
    context.tell_all(|core| core.context.release_all(Hold::Load));
    result
}

/// The role of a server that follows `primary`, or that follows no server.
pub(crate) fn role_with(primary: Option<&Primary>) -> Role {
    match primary {
        Some(_) => Role::Replica,
        None => Role::Primary,
    }
}

/// The present role and version. The role is that of the parameters, which change before the link does.
fn role_and_version(context: &CoreContext) -> (Role, DataVersion) {
    let role = role_with(context.settings.replication.replicaof.as_ref());
    let version = context.process.replication.history().version();
    (role, version.unwrap_or_default())
}

/// On core 0, while all locks are held: the server has changed its role.
pub(super) fn role_changed(context: &mut CoreContext) {
    let ((role, version), now) = (role_and_version(context), context.steady);
    change(context, |life| life.changed_role(role, version, now));
}

/// Records that a Sentinel, the cluster or an operator sets the role. A replica that has had no link since its start then compares like
/// any restarted primary: those who promote it may not have heard yet from other servers that have just returned.
pub(crate) fn role_chosen(context: &mut CoreContext, role: Role) {
    let mut guard = context.process.replication.guard.lock();
    (guard.is_ordered, guard.is_primary_failing) = (true, false);
    drop(guard);
    match role {
        Role::Primary => named(context),
        Role::Replica => return demoted(context),
    }
    if context.process.replication.following.is_replica() {
        change(context, Lifecycle::promoted);
    }
}

/// Records that an operator sets the role. The data of a server that is told to be the primary counts, whatever its replicas have.
pub(crate) fn role_ordered(context: &mut CoreContext, role: Role) {
    role_chosen(context, role);
    if role == Role::Replica {
        return;
    }
    let replication = &context.process.replication;
    match replication.following.report().map(|report| report.state) {
        Some(LinkState::Connected | LinkState::Sync) => {
            replication.life.lock().mandate = Mandate::Detached;
        }
        Some(_) => {}
        // The order has to outlast the next restart, even if no client writes before it.
        None => context.tell_one(ShardId(0), versions::begin_term_by_order),
    }
    change(context, Lifecycle::confirm);
}

/// Records that an order, or a majority of the Sentinels, names this server as the primary.
pub(super) fn named(context: &mut CoreContext) {
    if std::mem::take(&mut context.process.replication.life.lock().mandate) != Mandate::Named {
        context.tell_one(ShardId(0), versions::renew_term);
    }
}

/// Records that a replica is admitted. A server that others follow is no longer detached from its group.
pub(super) fn followed(context: &mut CoreContext, replica: &Introduction) {
    if !is_tool(replica) && context.process.replication.life.lock().mandate == Mandate::Detached {
        named(context);
    }
}

/// True if a primary may write without a client's command; see [`Lifecycle::may_write_unasked`].
pub(crate) fn may_write_unasked(context: &CoreContext) -> bool {
    let state = context.process.replication.life.lock();
    state
        .cycle()
        .may_write_unasked(state.census.as_ref(), context.steady)
}

/// Records that this server is told to follow a primary.
pub(super) fn demoted(context: &mut CoreContext) {
    change(context, Lifecycle::demoted);
}

/// On core 0: this replica has the data of its primary.
pub(super) fn linked(context: &mut CoreContext) {
    change(context, Lifecycle::linked);
}

/// Records a replica of this member, which `is_newer` by the rules of the members.
pub(super) fn hear_member(context: &mut CoreContext, replica: ReplicaAddress, is_newer: bool) {
    let now = context.steady;
    change(context, |life| life.hear_member(replica, is_newer, now));
}

/// The members have elected this primary, so it has all acknowledged writes.
pub(super) fn elected(context: &mut CoreContext) {
    change(context, Lifecycle::confirm);
}

/// Makes this primary yield to former members that are known to have newer data. It was never elected, so it has acknowledged none of
/// its own writes.
pub(super) fn give_way(context: &mut CoreContext, replicas: Vec<ReplicaAddress>) {
    let replication = &context.process.replication;
    if replication.guard.group().is_some()
        && !replication.following.is_replica()
        && !replicas.is_empty()
    {
        replication.history().set_counter(Counter::default());
        let now = context.steady;
        change(context, |life| life.give_way(replicas, now));
    }
}

/// Decides whether a replica gets data now. A primary that `is_member` accepts no data from a replica that is no member.
///
/// # Errors
/// It has to ask again.
pub(super) fn admit(
    context: &mut CoreContext,
    replica: &Introduction,
    request: Option<ResyncRequest>,
    is_member: bool,
) -> Result<(), CommandError> {
    let replication = &context.process.replication;
    let mut history = replication.history();
    let version = match replica.offer {
        Some(offer) => offer.version,
        None => adapter::of_request(request, history.id()),
    };
    history.note_term_of(&version);
    drop(history);
    let is_in_cluster = context.process.cluster.is_some();
    let applicant = Applicant {
        version,
        may_be_promoted: replica.offer.is_none_or(|offer| offer.may_be_promoted),
        may_be_fetched: replica.offer.is_some() && !is_member,
        keeps_asking: is_in_cluster || replica.product == Product::Darter,
        node_id: (replica.node_id.as_ref()).and_then(|id| Id::parse(id.as_bytes())),
    };
    // No failover could promote a backup, or a server outside of the cluster.
    let has_no_replicas = replication
        .life
        .lock()
        .census
        .as_ref()
        .is_some_and(|census| census.replicas.is_empty());
    let is_outsider = is_in_cluster && has_no_replicas && replica.node_id.is_none();
    let now = context.steady;
    let is_admitted = change(context, |life| match is_tool(replica) || is_outsider {
        true => life.admits_tool(),
        false => life.admits(replica.address(), applicant, now),
    });
    is_admitted.then_some(()).ok_or(NOT_YET)
}

/// True for a client that copies the data, but is no server.
fn is_tool(replica: &Introduction) -> bool {
    replica.port == 0 || replica.wants_snapshot_only || replica.is_observer
}

/// True if a primary asks this replica for its data, and has older data. It gets them although the replica has no link.
pub(crate) fn may_fetch(context: &CoreContext, asker: &Introduction) -> bool {
    let offer = asker.offer.filter(|offer| offer.is_fetching);
    let own = context.process.replication.history().version();
    own.zip(offer)
        .is_some_and(|(own, offer)| own.is_newer_than(&offer.version))
}

/// Notices the end of the load, in each tick.
#[inline]
pub(super) fn begin_if_loaded(core: &mut ServerCore) {
    let replication = &core.context.process.replication;
    if replication.life.service() == Service::Loading
        && core.context.me() == ShardId(0)
        && !replication.following.is_starting()
        && !std::mem::replace(&mut core.replication.life.has_begun, true)
    {
        begin(&mut core.context);
    }
}

/// Does the periodic work, on core 0.
pub(super) fn run_tasks(core: &mut ServerCore) {
    let replication = &core.context.process.replication;
    if replication.is_starting() || replication.history().version().is_none() {
        return;
    }
    tick(core);
    versions::run_tasks(core);
}

/// Takes up the role with which the server has started. Only the log shows the first write, so a primary records it from here on.
fn begin(context: &mut CoreContext) {
    context.lock_everything(NO_CLIENT, Caller::default(), |core, locks, _| {
        record_in_role(&mut core.context, locks, |core| {
            let (process, now) = (core.context.process.clone(), core.context.steady);
            let replication = &process.replication;
            let (role, version) = role_and_version(&core.context);
            let has_own_aof = replication.life.lock().has_own_aof;
            change(&mut core.context, |life| {
                life.loaded(role, version, has_own_aof, now);
            });
            core.replication.announce_version(&mut core.context);
            tick(core);
            let inquiry = replication.guard.lock().inquiry.take();
            if let Some(inquiry) = inquiry {
                begin_corrections(&mut core.context, inquiry);
            }
        });
    });
}

fn tick(core: &mut ServerCore) {
    let (now, context) = (core.context.steady, &mut core.context);
    let state = context.process.replication.life.lock();
    let (census, is_fetching) = (state.census.clone(), state.cycle().is_fetching());
    let needs_no_comparison = state.needs_no_comparison && !is_fetching;
    drop(state);
    if needs_no_comparison {
        return change(context, Lifecycle::confirm);
    }
    match change(context, |life| life.tick(census.as_ref(), now)) {
        Some(action) => carry_out(core, action),
        None if is_fetching => end_fetch_if_due(core),
        None => {}
    }
}

fn carry_out(core: &mut ServerCore, action: Action) {
    match action {
        Action::Settle => settle(&mut core.context),
        Action::Fetch((host, port)) => {
            // During a FAILOVER, the link would ask the source to take over, although that replica must not be promoted.
            abort_failover(core, "This primary has to fetch newer data first");
            let host = host.as_str().into();
            let source = Primary { host, port };
            let peer = shown(&source);
            tracing::warn!(
                peer,
                "This primary fetches the newer data of its replica {peer}"
            );
            core.replication.life.fetching_since = Some(core.context.steady);
            change_role(
                &mut core.context,
                Some(source),
                Requester::feature("fetch"),
                Waiting::NoReply,
            );
        }
        Action::GiveUp => tracing::warn!(
            "No replica has taken over: this primary serves its older data, and the newer writes are lost"
        ),
    }
}

fn settle(context: &mut CoreContext) {
    context.lock_everything(NO_CLIENT, Caller::default(), |core, locks, _| {
        complete_log(&mut core.context, move |core| {
            let (now, context) = (core.context.steady, &mut core.context);
            let action = change(context, |life| life.settled(now));
            if context.process.replication.life.service() == Service::Yielding {
                // Sentinels promote the replicas that a yielding primary lists, so only those with newer data may remain.
                dismiss_replicas(context);
            }
            context.unlock_everything(locks, |_| None, |_| ());
            if let Some(action) = action {
                carry_out(core, action);
            }
        });
    });
}

/// Makes this server the primary again once it has the data, or has failed to get it. It then compares anew.
fn end_fetch_if_due(core: &mut ServerCore) {
    let Some(report) = core.context.process.replication.following.report() else {
        return;
    };
    let now = core.context.steady;
    let is_over = |since: &mut SteadyMillis| match report.state {
        LinkState::Connected => true,
        LinkState::Connect | LinkState::Connecting => now.0 - since.0 > FETCH_CONNECTION,
        LinkState::Handshake | LinkState::Sync => false,
    };
    if core
        .replication
        .life
        .fetching_since
        .take_if(is_over)
        .is_some()
    {
        change_role(
            &mut core.context,
            None,
            Requester::feature("fetch"),
            Waiting::NoReply,
        );
    }
}
