//! What this node knows about one node. This node itself has an entry, too.

use engine::time::SteadyMillis;
use replication::lifecycle::Service;

use super::{ClientEndpoint, Endpoint, GroupId, HostName, NodeFlags, NodeId, NodeKey, NodeName};
use crate::bus::LinkId;
use crate::slots::Moves;

/// Role of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Owns its data.
    Primary,
    /// Copies the data of a primary, which may be unknown here.
    Replica {
        /// The primary.
        of: Option<NodeKey>,
    },
}

/// Reachability of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Health {
    /// It replies.
    Reachable,
    /// It does not reply to this node. Redis calls it PFAIL.
    Suspected,
    /// A majority agrees that it does not reply. Redis calls it FAIL.
    Failed {
        /// Time at which this node learned it.
        since: SteadyMillis,
    },
}

/// Report of another primary that a node does not reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Report {
    /// The primary that sent it.
    pub by: NodeKey,
    /// Time at which it was received last.
    pub at: SteadyMillis,
}

/// Vote of this node for a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Vote {
    /// The replica.
    pub candidate: NodeKey,
    /// Epoch of the election.
    pub epoch: u64,
    /// Time of the vote.
    pub at: SteadyMillis,
}

/// Links to a node, and signs of life.
#[derive(Clone, Debug, Default)]
pub struct Contact {
    /// The fingerprints of its settings. In the entry of this node, those that it sends.
    pub fingerprints: Option<std::sync::Arc<str>>,
    /// Link that this node has opened.
    pub link: Option<LinkId>,
    /// Link that the node has opened.
    pub accepted: Option<LinkId>,
    /// Time since which an answer is missing: that of the first unanswered PING, or of the first attempt to connect.
    pub asked: Option<SteadyMillis>,
    /// Value of `asked` at the last time that this node, its replica, alerted the primaries.
    pub alerted: Option<SteadyMillis>,
    /// Time of the last PING to it.
    pub pinged: Option<SteadyMillis>,
    /// Number of PINGs on `link` that have no reply yet.
    pub unanswered: u32,
    /// Number of those that were sent before this node's last change of role. Their replies may be of any age.
    pub outdated: u32,
    /// Time of the last message from it.
    pub received_at: Option<SteadyMillis>,
    /// Latest time at which it was alive, also according to other nodes.
    pub alive: Option<SteadyMillis>,
    /// The id at its address is another one. The address is tried again from time to time.
    pub wrong_address_since: Option<SteadyMillis>,
    /// The last endpoints that it has left, the latest first. It is still at one of them if a copy with its id has caused the move.
    pub former_endpoints: Vec<Endpoint>,
    /// Time of the last attempt to connect.
    pub tried: Option<SteadyMillis>,
    /// MEETs that are sent at most until the node shows with a PING that it knows this one.
    pub meets_left: u8,
    /// It has newly connected, and no tick has sent it a PING since. Redis recognises a link that it has accepted from a stranger
    /// only by the next message on it.
    pub may_miss_our_link: bool,
    /// Its search indexes and libraries. None while it loads its data, and if it is no Darter with versions.
    pub definitions: Option<crate::definitions::Summary>,
    /// It reads all extensions of messages.
    pub reads_extensions: bool,
    /// It is a Valkey or a Darter. Redis 8 would take the extension with an address for clients as the cluster's internal password.
    pub reads_client_addresses: bool,
    /// It waits at least half a second before an election, as Redis does.
    pub delays_elections: bool,
    /// Too few primaries have acknowledged its election in time.
    pub is_unacknowledged: bool,
    /// An attempt to connect has failed since its last message.
    pub is_refusing: bool,
    /// Time at which another node last reported that it reaches it.
    pub vouched: Option<SteadyMillis>,
    /// Its last report on its data, with the time of its arrival. None for a node that keeps no version.
    pub data: Option<(super::DataReport, SteadyMillis)>,
    /// For a replica of this member: the slots that it would claim if it were elected.
    pub would_claim: Option<Box<crate::slots::SlotSet>>,
    /// Its last report as a member of this node's group, with the time of its arrival.
    pub report: Option<Box<(replication::members::Report, SteadyMillis)>>,
    /// The fence of this node's group that it has saved, while it knows of no rival of this node.
    pub backed_fence: Option<replication::members::ListAge>,
}

impl Contact {
    /// The service in its last report. Other nodes are taken to serve.
    pub fn service(&self) -> Service {
        self.data
            .map_or(Service::Serving, |(report, _)| report.service)
    }
}

/// A node.
#[derive(Clone, Debug)]
pub struct Node {
    /// Its id.
    pub id: NodeId,
    /// Id of its group.
    pub group: GroupId,
    /// Address and ports.
    pub endpoint: Endpoint,
    /// Host name, if it announces one.
    pub host_name: Option<HostName>,
    /// Address and ports for clients, where they differ.
    pub for_clients: ClientEndpoint,
    /// Name for people, if it announces one.
    pub name: Option<NodeName>,
    /// Role.
    pub role: Role,
    /// Greatest config epoch of its own, from the time in which it was a primary.
    pub config_epoch: u64,
    /// Reachability.
    pub health: Health,
    /// Reports of other primaries that it does not reply.
    pub reports: Vec<Report>,
    /// It never starts an election by itself.
    pub is_passive: bool,
    /// Replicas may migrate to it.
    pub attracts_replicas: bool,
    /// Replication offset that it sent last, with the time of the message.
    pub offset: (u64, SteadyMillis),
    /// This node's last vote for one of its replicas.
    pub vote: Option<Vote>,
    /// Epoch of its last request for votes.
    pub candidacy: u64,
    /// Open slots that it has announced.
    pub moves: Moves,
    /// Its primary before it became a primary itself.
    pub predecessor: Option<NodeKey>,
    /// The replica that has replaced it, until its own role changes.
    pub successor: Option<NodeKey>,
    /// Time at which an operator added it again, shortly after CLUSTER FORGET.
    pub readmitted: Option<SteadyMillis>,
    /// Time since which it has no reachable replica.
    pub orphaned_since: Option<SteadyMillis>,
    /// Time at which it was added.
    pub added: SteadyMillis,
    /// Links and signs of life.
    pub contact: Contact,
}

impl Node {
    /// A primary without slots, about which nothing else is known.
    pub fn new(id: NodeId, group: GroupId, endpoint: Endpoint, now: SteadyMillis) -> Self {
        Node {
            id,
            group,
            endpoint,
            host_name: None,
            for_clients: Default::default(),
            name: None,
            role: Role::Primary,
            config_epoch: 0,
            health: Health::Reachable,
            reports: Vec::new(),
            is_passive: false,
            attracts_replicas: false,
            offset: (0, now),
            vote: None,
            candidacy: 0,
            moves: Moves::default(),
            predecessor: None,
            successor: None,
            readmitted: None,
            orphaned_since: None,
            added: now,
            contact: Contact::default(),
        }
    }

    /// True for a primary.
    pub fn is_primary(&self) -> bool {
        self.role == Role::Primary
    }

    /// The primary of a replica, if it is known.
    pub fn primary(&self) -> Option<NodeKey> {
        match self.role {
            Role::Primary => None,
            Role::Replica { of } => of,
        }
    }

    /// True if a majority agrees that it does not reply.
    pub fn is_failed(&self) -> bool {
        matches!(self.health, Health::Failed { .. })
    }

    /// True if it replies, as far as this node knows.
    pub fn is_reachable(&self) -> bool {
        self.health == Health::Reachable
    }

    /// Milliseconds since the last message from it, or since it was added.
    pub fn silence(&self, now: SteadyMillis) -> i64 {
        now.0 - self.contact.received_at.unwrap_or(self.added).0
    }

    /// Records a message from it.
    pub fn note_message(&mut self, now: SteadyMillis) {
        self.contact.received_at = Some(now);
        self.contact.alive = Some(now);
        self.contact.is_refusing = false;
    }

    /// Flags for messages, files and replies.
    pub fn flags(&self) -> NodeFlags {
        let mut flags = match self.role {
            Role::Primary => NodeFlags::PRIMARY,
            Role::Replica { .. } => NodeFlags::REPLICA,
        };
        flags |= match self.health {
            Health::Reachable => NodeFlags::empty(),
            Health::Suspected => NodeFlags::SUSPECTED,
            Health::Failed { .. } => NodeFlags::FAILED,
        };
        let has_address = self.endpoint.address.is_some();
        let is_lost = !has_address || self.contact.wrong_address_since.is_some();
        flags.set(NodeFlags::NO_ADDRESS, is_lost);
        flags.set(NodeFlags::NO_FAILOVER, self.is_passive);
        flags.set(NodeFlags::ATTRACTS_REPLICAS, self.attracts_replicas);
        flags.set(NodeFlags::READS_EXTENSIONS, self.contact.reads_extensions);
        flags
    }
}
