//! Shutdown of the process, requested by SHUTDOWN or by a signal. Core 0 carries it out. This file has a function for each
//! event, with one `match` on the [`State`]; `steps.rs` enters the states.
//!
//! ```text
//!   Running ─> FailingOver ─> AwaitingReplicas ─> AwaitingSnapshot ─> Saving ─> Ending ─> Ended
//!      ^────────────┴────────────────┴───────────────────┴──────────────┘  SHUTDOWN ABORT, or a failure
//! ```
//!
//! Invariant: a further request joins the shutdown in progress. Only SHUTDOWN ABORT or a failure ends the last snapshot early.

mod replicas;
mod state;
mod steps;

use super::ServerCore;
use super::context::CoreContext;
use super::modules::Module;
use crate::replication::failover::check_failover;
use config::topic::general::{SaveOnSignal, SignalShutdown};
use engine::command::error::CommandError;
use engine::order::ShardId;
use engine::time::SteadyMillis;
use launch::shutdown_signals::{self, Signal};
use replicas::replicas_are_in_sync;
pub(crate) use state::Caller;
pub use state::{Attempt, Shutdown, State};
pub(crate) use steps::end_under_all_locks;
use storage::snapshot::job::{Ended, Outcome};

const NO_SHUTDOWN: CommandError = CommandError::new("ERR No shutdown in progress.");
const TOO_LATE: CommandError = CommandError::new("ERR The shutdown can't be aborted any more.");

/// Options of a shutdown, from the arguments of SHUTDOWN or the parameters for signals.
pub type ShutdownOptions = SignalShutdown;

pub(crate) const MODULE: Module = Module {
    background: |core| {
        if is_due(&core.context) {
            on_tick(core);
        }
    },
    // Only the core that has started a snapshot learns of its end.
    deadline: |core| {
        let context = &core.context;
        let polls = is_due(context)
            && matches!(context.process.shutdown.state(), State::AwaitingSnapshot(_));
        polls.then_some(SteadyMillis(context.steady.0 + 1))
    },
    ..Module::IDLE
};

/// True on core 0 if there is a shutdown or a signal.
#[inline]
fn is_due(context: &CoreContext) -> bool {
    context.me() == ShardId(0) && context.process.shutdown.is_active()
}

/// Passes the SHUTDOWN of a client to core 0.
pub(crate) fn request_shutdown(
    context: &mut CoreContext,
    options: ShutdownOptions,
    caller: Caller,
) {
    // Only a signal begins with a failover.
    let options = ShutdownOptions {
        failover: false,
        ..options
    };
    context.tell_one(ShardId(0), move |core| {
        core.context.process.shutdown.add_caller(caller);
        on_request(core, options);
    });
}

/// SHUTDOWN or a signal has arrived.
fn on_request(core: &mut ServerCore, options: ShutdownOptions) {
    let process = core.context.process.clone();
    let needs_no_snapshot = options.save == SaveOnSignal::Nosave;
    // A slow script keeps the last snapshot from beginning, perhaps for ever. NOSAVE is the documented way out.
    let escapes_script = needs_no_snapshot && process.scripting.busy.origin().is_some();
    // On its own, this request would end the process even if the disk fails.
    let joined = |mut attempt: Attempt| {
        tracing::warn!("The shutdown in progress goes on, and saves the final RDB snapshot.");
        attempt.options.force |= options.force || needs_no_snapshot;
        attempt
    };
    match process.shutdown.state() {
        State::Running => steps::begin(core, options),
        State::FailingOver { .. } if options.failover => {}
        State::FailingOver { .. } => {
            tracing::warn!("Another shutdown request ends the wait for a failover.");
            steps::begin(core, options);
        }
        State::AwaitingReplicas { .. } | State::AwaitingSnapshot(_) | State::Saving(_)
            if escapes_script =>
        {
            process.storage.saves.give_up_final();
            steps::begin(core, options);
        }
        // As in Redis, the shutdown in progress keeps its own options.
        State::AwaitingReplicas { .. } => {}
        State::AwaitingSnapshot(attempt) => process
            .shutdown
            .enter(State::AwaitingSnapshot(joined(attempt))),
        State::Saving(attempt) => process.shutdown.enter(State::Saving(joined(attempt))),
        State::Ending | State::Ended => {}
    }
}

/// SHUTDOWN ABORT has arrived on core 0.
///
/// # Errors
/// The reply if no shutdown was cancelled.
pub(crate) fn on_abort(core: &mut ServerCore) -> Result<(), CommandError> {
    let context = &mut core.context;
    let was_posted = context.process.shutdown.take_signal().is_some();
    let was_signalled = shutdown_signals::forget() || was_posted;
    match context.process.shutdown.state() {
        State::Running if !was_signalled => return Err(NO_SHUTDOWN),
        State::Ending | State::Ended => return Err(TOO_LATE),
        // A failover that was requested already goes on.
        State::Running
        | State::FailingOver { .. }
        | State::AwaitingReplicas { .. }
        | State::AwaitingSnapshot(_) => {}
        State::Saving(_) => context.process.storage.saves.give_up_final(),
    }
    tracing::info!("Shutdown manually aborted.");
    steps::keep_running(context);
    Ok(())
}

/// A tick of core 0 has begun. DEBUG PAUSE-CRON suspends this, so that a test can abort a signal.
#[cold]
fn on_tick(core: &mut ServerCore) {
    let process = core.context.process.clone();
    if let Some(signal) = process.shutdown.take_signal() {
        let general = &core.context.settings.general;
        let options = match signal {
            Signal::Interrupt => general.shutdown_on_sigint,
            Signal::Terminate => general.shutdown_on_sigterm,
        };
        on_request(core, options);
    }
    match process.shutdown.state() {
        // The thread that requests the failover can't watch the time, as a name server may block it.
        State::FailingOver { attempt, limit } if core.context.steady >= limit => {
            steps::end_failover(core, attempt, "no replica has taken over in time");
        }
        State::AwaitingSnapshot(attempt) => steps::save(core, attempt),
        State::Running
        | State::FailingOver { .. }
        | State::AwaitingReplicas { .. }
        | State::Saving(_)
        | State::Ending
        | State::Ended => {}
    }
}

/// The request for a failover has ended. `why` explains it if this server is still a primary.
fn on_failover_ended(core: &mut ServerCore, number: u64, why: &str) {
    match core.context.process.shutdown.state() {
        State::FailingOver { attempt, .. } if attempt.number == number => {
            steps::end_failover(core, attempt, why);
        }
        // The attempt was cancelled, or has gone on without this result.
        _ => {}
    }
}

/// Writes are paused, and the replication stream contains all earlier ones.
fn on_stream_complete(core: &mut ServerCore, number: u64) {
    match core.context.process.shutdown.state() {
        State::AwaitingReplicas { attempt, .. } if attempt.number == number => {
            core.context
                .process
                .shutdown
                .enter(State::AwaitingReplicas {
                    attempt,
                    is_stream_complete: true,
                });
            if !replicas_are_in_sync(&core.context) {
                tracing::info!("Waiting for replicas before shutting down.");
                core.replication.request_acknowledgements(&mut core.context);
            }
            on_replica_progress(core);
        }
        // The attempt was cancelled, or has reached its deadline.
        _ => {}
    }
}

/// A replica has acknowledged data or has left, or time has passed.
fn on_replica_progress(core: &mut ServerCore) {
    let context = &core.context;
    match context.process.shutdown.state() {
        State::AwaitingReplicas {
            attempt,
            is_stream_complete,
        } if context.steady >= attempt.deadline
            || is_stream_complete && replicas_are_in_sync(context) =>
        {
            steps::end_wait_for_replicas(core, attempt);
        }
        _ => {}
    }
}

/// The last snapshot of the attempt with this number has ended.
fn on_save_ended(core: &mut ServerCore, number: u64, ended: Ended) {
    let context = &mut core.context;
    match context.process.shutdown.state() {
        State::Saving(attempt) if attempt.number == number => match ended.outcome {
            Outcome::Saved => steps::end_process(context, ended.locks),
            // A full sync has got the locks first. The file on the disk is the snapshot that it loads.
            Outcome::GivenUp if context.process.storage.loading.is_under_way() => {
                steps::end_process(context, ended.locks);
            }
            _ if attempt.options.force => {
                tracing::warn!("Error trying to save the DB. Exit anyway.");
                steps::end_process(context, ended.locks);
            }
            _ => {
                tracing::warn!("Error trying to save the DB, can't exit.");
                steps::release_data(context, ended.locks);
                steps::fail(context);
            }
        },
        // The attempt was cancelled.
        _ => steps::release_data(context, ended.locks),
    }
}

impl ServerCore {
    /// Continues a failover or shutdown that waits for replicas, as these may have made progress. Runs on core 0.
    pub(crate) fn check_replica_progress(&mut self) {
        check_failover(self);
        on_replica_progress(self);
    }
}
