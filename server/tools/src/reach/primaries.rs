//! The primaries of a cluster, as each of them describes itself.
//!
//! Invariant: a connection counts as one to a node only after it has shown that node's ID. The address that the user has named may
//! be that of a load balancer, and that of a node may have passed to another one.

use super::client::{Client, Credentials, text_of};
use super::identity::{ATTEMPTS, reach};
use super::location::Address;
use super::nodes::{announced_address, is_present_primary, nodes, own_id, own_node, reach_node};
use cluster::nodes::{NodeId, NodeInfo};
use cluster::slots::SlotSet;
use data::ordered::{ColdSort, OrderedMap};
use data::resp::value::Value;

pub(crate) struct Primary {
    pub(crate) id: NodeId,
    /// Its address, for messages.
    pub(crate) address: Address,
    pub(crate) client: Client,
    /// True for the node that the user has named.
    pub(crate) is_named: bool,
    /// The nodes that it knew when it was found.
    pub(crate) view: Vec<NodeInfo>,
}

/// Connects to the nodes of one cluster.
pub(crate) struct Finder<'a> {
    named: Address,
    credentials: &'a Credentials,
    /// The node that the first connection to `named` has reached.
    named_id: NodeId,
    /// All nodes that were seen in the cluster.
    known: OrderedMap<NodeId, NodeInfo>,
}

/// An entry of CLUSTER GETSLOTMIGRATIONS.
pub(crate) struct Report(Vec<Value>);

impl Report {
    pub(crate) fn field(&self, name: &str) -> &str {
        data::resp::value::value_after(&self.0, name.as_bytes())
            .and_then(|value| str::from_utf8(value.text()?).ok())
            .unwrap_or_default()
    }

    pub(crate) fn is_over(&self) -> bool {
        matches!(self.field("state"), "success" | "failed" | "cancelled")
    }
}

impl<'a> Finder<'a> {
    /// The finder for the cluster of the node that `client` has reached.
    pub(crate) fn new(client: &mut Client, credentials: &'a Credentials) -> Result<Self, String> {
        let named = client.address().clone();
        let named_id =
            own_id(client).map_err(|why| match why.contains("cluster support disabled") {
                true => format!(
                    "{named} is no node of a cluster, or this is its plain-port: use its main port"
                ),
                false => why,
            })?;
        let known = nodes(client)?
            .required()?
            .into_iter()
            .map(|node| (node.id, node))
            .collect();
        Ok(Finder {
            named,
            credentials,
            named_id,
            known,
        })
    }

    /// Connects to all primaries, except for failed ones without slots.
    pub(crate) fn primaries(&mut self) -> Result<Vec<Primary>, String> {
        let mut all = self.current_nodes()?;
        self.known
            .extend(all.iter().map(|node| (node.id, node.clone())));
        all.retain(is_present_primary);
        all.cold_sort_by_key(|node| (node.slots.iter().next(), node.id));
        let connect = |node: NodeInfo| {
            let mut client = self.connect(node.id)?;
            Ok(Primary {
                id: node.id,
                address: self
                    .own_address(&node)
                    .unwrap_or_else(|| self.named.clone()),
                view: nodes(&mut client)?.required()?,
                client,
                is_named: node.id == self.named_id,
            })
        };
        all.into_iter().map(connect).collect()
    }

    /// Connects to a known node: at its own address, or through the named one, which may be the only one that the tool can reach.
    pub(crate) fn connect(&self, id: NodeId) -> Result<Client, String> {
        let own = self.known.get(&id).and_then(|node| self.own_address(node));
        let mut addresses: Vec<Address> = own.into_iter().chain([self.named.clone()]).collect();
        if id == self.named_id {
            addresses.reverse();
        }
        reach_node(id, addresses, self.known.len(), self.credentials)
    }

    /// The nodes as a member of the cluster sees them now. The named one may have failed.
    fn current_nodes(&self) -> Result<Vec<NodeInfo>, String> {
        let reach_member = |address: Address, attempts| {
            reach(&[address], self.credentials, attempts, |client| {
                Ok(self.known.contains_key(&own_id(client)?))
            })
        };
        let reached = reach_member(self.named.clone(), ATTEMPTS).or_else(|why| {
            let mut others = self.known.values().filter(|node| node.id != self.named_id);
            others
                .find_map(|node| reach_member(self.own_address(node)?, 1).ok())
                .ok_or(why)
        });
        nodes(&mut reached?)?.required()
    }

    fn own_address(&self, node: &NodeInfo) -> Option<Address> {
        announced_address(node, self.credentials)
    }
}

impl Primary {
    fn description(&mut self) -> Result<NodeInfo, String> {
        let me = Some(own_node(&mut self.client)?.required()?);
        let me = me.filter(|me| me.id == self.id && !me.is_replica());
        me.ok_or_else(|| format!("{} is not the primary {} any more", self.address, self.id))
    }

    /// The slots that it claims.
    pub(crate) fn slots(&mut self) -> Result<SlotSet, String> {
        let me = self.description()?;
        match me.migrating.is_empty() && me.importing.is_empty() {
            true => Ok(me.slots),
            false => Err(format!(
                "{} has open slots: close them with redis-cli --cluster fix",
                self.address
            )),
        }
    }

    /// The slots of which it has all keys, and its config epoch.
    pub(crate) fn whole_slots(&mut self) -> Result<(SlotSet, u64), String> {
        // A node that is cut off may have been replaced.
        if !text_of(self.client.ask(&["CLUSTER", "INFO"])?)?.contains("cluster_state:ok") {
            return Err("the cluster is down".to_owned());
        }
        let me = self.description()?;
        Ok((
            me.slots.difference(
                &me.migrating
                    .iter()
                    .chain(&me.importing)
                    .map(|(slot, _)| *slot)
                    .collect(),
            ),
            me.config_epoch,
        ))
    }

    /// As [`Primary::reports`], but empty for a node such as Redis, which has no such list.
    pub(crate) fn reports_if_any(&mut self) -> Result<Vec<Report>, String> {
        self.reports()
            .or_else(|why| match why.contains("the server refuses") {
                true => Ok(Vec::new()),
                false => Err(why),
            })
    }

    /// Its moves, the newest first.
    pub(crate) fn reports(&mut self) -> Result<Vec<Report>, String> {
        let list = self.client.list(&["CLUSTER", "GETSLOTMIGRATIONS"]);
        let list =
            list.map_err(|why| format!("can't list the atomic moves of {}: {why}", self.address))?;
        let report = |entry| match entry {
            Value::Array(fields) => Ok(Report(fields)),
            other => Err(format!("unexpected reply of the server: {other:?}")),
        };
        list.into_iter().map(report).collect()
    }
}
