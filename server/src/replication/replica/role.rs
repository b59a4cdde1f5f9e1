//! Changes of role: this server becomes a replica, follows another primary, or becomes a primary.
//!
//! ```text
//!   core 0: clients can no longer write, or all that was received from the old primary has run
//!     ─> all cores have the new parameters, so no core starts a write in the old role
//!     ─> all locks are granted: everything submitted has run, the log is complete
//!     ─> core 0: a new history begins, or the link to the new primary
//!     ─> all cores take the role ─> the locks are released ─> the client gets its reply
//! ```

use super::apply::Applying;
use super::link::Followed;
use super::link::connection::disconnect;
use super::link::history::dismiss_replicas;
use super::primary_address;
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::core::exclusive::NO_CLIENT;
use crate::core::reconfigure::Change;
use crate::log::shipping::complete_log;
use crate::replication::core_state::CoreReplication;
use crate::replication::lifecycle;
use crate::replication::members::gates::mark_blocked_writers;
use crate::replication::members::on_primary::{begin_membership, lead_members, resign_as_member};
use config::topic::replication::Primary;
use engine::command::error::CommandError;
use engine::effect::readers::Reader;
use engine::order::{Exclusive, ShardId, ShardTask};
use engine::shard::Shard;
use engine::shard::context::Caller;
use engine::time::{SteadyMillis, UnixMillis};
use launch::logging::{self, Role};
use peers::login::shown;
use runtime::waiting::Waiting;
use std::sync::Arc;
use storage::replication::replica::following::{ReplicationRole, Report};
use storage::snapshot::job::{AtCut, record_from};

/// Value of `keep_expired_until` that keeps expired keys without a time limit: on replicas, and during a pause.
pub(crate) const ALWAYS: UnixMillis = UnixMillis(i64::MAX);

const UNBLOCKED: CommandError = CommandError::new(
    "UNBLOCKED force unblock from blocking operation, instance state changed (master -> replica?)",
);

/// The reply to REPLICAOF during FAILOVER.
pub(crate) const FAILING_OVER: CommandError =
    CommandError::new("ERR REPLICAOF not allowed while failing over.");

/// Continuation after all cores have taken the new role.
type Then = Box<dyn FnOnce(&mut ServerCore, Waiting)>;

/// Result of a request for another role.
enum RoleChange {
    /// Nothing to do: this server already follows that primary.
    Already,
    /// The role stays, for example because this replica lacks a write of its primary.
    Refused(CommandError),
    /// The role is changing. All cores must adopt these parameters.
    Begun(Change),
}

/// Counts the requests for a role. They are decided in the order of their arrival, so that the server ends in the role
/// that was requested last.
#[derive(Default)]
pub(in crate::replication) struct RoleRequests {
    arrived: u64,
    decided: u64,
}

impl RoleRequests {
    /// Returns the number of requests that arrived before this one.
    fn take_ticket(&mut self) -> u64 {
        self.arrived += 1;
        self.arrived - 1
    }
}

impl CoreReplication {
    /// On core 0, while all locks are held and nothing else runs: starts the new role.
    fn begin_role(&mut self, context: &mut CoreContext) {
        self.role_changes -= 1;
        let former = self.followed.take();
        match context.settings.replication.replicaof.clone() {
            Some(primary) => self.begin_to_follow(context, primary, former),
            // There may be no link to a primary yet, if REPLICAOF NO ONE came right after another REPLICAOF.
            None if context.process.replication.following.is_replica() => {
                self.left_history = Some(context.process.replication.history().id());
                begin_own_history(context);
                self.announce_version(context);
            }
            None => return,
        }
        lifecycle::role_changed(context);
    }

    fn begin_to_follow(
        &mut self,
        context: &mut CoreContext,
        primary: Primary,
        former: Option<Box<Followed>>,
    ) {
        let (applying, is_resumable, is_unrelated) = match former {
            Some(former) => (former.applying, former.is_resumable, former.is_unrelated),
            None => {
                tracing::info!(
                    peer = shown(&primary),
                    "Before turning into a replica, using my own master parameters to synthesize a cached master: I may be \
                     able to synchronize with the new master with just a partial transfer."
                );
                (Applying::default(), true, false)
            }
        };
        logging::set_role(Role::Replica);
        resign_as_member(context);
        let mut followed = Followed::new(primary, applying, is_resumable);
        followed.is_unrelated = is_unrelated;
        followed.left_history = self.left_history;
        if self.role_changes > 0 {
            // An overlapping change will replace this link, and relies on having stopped the stream.
            followed.link.stop();
        }
        self.followed = Some(Box::new(followed));
    }

    /// Sets the role at the start of the process. Called on each core.
    pub(crate) fn start_role(&mut self, context: &mut CoreContext) {
        let wanted = &context.settings.replication;
        begin_membership(context, wanted.replicaof.is_none());
        let Some(primary) = wanted.replicaof.clone() else {
            let state = &context.process.replication;
            state.following.set_read_only(wanted.read_only);
            let has_backlog = state.primary().backlog().is_some();
            let log = &mut context.engine.shard().log;
            return log.set_reader(Reader::Replicas, has_backlog);
        };
        if context.me() == ShardId(0) {
            let report = Report::begun(primary.clone(), SteadyMillis(0));
            let following = &context.process.replication.following;
            following.set(ReplicationRole::Disconnected, Some(report));
            following.set_read_only(context.settings.replication.read_only);
            let followed = Followed::new(primary, Applying::default(), false);
            self.followed = Some(Box::new(followed));
        }
        // This core may start before core 0 has set the role of the process.
        let shard = context.engine.shard();
        shard.keep_expired_until = ALWAYS;
        shard.own_expiries.keep(true);
    }
}

/// The client or feature that has asked this server to become a primary or a replica. The log names it.
#[derive(Clone)]
pub(crate) struct Requester {
    /// ID of the requesting client; None for a feature such as the cluster.
    pub(crate) client: Option<u64>,
    pub(crate) text: String,
}

impl Requester {
    /// A feature of this server.
    pub(crate) fn feature(name: &str) -> Self {
        Requester {
            client: None,
            text: name.to_owned(),
        }
    }
}

/// REPLICAOF: follows the primary `wanted`, or becomes a primary if None.
pub(crate) fn change_role(
    context: &mut CoreContext,
    wanted: Option<Primary>,
    from: Requester,
    waiting: Waiting,
) {
    change_role_then(context, wanted, from, waiting, ServerCore::reply_ok);
}

/// Like [`change_role`], but runs `then` after the change instead of replying OK.
pub(crate) fn change_role_then(
    context: &mut CoreContext,
    wanted: Option<Primary>,
    from: Requester,
    waiting: Waiting,
    then: impl FnOnce(&mut ServerCore, Waiting) + 'static,
) {
    let mut ticket = None;
    let begin = move |core: &mut ServerCore| {
        let ticket = *ticket.get_or_insert_with(|| core.replication.role_requests.take_ticket());
        if ticket != core.replication.role_requests.decided {
            return None;
        }
        if !follows_already(core, wanted.as_ref())
            && let Some(followed) = &mut core.replication.followed
            && !followed.finish_stream()
        {
            return None;
        }
        core.replication.role_requests.decided += 1;
        Some(begin_requested_change(core, wanted.clone(), &from))
    };
    context.await_one(ShardId(0), begin, move |core, result| match result {
        RoleChange::Begun(change) => {
            spread_role(&mut core.context, change, waiting, Box::new(then))
        }
        RoleChange::Refused(error) => core.reply_to(waiting, |_, _| Err(error)),
        RoleChange::Already => core.reply_to(waiting, |_, reply| {
            reply.simple("OK Already connected to specified master");
            Ok(())
        }),
    });
}

fn begin_requested_change(
    core: &mut ServerCore,
    wanted: Option<Primary>,
    requester: &Requester,
) -> RoleChange {
    let Requester { client, text: from } = requester;
    // A failover may have begun since the client's core has checked that.
    if client.is_some()
        && wanted.is_some()
        && core.context.process.replication.failover().is_under_way()
    {
        return RoleChange::Refused(FAILING_OVER);
    }
    if wanted.is_none()
        && let Err(error) = check_promotion(core)
    {
        tracing::warn!(client, "{}", error.line());
        return RoleChange::Refused(error);
    }
    if follows_already(core, wanted.as_ref()) {
        tracing::info!(
            peer = primary_address(&core.context),
            client,
            "REPLICAOF would result into synchronization with the master we are already connected with. No operation \
             performed."
        );
        return RoleChange::Already;
    }
    match &wanted {
        Some(primary) => {
            let peer = shown(primary);
            tracing::info!(
                peer,
                client,
                "REPLICAOF {peer} enabled (user request from '{from}')"
            );
        }
        None if core.context.settings.replication.replicaof.is_some() => {
            tracing::info!(
                peer = primary_address(&core.context),
                client,
                "MASTER MODE enabled (user request from '{from}')"
            );
        }
        None => {}
    }
    RoleChange::Begun(begin_role_change(core, wanted))
}

/// True if this server follows `wanted` already. False if the link has stopped at a refused command, so that REPLICAOF replaces it.
fn follows_already(core: &ServerCore, wanted: Option<&Primary>) -> bool {
    let followed = core.replication.followed.as_deref();
    wanted.is_some()
        && core.context.settings.replication.replicaof.as_ref() == wanted
        && followed.is_none_or(Followed::has_all_writes)
}

/// Checks that no command of the primary was refused. A node of a cluster has won its
/// election by now, for which it stands only with complete data.
fn check_promotion(core: &ServerCore) -> Result<(), CommandError> {
    let Some(followed) = &core.replication.followed else {
        return Ok(());
    };
    let is_allowed = core.context.settings.replication.promote_incomplete
        || core.context.settings.cluster.enabled;
    let refusal = followed.applying.refusal.as_ref().filter(|_| !is_allowed);
    let error = refusal.map(|refusal| {
        CommandError::with(format!(
            "ERR This replica lacks writes of its master, as it could not {}. Set replica-promote-incomplete to \
             yes to promote it anyway",
            refusal.failed_step()
        ))
    });
    error.map_or(Ok(()), Err)
}

/// On core 0: starts to follow `wanted`, or to become a primary if None. The caller passes the result to
/// [`spread_role`].
pub(in crate::replication) fn begin_role_change(
    core: &mut ServerCore,
    wanted: Option<Primary>,
) -> Change {
    if let Some(primary) = &wanted {
        let mut report = Report::begun(primary.clone(), core.context.steady);
        let followed = core.replication.followed.as_ref();
        report.is_unrelated = followed.is_some_and(|followed| followed.is_unrelated);
        report.refusal = followed.and_then(|followed| followed.applying.refusal.clone());
        let following = &core.context.process.replication.following;
        following.set(ReplicationRole::Disconnected, Some(report));
    }
    core.replication.role_changes += 1;
    leave_primary(core);
    let mut settings = (*core.context.settings).clone();
    // No tool returns to a server that has changed its role, and with the mode it would never evict or expire keys again.
    if settings.memory.import_mode && settings.replication.replicaof.is_some() != wanted.is_some() {
        tracing::warn!("import-mode is turned off, as this server changes its role");
        settings.memory.import_mode = false;
        settings.memory.import_from = None;
    }
    settings.replication.replicaof = wanted;
    replace_settings(core, settings)
}

/// Closes the link to the primary.
fn leave_primary(core: &mut ServerCore) {
    let Some(mut followed) = core.replication.followed.take() else {
        return;
    };
    debug_assert!(
        followed.applying.has_run_all(),
        "no received write is dropped"
    );
    disconnect(core, &mut followed);
    followed.link.stop();
    core.replication.followed = Some(followed);
}

/// Completes on all cores the change of role that [`begin_role_change`] started, and runs `then`.
pub(in crate::replication) fn spread_role(
    context: &mut CoreContext,
    change: Change,
    waiting: Waiting,
    then: Then,
) {
    let adopt = move |core: &mut ServerCore| {
        core.adopt(&change);
        take_role(core);
    };
    context.ask_each(adopt, move |core, _| {
        core.context
            .lock_everything(NO_CLIENT, Caller::default(), move |core, locks, _| {
                complete_log(&mut core.context, move |core| {
                    end_role_change(&mut core.context, locks, waiting, then)
                });
            });
    });
}

fn end_role_change(context: &mut CoreContext, locks: Exclusive, waiting: Waiting, then: Then) {
    let begin = |core: &mut ServerCore| core.replication.begin_role(&mut core.context);
    context.ask_one(ShardId(0), begin, move |core, _| {
        let take = |core: &mut ServerCore| take_role(core);
        core.context.ask_each(take, move |core, _| {
            record_in_role(&mut core.context, locks, move |core| then(core, waiting));
        });
    });
}

/// Makes all shards record their writes as the present role needs it, and releases the locks.
pub(in crate::replication) fn record_in_role(
    context: &mut CoreContext,
    locks: Exclusive,
    then: impl FnOnce(&mut ServerCore) + 'static,
) {
    let record = recording_task(context);
    let task = move |shard| {
        let record = record.clone()?;
        Some(ShardTask::new(move |on: &mut Shard, _| record(on, shard)))
    };
    context.unlock_everything(locks, task, then);
}

/// Recording of writes in the new role, set on each shard. A primary records for its stream, or to notice the first write of
/// its term, and selects the database again at the start. A replica records nothing for replicas, as it passes on the stream of its primary.
fn recording_task(context: &CoreContext) -> Option<AtCut> {
    let state = &context.process.replication;
    if state.following.is_replica() {
        return Some(Arc::new(|shard: &mut Shard, _| {
            shard.log.set_reader(Reader::Replicas, false);
        }));
    }
    let has_backlog = state.primary().backlog().is_some();
    (has_backlog || state.history().version().is_some()).then(|| {
        record_from(
            context.process.storage.append_only.next_mark(),
            Reader::Replicas,
        )
    })
}

fn begin_own_history(context: &mut CoreContext) {
    lead_members(context);
    let state = &context.process.replication;
    let id = state.next_id();
    let mut history = state.history();
    tracing::warn!(
        "Setting secondary replication ID to {}, valid up to offset: {}. New replication ID is {id}",
        history.id(),
        history.offset().next_byte()
    );
    history.branch(id);
    history.stop_counting();
    drop(history);
    state.primary().begin(context.steady);
    state.following.set(ReplicationRole::Primary, None);
    logging::set_role(Role::Primary);
    // The replicas reconnect, and get the new replication ID with a partial resync.
    dismiss_replicas(context);
}

/// Takes the current role on this core. A replica hides expired keys until its primary deletes them. Blocked clients get an
/// error when the server becomes a replica; they stay blocked when it becomes a primary.
fn take_role(core: &mut ServerCore) {
    core.sessions.keep_expired(&mut core.context);
    if core.context.settings.replication.replicaof.is_none() {
        mark_blocked_writers(&mut core.context);
        return core.check_waits_again();
    }
    let context = &mut core.context;
    let waiting = context.connections.iter().filter(|it| it.blocked.is_some());
    let is_planned = context.process.replication.failover().is_under_way();
    let waiting = waiting.map(|it| (it.conn, it.forwarding.takes_part()));
    for (conn, follows) in waiting.collect::<Vec<_>>() {
        match is_planned && !follows {
            // Workers of Celery end at the error, but reconnect after a closed connection, as in any other switch of Sentinel.
            true => core.drop_wait(conn),
            false => core.refuse_any_wait(conn, UNBLOCKED),
        }
    }
}

/// On core 0: replaces parameters that CONFIG SET does not change. The caller passes the result to the other cores.
fn replace_settings(core: &mut ServerCore, settings: config::Settings) -> Change {
    let change = core.reconfigured.next_change(Arc::new(settings));
    core.adopt(&change);
    change
}
