//! The owners of the data, in a cluster and in a group of a primary with its replicas.

use data::ordered::OrderedMap;
use std::fmt;
use std::sync::Arc;

use crate::nodes::{Endpoint, NodeId};
use crate::slots::{Slot, SlotSet};
use crate::view::{Target, View};

/// A server's knowledge of the owners.
#[derive(Clone, Debug, Default)]
pub enum Owners {
    /// It is the primary of a group.
    #[default]
    Myself,
    /// It is a replica in a group, and follows this server.
    Primary(Arc<Address>),
    /// It is a node of a cluster.
    Cluster(Arc<View>),
}

impl Owners {
    pub(super) fn view(&self) -> Option<&View> {
        match self {
            Owners::Cluster(view) => Some(view),
            Owners::Myself | Owners::Primary(_) => None,
        }
    }
}

/// The use of TLS between servers.
#[derive(Clone, Copy, Debug, Default)]
pub struct Tls {
    /// `tls-replication`.
    pub replication: bool,
    /// `tls-cluster`.
    pub cluster: bool,
}

impl Tls {
    /// True if data travels to the node at `endpoint` with TLS.
    pub fn is_used_for(self, endpoint: &Endpoint) -> bool {
        self.replication || self.cluster || endpoint.port == 0
    }
}

/// The main port of another server.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Address {
    /// Its number.
    pub port: u16,
    /// Host name or IP address.
    pub host: String,
    /// The node that is expected there, in a cluster.
    pub id: Option<NodeId>,
    /// True if the port needs TLS although `tls-replication` is off.
    pub needs_tls: bool,
}

impl Address {
    pub(super) fn of_node(target: &Target, tls: Tls) -> Arc<Address> {
        let uses_tls = tls.is_used_for(&target.endpoint);
        Arc::new(Address {
            port: target.endpoint.port_for(uses_tls),
            host: target.endpoint.address_text().to_owned(),
            id: Some(target.id),
            needs_tls: uses_tls && !tls.replication,
        })
    }
}

/// A server that can run commands.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Node {
    /// This server. A command that has become a job reaches it by a link, too.
    Here,
    /// Another server.
    At(Arc<Address>),
}

impl fmt::Display for Node {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Node::Here => formatter.write_str("this server"),
            Node::At(address) => write!(formatter, "{}:{}", address.host, address.port),
        }
    }
}

/// The data of a command, which decides where it runs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Goal {
    /// Any data in a group; none in a cluster.
    #[default]
    Primary,
    /// Keys of one slot.
    Slot(Slot),
    /// Keys of several slots.
    Slots(SlotSet),
    /// The writes that this server has accepted.
    Node(Node),
    /// A primary without slots, for as long as it is a primary and has not failed.
    EmptyPrimary(Node),
    /// A server in any role, for as long as it has not failed.
    Server(Node),
}

impl Goal {
    /// True if a command may leave this goal out when its server is gone.
    pub(super) fn is_optional(&self) -> bool {
        matches!(self, Goal::EmptyPrimary(_) | Goal::Server(_))
    }

    /// Adds the slot of a key.
    pub fn add(&mut self, slot: Slot) {
        match self {
            Goal::Slot(own) if *own == slot => {}
            Goal::Slot(own) => *self = Goal::Slots([*own, slot].into_iter().collect()),
            Goal::Slots(slots) => _ = slots.insert(slot),
            Goal::Primary | Goal::Node(_) | Goal::EmptyPrimary(_) | Goal::Server(_) => {
                *self = Goal::Slot(slot)
            }
        }
    }
}

/// Reason why no server can run a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NoOwner {
    /// None is known at present.
    Unknown,
    /// Its keys have different owners.
    Several,
}

/// The owners as one core knows them.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Topology {
    /// This server, or its primary.
    pub(super) primary: Option<Node>,
    /// In a cluster: the owners, each with one of its slots.
    nodes: Vec<(Node, Slot)>,
    /// In a cluster: for each slot the index of its owner in `nodes`.
    owners: Vec<Option<u16>>,
    /// The known servers that have not failed, with true for a cluster's primaries. In a group that is only this one.
    members: OrderedMap<Node, bool>,
    /// Number of slots that have an owner, or that this node is claiming.
    pub(super) owned_slots: usize,
}

impl Topology {
    pub(super) fn of(owners: &Owners, tls: Tls) -> Topology {
        let primary = match owners {
            Owners::Myself => Node::Here,
            Owners::Primary(address) => Node::At(address.clone()),
            Owners::Cluster(view) => return Topology::of_cluster(view, tls),
        };
        Topology {
            primary: Some(primary),
            members: [(Node::Here, false)].into(),
            ..Topology::default()
        }
    }

    fn of_cluster(view: &View, tls: Tls) -> Topology {
        let (mut topology, mut ids, mut last) = (Topology::default(), Vec::new(), 0);
        let node_of = |target: &Target| match view.me == Some(target.id) {
            true => Node::Here,
            false => Node::At(Address::of_node(target, tls)),
        };
        topology.members = view
            .members
            .iter()
            .map(|(it, is_primary)| (node_of(it), *is_primary))
            .collect();
        for slot in SlotSet::all().iter() {
            topology.owned_slots +=
                usize::from(view.owner(slot).is_some() || view.claiming.contains(slot));
            let Some(owner) = view.owner(slot) else {
                topology.owners.push(None);
                continue;
            };
            if ids.get(last) != Some(&owner.id) {
                last = ids
                    .iter()
                    .position(|id| *id == owner.id)
                    .unwrap_or(ids.len());
            }
            if last == ids.len() {
                let node = node_of(owner);
                if last == 0 || view.replica_of.or(view.me) == Some(owner.id) {
                    topology.primary = Some(node.clone());
                }
                ids.push(owner.id);
                topology.nodes.push((node, slot));
            }
            topology.owners.push(Some(last as u16));
        }
        topology
    }

    /// The server that runs a command.
    #[inline]
    pub(super) fn resolve(&self, goal: &Goal) -> Result<&Node, NoOwner> {
        match goal {
            Goal::Primary => self.primary.as_ref().ok_or(NoOwner::Unknown),
            Goal::Slot(slot) => self.owner(*slot),
            Goal::Slots(slots) => {
                let mut owners = slots.iter().map(|slot| self.owner(slot));
                let first = owners.next().ok_or(NoOwner::Unknown)??;
                owners.try_fold(first, |first, other| match other? == first {
                    true => Ok(first),
                    false => Err(NoOwner::Several),
                })
            }
            Goal::Node(node) => self.find(node).ok_or(NoOwner::Unknown),
            Goal::EmptyPrimary(node) | Goal::Server(node) => {
                match (self.members.get_key_value(node), goal) {
                    (Some((node, true)), _) | (Some((node, _)), Goal::Server(_)) => Ok(node),
                    _ => Err(NoOwner::Unknown),
                }
            }
        }
    }

    pub(super) fn owner(&self, slot: Slot) -> Result<&Node, NoOwner> {
        let index = self.owners.get(slot.index()).copied().flatten();
        Ok(&self.nodes[usize::from(index.ok_or(NoOwner::Unknown)?)].0)
    }

    /// The member that `node` stands for. A redirection may have another address for it.
    pub(super) fn member<'a>(&'a self, node: &'a Node, me: Option<NodeId>) -> &'a Node {
        let id_of = |node: &Node| match node {
            Node::Here => me,
            Node::At(address) => address.id,
        };
        let mut members = self.members.keys();
        members
            .find(|member| id_of(member) == id_of(node))
            .unwrap_or(node)
    }

    pub(super) fn is_owner(&self, node: &Node) -> bool {
        self.find(node).is_some()
    }

    fn find(&self, node: &Node) -> Option<&Node> {
        self.all_owners().find(|it| *it == node)
    }

    pub(super) fn all_owners(&self) -> impl Iterator<Item = &Node> {
        let of_group = self.primary.iter().filter(|_| self.nodes.is_empty());
        of_group.chain(self.nodes.iter().map(|(node, _)| node))
    }

    pub(super) fn has_same_owners(&self, other: &Topology) -> bool {
        (&self.primary, &self.nodes, &self.owners) == (&other.primary, &other.nodes, &other.owners)
    }

    /// The servers that have to know this one's subscribers: its primary in a group, and all others in a cluster.
    pub(super) fn other_servers(&self) -> impl Iterator<Item = &Node> {
        let of_group = self.primary.iter().filter(|_| self.nodes.is_empty());
        of_group
            .chain(self.members.keys())
            .filter(|it| **it != Node::Here)
    }

    /// A goal for each primary without slots, or else for each server that is no owner.
    pub(super) fn besides_owners(&self, only_primaries: bool) -> impl Iterator<Item = Goal> {
        let others = self.members.iter().filter(|it| !self.is_owner(it.0));
        others.filter_map(move |(node, is_primary)| match only_primaries {
            true => is_primary.then(|| Goal::EmptyPrimary(node.clone())),
            false => Some(Goal::Server(node.clone())),
        })
    }

    /// A goal for each primary with data, which leads to its successor after a failover.
    pub(super) fn all_primaries(&self) -> Vec<Goal> {
        match self.nodes.is_empty() {
            true => vec![Goal::Primary],
            false => self
                .nodes
                .iter()
                .map(|(_, slot)| Goal::Slot(*slot))
                .collect(),
        }
    }
}
