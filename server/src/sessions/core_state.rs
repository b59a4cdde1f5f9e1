//! Session state of a core that does not belong to a single connection.

use super::Connection;
use super::batch::Batch;
use super::blocked::Deadlines;
use super::budgets::CoreBuffers;
use super::client_memory::ClientsBySize;
use super::dealing::Dealing;
use super::gate_set::GateSet;
use super::handover::Departures;
use super::pause::Pause;
use super::turns::Turns;
use super::unblock::Unblocks;
use engine::time::SteadyMillis;
use reports::info::statistics::Peaks;
use runtime::net::ConnId;
use std::collections::HashMap;

/// Pauses, timeouts and buffers that the clients of a core share.
#[derive(Default)]
pub(crate) struct CoreSessions {
    /// Gates that are active because of the state of this core or of the server.
    pub(super) gates: GateSet,
    /// Current pauses, by CLIENT PAUSE, a shutdown or a failover.
    pub(crate) pause: Pause,
    /// IDs of the clients, on any core, whose CLIENT PAUSE waits for earlier writes.
    pub(super) preparing_pause: Vec<u64>,
    /// Clients that wait for their turn in the order.
    pub(crate) turns: Turns,
    /// Closed connections whose EXEC is still running.
    pub(super) orphans: HashMap<ConnId, Box<Connection>>,
    /// Timeouts of blocked clients.
    pub(crate) deadlines: Deadlines,
    /// Requests of CLIENT UNBLOCK that wait for the end of a blocked command.
    pub(crate) unblocks: Unblocks,
    /// Clients ordered by memory use.
    pub(super) by_size: ClientsBySize,
    /// Use of the budgets that all clients share.
    pub(super) buffers: CoreBuffers,
    /// Bytes of pushes since they last caused a check of the limits.
    pub(super) unchecked_pushes: usize,
    /// Recent maximum sizes of clients' buffers, for INFO.
    pub(crate) peaks: Peaks,
    /// No client to which `timeout` applies has been silent since before this time.
    pub(super) longest_silence_since: SteadyMillis,
    /// Requests parsed in advance for the connection that is being served.
    pub(crate) batch: Batch,
    /// Clients that should move to other cores.
    pub(super) dealing: Dealing,
    /// Clients that are about to move to other cores.
    pub(crate) departures: Departures,
    /// Time at which a request with a large argument was last complete.
    pub(crate) last_large_argument: Option<SteadyMillis>,
    /// Reused list for the commands of a run.
    pub(super) entries: Vec<engine::order::prepared::Entry>,
    pub(super) queue_spares: super::transaction::QueueSpares,
    /// Reused buffer for a reply.
    pub(super) scratch: Vec<u8>,
}

impl CoreSessions {
    /// True if the EXEC of a closed connection is still running.
    pub(crate) fn has_orphans(&self) -> bool {
        !self.orphans.is_empty()
    }
}
