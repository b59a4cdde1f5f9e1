//! The server's role as the bus thread knows it. Changes take several steps on the cores, so results can be out of date.

use crate::LocalServer;
use cluster::machine::{Replication, Sync};
use cluster::nodes::NodeId;

/// Requested changes of the role.
#[derive(Debug, Default)]
pub(super) struct Role {
    /// Primary of the last request.
    primary: Option<NodeId>,
    /// Number of changes that are not done.
    changes: usize,
    /// Number of pauses that are not complete.
    pauses: usize,
}

impl Role {
    /// Records a request to follow `primary`, or to become a primary.
    pub(super) fn begin_change(&mut self, primary: Option<NodeId>) {
        self.primary = primary;
        self.changes += 1;
    }

    pub(super) fn end_change(&mut self) {
        self.changes -= 1;
    }

    pub(super) fn begin_pause(&mut self) {
        self.pauses += 1;
    }

    /// Records that a pause is complete. Returns false if a later one was requested: writes resume between the two.
    pub(super) fn complete_pause(&mut self) -> bool {
        self.pauses -= 1;
        self.pauses == 0
    }

    /// Reads the state of the replication.
    pub(super) fn replication(&self, server: &dyn LocalServer) -> Replication {
        // During a change the report may still describe the former primary.
        let sync = match self.changes {
            0 => server.sync(),
            _ => Sync::Waiting,
        };
        // The service is read first, so that the version is not that of the time before the load.
        let service = server.service();
        Replication {
            offset: server.offset(),
            version: server.version(),
            service,
            source: self.primary.map(|primary| (primary, sync)),
        }
    }
}
