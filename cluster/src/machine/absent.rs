//! Lets a group with `replicas-before-reply` go on without members that are absent: rules 8 and 9 of [`replication::members`].
//!
//! A member is **gone** if an operator has forgotten its node, or if a new node has its address. The group then needs it for nothing.
//!
//! Other absent members may only be cut off. A primary that has all acknowledged writes goes on without them behind a **fence**:
//!
//! ```text
//!   primary ── the age of its list ──> each node saves it, passes it on, and gives no vote to a member with an older list
//!           <── "backs": saved, and no other member of your shard has got my vote since you ── a majority of the primaries
//! ```
//!
//! Invariant: a replica that is to replace the primary needs a vote from that majority. A node that has already voted for the replica
//! does not back the primary. A node that has already saved the fence votes only for replicas with the primary's list of members or
//! a newer one, and by such a list no replica can be elected without the primary.

use data::ordered::OrderedSet;
use replication::members::{Advice, ListAge, Report, Roster};

use super::{Level, Machine};
use crate::nodes::{MemberRecords, Node, NodeId, NodeKey};

/// This node's records, and the state of their file.
#[derive(Clone, Debug, Default)]
pub(super) struct Absent {
    pub(super) records: MemberRecords,
    /// Number of the first save that has all fences.
    saved_by: u64,
}

/// True if a node answers at its address.
fn is_present(node: &Node) -> bool {
    node.is_reachable()
        && node.contact.received_at.is_some()
        && node.contact.wrong_address_since.is_none()
}

/// True if two nodes can't run at the same time. Nodes that announce host names may exchange their IP addresses.
fn has_same_place(one: &Node, other: &Node) -> bool {
    let has_same_host = match &one.host_name {
        Some(_) => one.host_name == other.host_name,
        None => one.endpoint.address.is_some() && one.endpoint.address == other.endpoint.address,
    };
    has_same_host && one.endpoint.bus_port == other.endpoint.bus_port
}

impl Machine {
    /// The members of this node's group that are gone, and the state of its fence. The caller passes this to the group's
    /// replication after each [`super::Event::Member`].
    pub fn advice(&self) -> Advice {
        let darters = self.owners.iter().filter(|(key, _)| {
            let node = &self.table[*key];
            *key == NodeKey::ME || is_present(node) && !node.contact.delays_elections
        });
        Advice {
            gone: self.gone_members(),
            can_fence: self.is_voter() && darters.count() >= self.majority(),
            fence: self.wanted_fence().filter(|list| self.has_fence(*list)),
        }
    }

    /// Node IDs of the members that are gone for good.
    pub(super) fn gone_members(&self) -> OrderedSet<String> {
        self.absent
            .records
            .gone
            .iter()
            .map(NodeId::to_string)
            .collect()
    }

    fn own_roster(&self) -> Option<&Roster> {
        self.members.own.as_ref()?.roster.as_ref()
    }

    /// True if this node's list of members names the node.
    pub(super) fn lists_member(&self, id: &NodeId) -> bool {
        self.own_roster()
            .is_some_and(|roster| roster.has_address(id.as_str()))
    }

    /// True if an unreachable replica of this primary is gone, or the group works without it. The members would not elect it.
    pub(super) fn is_given_up(&self, replica: &Node) -> bool {
        let is_unlisted = !self.lacks_members() && !self.lists_member(&replica.id);
        !replica.is_reachable() && (is_unlisted || self.absent.records.gone.contains(&replica.id))
    }

    /// True if this node is a member, and the other node is in its list or in its shard.
    fn may_be_member(&self, id: &NodeId) -> bool {
        let is_in_shard = self
            .table
            .find(id)
            .is_some_and(|key| self.is_in_my_group(key));
        self.is_member() && is_in_shard || self.lists_member(id)
    }

    /// Records that an operator has forgotten a node.
    pub(super) fn note_forgotten(&mut self, id: NodeId) {
        if self.may_be_member(&id) {
            self.note_gone(id, "it is forgotten");
        }
    }

    fn note_gone(&mut self, id: NodeId, why: &str) {
        if id != self.id() && self.absent.records.add_gone(id) {
            self.log_for(
                Some(id),
                Level::Notice,
                format!("The group no longer waits for its member {id}: {why}"),
            );
            self.saves.request_now(self.now.steady);
        }
    }

    /// True if a new node has the place of a member that does not answer.
    fn is_replaced(&self, member: &Node, roster: &Roster) -> bool {
        if member.is_reachable() && member.contact.wrong_address_since.is_none() {
            return false;
        }
        let mut there = self.table.iter().filter(|(key, node)| {
            (*key == NodeKey::ME || is_present(node)) && has_same_place(member, node)
        });
        let (Some((key, node)), None) = (there.next(), there.next()) else {
            return false;
        };
        // Other members, and the nodes of other shards, have only exchanged their addresses with it.
        let mut active = roster.members.values().filter(|listed| listed.is_active);
        let is_new = active.all(|listed| listed.address != node.id.as_str());
        (is_new || !roster.has_address(member.id.as_str()))
            && (self.is_in_my_group(key) || node.is_primary() && !self.holds_data(key))
    }

    /// Periodic work: finds members that are gone or back, and sets the fence that this primary wants.
    pub(super) fn tend_absent(&mut self) {
        let (table, gone) = (&self.table, &mut self.absent.records.gone);
        let count = gone.len();
        gone.retain(|id| table.find(id).is_none_or(|key| !is_present(&table[key])));
        if gone.len() < count {
            self.saves.request_now(self.now.steady);
        }
        let mut replaced = Vec::new();
        if let Some(roster) = self.own_roster() {
            let members = self.table.others().filter(|(key, node)| {
                self.is_in_my_group(*key) || roster.has_address(node.id.as_str())
            });
            replaced.extend(
                members
                    .filter(|(_, node)| self.is_replaced(node, roster))
                    .map(|(_, node)| node.id),
            );
        }
        for id in replaced {
            self.note_gone(id, "a new node has its address");
        }
        if let Some(list) = self.wanted_fence()
            && self.raise_fence(list)
        {
            let line = "Absent members hold up the writes. The other primaries are asked to promote none of them";
            self.log(Level::Notice, line.to_owned());
        }
    }

    fn raise_fence(&mut self, list: ListAge) -> bool {
        let is_new = self.absent.records.raise_fence(list);
        if is_new {
            self.absent.saved_by = self.saves.next();
            self.saves.request_now(self.now.steady);
        }
        is_new
    }

    /// True if this node knows of no other member that may have replaced the primary `key`.
    fn backs(&self, key: NodeKey) -> bool {
        let node = &self.table[key];
        let candidate = self.absent.records.candidates.get(&node.group);
        // An older generation of nodes.conf may lack the last vote.
        let are_records_whole =
            self.saves.has_finished(self.absent.saved_by) && !self.is_forgetful();
        are_records_whole && self.owners.has_slots(key) && candidate.is_none_or(|id| *id == node.id)
    }

    /// True if a majority of the primaries has saved this fence, and backs this node.
    fn has_fence(&self, list: ListAge) -> bool {
        let backers = self.owners.iter().filter(|(key, _)| match *key {
            NodeKey::ME => {
                self.backs(NodeKey::ME)
                    && self.absent.records.fences.get(&list.group) == Some(&list)
            }
            _ => self.table[*key].contact.backed_fence == Some(list),
        });
        self.is_voter() && backers.count() >= self.majority()
    }

    /// True if this primary wants a fence that the primary `key` has not confirmed.
    pub(super) fn awaits_backing_of(&self, key: NodeKey) -> bool {
        self.wanted_fence().is_some_and(|list| {
            self.owners.has_slots(key) && self.table[key].contact.backed_fence != Some(list)
        })
    }

    /// Records that a member may get this node's vote. Replicas do so, too, as they may take the place of a voter.
    pub(super) fn note_candidate(&mut self, candidate: NodeKey, primary: NodeKey) {
        let (shard, node) = (self.table[primary].group, &self.table[candidate]);
        let candidates = &mut self.absent.records.candidates;
        let is_recorded = node.contact.report.is_some() || candidates.contains_key(&shard);
        if is_recorded && candidates.insert(shard, node.id) != Some(node.id) {
            self.saves.request_now(self.now.steady);
        }
    }

    /// True if a fence keeps the member with this report from being promoted.
    pub(super) fn is_barred(&self, report: Option<&Report>) -> bool {
        let roster = report.and_then(|report| report.roster.as_ref());
        roster.is_some_and(|roster| self.absent.records.bars(roster.list_age()))
    }

    /// The records for a heartbeat to `to`.
    pub(super) fn records_for(&self, to: NodeKey) -> Option<Box<MemberRecords>> {
        let own = &self.absent.records;
        let mut records = MemberRecords {
            fences: own.fences.clone(),
            backed: (!own.fences.is_empty() && self.backs(to)).then_some(self.table[to].id),
            ..MemberRecords::default()
        };
        if self.is_in_my_group(to) {
            records.gone.clone_from(&own.gone);
        }
        if self.table[to].primary() == Some(NodeKey::ME) {
            records.strays = self.unswept_slots();
        }
        (!records.is_empty()).then(|| Box::new(records))
    }

    /// Handles the records in a heartbeat.
    pub(super) fn take_records(&mut self, sender: NodeKey, records: Option<&MemberRecords>) {
        let backing = records
            .filter(|records| records.backed == Some(self.id()))
            .zip(self.own_roster());
        let backed = backing.and_then(|(records, roster)| records.fences.get(&roster.group));
        self.table[sender].contact.backed_fence = backed.copied();
        let Some(records) = records else {
            return;
        };
        if let Some(slots) = &records.strays
            && self.me().primary() == Some(sender)
        {
            self.inherit_strays(slots);
        }
        for list in records.fences.values() {
            self.raise_fence(*list);
        }
        for id in &records.gone {
            let is_back = self
                .table
                .find(id)
                .is_some_and(|key| is_present(&self.table[key]));
            if self.may_be_member(id) && !is_back {
                self.note_gone(*id, "another member has given it up");
            }
        }
    }
}
