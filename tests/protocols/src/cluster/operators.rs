//! Operators: they form the cluster, and send random commands later.

use cluster::machine::{FailoverMode, Order};
use cluster::nodes::{Address, Endpoint, NodeId};
use cluster::slots::{Slot, SlotSet};

use super::clients::STEP;
use super::failure::Failure;
use super::server::Role;
use super::world::World;

/// Largest time for forming the cluster, in milliseconds.
const FORMING: i64 = 60_000;

impl World {
    /// Starts all servers and makes a cluster of them, as `redis-cli --cluster create` does.
    pub(super) fn form_cluster(&mut self) -> Result<(), Failure> {
        let count = self.servers.len();
        for server in 0..count {
            self.start(server);
            // Without that the nodes have to resolve the collisions.
            if self.mix.sets_epochs {
                self.order(server, Order::SetConfigEpoch(server as u64 + 1));
            }
        }
        self.run(500)?;
        let primaries = self.mix.primaries;
        let blocks = usize::from(Slot::COUNT) / STEP;
        for server in 0..primaries {
            let (first, end) = (
                blocks * server / primaries,
                blocks * (server + 1) / primaries,
            );
            let slot = |number: usize| Slot::new(number as u16).expect("the slot exists");
            let slots = SlotSet::range(slot(first * STEP), slot(end * STEP - 1));
            self.order(server, Order::AddSlots(slots.iter().collect()));
        }
        for server in 1..count {
            self.meet(server, server - 1);
        }
        self.wait_until("all nodes know each other", FORMING, |world| {
            (0..world.servers.len()).all(|server| world.known(server) == world.servers.len())
        })?;
        for replica in primaries..count {
            let primary = self.servers[replica % primaries].id();
            let primary = primary.expect("the server is up");
            // A handshake counts as a known node, but has no ID yet.
            while matches!(self.order(replica, Order::Replicate(primary)), Some(Err(_))) {
                self.run(100)?;
            }
        }
        self.wait_until("the cluster is formed", FORMING, |world| {
            world.disagreement().is_none()
        })
    }

    /// Introduces a server to another one.
    pub(super) fn meet(&mut self, server: usize, other: usize) {
        let other = &self.servers[other];
        let endpoint = Endpoint {
            address: Some(Address::from(other.ip)),
            port: other.port,
            tls_port: 0,
            bus_port: other.settings.bus_port,
        };
        self.order(server, Order::Meet(endpoint));
    }

    /// Sends a random command to a server. Its answer does not matter.
    pub(super) fn be_managed(&mut self, server: usize) {
        let other = self.dice.below(self.servers.len() as u64) as usize;
        let id: Option<NodeId> = self.servers[other].id();
        let is_replica = self.servers[server].role != Role::Primary;
        let order = match self.dice.below(if self.mix.is_managed { 12 } else { 6 }) {
            0..=4 => Order::Failover(FailoverMode::Normal),
            5 if !self.mix.is_calm && is_replica => match id {
                Some(id) => Order::Replicate(id),
                None => return,
            },
            5 => return,
            6 | 7 => Order::Failover(FailoverMode::Force),
            8 => Order::Failover(FailoverMode::TakeOver),
            9 => Order::BumpEpoch,
            10 => return self.meet(server, other),
            _ => Order::SaveConfig,
        };
        self.order(server, order);
    }
}
