//! Gate that refuses writes while the append-only file can't be written.

use engine::command::error::CommandError;

use crate::aof::state::AppendOnlyState;
use crate::sessions::gates::{Gate, When};

/// Refuses writes while the append-only file can't be written, as they would not become durable. PING reports the fault, too.
pub(crate) const LOG_FAILED: Gate = Gate {
    when: When::Server(|process, _| process.append_only.has_failed()),
    check: |candidate| match candidate.core.context.process.append_only.refusal() {
        Some(refusal) if candidate.reports_disk_faults() => Err(refusal.into()),
        _ => Ok(()),
    },
};

impl AppendOnlyState {
    /// Returns the error for commands that write, while their changes would not become durable.
    pub(crate) fn refusal(&self) -> Option<CommandError> {
        self.has_failed().then(|| {
            let error = self.report().error.clone().unwrap_or_default();
            CommandError::with(format!("MISCONF Errors writing to the AOF file: {error}"))
        })
    }
}
