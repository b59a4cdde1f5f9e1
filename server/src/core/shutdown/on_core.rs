//! Methods of [`ServerCore`] for `shutdown.rs`, which has the state and its invariants.

use super::ShutdownOptions;
use crate::aof::state::Phase;
use crate::config::topic::general::SaveOnSignal;
use crate::core::ServerCore;
use crate::core::exclusive::NO_CLIENT;
use crate::core::waiting::Waiting;
use crate::launch::shutdown_signals::{self, Signal};
use crate::sessions::pause::Reason;
use crate::snapshot::job::{Ended, Job, Outcome, Purpose};
use engine::command::error::CommandError;
use engine::order::{Exclusive, ShardId};
use engine::shard::context::Caller;

const CANNOT: CommandError = CommandError::new("ERR Errors trying to SHUTDOWN. Check logs.");

impl ServerCore {
    /// Shuts the process down, unless its data has to be saved and that fails. Clients that wait for the end only get a reply
    /// if it fails.
    pub fn shut_down(&mut self, options: ShutdownOptions) {
        if self.process.graceful_shutdown.is_under_way() {
            // The shutdown in progress keeps its own options.
            return;
        }
        tracing::warn!("User requested shutdown...");
        match self.has_to_wait_for_replicas(options) {
            true => self.say_farewell(options),
            false => self.finish(options),
        }
    }

    /// Continues the shutdown after the wait for replicas.
    pub(in crate::core) fn finish(&mut self, options: ShutdownOptions) {
        self.log_lagging();
        if self.process.saves.give_up(|it| it != Purpose::Rewrite) {
            tracing::warn!("There is a child saving an .rdb. Killing it!");
        }
        if self.process.append_only.phase() == Phase::Beginning {
            if !options.force {
                tracing::warn!("Writing initial AOF, can't exit.");
                return self.stay();
            }
            tracing::warn!("Writing initial AOF. Exit anyway.");
        }
        if !self.wants_last_snapshot(options) {
            return self.end_process(None);
        }
        tracing::info!("Saving the final RDB snapshot before exiting.");
        self.when_free(move |core| core.save_and_end(options));
    }

    fn wants_last_snapshot(&self, options: ShutdownOptions) -> bool {
        let is_asked = match options.save {
            SaveOnSignal::Save => true,
            SaveOnSignal::Nosave => false,
            SaveOnSignal::Default => !self.settings.snapshot.save.0.is_empty(),
        };
        // A Sentinel may share its folder with a server, whose file it must not replace.
        is_asked && !self.process.loading.is_under_way() && self.tasks.sentinel.is_none()
    }

    fn save_and_end(&mut self, options: ShutdownOptions) {
        let job = Job::dump(Purpose::Final, &self.settings);
        let then = move |core: &mut ServerCore, ended: Ended| match ended.outcome {
            Outcome::Saved => core.end_process(ended.locks),
            _ if options.force => {
                tracing::warn!("Error trying to save the DB. Exit anyway.");
                core.end_process(ended.locks);
            }
            _ => {
                tracing::warn!("Error trying to save the DB, can't exit.");
                core.process.replication.reopen_history();
                if let Some(locks) = ended.locks {
                    core.unlock_everything(locks, |_| None, |_| ());
                }
                core.stay();
            }
        };
        self.begin_save(job, |_| (), then);
    }

    /// Cancels the shutdown because the data could not be saved.
    fn stay(&mut self) {
        tracing::warn!(
            "Errors trying to shut down the server. Check the logs for more information."
        );
        shutdown_signals::forget();
        self.refuse_end();
    }

    /// Keeps the process running: resumes writes, and sends an error to the clients that wait for the end.
    fn refuse_end(&mut self) {
        let go_on = |core: &mut ServerCore| {
            core.end_pause(Reason::Shutdown);
            core.refuse_waits_for_end(&CANNOT);
        };
        let cores = self.process.all_cores();
        self.tell(cores, go_on);
    }

    /// Cancels a shutdown (SHUTDOWN ABORT). Returns true if there was one.
    pub(crate) fn abort_shutdown(&mut self) -> bool {
        let was_signalled = shutdown_signals::forget();
        let was_asked = self.process.take_end_request();
        let was_waiting = self.process.graceful_shutdown.give_up();
        if was_waiting {
            self.refuse_end();
        }
        was_waiting || was_asked || was_signalled
    }

    /// Stops every core after all writes are in the log.
    fn end_process(&mut self, locks: Option<Exclusive>) {
        if !self.engine.shard_ref().log.is_read {
            return self.stop_cores();
        }
        if locks.is_some() {
            return self.end_under_all_locks();
        }
        let then = |core: &mut ServerCore, _, _| core.end_under_all_locks();
        self.lock_everything(NO_CLIENT, Caller::default(), then);
        // A message, so that the locks are requested before any script is rolled back and requests its own again.
        self.tell_one(self.me(), |core| core.process.busy.begin_end());
    }

    /// Stops every core after the log has all writes from before the locks, which the caller holds.
    pub(crate) fn end_under_all_locks(&mut self) {
        self.complete_log(Self::stop_cores);
    }

    /// Stops every core at the end of the tick in which it notices the request.
    fn stop_cores(&mut self) {
        self.process.shut_down();
        // This question only wakes the other cores.
        self.ask_all(Waiting::NoReply, |_| (), |_, _, _| Ok(()));
    }

    /// Starts the shutdown that a signal has requested. Only core 0 does this, in its periodic work, so that SHUTDOWN ABORT can
    /// cancel the request before.
    pub(in crate::core) fn obey_end_request(&mut self) {
        if self.me() == ShardId(0) && self.process.take_end_request() {
            let general = &self.settings.general;
            let options = match shutdown_signals::pending() {
                Some(Signal::Interrupt) => general.shutdown_on_sigint,
                _ => general.shutdown_on_sigterm,
            };
            self.shut_down(options);
        }
    }
}
