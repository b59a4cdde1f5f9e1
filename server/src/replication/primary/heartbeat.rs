//! Periodic work of a primary for its replicas, on core 0: heartbeats, output limits, timeouts.

mod on_core;

use engine::time::SteadyMillis;
use replication::primary::ReplicaId;

/// Time of the last PING, and state of the checks of the replicas.
#[derive(Debug, Default)]
pub struct Heartbeat {
    /// Bytes added to the stream since the last check of the output buffer limits.
    unchecked: usize,
    /// Replicas that exceeded their limit at that check. Their cores may not have closed them yet.
    overdue: Vec<ReplicaId>,
    pinged: SteadyMillis,
    next_look: SteadyMillis,
}

impl Heartbeat {
    /// Notes the start of the stream, so that the first PING comes a full period later.
    pub(super) fn begin(&mut self, now: SteadyMillis) {
        self.pinged = now;
    }
}
