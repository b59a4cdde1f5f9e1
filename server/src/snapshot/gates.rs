//! Gates that depend on files of the data: one while they are loaded, one after a failed snapshot.

use super::refusal::{CANNOT_SAVE, cannot_save};
use super::short_load::is_long;
use crate::sessions::Hold;
use crate::sessions::gates::{Candidate, Gate, Stop, When};
use engine::command::error::CommandError;
use engine::command::flags::Flags;

/// Refuses commands that need data while it is loaded. During a short load they wait instead.
pub(crate) const LOADING: Gate = Gate {
    when: When::Server(|process, _| process.storage.loading.is_under_way()),
    check: check_loading,
};

/// Refuses writes after a failed snapshot, if `stop-writes-on-bgsave-error` is set. PING reports the fault, too.
pub(crate) const SNAPSHOT_FAILED: Gate = Gate {
    when: When::Server(cannot_save),
    check: |candidate| match candidate.reports_disk_faults() {
        true => Err(CANNOT_SAVE.into()),
        false => Ok(()),
    },
};

fn check_loading(candidate: &mut Candidate<'_>) -> Result<(), Stop> {
    let loading = &candidate.core.context.process.storage.loading;
    let is_allowed = match loading.keeps_clients() {
        true => candidate.have_all(Flags::LOADING),
        false => !candidate.has_any(Flags::NO_ASYNC_LOADING),
    };
    // The load waits for the end of a slow script, which may need SCRIPT KILL.
    let may_end_script = candidate.row().flags.contains(Flags::ALLOW_BUSY)
        && candidate
            .core
            .context
            .process
            .scripting
            .busy
            .origin()
            .is_some();
    if is_allowed || may_end_script {
        return Ok(());
    }
    // Clients of `plain-port` never see this error. Those of their commands that get here run on this server, so they wait.
    if is_long(loading) && !candidate.connection.forwarding.is_plain() {
        return Err(Stop::Error(CommandError::new(
            "LOADING Redis is loading the dataset in memory",
        )));
    }
    // The load may have ended by now. Then the next tick releases the client.
    candidate.core.snapshot.await_load();
    Err(Stop::Hold(Hold::Load))
}
