//! The server's part in [deliveries](engine::order::borrowing): a core runs its requests on cores that it has borrowed, and its
//! transactions, scripts and clients go on with the answers within the same tick.
//!
//! Invariant: no client is served between a change of the logical time and the delivery of the requests that were collected
//! before it. Its next command could overtake them.

use super::ServerCore;
use super::context::CoreContext;
use super::mail::{Answer, Mail, Request};
use crate::scripting::cross_shard::resume_cross_shard_runs;
use crate::scripting::trace_report::publish_script_traces;
use crate::tracking::invalidation::notify_readers;
use engine::order::block::{Op, OpKind};
use engine::order::borrowing::{Borrowed, Errand, Intake, LoanRole};
use engine::order::direct::Lenders;
use engine::order::{ShardId, Tag};
use engine::time::SteadyMillis;

/// Usual duration in nanoseconds from which scripts run on the threads of their shards. Wake-ups then cost a tenth of them.
const LONG_SCRIPT: f64 = 100_000.0;

/// Number of transactions in a tick from which they gain more than a busy core loses by a loan.
const MANY_TRANSACTIONS: usize = 8;

/// Prepares a new core.
pub(super) fn prepare(context: &mut CoreContext) {
    let units = LONG_SCRIPT / context.process.instance.rate.nanos_per_unit();
    context.engine.set_long_script(units as u64);
}

/// True if a core can borrow others or be borrowed. Requests that wait for room in the mesh must not be overtaken.
#[inline]
pub(crate) fn is_possible(context: &CoreContext) -> bool {
    !context.outgoing.is_flush_blocked && !context.process.threads.are_ending()
}

/// The kind of the collected requests, if they may be delivered now.
#[inline]
pub(crate) fn errand(context: &CoreContext) -> Option<Errand> {
    if !context.engine.has_outgoing() || has_message(context) {
        return None;
    }
    context.engine.errand()
}

/// True if a request other than a block waits for the flush, such as an invalidation or a line for MONITOR. Lenders flush
/// before their borrower, so the effects of a delivered command would overtake it.
pub(crate) fn has_message(context: &CoreContext) -> bool {
    let mut mail = context.outgoing.mail.iter();
    mail.any(|(_, mail)| matches!(mail, Mail::Request(_)))
}

/// True if messages for the subscribers of other cores wait for the flush.
pub(crate) fn has_published(context: &CoreContext) -> bool {
    let mut mail = context.outgoing.mail.iter();
    mail.any(|(_, mail)| matches!(mail, Mail::Answer(Answer::Messages(_))))
}

/// True if the requests of `core` are worth the wait for busy cores. `recent` is the number of hops in its last loan.
pub(crate) fn is_urgent(core: &ServerCore, recent: usize) -> bool {
    let context = &core.context;
    let transactions = context.engine.open_transactions() + recent + stopped_commands(context);
    transactions >= MANY_TRANSACTIONS || needs_all_locks(core)
}

/// About the number of commands that wait for the intake. They would run directly during a loan.
fn stopped_commands(context: &CoreContext) -> usize {
    const USUAL_COMMAND_BYTES: usize = 64;
    if !context.engine.intake().is_stopped() {
        return 0;
    }
    let ready = context.outgoing.ready.iter().take(MANY_TRANSACTIONS);
    let clients = ready.filter_map(|conn| context.connections.get(*conn));
    clients
        .map(|client| client.input.buffered().len().div_ceil(USUAL_COMMAND_BYTES))
        .sum()
}

/// True if a script or long transaction of this core holds all locks, or waits for them.
fn needs_all_locks(core: &ServerCore) -> bool {
    core.scripting.cross_shard.need_all_locks()
}

/// True if a borrower may run a message for its lender. A script was sent because it is to run on the lender's own thread.
pub(crate) fn may_run(request: &Request) -> bool {
    let is_bound = |op: &Op| matches!(op.kind, OpKind::ShardTask | OpKind::Script(_));
    match request {
        Request::Block(block) => !block.ops.iter().any(is_bound),
        Request::TellLog => true,
        Request::Handover(_) | Request::Tell { .. } | Request::Ask { .. } => false,
    }
}

/// Begins the part of `core` in a loan. It precedes the reading of the loan's time.
pub(crate) fn begin(core: &mut ServerCore, loan: LoanRole) {
    core.context.engine.set_loan(loan);
    core.log.journaling.hold_horizon(&core.context);
    core.pubsub.progress.begin_work(&core.context);
}

/// Delivers the collected requests, and handles their answers. Returns false if they have to be sent as messages.
pub(crate) fn deliver(core: &mut ServerCore, errand: Errand, borrowed: &mut dyn Borrowed) -> bool {
    let context = &mut core.context;
    if !context.engine.deliver(errand, borrowed, context.now) {
        return false;
    }
    if context.engine.shard_ref().has_memory_limit() {
        context.engine.shard().read_ledger();
    }
    if errand == Errand::Locks {
        context.engine.set_intake(Intake::UntilLocks);
    }
    core.take_own_answers();
    notify_readers(&mut core.context, None);
    true
}

/// Resumes the scripts that a delivery has answered, and serves waiting clients if `takes_commands`.
pub(crate) fn resume(core: &mut ServerCore, borrowed: &mut dyn Borrowed, takes_commands: bool) {
    resume_cross_shard_runs(core, borrowed);
    if takes_commands && !core.context.engine.has_further_hops() && !has_message(&core.context) {
        let mut lenders = Lenders::new(borrowed, &mut core.context.engine);
        core.serve_ready(Some(&mut lenders));
        core.context.statistics.counts.direct_commands += lenders.commands;
    }
    core.take_own_answers();
    core.take_finished();
}

/// Runs a request for which [`may_run`] is true. Answers for the lender's own clients stay in its mail.
pub(crate) fn run_for_lender(lender: &mut ServerCore, tag: Tag, request: Request) {
    match request {
        Request::Block(block) => lender.run_block(tag, block),
        Request::TellLog => lender.log.request_shipment(),
        _ => unreachable!("other requests need the core's own thread"),
    }
    notify_readers(&mut lender.context, None);
}

/// Ends the part of a lender in a loan to `borrower`, with those steps of a tick that precede answers.
pub(crate) fn give_back(lender: &mut ServerCore, borrower: ShardId) {
    lender.context.engine.set_loan(LoanRole::None);
    // The keeper of the log is awake now. Later the lender would have to wake up for its shipment.
    if borrower == ShardId(0) && lender.context.engine.shard_ref().log.has_entries() {
        lender.log.request_shipment();
    }
    lender.make_room_in_loan();
    publish_script_traces(lender, None);
    lender.publish_effects();
    lender.record_effects();
    lender.context.statistics.counts.core_loans += 1;
    lender.context.count_tick();
}

/// True if a loan has left work that can't wait until `planned`, when the lender wakes up by itself.
pub(crate) fn needs_owner_before(lender: &ServerCore, planned: SteadyMillis) -> bool {
    let context = &lender.context;
    !context.outgoing.dirty.is_empty()
        || !context.outgoing.output.is_empty()
        || lender.pubsub.batching.next().is_some()
        || context.engine.shard_ref().retired() > 0
        || lender.next_wake() < planned
}

/// Withdraws the questions for log positions that `answer` has dealt with.
#[inline]
pub(crate) fn answer_log_questions(
    context: &mut CoreContext,
    mut answer: impl FnMut(ShardId) -> bool,
) {
    if !context.has_mail() {
        return;
    }
    context
        .outgoing
        .mail
        .retain(|(to, mail)| !(matches!(mail, Mail::Request(Request::TellLog)) && answer(*to)));
}

/// Notes that the collected requests leave as messages. If a request for locks is among them, so will the next ones. After a failed
/// attempt at a loan, the core tries again only if many commands wait for that loan.
#[inline]
pub(super) fn note_flush(context: &mut CoreContext) {
    let intake = context.engine.intake();
    if intake.is_stopped() {
        let tries_again =
            intake == Intake::AwaitsLoan && stopped_commands(context) >= MANY_TRANSACTIONS;
        let next = if tries_again {
            Intake::UntilLocks
        } else {
            Intake::Batches
        };
        context.engine.set_intake(next);
    }
}

/// Ends the deliveries of a tick, after all lenders were given back.
pub(crate) fn end(core: &mut ServerCore) {
    core.context.engine.set_loan(LoanRole::None);
    publish_script_traces(core, None);
    core.publish_effects();
    core.limit_clients();
}
