//! Descriptions of the state: for clients, for nodes.conf and for the cores.

use engine::ordered::OrderedMap;
use std::sync::Arc;

use engine::time::{SteadyMillis, UnixMillis};

use super::{Action, Machine, Now};
use crate::describe::{LinkInfo, Overview};
use crate::nodes::{Node, NodeFlags, NodeInfo, NodeKey};
use crate::slots::{Slot, SlotSet};
use crate::view::{Target, View};

impl Machine {
    /// The address of a node.
    pub(super) fn target(&self, key: NodeKey) -> Target {
        let node = &self.table[key];
        Target {
            id: node.id,
            endpoint: node.endpoint.clone(),
            host_name: node.host_name.clone(),
            for_clients: node.for_clients,
        }
    }

    /// State for the replies to CLUSTER.
    pub fn overview(&mut self, now: Now) -> Overview {
        self.now = now;
        for key in self.table.other_keys() {
            self.count_reports(key);
        }
        let mut nodes = self.describe_nodes();
        nodes.extend(self.describe_handshakes());
        Overview {
            nodes,
            is_ok: self.service.is_ok(),
            size: self.owners.len(),
            current_epoch: self.epochs.current,
            sent: self.sent,
            received: self.received,
            links: self.describe_links(),
            open_moves: self.open_reports().count(),
            save_fault: self.saves.fault.clone(),
        }
    }

    /// Describes all known nodes. Nodes in a handshake are left out.
    pub(super) fn describe_nodes(&self) -> Vec<NodeInfo> {
        let all = self.table.iter();
        all.map(|(key, node)| self.describe_node(key, node))
            .collect()
    }

    /// Sets the fingerprints that this node sends. Returns the address and the fingerprints of each other node that has not failed.
    pub fn exchange_fingerprints(&mut self, own: Arc<str>) -> Vec<(String, Arc<str>)> {
        self.table[NodeKey::ME].contact.fingerprints = Some(own);
        let others = self.table.others().map(|(_, node)| node);
        let running = others.filter(|node| !node.flags().contains(NodeFlags::FAILED));
        let with_address = |node: &Node| {
            let (host, port) = (node.endpoint.address_text(), node.endpoint.main_port());
            Some((format!("{host}:{port}"), node.contact.fingerprints.clone()?))
        };
        running.filter_map(with_address).collect()
    }

    fn describe_node(&self, key: NodeKey, node: &Node) -> NodeInfo {
        let is_me = key == NodeKey::ME;
        let primary = node.primary().and_then(|primary| self.table.get(primary));
        let mut flags = node.flags();
        if is_me {
            flags.remove(NodeFlags::NO_ADDRESS);
            flags.insert(NodeFlags::MYSELF);
        }
        let open = |slots: &OrderedMap<Slot, NodeKey>| {
            let slots = slots.iter().filter(|_| is_me);
            slots
                .map(|(slot, other)| (*slot, self.table[*other].id))
                .collect()
        };
        let contact = &node.contact;
        let is_linked = contact.link.is_some_and(|link| self.is_open(link));
        let time = |time: Option<SteadyMillis>| time.map_or(UnixMillis(0), |it| self.wall_time(it));
        NodeInfo {
            id: node.id,
            group: Some(node.group),
            endpoint: node.endpoint.clone(),
            host_name: node.host_name.clone(),
            for_clients: node.for_clients,
            name: node.name.clone(),
            flags,
            primary: primary.map(|primary| primary.id),
            ping_sent: time(contact.asked),
            pong_received: time(contact.alive),
            config_epoch: primary.unwrap_or(node).config_epoch,
            is_connected: is_me || is_linked,
            slots: self.owners.slots_of(key).clone(),
            migrating: open(&self.open.migrating),
            importing: open(&self.open.importing),
            offset: if is_me {
                self.data_offset()
            } else {
                node.offset.0
            },
            failure_reports: node.reports.len(),
        }
    }

    fn describe_handshakes(&self) -> impl Iterator<Item = NodeInfo> {
        self.handshakes.all.iter().map(|handshake| NodeInfo {
            id: handshake.id,
            group: Some(handshake.id),
            endpoint: handshake.endpoint.clone(),
            host_name: None,
            for_clients: Default::default(),
            name: None,
            flags: NodeFlags::HANDSHAKE,
            primary: None,
            ping_sent: self.wall_time(handshake.since),
            pong_received: UnixMillis(0),
            config_epoch: 0,
            is_connected: handshake.link.is_some_and(|link| self.is_open(link)),
            slots: SlotSet::default(),
            migrating: Vec::new(),
            importing: Vec::new(),
            offset: 0,
            failure_reports: 0,
        })
    }

    fn describe_links(&self) -> Vec<LinkInfo> {
        let links = self.table.others().flat_map(|(_, node)| {
            let links = [node.contact.link, node.contact.accepted];
            links.into_iter().flatten().map(|link| (link, node.id))
        });
        let infos = links.filter_map(|(link, node)| {
            let created = self.links.all.get(&link)?.created;
            Some(LinkInfo {
                link,
                node,
                created,
            })
        });
        infos.collect()
    }

    /// Gives the cores a new view if something in it may have changed.
    pub(super) fn update_view(&mut self) {
        if !std::mem::take(&mut self.view_is_old) {
            return;
        }
        let mut view = View::unserved();
        view.me = Some(self.me().id);
        view.is_ok = self.service.is_ok();
        if let Some(primary) = self.me().primary() {
            view.replica_of = Some(self.table[primary].id);
            view.copied = self.owners.slots_of(primary).clone();
            view.leaving = self.leaving_slots(primary);
        }
        view.mine = self.durable_claim().slots;
        // Clients wait for these slots, which is pointless while no save succeeds.
        if self.saves.fault.is_none() {
            view.claiming = self.owners.slots_of(NodeKey::ME).difference(&view.mine);
        }
        let target = |key: &NodeKey| self.target(*key);
        for (key, slots) in self.owners.iter() {
            let slots = if key == NodeKey::ME {
                &view.mine.clone()
            } else {
                slots
            };
            view.add_owner(target(&key), slots);
        }
        let open = |slots: &OrderedMap<Slot, NodeKey>| {
            slots
                .iter()
                .map(|(slot, key)| (*slot, target(key)))
                .collect()
        };
        if let Some(paused) = self.paused_slots() {
            view.paused = paused.intersection(&view.mine);
            view.mine = view.mine.difference(paused);
            view.claiming = view.claiming.union(&view.paused);
        }
        for (key, node) in self.table.iter() {
            let flags = node.flags();
            if key == NodeKey::ME || !flags.intersects(NodeFlags::FAILED | NodeFlags::NO_ADDRESS) {
                view.members
                    .push((target(&key), flags.contains(NodeFlags::PRIMARY)));
            }
        }
        view.hidden = self.hidden_slots();
        view.migrating = open(&self.open.migrating);
        view.importing = open(&self.open.importing);
        self.out.push(Action::SetView(Arc::new(view)));
    }
}
