//! The state of replication on one core.

use super::members::held::HeldReplies;
use super::members::notes::Noting;
use super::primary::full_sync::FullSync;
use super::primary::heartbeat::Heartbeat;
use super::primary::probes::Probes;
use super::primary::wait::{OffsetRequest, ReplicaWaits};
use super::replica::drain_old_primary::PendingTakeover;
use super::replica::link::Followed;
use super::replica::role::RoleRequests;
use runtime::net::ConnId;

/// The replicas and waiting clients of one core; on core 0 also the link to the primary.
#[derive(Default)]
pub(crate) struct CoreReplication {
    pub(super) agreement: super::agreement::Agreement,
    /// Connections of replicas that this core serves.
    pub(super) supplied: Vec<ConnId>,
    /// True if a replica's output filled its window in this tick. It may have room for more in the next one.
    pub(super) has_full_replica: bool,
    /// Questions to replicas about their commands.
    pub(super) probes: Probes,
    /// Clients that wait for replicas (WAIT).
    pub(super) waits: ReplicaWaits,
    /// Replies that wait until replicas, or their sockets, have the writes.
    pub(super) held: HeldReplies,
    /// The progress of this core's sends to its replicas.
    pub(super) hand_off: super::primary::hand_off::CoreHandOff,
    /// On core 0: the notes in a member's AOF.
    pub(super) noting: Noting,
    /// On core 0: requests of other cores for the offset of the stream.
    pub(super) offset_requests: Vec<OffsetRequest>,
    /// On core 0: the snapshot that is taken for replicas.
    pub(super) full_sync: Option<FullSync>,
    /// On core 0: the times of the last PING and of the next check of the replicas.
    pub(super) heartbeat: Heartbeat,
    /// On core 0: the number of the last failover.
    pub(super) failover_attempt: u64,
    /// On core 0: the order of the requests for a role that wait for the primary's stream.
    pub(super) role_requests: RoleRequests,
    /// On core 0: the number of changes of role that have begun and not ended.
    pub(super) role_changes: usize,
    /// On core 0: the history that this server followed until its last promotion.
    pub(super) left_history: Option<replication::ReplicationId>,
    /// On core 0: the work for the life cycle.
    pub(super) life: super::lifecycle::Driver,
    /// On core 0: the link to the primary.
    pub(super) followed: Option<Box<Followed>>,
    /// On core 0: takeovers of a forced failover, which wait for the rest of the old primary's stream.
    pub(super) draining: Vec<PendingTakeover>,
}

impl CoreReplication {
    /// True on core 0 of a server that follows a primary.
    pub(crate) fn is_following(&self) -> bool {
        self.followed.is_some()
    }

    /// Bytes that hold the primary's stream until it has run.
    pub(crate) fn unapplied_memory(&self) -> u64 {
        self.followed.as_deref().map_or(0, Followed::stream_memory)
    }

    /// True if this core serves replicas.
    pub(crate) fn has_replicas(&self) -> bool {
        !self.supplied.is_empty()
    }
}
