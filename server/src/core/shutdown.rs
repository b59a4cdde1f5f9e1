//! Shutdown of the process, requested by SHUTDOWN or by a signal. One core carries it out and then stops all cores. It first
//! gives replicas time to catch up, see [`crate::core::graceful_shutdown`], and then saves a last snapshot if one is wanted. If
//! the snapshot fails, the server keeps running, unless the shutdown is forced.

use super::ServerCore;
use super::context::CoreContext;
use super::exclusive::NO_CLIENT;
use super::graceful_shutdown::{
    await_replicas, has_to_wait_for_replicas, log_lagging, shutdown_deadline,
};
use crate::aof::state::Phase;
use crate::launch::shutdown_signals::{self, Signal};
use crate::log::shipping::complete_log;
use crate::replication::replica::link::{pause_stream, resume_stream};
use crate::sessions::pause::Reason;
use crate::snapshot::job::{Ended, Job, Outcome, Purpose};
use crate::snapshot::save::begin_save;
use config::topic::general::{SaveOnSignal, SignalShutdown};
use engine::command::error::CommandError;
use engine::order::{Exclusive, ShardId};
use engine::shard::context::Caller;
use engine::time::SteadyMillis;

const CANNOT: CommandError = CommandError::new("ERR Errors trying to SHUTDOWN. Check logs.");

/// Options of a shutdown, from the arguments of SHUTDOWN or the parameters for signals.
pub type ShutdownOptions = SignalShutdown;

impl ServerCore {
    /// Shuts the process down, unless its data has to be saved and that fails. Clients that wait for the end only get a reply
    /// if it fails.
    pub fn shut_down(&mut self, options: ShutdownOptions) {
        if self.context.process.graceful_shutdown.failover.give_up() {
            tracing::warn!("Another shutdown request ends the wait for a failover.");
        }
        self.shut_down_by(options, shutdown_deadline(&self.context));
    }

    /// Shuts the process down, and waits for replicas until `deadline` at most.
    pub(super) fn shut_down_by(&mut self, options: ShutdownOptions, deadline: SteadyMillis) {
        if self.context.process.graceful_shutdown.is_under_way() {
            // The shutdown in progress keeps its own options.
            return;
        }
        tracing::warn!("User requested shutdown...");
        match has_to_wait_for_replicas(&self.context, options) {
            true => await_replicas(&mut self.context, options, deadline),
            false => self.finish_shutdown(options),
        }
    }

    /// Continues the shutdown after the wait for replicas.
    pub(super) fn finish_shutdown(&mut self, options: ShutdownOptions) {
        let context = &mut self.context;
        log_lagging(context);
        if context.process.saves.give_up(|it| it != Purpose::Rewrite) {
            tracing::warn!("There is a child saving an .rdb. Killing it!");
        }
        if context.process.append_only.phase() == Phase::Beginning {
            if !options.force {
                tracing::warn!("Writing initial AOF, can't exit.");
                return cancel_shutdown(context);
            }
            tracing::warn!("Writing initial AOF. Exit anyway.");
        }
        if !self.wants_last_snapshot(options) {
            return end_process(&mut self.context, None);
        }
        tracing::info!("Saving the final RDB snapshot before exiting.");
        self.context
            .when_free(move |core| save_and_end(&mut core.context, options));
    }

    fn wants_last_snapshot(&self, options: ShutdownOptions) -> bool {
        let is_asked = match options.save {
            SaveOnSignal::Save => true,
            SaveOnSignal::Nosave => false,
            SaveOnSignal::Default => !self.context.settings.snapshot.save.0.is_empty(),
        };
        // A Sentinel may share its folder with a server, whose file it must not replace.
        is_asked && !self.context.process.loading.is_under_way() && self.sentinel.is_none()
    }

    /// Starts the shutdown that a signal has requested. Only core 0 does this, in its periodic work, so that SHUTDOWN ABORT can
    /// cancel the request before.
    pub(super) fn handle_end_request(&mut self) {
        if self.context.me() != ShardId(0) {
            return;
        }
        self.check_shutdown_failover();
        if self.context.process.take_end_request() {
            let general = &self.context.settings.general;
            let options = match shutdown_signals::pending() {
                Some(Signal::Interrupt) => general.shutdown_on_sigint,
                _ => general.shutdown_on_sigterm,
            };
            match options.failover {
                true => self.fail_over_and_shut_down(options),
                false => self.shut_down(options),
            }
        }
    }
}

fn save_and_end(context: &mut CoreContext, options: ShutdownOptions) {
    let job = Job::dump(Purpose::Final, &context.settings);
    let then = move |core: &mut ServerCore, ended: Ended| match ended.outcome {
        Outcome::Saved => end_process(&mut core.context, ended.locks),
        _ if options.force => {
            tracing::warn!("Error trying to save the DB. Exit anyway.");
            end_process(&mut core.context, ended.locks);
        }
        _ => {
            tracing::warn!("Error trying to save the DB, can't exit.");
            core.context.process.replication.reopen_history();
            resume_stream(&mut core.context);
            if let Some(locks) = ended.locks {
                core.context.unlock_everything(locks, |_| None, |_| ());
            }
            cancel_shutdown(&mut core.context);
        }
    };
    begin_save(context, job, |_| (), then);
}

/// Cancels the shutdown because the data could not be saved.
fn cancel_shutdown(context: &mut CoreContext) {
    tracing::warn!("Errors trying to shut down the server. Check the logs for more information.");
    shutdown_signals::forget();
    refuse_end(context);
}

/// Keeps the process running: resumes writes, and sends an error to the clients that wait for the end.
fn refuse_end(context: &mut CoreContext) {
    let go_on = |core: &mut ServerCore| {
        core.end_pause(Reason::Shutdown);
        core.refuse_waits_for_end(&CANNOT);
    };
    context.tell_all(go_on);
}

/// Cancels a shutdown (SHUTDOWN ABORT). Returns true if there was one.
pub(crate) fn abort_shutdown(context: &mut CoreContext) -> bool {
    let was_signalled = shutdown_signals::forget();
    let was_asked = context.process.take_end_request();
    let was_failing_over = context.process.graceful_shutdown.failover.give_up();
    let was_waiting = context.process.graceful_shutdown.give_up();
    if was_waiting {
        refuse_end(context);
    }
    was_waiting || was_failing_over || was_asked || was_signalled
}

/// Stops every core after all writes are in the log.
fn end_process(context: &mut CoreContext, locks: Option<Exclusive>) {
    if !context.engine.shard_ref().log.is_read {
        return stop_cores(context);
    }
    if locks.is_some() {
        return note_end_and_stop(context);
    }
    // A replica would acknowledge the writes that wait behind the locks, and never store them.
    match context.process.replication.following.is_replica() {
        true => pause_stream(context, |core, _| lock_and_end(&mut core.context)),
        false => lock_and_end(context),
    }
}

fn lock_and_end(context: &mut CoreContext) {
    let then = |core: &mut ServerCore, _, _| note_end_and_stop(&mut core.context);
    context.lock_everything(NO_CLIENT, Caller::default(), then);
    // A message, so that the locks are requested before any script is rolled back and requests its own again.
    context.tell_one(context.me(), |core| core.context.process.busy.begin_end());
}

/// Stops every core after the log has all writes from before the locks, which the caller holds.
pub(crate) fn end_under_all_locks(context: &mut CoreContext) {
    complete_log(context, |core| stop_cores(&mut core.context));
}

/// As [`end_under_all_locks`], and lets a member note where its data ends. The stream of a primary
/// must have been paused before the locks were requested.
fn note_end_and_stop(context: &mut CoreContext) {
    complete_log(context, |core| {
        core.context.tell_one(ShardId(0), |core| {
            core.replication.note_end(&core.context, &core.log);
            stop_cores(&mut core.context);
        });
    });
}

/// Stops every core at the end of the tick in which it notices the request.
fn stop_cores(context: &mut CoreContext) {
    context.process.shut_down();
    // This question only wakes the other cores.
    context.ask_each(|_| (), |_, _| ());
}
