//! State of MONITOR and of the reports of progress on one core.

use reports::info::progress::ProgressLog;
use runtime::net::ConnId;

/// Monitoring clients of one core.
#[derive(Default)]
pub(crate) struct CoreMonitoring {
    /// Clients of this core that run MONITOR.
    pub(super) clients: Vec<ConnId>,
    /// True if a client of any core runs MONITOR, as of the start of this tick.
    pub(crate) is_active: bool,
    pub(super) progress: ProgressLog,
    pub(crate) hot_keys: super::hot_keys::CoreSearch,
}
