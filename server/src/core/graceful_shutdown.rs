//! Graceful shutdown: pauses writes and waits for replicas up to a deadline, so that they have all data when the process ends.
//!
//! Any core may start or cancel it; core 0 checks the progress of the replicas.

use super::ServerCore;
use super::context::CoreContext;
use super::shutdown::ShutdownOptions;
use super::shutdown_failover::ShutdownFailover;
use super::waiting::Waiting;
use crate::replication::failover::check_failover;
use crate::replication::pause_writes::pause_writes;
use crate::sessions::pause::Reason;
use engine::time::SteadyMillis;
use parking_lot::{Mutex, MutexGuard};
use replication::primary::Replica;
use replication::{Primary, ReplicationOffset};

/// The shutdown that waits for replicas, if there is one.
#[derive(Debug, Default)]
pub struct GracefulShutdown {
    waiting: Mutex<Option<Wait>>,
    /// The step before this wait, in which writes are not paused.
    pub(crate) failover: ShutdownFailover,
}

#[derive(Clone, Copy, Debug)]
struct Wait {
    options: ShutdownOptions,
    /// Time at which the process ends even if replicas lag.
    deadline: SteadyMillis,
    /// Number of this attempt, which distinguishes it from cancelled ones.
    number: u64,
    /// True if the replication stream contains all writes.
    is_complete: bool,
}

impl GracefulShutdown {
    fn lock(&self) -> MutexGuard<'_, Option<Wait>> {
        self.waiting.lock()
    }

    /// True if a shutdown waits for replicas.
    pub fn is_under_way(&self) -> bool {
        self.lock().is_some()
    }

    /// Milliseconds until the deadline; None if no shutdown waits for replicas.
    pub fn remaining(&self, now: SteadyMillis) -> Option<i64> {
        self.lock().map(|wait| (wait.deadline.0 - now.0).max(0))
    }

    /// Ends the wait, either to shut down or to cancel the shutdown. Returns true if there was one.
    pub(super) fn give_up(&self) -> bool {
        self.lock().take().is_some()
    }
}

impl ServerCore {
    fn note_writes_paused(&mut self, number: u64) {
        match &mut *self.context.process.graceful_shutdown.lock() {
            Some(wait) if wait.number == number => wait.is_complete = true,
            _ => return,
        }
        if !replicas_are_in_sync(&self.context) {
            tracing::info!("Waiting for replicas before shutting down.");
            self.replication.request_acknowledgements(&mut self.context);
        }
        self.check_graceful_shutdown();
    }

    /// Shuts down if the replicas have all data or the deadline has passed. Runs on core 0.
    fn check_graceful_shutdown(&mut self) {
        let Some(wait) = *self.context.process.graceful_shutdown.lock() else {
            return;
        };
        let is_over = self.context.steady >= wait.deadline;
        let is_time = is_over || wait.is_complete && replicas_are_in_sync(&self.context);
        // Another core may have cancelled the shutdown meanwhile.
        if is_time && self.context.process.graceful_shutdown.give_up() {
            self.finish_shutdown(wait.options);
        }
    }

    /// Continues a failover or shutdown that waits for replicas, as these may have made progress. Runs on core 0.
    pub(crate) fn check_replica_progress(&mut self) {
        check_failover(self);
        self.check_graceful_shutdown();
    }
}

/// True if there are replicas to wait for, and `options` allows waiting.
pub(super) fn has_to_wait_for_replicas(context: &CoreContext, options: ShutdownOptions) -> bool {
    let has_time = !options.now && context.settings.general.shutdown_timeout > 0;
    // Writes can't be paused while a script runs that does not end.
    let is_busy = context.process.busy.origin().is_some();
    has_time && !is_busy && !context.process.replication.primary().replicas().is_empty()
}

/// End of `shutdown-timeout` for a shutdown that begins now.
pub(super) fn shutdown_deadline(context: &CoreContext) -> SteadyMillis {
    SteadyMillis(context.steady.0 + i64::from(context.settings.general.shutdown_timeout) * 1000)
}

/// Waits for the replicas and then shuts down as `options` says. The wait ends when they have all data, or at `deadline`.
pub(super) fn await_replicas(
    context: &mut CoreContext,
    options: ShutdownOptions,
    deadline: SteadyMillis,
) {
    let number = context.process.replication.next_attempt();
    *context.process.graceful_shutdown.lock() = Some(Wait {
        options,
        deadline,
        number,
        is_complete: false,
    });
    let complete = move |core: &mut ServerCore| core.note_writes_paused(number);
    pause_writes(
        context,
        Reason::Shutdown,
        Waiting::NoReply,
        |_, _| (),
        complete,
    );
}

fn replicas_are_in_sync(context: &CoreContext) -> bool {
    let primary = context.process.replication.primary();
    let all = context.process.replication.history().offset();
    !primary.replicas().iter().any(|it| is_lagging(it, all))
}

/// Logs which replicas lag when the process ends.
pub(super) fn log_lagging(context: &CoreContext) {
    let primary = context.process.replication.primary();
    let all = context.process.replication.history().offset();
    let count = primary.replicas().len();
    if count > 0 {
        let lagging = log_lagging_replicas(&primary, all, context.steady);
        let synced = count - lagging;
        tracing::info!("{synced} of {count} replicas are in sync when shutting down.");
    }
}

/// Logs every replica that lags, and returns their number.
fn log_lagging_replicas(primary: &Primary, all: ReplicationOffset, now: SteadyMillis) -> usize {
    let lagging = primary.replicas().iter().filter(|it| is_lagging(it, all));
    lagging
        .map(|replica| {
            tracing::info!(
                "Lagging replica {} reported offset {} behind master, lag={}, state={}.",
                replica.introduction.name(),
                all - replica.reported(),
                replica.lag(now),
                replica.stage.name()
            );
        })
        .count()
}

/// True if a replica has not acknowledged all data. Replicas that use SYNC never acknowledge any, so they don't count.
fn is_lagging(replica: &Replica, all: ReplicationOffset) -> bool {
    !replica.introduction.is_mute && replica.acknowledged < Some(all)
}
