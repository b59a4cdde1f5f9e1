//! The one reader of CLUSTER NODES, and what follows from it: a node's ID and address, and the slots whose keys it has.

use super::Answer;
use super::client::{Client, Credentials, text_of};
use super::identity::{ATTEMPTS, Mode, reach};
use super::location::Address;
use cluster::file::NodesFile;
use cluster::nodes::{NodeFlags, NodeId, NodeInfo};
use cluster::slots::SlotSet;

/// All nodes that a node knows.
pub(crate) fn nodes(client: &mut Client) -> Result<Answer<Vec<NodeInfo>>, String> {
    let parsed = text_of(client.ask(&["CLUSTER", "NODES"])?).and_then(|text| parse(&text));
    Ok(parsed.map_or_else(Answer::Refused, Answer::Given))
}

/// Invariant: exactly one of the nodes is the one that has answered.
fn parse(text: &str) -> Result<Vec<NodeInfo>, String> {
    let file = NodesFile::parse(text.as_bytes(), false);
    Ok(file
        .map_err(|fault| format!("unexpected reply to CLUSTER NODES: {fault}"))?
        .nodes)
}

/// The node that a connection has reached, as it describes itself.
pub(crate) fn own_node(client: &mut Client) -> Result<Answer<NodeInfo>, String> {
    Ok(match nodes(client)? {
        Answer::Given(all) => Answer::Given(
            all.into_iter()
                .find(NodeInfo::is_me)
                .ok_or("CLUSTER NODES does not name the node itself")?,
        ),
        Answer::Refused(why) => Answer::Refused(why),
    })
}

pub(crate) fn own_id(client: &mut Client) -> Result<NodeId, String> {
    Ok(own_node(client)?.required()?.id)
}

/// True for a primary, unless it has failed and has no slots.
pub(super) fn is_present_primary(node: &NodeInfo) -> bool {
    let absent = NodeFlags::FAILED | NodeFlags::HANDSHAKE | NodeFlags::NO_ADDRESS;
    !(node.is_replica() || node.slots.is_empty() && node.flags.intersects(absent))
}

/// None for a node that has met no other, and so does not know its address.
pub(super) fn announced_address(node: &NodeInfo, credentials: &Credentials) -> Option<Address> {
    let host = match &node.host_name {
        // Certificates have names.
        Some(name) if credentials.tls.is_some() => name.to_string(),
        _ => node.endpoint.address_text().to_owned(),
    };
    (!host.is_empty()).then_some(Address::Tcp(host, node.endpoint.port))
}

/// Connects to a node at any of these addresses. Each may be that of a load balancer in front of `node_count` nodes.
pub(super) fn reach_node(
    id: NodeId,
    mut addresses: Vec<Address>,
    node_count: usize,
    credentials: &Credentials,
) -> Result<Client, String> {
    addresses.dedup();
    // A balancer that picks at random then misses a node once in 160,000 times.
    let attempts = ATTEMPTS.max(12 * node_count);
    let reached = reach(&addresses, credentials, attempts, |client| {
        Ok(own_id(client)? == id)
    });
    let mut client = reached.map_err(|why| format!("can't reach the node {id}: {why}"))?;
    client.identify()?;
    Ok(client)
}

/// The part of a data set that one server has.
#[derive(Debug, PartialEq)]
pub(crate) enum Coverage {
    /// The server is no node of a cluster.
    Standalone,
    /// The node has all keys of these slots.
    Slots(Box<SlotSet>),
    /// The server does not show its slots to this user, or not even whether it is a node of a cluster.
    Hidden,
}

impl Coverage {
    /// Asks a server of this mode. Errors: the connection is lost.
    pub(crate) fn of(client: &mut Client, mode: Mode) -> Result<Coverage, String> {
        if mode == Mode::Single {
            return Ok(Coverage::Standalone);
        }
        Ok(match nodes(client)? {
            Answer::Given(all) => Coverage::Slots(Box::new(whole_slots(&all))),
            Answer::Refused(_) => Coverage::Hidden,
        })
    }

    /// The slots that the server had both then and at a `later` time.
    pub(crate) fn and(self, later: Coverage) -> Coverage {
        match (self, later) {
            (Coverage::Slots(one), Coverage::Slots(other)) => {
                Coverage::Slots(Box::new(one.intersection(&other)))
            }
            (Coverage::Slots(_), Coverage::Hidden) => Coverage::Hidden,
            (earlier, _) => earlier,
        }
    }

    /// The other slots, as words that follow "the slots". None if there are none.
    pub(crate) fn missing(&self) -> Option<String> {
        match self {
            Coverage::Standalone => None,
            Coverage::Slots(slots) => {
                Some(SlotSet::all().difference(slots).text(",")).filter(|text| !text.is_empty())
            }
            Coverage::Hidden => Some("of all other primaries".to_owned()),
        }
    }
}

/// The slots of the node that has answered or of its primary, without those whose keys are leaving.
fn whole_slots(nodes: &[NodeInfo]) -> SlotSet {
    let Some(own) = nodes.iter().find(|node| node.is_me()) else {
        return SlotSet::default();
    };
    let owner = nodes
        .iter()
        .find(|node| Some(node.id) == own.primary)
        .unwrap_or(own);
    let leaving = own.migrating.iter().map(|(slot, _)| *slot).collect();
    owner.slots.difference(&leaving)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_has_the_slots_of_its_primary_that_are_not_moving() {
        let slots = |text: &str| {
            let text = text
                .replace('A', &"a".repeat(40))
                .replace('B', &"b".repeat(40));
            parse(&text).map(|nodes| whole_slots(&nodes).text(",")).ok()
        };
        let primary = "A 10.0.0.1:1@2 myself,master - 0 0 1 connected 0-9 20 [5->-B] [30-<-B]\nB 10.0.0.2:3@4 master - 0 0 2 connected";
        assert_eq!(slots(primary).as_deref(), Some("0-4,6-9,20-20"));
        let replica = "A 10.0.0.1:1@2 master - 0 0 1 connected 0-9\nB 10.0.0.2:3@4 myself,slave A 0 0 1 connected";
        assert_eq!(slots(replica).as_deref(), Some("0-9"));
        assert_eq!(slots("A myself"), None);
    }
}
