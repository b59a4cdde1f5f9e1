//! Reasons why a replica, or a primary without replicas, refuses commands. Gates and scripts use them.

use crate::core::process::Process;
use config::Settings;
use engine::command::error::CommandError;
use storage::replication::replica::following::ReplicationRole;

/// Error for writes on a read-only replica.
pub(crate) const NO_WRITES: &str = "READONLY You can't write against a read only replica.";

/// This replica has lost its primary, and must not serve stale data.
pub(crate) const MASTERDOWN: CommandError = CommandError::new(
    "MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'.",
);

/// The error if fewer replicas than `min-replicas-to-write` are connected and up to date, or fewer than `replicas-before-reply`. In the
/// second case the reason and the remedy follow Redis's text.
pub(crate) fn no_replicas(process: &Process) -> CommandError {
    const TEXT: &str = "NOREPLICAS Not enough good replicas to write.";
    match process.replication.members.obstacle() {
        Some(obstacle) => CommandError::with(format!("{TEXT} {obstacle}")),
        None => CommandError::new(TEXT),
    }
}

/// True if clients and scripts must not write, as this server is a replica.
pub(crate) fn is_read_only(process: &Process, _: &Settings) -> bool {
    process.replication.following.refuses_writes()
}

/// True if clients and scripts must not read, as the data may be stale.
pub(crate) fn is_stale(process: &Process, settings: &Settings) -> bool {
    let role = process.replication.following.role();
    role == ReplicationRole::Disconnected && !settings.replication.serve_stale_data
}

/// True if this server is a primary with too few good replicas.
pub(crate) fn lacks_replicas(process: &Process, _: &Settings) -> bool {
    let state = &process.replication;
    (state.lacks_good() || state.members.is_short()) && !state.following.is_replica()
}
