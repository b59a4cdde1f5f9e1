//! The clients, and what their threads share with the test. Each is a simulated process that runs until the end.

pub(super) mod bystander;
pub(super) mod channel;
mod connection;
pub(super) mod observer;
pub(super) mod operator;
pub(super) mod replacement;
mod reshard;
pub(super) mod scanner;
pub(super) mod stream;
pub(super) mod worker;

use std::cell::{Cell, RefCell};
use std::net::{IpAddr, SocketAddr};

use super::events::Traffic;
use super::history::{History, Time};
use super::plan::{PLAIN_PORT, PORT, Plan, SENTINEL_PORT};

pub(crate) struct Shared {
    pub(crate) plan: Plan,
    pub(crate) history: RefCell<History>,
    /// The present address of each node, as a client learns it from its own configuration.
    pub(crate) addresses: RefCell<Vec<IpAddr>>,
    pub(crate) traffic: Cell<Traffic>,
    /// Counts the acknowledged writes to the first queue.
    pub(crate) first_queue_writes: Cell<usize>,
    /// True at the end of a run, when the observers also ask for a digest of all data.
    pub(crate) wants_digests: Cell<bool>,
    /// The IDs with which the nodes of a cluster began.
    pub(crate) first_ids: RefCell<Vec<String>>,
}

impl Shared {
    /// The main port of a node.
    pub(crate) fn address(&self, node: usize) -> SocketAddr {
        let is_server = node < self.plan.servers.len();
        let port = if is_server { PORT } else { SENTINEL_PORT };
        (self.addresses.borrow()[node], port).into()
    }

    /// The `plain-port` of a server if there is one, and else its main port.
    pub(crate) fn plainest_address(&self, server: usize) -> SocketAddr {
        let port = if self.plan.has_plain_port {
            PLAIN_PORT
        } else {
            PORT
        };
        (self.address(server).ip(), port).into()
    }

    /// The name or the address by which other nodes know a node.
    pub(crate) fn host(&self, node: usize) -> String {
        if self.plan.uses_names {
            self.plan.name(node)
        } else {
            self.addresses.borrow()[node].to_string()
        }
    }
}

/// The time, for a client's thread.
pub(crate) fn now() -> Time {
    runtime::simulation::machine_time().expect("clients are simulated threads")
}
