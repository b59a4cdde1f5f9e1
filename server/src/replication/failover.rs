//! FAILOVER: this server becomes the replica of one of its replicas, which takes over once it has all writes. With FORCE it
//! takes over at the deadline at the latest.
//!
//! ```text
//!   writes are paused ─> a replica has acknowledged everything ─> this server follows it: PSYNC .. FAILOVER
//!     ─> the replica is the primary ─> the pause ends, and this server refuses writes
//! ```
//!
//! Core 0 decides; the state is in [`storage::replication::state::ReplicationState`].

use super::core_state::CoreReplication;
use super::lifecycle::role_ordered;
use super::members::on_primary::run_member_tasks;
use super::pause_writes::{pause_writes, resume_writes};
use super::replica::link::Followed;
use super::replica::role::{begin_role_change, spread_role};
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::sessions::pause::Reason;
use config::topic::replication::Primary;
use config::value::Text;
use engine::command::error::CommandError;
use engine::order::ShardId;
use replication::Failover;
use replication::failover::{Cause, Order, Refusal, Step, Target};
use replication::lifecycle::{Role, Service};
use runtime::waiting::Waiting;

const NONE: CommandError = CommandError::new("ERR No failover in progress.");

/// Time in milliseconds for which FAILOVER ABORT waits for the reply of a replica that has been asked to take over.
const REPLY_WAIT: i64 = 500;

impl CoreReplication {
    /// Checks the arguments and the role, and starts the failover. Returns the number of the attempt.
    ///
    /// # Errors
    /// FAILOVER is not possible now, or its arguments don't fit.
    fn accept_failover(
        &mut self,
        context: &mut CoreContext,
        order: &Order,
    ) -> Result<u64, CommandError> {
        let state = &context.process.replication;
        let mut failover = state.failover();
        if state.following.is_replica() && !failover.is_under_way() {
            let why = "ERR FAILOVER is not valid when server is a replica.";
            return Err(CommandError::new(why));
        }
        failover
            .begin(order.clone(), &state.primary())
            .map_err(error)?;
        match &order.target {
            Some(target) => tracing::info!(peer = %target, "FAILOVER requested to {target}."),
            None => tracing::info!("FAILOVER requested."),
        }
        self.failover_attempt = state.next_attempt();
        Ok(self.failover_attempt)
    }
}

/// Starts a failover. The client `waiting` gets OK once writes are paused, or an error.
pub(crate) fn begin_failover(context: &mut CoreContext, order: Order, waiting: Waiting) {
    let home = context.me();
    context.tell_one(ShardId(0), move |core| {
        let context = &mut core.context;
        let attempt = match core.replication.accept_failover(context, &order) {
            Ok(attempt) => attempt,
            Err(why) => {
                let refuse = move |core: &mut ServerCore| core.reply_to(waiting, |_, _| Err(why));
                return context.tell_unless_parked(home, refuse);
            }
        };
        let confirm = move |core: &mut ServerCore, waiting: Waiting| {
            let reply = move |core: &mut ServerCore| core.reply_ok(waiting);
            core.context.tell_unless_parked(home, reply);
        };
        let complete = move |core: &mut ServerCore| writes_paused(core, attempt);
        // The pause is sent in the step that accepts, so that the end of the failover can't overtake it.
        pause_writes(context, Reason::Failover, waiting, confirm, complete);
    });
}

/// Continues the failover `attempt`: the stream now holds all writes made before the pause.
fn writes_paused(core: &mut ServerCore, attempt: u64) {
    if attempt == core.replication.failover_attempt {
        core.context.process.replication.failover().complete();
        core.replication.request_acknowledgements(&mut core.context);
        check_failover(core);
    }
}

/// On core 0: hands over if a replica may take over now, and gives up after the deadline.
pub(crate) fn check_failover(core: &mut ServerCore) {
    if !core.context.process.replication.failover().is_under_way() {
        return;
    }
    // A successor that lacks the newest list of members, or its own place in that list, might not be elected.
    run_member_tasks(core);
    let state = &core.context.process.replication;
    let failover = state.failover();
    let heard_until = super::primary::heartbeat::replicas_heard_until(&core.context);
    let primary = state.primary();
    // Its successor would not go on with the comparison.
    let all = (state.life.service() == Service::Serving).then(|| state.history().offset());
    let step = failover.look(&primary, all, heard_until);
    drop((primary, failover));
    match step {
        Step::Stay => {}
        Step::GiveUp => {
            abort_failover(core, "Replica never caught up before timeout");
        }
        Step::HandOver(target, cause) => begin_handing_over(core, target, cause),
    }
}

fn begin_handing_over(core: &mut ServerCore, target: Target, cause: Cause) {
    match cause {
        Cause::Synced => {
            tracing::info!(peer = %target, "Failover target {target} is synced, failing over.")
        }
        Cause::Forced => {
            tracing::info!(peer = %target, "Failover to {target} time out exceeded, failing over.");
        }
    }
    role_ordered(&mut core.context, Role::Replica);
    let host = Text::from(target.host.as_bytes());
    let port = target.port;
    let change = begin_role_change(core, Some(Primary { host, port }));
    *core.context.process.replication.failover() = Failover::HandsOver(target);
    spread_role(
        &mut core.context,
        change,
        Waiting::NoReply,
        Box::new(|_, _| ()),
    );
}

/// Ends the failover when the replica has taken over, or has refused to.
pub(super) fn end_failover(context: &mut CoreContext, has_taken_over: bool) {
    if has_taken_over {
        *context.process.replication.failover() = Failover::Idle;
        return resume_writes(context, Reason::Failover);
    }
    // Aborts in a later task, as the caller is still using the link to the replica.
    let abort = |core: &mut ServerCore| {
        abort_failover(core, "Failover target rejected psync request");
    };
    context.tell_one(ShardId(0), abort);
}

/// FAILOVER ABORT: this server stays the primary, or becomes it again. A replica that has been asked to take over may have done so
/// already, so its reply is awaited for a moment. If it has taken over, the abort is too late.
pub(crate) fn abort_failover_for(context: &mut CoreContext, waiting: Waiting) {
    let deadline = context.steady.0 + REPLY_WAIT;
    let abort = move |core: &mut ServerCore| {
        let is_under_way = core.context.process.replication.failover().is_under_way();
        let is_asked = core
            .replication
            .followed
            .as_deref()
            .is_some_and(Followed::awaits_verdict);
        let waits = is_under_way && is_asked && core.context.steady.0 < deadline;
        (!waits).then(|| abort_failover(core, "Failover manually aborted"))
    };
    context.await_one(ShardId(0), abort, move |core, was_under_way| {
        if was_under_way {
            core.reply_ok(waiting);
        } else {
            core.reply_to(waiting, |_, _| Err(NONE));
        }
    });
}

/// Returns false if no failover was in progress.
pub(super) fn abort_failover(core: &mut ServerCore, why: &str) -> bool {
    let was = std::mem::take(&mut *core.context.process.replication.failover());
    match was {
        Failover::Idle => return false,
        Failover::Waits { order, .. } => {
            let peer = order.target.map(|target| target.to_string());
            let to = peer.as_ref().map(|peer| format!(" to {peer}"));
            tracing::info!(peer, "Aborting failover{}: {why}", to.unwrap_or_default());
            resume_writes(&mut core.context, Reason::Failover);
        }
        Failover::HandsOver(target) => {
            tracing::info!(peer = %target, "Aborting failover to {target}: {why}");
            let change = begin_role_change(core, None);
            let then =
                |core: &mut ServerCore, _| resume_writes(&mut core.context, Reason::Failover);
            spread_role(&mut core.context, change, Waiting::NoReply, Box::new(then));
        }
    }
    true
}

fn error(refusal: Refusal) -> CommandError {
    CommandError::new(match refusal {
        Refusal::UnderWay => "ERR FAILOVER already in progress.",
        Refusal::NoReplicas => "ERR FAILOVER requires connected replicas.",
        Refusal::NothingToForce => {
            "ERR FAILOVER with force option requires both a timeout and target HOST and IP."
        }
        Refusal::NotAReplica => "ERR FAILOVER target HOST and PORT is not a replica.",
        Refusal::NotOnline => "ERR FAILOVER target replica is not online.",
    })
}
