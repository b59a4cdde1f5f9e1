//! First step of a shutdown with the option `failover`: a primary serves until a replica has taken over.
//!
//! Core 0 starts and ends the step; any core may cancel it. Core 0 also checks the time, as a name server can block the thread
//! of the [`Search`] for any time.

use super::ServerCore;
use super::graceful_shutdown::shutdown_deadline;
use super::process::Process;
use super::shutdown::ShutdownOptions;
use crate::forwarding::owner::await_end_of_links;
use crate::replication::successor::{Search, is_replica};
use engine::time::SteadyMillis;
use parking_lot::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

/// The shutdown that waits for a failover, if there is one.
#[derive(Debug, Default)]
pub(crate) struct ShutdownFailover {
    attempt: Mutex<Option<Attempt>>,
    /// True from the first attempt on. Until then the ticks of core 0, which alone uses it, need no lock.
    was_tried: AtomicBool,
}

#[derive(Clone, Copy, Debug)]
struct Attempt {
    /// Distinguishes this attempt from cancelled ones.
    number: u64,
    options: ShutdownOptions,
    /// End of this step. A quarter of `shutdown-timeout` remains for the replicas to receive the last writes.
    limit: SteadyMillis,
    /// End of `shutdown-timeout`.
    deadline: SteadyMillis,
}

impl ShutdownFailover {
    /// True if a shutdown waits for a failover.
    pub(crate) fn is_under_way(&self) -> bool {
        self.attempt.lock().is_some()
    }

    /// Ends the wait, but not a failover that was requested already. Returns true if there was one.
    pub(super) fn give_up(&self) -> bool {
        self.attempt.lock().take().is_some()
    }
}

impl ServerCore {
    /// Lets a replica take over if this server is a primary, and then shuts down.
    pub(super) fn fail_over_and_shut_down(&mut self, options: ShutdownOptions) {
        let context = &mut self.context;
        let shutdown = &context.process.graceful_shutdown;
        if shutdown.failover.is_under_way() {
            return;
        }
        if shutdown.is_under_way() || self.sentinel.is_some() || is_replica(&context.process) {
            return self.shut_down(options);
        }
        let deadline = shutdown_deadline(context);
        let number = context.process.replication.next_attempt();
        shutdown.failover.was_tried.store(true, Ordering::Relaxed);
        *shutdown.failover.attempt.lock() = Some(Attempt {
            number,
            options,
            limit: SteadyMillis(deadline.0 - (deadline.0 - context.steady.0) / 4),
            deadline,
        });
        let is_this = move |attempt: &Attempt| attempt.number == number;
        if deadline == context.steady {
            return self.end_shutdown_failover(is_this, "shutdown-timeout is 0");
        }
        tracing::info!("Requesting a failover before shutting down.");
        let settings = context.settings.clone();
        let work = move |process: &Process| {
            let attempt = &process.graceful_shutdown.failover.attempt;
            let search = Search {
                process,
                settings: &settings,
                is_awaited: &|| attempt.lock().as_ref().is_some_and(is_this),
            };
            search.run().map(|()| await_end_of_links(process))
        };
        let then = move |core: &mut ServerCore, result: Result<(), &'static str>| {
            let why = result.err().unwrap_or("this server was promoted again");
            core.end_shutdown_failover(is_this, why);
        };
        if let Err(error) = context.on_thread(work, then) {
            self.end_shutdown_failover(is_this, &format!("can't start a thread: {error}"));
        }
    }

    /// Continues a shutdown whose failover takes too long.
    pub(super) fn check_shutdown_failover(&mut self) {
        let failover = &self.context.process.graceful_shutdown.failover;
        if !failover.was_tried.load(Ordering::Relaxed) {
            return;
        }
        let (now, why) = (self.context.steady, "no replica has taken over in time");
        self.end_shutdown_failover(|attempt| now >= attempt.limit, why);
    }

    /// Continues the shutdown if its attempt `is_over`. Logs `why` if this server is still a primary.
    fn end_shutdown_failover(&mut self, is_over: impl Fn(&Attempt) -> bool, why: &str) {
        let process = &self.context.process;
        let current = &process.graceful_shutdown.failover.attempt;
        let Some(attempt) = current.lock().take_if(|attempt| is_over(attempt)) else {
            return;
        };
        match is_replica(process) {
            true => tracing::info!("A replica has taken over."),
            false => tracing::warn!("Shutting down without a failover: {why}"),
        }
        self.shut_down_by(attempt.options, attempt.deadline);
    }
}
