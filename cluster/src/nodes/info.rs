//! Description of a node as plain data, for nodes.conf and for the replies to CLUSTER.

use engine::time::UnixMillis;

use super::{ClientEndpoint, Endpoint, GroupId, HostName, NodeFlags, NodeId, NodeName};
use crate::slots::{Slot, SlotSet};

/// Description of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeInfo {
    /// Its id.
    pub id: NodeId,
    /// Id of its group. None if a file of Redis 7.0 does not contain it.
    pub group: Option<GroupId>,
    /// Address and ports.
    pub endpoint: Endpoint,
    /// Host name.
    pub host_name: Option<HostName>,
    /// Address and ports for clients, where they differ.
    pub for_clients: ClientEndpoint,
    /// Name for people.
    pub name: Option<NodeName>,
    /// Role and health.
    pub flags: NodeFlags,
    /// Primary of a replica.
    pub primary: Option<NodeId>,
    /// Time of the first unanswered PING; 0 if there is none.
    pub ping_sent: UnixMillis,
    /// Time of the last sign of life; 0 if there was none.
    pub pong_received: UnixMillis,
    /// Config epoch; for a replica that of its primary.
    pub config_epoch: u64,
    /// This node has a link to it.
    pub is_connected: bool,
    /// Slots of a primary.
    pub slots: SlotSet,
    /// Slots of the described node whose keys are being moved to another one. Only known about this node.
    pub migrating: Vec<(Slot, NodeId)>,
    /// Slots whose keys are being moved to the described node. Only known about this node.
    pub importing: Vec<(Slot, NodeId)>,
    /// Replication offset.
    pub offset: u64,
    /// Number of other primaries that report it as unreachable.
    pub failure_reports: usize,
}

impl NodeInfo {
    /// True for a replica.
    pub fn is_replica(&self) -> bool {
        self.flags.contains(NodeFlags::REPLICA)
    }

    /// True if a majority agrees that it does not reply.
    pub fn is_failed(&self) -> bool {
        self.flags.contains(NodeFlags::FAILED)
    }

    /// True for the node that describes.
    pub fn is_me(&self) -> bool {
        self.flags.contains(NodeFlags::MYSELF)
    }
}
