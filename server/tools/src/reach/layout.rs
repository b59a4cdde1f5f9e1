//! The primaries of a cluster, and their slots. CLUSTER SLOTS is the one description that all services give, and it has the
//! addresses that are meant for clients. CLUSTER NODES adds the primaries without slots, and the slots that are moving.

use super::client::{Client, Credentials};
use super::location::Address;
use super::nodes::{announced_address, is_present_primary, nodes};
use super::reply::{printable, unexpected};
use super::{Answer, Result};
use cluster::nodes::{NodeId, NodeInfo};
use cluster::slots::{Slot, SlotSet};
use data::ordered::ColdSort;
use data::resp::value::Value;

/// A cluster as one of its nodes sees it.
pub(crate) struct Layout {
    /// In the order of their first slots. Those without slots are last.
    pub(crate) primaries: Vec<Owner>,
    /// The addresses of all nodes, also of replicas.
    pub(super) members: Vec<Address>,
    /// True if the node that has answered gives or takes a slot key by key. None if it hides that.
    pub(crate) is_moving: Option<bool>,
}

#[derive(Clone, PartialEq)]
pub(crate) struct Owner {
    pub(super) id: Option<NodeId>,
    pub(crate) address: Address,
    pub(crate) slots: SlotSet,
}

impl Owner {
    /// A node may not know its own address, and each node may call another by a different one.
    fn is_same_node(&self, other: &Owner) -> bool {
        self.id == other.id && (self.id.is_some() || self.address == other.address)
    }
}

/// Reads a node in a reply to CLUSTER SLOTS. A node that does not know its own host is at that of `asked`.
fn node_of(entry: &Value, asked: &Address) -> Option<Owner> {
    let Value::Array(parts) = entry else {
        return None;
    };
    let [host, Value::Integer(port), rest @ ..] = &parts[..] else {
        return None;
    };
    let host = match (host.text(), asked) {
        (None | Some(b"" | b"?"), Address::Tcp(host, _)) => host.clone(),
        (host, _) => printable(host?),
    };
    Some(Owner {
        id: rest.first().and_then(Value::text).and_then(NodeId::parse),
        address: Address::Tcp(host, (*port).try_into().ok()?),
        slots: SlotSet::default(),
    })
}

impl Layout {
    /// Asks a server. It refuses if it is no node of a cluster, or hides that.
    pub(crate) fn read(client: &mut Client, credentials: &Credentials) -> Result<Answer<Layout>> {
        let mut layout = Layout {
            primaries: Vec::new(),
            members: Vec::new(),
            is_moving: None,
        };
        let ranges = client.ask(&["CLUSTER", "SLOTS"])?;
        if let Value::Array(ranges) = &ranges {
            for range in ranges {
                layout
                    .add_range(range, client.address())
                    .ok_or_else(|| unexpected(range))?;
            }
        }
        match nodes(client)? {
            Answer::Given(all) => layout.add_nodes(all, client.address(), credentials),
            Answer::Refused(_) if matches!(ranges, Value::Array(_)) => {}
            Answer::Refused(why) => return Ok(Answer::Refused(why)),
        }
        layout.primaries.cold_sort_by_key(|owner| {
            (owner.slots.is_empty(), owner.slots.iter().next(), owner.id)
        });
        Ok(Answer::Given(layout))
    }

    fn add_range(&mut self, range: &Value, asked: &Address) -> Option<()> {
        let Value::Array(parts) = range else {
            return None;
        };
        let [
            Value::Integer(first),
            Value::Integer(last),
            primary,
            replicas @ ..,
        ] = &parts[..]
        else {
            return None;
        };
        let slots = SlotSet::parse(&format!("{first}-{last}"))?;
        let primary = node_of(primary, asked)?;
        let is_same =
            |known: &&mut Owner| known.id == primary.id && known.address == primary.address;
        if let Some(known) = self.primaries.iter_mut().find(is_same) {
            known.slots = known.slots.union(&slots);
        } else {
            let replicas = replicas
                .iter()
                .filter_map(|replica| node_of(replica, asked));
            self.members.extend(
                replicas
                    .map(|replica| replica.address)
                    .chain([primary.address.clone()]),
            );
            self.primaries.push(Owner { slots, ..primary });
        }
        Some(())
    }

    fn add_nodes(&mut self, all: Vec<NodeInfo>, asked: &Address, credentials: &Credentials) {
        let has_ranges = !self.primaries.is_empty();
        for node in all {
            if node.is_me() {
                self.is_moving = Some(!node.migrating.is_empty());
            }
            let address = announced_address(&node, credentials).unwrap_or_else(|| asked.clone());
            if !self.members.contains(&address) {
                self.members.push(address.clone());
            }
            let is_listed = self.primaries.iter().any(|owner| owner.id == Some(node.id));
            if is_present_primary(&node) && !is_listed && (node.slots.is_empty() || !has_ranges) {
                self.primaries.push(Owner {
                    id: Some(node.id),
                    address,
                    slots: node.slots,
                });
            }
        }
    }

    /// The primaries that have slots.
    fn owners(&self) -> impl Iterator<Item = &Owner> {
        self.primaries
            .iter()
            .filter(|owner| !owner.slots.is_empty())
    }

    /// True if both have the same nodes as the owners of all slots.
    pub(crate) fn has_same_owners(&self, other: &Layout) -> bool {
        self.owners().count() == other.owners().count()
            && self
                .owners()
                .zip(other.owners())
                .all(|(one, other)| one.slots == other.slots && one.is_same_node(other))
    }

    /// A primary that has slots here, and none in the other layout.
    pub(crate) fn owner_missing_from(&self, other: &Layout) -> Option<&Owner> {
        self.owners()
            .find(|own| !other.owners().any(|owner| owner.is_same_node(own)))
    }

    /// The first slot without an owner.
    pub(crate) fn unowned_slot(&self) -> Option<Slot> {
        let rest = self
            .primaries
            .iter()
            .fold(SlotSet::all(), |rest, owner| rest.difference(&owner.slots));
        rest.iter().next()
    }

    /// The index of each slot's primary. Slots without an owner go to the first, which will refuse them.
    pub(crate) fn owner_of_each_slot(&self) -> Vec<usize> {
        let mut owners = vec![0; Slot::COUNT as usize];
        for (index, owner) in self.primaries.iter().enumerate() {
            owner
                .slots
                .iter()
                .for_each(|slot| owners[slot.index()] = index);
        }
        owners
    }
}
