//! Gate that refuses writes while the append-only file can't be written.

use crate::sessions::gates::{Gate, When};
use engine::command::id::Known;
use std::sync::atomic::Ordering;

/// Refuses writes while the append-only file can't be written, as they would not become durable. PING reports the fault, too.
pub(crate) const LOG_FAILED: Gate = Gate {
    when: When::Server(|process, _| process.storage.append_only.has_failed()),
    check: |candidate| {
        let state = &candidate.core.context.process.storage.append_only;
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
