//! State of MONITOR, of the counters of clients and of the reports of progress on one core.

use super::loads::Analysis;
use super::monitor::Observers;
use reports::http::Stall;
use reports::info::progress::ProgressLog;
use runtime::net::ConnId;
use std::sync::Arc;

/// Monitoring of one core.
#[derive(Default)]
pub(crate) struct CoreMonitoring {
    /// Clients of this core that run MONITOR.
    pub(super) clients: Vec<ConnId>,
    /// True if a client of any core runs MONITOR, as of the start of this tick.
    pub(crate) is_active: bool,
    /// A copy of `audit-log`.
    pub(crate) audits: bool,
    pub(crate) observers: Arc<Observers>,
    /// Revision of the monitoring clients in `observers`.
    pub(super) revision: usize,
    /// The value of `client-stats` that this core has last followed.
    pub(super) counts_loads: bool,
    /// Set while the status page analyses the traffic.
    pub(super) analysis: Option<Box<Analysis>>,
    /// The reason why a client has left without its reply since the last reading of `http-port`, if one has.
    pub(crate) given_up: Option<Stall>,
    pub(super) progress: ProgressLog,
    pub(crate) hot_keys: super::hot_keys::CoreSearch,
}
