//! State of MONITOR and of the counters for one client.

use reports::records::client_stats::ClientLoad;
use reports::records::monitor_filter::MonitorFilter;
use std::sync::Arc;

/// Empty unless the client runs MONITOR, is audited, or its load is counted.
#[derive(Clone, Debug, Default)]
pub(crate) struct ClientMonitoring(Option<Box<Details>>);

#[derive(Clone, Debug, Default)]
pub(super) struct Details {
    /// Set by MONITOR.
    pub(super) filter: Option<Arc<MonitorFilter>>,
    /// Duration of its commands while clients were timed, in the meter's unit.
    time: u64,
    /// The client's load that `client-stats` has counted already, or that dates from before the counting began.
    pub(super) counted: ClientLoad,
    /// The commands for the audit log whose replies have not come yet.
    pub(super) audited: Vec<super::audit::Unanswered>,
}

impl ClientMonitoring {
    /// True after MONITOR.
    #[inline]
    pub(crate) fn is_on(&self) -> bool {
        self.filter().is_some()
    }

    /// The options of its MONITOR.
    #[inline]
    pub(crate) fn filter(&self) -> Option<&Arc<MonitorFilter>> {
        self.0.as_ref()?.filter.as_ref()
    }

    /// True if the audit log waits for the reply of a command.
    #[inline]
    pub(crate) fn awaits_outcome(&self) -> bool {
        (self.0.as_ref()).is_some_and(|details| !details.audited.is_empty())
    }

    pub(super) fn time(&self) -> u64 {
        self.0.as_ref().map_or(0, |details| details.time)
    }

    #[inline(never)]
    pub(crate) fn add_time(&mut self, took: u64) {
        let details = self.details();
        details.time = details.time.wrapping_add(took);
    }

    #[inline]
    pub(super) fn details(&mut self) -> &mut Details {
        self.0.get_or_insert_default()
    }
}
