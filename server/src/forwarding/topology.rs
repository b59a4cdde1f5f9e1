//! The owners of the data, in a cluster and in a group of a primary with its replicas.

use std::fmt;
use std::sync::Arc;

use cluster::nodes::NodeId;
use cluster::slots::{Slot, SlotSet};
use cluster::view::{Target, View};

use crate::cluster::settings::sends_data_with_tls;
use config::Settings;

/// The main port of another server.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Address {
    pub(super) port: u16,
    pub(super) host: String,
    /// The node that is expected there, in a cluster.
    pub(super) id: Option<NodeId>,
    /// True if the port needs TLS although `tls-replication` is off.
    pub(super) needs_tls: bool,
}

impl Address {
    pub(super) fn of_node(target: &Target, settings: &Settings) -> Arc<Address> {
        let uses_tls = sends_data_with_tls(settings, &target.endpoint);
        Arc::new(Address {
            port: target.endpoint.port_for(uses_tls),
            host: target.endpoint.address_text().to_owned(),
            id: Some(target.id),
            needs_tls: uses_tls && !settings.tls.replication,
        })
    }

    /// The server that this replica follows.
    pub(super) fn of_primary(settings: &Settings) -> Option<Arc<Address>> {
        let primary = settings.replication.replicaof.as_ref()?;
        Some(Arc::new(Address {
            port: primary.port,
            host: String::from_utf8_lossy(primary.host.as_bytes()).into_owned(),
            id: None,
            needs_tls: false,
        }))
    }
}

/// A server that can run commands.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Node {
    /// This server. A command that has become a job reaches it by a link, too.
    Here,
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
pub(super) enum Goal {
    /// Any data in a group; none in a cluster.
    #[default]
    Primary,
    Slot(Slot),
    Slots(SlotSet),
    /// The writes that this server has accepted.
    Node(Node),
}

impl Goal {
    pub(super) fn add(&mut self, slot: Slot) {
        match self {
            Goal::Slot(own) if *own == slot => {}
            Goal::Slot(own) => *self = Goal::Slots([*own, slot].into_iter().collect()),
            Goal::Slots(slots) => _ = slots.insert(slot),
            Goal::Primary | Goal::Node(_) => *self = Goal::Slot(slot),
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
}

impl Topology {
    pub(super) fn of_group(settings: &Settings) -> Topology {
        Topology {
            primary: Some(Address::of_primary(settings).map_or(Node::Here, Node::At)),
            ..Topology::default()
        }
    }

    pub(super) fn of_cluster(view: &View, settings: &Settings) -> Topology {
        let (mut topology, mut ids, mut last) = (Topology::default(), Vec::new(), 0);
        for slot in SlotSet::all().iter() {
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
                let node = match view.me == Some(owner.id) {
                    true => Node::Here,
                    false => Node::At(Address::of_node(owner, settings)),
                };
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
    pub(super) fn resolve<'a>(&'a self, goal: &'a Goal) -> Result<&'a Node, NoOwner> {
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
            Goal::Node(node) => self.is_owner(node).then_some(node).ok_or(NoOwner::Unknown),
        }
    }

    pub(super) fn owner(&self, slot: Slot) -> Result<&Node, NoOwner> {
        let index = self.owners.get(slot.index()).copied().flatten();
        Ok(&self.nodes[usize::from(index.ok_or(NoOwner::Unknown)?)].0)
    }

    pub(super) fn is_owner(&self, node: &Node) -> bool {
        self.primary.as_ref() == Some(node) || self.nodes.iter().any(|(other, _)| other == node)
    }

    /// A goal for each primary, which leads to its successor after a failover.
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
