//! Servers that lose their volumes. A new node takes the place of each, at its address or at another one, and an operator's script
//! adds that node to the shard, and perhaps forgets the lost one.

use std::net::{IpAddr, Ipv4Addr};

use cluster::machine::Order;
use cluster::nodes::{GroupId, NodeId, NodeInfo};

use super::data::Data;
use super::failure::Failure;
use super::members::MemberState;
use super::server::{Role, Server};
use super::world::World;

/// A node whose volume is lost.
#[derive(Clone, Debug)]
pub(super) struct LostNode {
    pub(super) id: NodeId,
    /// Number of its server, which the new node has now.
    pub(super) server: usize,
    pub(super) ip: IpAddr,
    shard: Option<GroupId>,
    /// Time from which the script forgets it. None: never.
    pub(super) forgotten_from: Option<i64>,
}

impl World {
    /// The nodes that a running server knows.
    pub(super) fn nodes_of(&mut self, server: usize) -> Vec<NodeInfo> {
        let now = self.time_of(server);
        let machine = self.servers[server].machine.as_mut();
        machine
            .map(|machine| machine.overview(now).nodes)
            .unwrap_or_default()
    }

    fn myself(&mut self, server: usize) -> Option<NodeInfo> {
        self.nodes_of(server).into_iter().find(NodeInfo::is_me)
    }

    /// True if this node has lost its volume.
    pub(super) fn is_lost(&self, id: &NodeId) -> bool {
        self.lost_nodes.iter().any(|lost| lost.id == *id)
    }

    /// Ends a running server, and deletes its files. Its next start is that of a new node.
    pub(super) fn lose_volume(
        &mut self,
        server: usize,
        keeps_address: bool,
        forgotten_from: Option<i64>,
    ) {
        let Some(node) = self.myself(server) else {
            return;
        };
        self.say(|_| format!("{server} ({}) loses its volume; same address: {keeps_address}, forgotten: {forgotten_from:?}", node.id));
        let is_noticed = self.chance(70);
        self.crash(server, is_noticed);
        // A new node that has not joined yet still stands for the shard of its predecessor.
        let earlier = self.lost_nodes.iter().find(|lost| lost.server == server);
        let shard = earlier
            .filter(|_| self.newcomers.contains(&server))
            .map_or(node.group, |lost| lost.shard);
        let former = &self.servers[server];
        let mut new = Server::new(server, former.settings.clone());
        (new.life, new.accepted) = (former.life, former.accepted);
        new.ip = match keeps_address {
            true => former.ip,
            false => IpAddr::V4(Ipv4Addr::new(10, 0, 1, self.lost_nodes.len() as u8 + 1)),
        };
        // Writes that only this replica had are gone with it.
        new.disk.has_failed = true;
        let (ip, is_member) = (former.ip, former.member.is_some());
        new.data = Data::new(self.dice.next_u64());
        new.member = is_member.then(|| MemberState::new(self.new_membership()));
        self.servers[server] = new;
        self.newcomers.insert(server);
        self.lost_nodes.insert(
            0,
            LostNode {
                id: node.id,
                server,
                ip,
                shard,
                forgotten_from,
            },
        );
        self.checks.figures.replacements += 1;
    }

    /// One round of the operator's script.
    pub(super) fn repair(&mut self) {
        for server in Vec::from_iter(self.newcomers.iter().copied()) {
            if self.is_awake(server) {
                self.add_newcomer(server);
            }
        }
        for lost in self.lost_nodes.clone() {
            if lost.forgotten_from.is_some_and(|from| from <= self.now) {
                self.forget_everywhere(lost.id);
            }
        }
    }

    fn add_newcomer(&mut self, server: usize) {
        let count = self.servers.len();
        let known = self.nodes_of(server);
        let id = self.servers[server].id();
        let members = Vec::from_iter(
            (0..count).filter(|other| self.is_awake(*other) && !self.newcomers.contains(other)),
        );
        let mut is_known = members.len() + self.newcomers.len() == count;
        for &other in &members {
            let knows_other = known
                .iter()
                .any(|node| Some(node.id) == self.servers[other].id());
            if !knows_other || self.nodes_of(other).iter().all(|node| Some(node.id) != id) {
                is_known = false;
                self.meet(server, other);
            }
        }
        if self.servers[server].role != Role::Primary {
            // A restart before its next save would make it a stranger again.
            let file = self.servers[server].disk.file.as_ref();
            if is_known && file.is_some_and(|text| text.contains("myself,slave")) {
                self.newcomers.remove(&server);
            }
            return;
        }
        let me = known.iter().find(|node| node.is_me());
        if me.is_some_and(|me| !me.slots.is_empty()) {
            self.newcomers.remove(&server);
            return;
        }
        let shard = self
            .lost_nodes
            .iter()
            .find(|lost| lost.server == server)
            .and_then(|lost| lost.shard);
        let primaries = known
            .iter()
            .filter(|node| !node.is_replica() && node.group == shard && !self.is_lost(&node.id));
        if let Some(primary) = primaries.max_by_key(|node| node.config_epoch) {
            self.order(server, Order::Replicate(primary.id));
        }
    }

    /// Forgets a node wherever it is known, once no node takes it for an owner or for its primary.
    fn forget_everywhere(&mut self, id: NodeId) {
        let mut knowing = Vec::new();
        for server in
            Vec::from_iter((0..self.servers.len()).filter(|server| self.is_awake(*server)))
        {
            let nodes = self.nodes_of(server);
            let is_needed = |node: &NodeInfo| {
                node.id == id && !node.slots.is_empty() || node.is_me() && node.primary == Some(id)
            };
            if nodes.iter().any(is_needed) {
                return;
            }
            if nodes.iter().any(|node| node.id == id) {
                knowing.push(server);
            }
        }
        for server in knowing {
            self.order(server, Order::Forget(id));
        }
    }

    /// In a healthy cluster: replaces a replica, or a primary that has one.
    pub(super) fn replace_node(&mut self, server: usize) -> Result<(), Failure> {
        self.await_replicas()?;
        let is_primary = self.servers[server].role == Role::Primary;
        let is_electable = |replica: &usize| !self.servers[*replica].disk.is_failing;
        let has_successor = !self.servers[server].view.mine.is_empty()
            && self.followers(server).iter().any(is_electable);
        if is_primary && !has_successor {
            return Ok(());
        }
        let (keeps_address, is_forgotten) = (self.chance(50), self.chance(70));
        self.lose_volume(server, keeps_address, is_forgotten.then_some(self.now));
        self.start(server);
        self.wait_until("the new node has its place", 30_000, |world| {
            world.newcomers.is_empty()
        })?;
        self.recover()?;
        self.await_replicas()
    }
}
