//! Handling of failed writes and syncs: clients cannot write until the disk works again. With `appendfsync always` the process
//! exits instead, as acknowledged writes must be durable.

use crate::aof::writer::Writer;
use config::topic::append_only::AppendFsync;
use std::io;

/// Operation that the disk refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// Appending bytes.
    Write,
    /// Syncing the file.
    Sync,
}

impl Writer {
    /// Handles a failed operation. Logs only the first failure, as the operation is repeated until it succeeds.
    pub(super) fn refused(&self, step: Step, is_first: bool, error: &io::Error) {
        let (message, name) = match step {
            Step::Write => ("Error writing to", "write"),
            Step::Sync => ("Fail to fsync", "fsync"),
        };
        if is_first {
            tracing::warn!(file = %self.file(), "{message} the AOF file {}: {error}", self.file());
        }
        if self.settings().append_only.appendfsync == AppendFsync::Always {
            tracing::warn!(
                file = %self.file(), "Can't recover from AOF {name} error when the AOF fsync policy is 'always'. Exiting..."
            );
            runtime::host::exit(1);
        }
        self.refuse_writes(error);
    }

    /// Makes the server answer writes with MISCONF.
    pub(super) fn refuse_writes(&self, error: &io::Error) {
        self.storage.append_only.set_error(Some(error.to_string()));
        // Clients that are held for the disk must get the error instead, or the reply that waited for this write.
        let state = &self.storage.append_only;
        if state.pressure.release() || state.journal.has_gap() {
            self.storage.threads.wake_all();
        }
    }

    /// Lets clients write again, unless another operation still fails.
    pub(super) fn report_success(&self) {
        if self.failed_at.is_none() && !self.lacks_sync {
            self.storage.append_only.set_error(None);
        }
    }
}
