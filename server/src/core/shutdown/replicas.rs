//! The progress of the replicas, for which a shutdown waits so that they have all data when the process ends.

use super::ShutdownOptions;
use crate::core::context::CoreContext;
use engine::time::SteadyMillis;
use replication::primary::Replica;
use replication::{Primary, ReplicationOffset};

/// True if there are replicas to wait for, and `options` allows waiting.
pub(super) fn has_to_wait_for_replicas(context: &CoreContext, options: ShutdownOptions) -> bool {
    let has_time = !options.now && context.settings.general.shutdown_timeout > 0;
    // Writes can't be paused while a script runs that does not end.
    let is_busy = context.process.scripting.busy.origin().is_some();
    let primary = context.process.replication.primary();
    has_time && !is_busy && primary.copies().next().is_some()
}

pub(super) fn replicas_are_in_sync(context: &CoreContext) -> bool {
    let primary = context.process.replication.primary();
    let all = context.process.replication.history().offset();
    !primary.copies().any(|it| is_lagging(it, all))
}

/// Logs which replicas lag when the process ends.
pub(super) fn log_lagging(context: &CoreContext) {
    let primary = context.process.replication.primary();
    let all = context.process.replication.history().offset();
    let count = primary.copies().count();
    if count > 0 {
        let lagging = log_lagging_replicas(&primary, all, context.steady);
        let synced = count - lagging;
        tracing::info!("{synced} of {count} replicas are in sync when shutting down.");
    }
}

/// Logs every replica that lags, and returns their number.
fn log_lagging_replicas(primary: &Primary, all: ReplicationOffset, now: SteadyMillis) -> usize {
    let lagging = primary.copies().filter(|it| is_lagging(it, all));
    lagging
        .map(|replica| {
            tracing::info!(
                peer = %replica.introduction.name(), "Lagging replica {} reported offset {} behind master, lag={}, state={}.",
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
