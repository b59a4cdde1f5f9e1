//! Reason to refuse writes after a failed snapshot. A gate and scripts use it.

use crate::core::process::Process;
use config::Settings;
use engine::command::error::CommandError;

/// The last snapshot failed, so writes are refused.
pub(crate) const CANNOT_SAVE: CommandError = CommandError::new(
    "MISCONF Redis is configured to save RDB snapshots, but it's currently unable to persist to disk. Commands that may \
     modify the data set are disabled, because this instance is configured to report errors during writes if RDB \
     snapshotting fails (stop-writes-on-bgsave-error option). Please check the Redis logs for details about the RDB error.",
);

/// True if writes are refused because the last snapshot failed.
pub(crate) fn cannot_save(process: &Process, settings: &Settings) -> bool {
    let snapshot = &settings.snapshot;
    process.storage.saves.has_failed()
        && snapshot.stop_writes_on_bgsave_error
        && !snapshot.save.0.is_empty()
}
