//! Gate that refuses writes while the append-only file can't be written.

use std::sync::atomic::Ordering;

use engine::command::error::CommandError;
use engine::command::id::Known;

use crate::aof::state::AppendOnlyState;
use crate::sessions::gates::{Gate, When};

/// Refuses writes while the append-only file can't be written, as they would not become durable. PING reports the fault, too.
pub(crate) const LOG_FAILED: Gate = Gate {
    when: When::Server(|process, _| process.append_only.has_failed()),
    check: |candidate| {
        let state = &candidate.core.context.process.append_only;
        let Some(refusal) = state.refusal().filter(|_| candidate.reports_disk_faults()) else {
            return Ok(());
        };
        if candidate.command.is(Known::Ping) && !state.has_failed_write() {
            return Ok(());
        }
        state.is_failure_harmless.store(false, Ordering::Relaxed);
        Err(refusal.into())
    },
};

impl AppendOnlyState {
    /// True while the file fails, once that has affected a write. Until then a server that has started
    /// on a full disk passes health checks, as Redis does, so that clients reach it for their reads.
    pub(crate) fn has_failed_write(&self) -> bool {
        self.has_failed() && !self.is_failure_harmless.load(Ordering::Relaxed)
    }

    /// Returns the error for commands that write, while their changes would not become durable.
    pub(crate) fn refusal(&self) -> Option<CommandError> {
        self.has_failed().then(|| {
            let error = self.report().error.clone().unwrap_or_default();
            CommandError::with(format!("MISCONF Errors writing to the AOF file: {error}"))
        })
    }
}
