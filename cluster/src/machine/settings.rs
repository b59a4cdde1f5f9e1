//! Configuration of a node.

use crate::nodes::{Address, ClientEndpoint, HostName, NodeName};

/// A place at which missing nodes are searched.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Seed {
    /// IP address, or a name with any number of addresses.
    pub host: String,
    /// Port for clients.
    pub port: u16,
}

/// Configuration of a node. Times are in milliseconds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// `cluster-node-timeout`.
    pub node_timeout: i64,
    /// `cluster-ping-interval`; 0: half of the node timeout.
    pub ping_interval: i64,
    /// `cluster-replica-validity-factor`; 0: data of any age is good enough for a failover.
    pub replica_validity_factor: u32,
    /// `repl-ping-replica-period`.
    pub repl_ping_period: i64,
    /// `cluster-migration-barrier`.
    pub migration_barrier: u32,
    /// `cluster-allow-replica-migration`.
    pub allow_replica_migration: bool,
    /// `cluster-require-full-coverage`.
    pub require_full_coverage: bool,
    /// `cluster-replica-no-failover`.
    pub replica_no_failover: bool,
    /// `tls-cluster`.
    pub uses_tls: bool,
    /// `tls-replication`.
    pub replicates_with_tls: bool,
    /// `cluster-announce-ip`.
    pub address: Option<Address>,
    /// Client port to announce.
    pub port: u16,
    /// Client port with TLS to announce.
    pub tls_port: u16,
    /// Bus port to announce.
    pub bus_port: u16,
    /// `cluster-announce-hostname`.
    pub host_name: Option<HostName>,
    /// Address and ports for clients, where they differ.
    pub for_clients: ClientEndpoint,
    /// `cluster-announce-human-nodename`.
    pub name: Option<NodeName>,
    /// `cluster-seeds`.
    pub seeds: Vec<Seed>,
    /// Longest accepted message in bytes: two values of `proto-max-bulk-len` fit into it.
    pub longest_message: u32,
}

impl Settings {
    /// The defaults of a server with this client port.
    pub fn of_port(port: u16) -> Self {
        Settings {
            node_timeout: 15_000,
            ping_interval: 0,
            replica_validity_factor: 10,
            repl_ping_period: 10_000,
            migration_barrier: 1,
            allow_replica_migration: true,
            require_full_coverage: true,
            replica_no_failover: false,
            uses_tls: false,
            replicates_with_tls: false,
            address: None,
            port,
            tls_port: 0,
            bus_port: port.saturating_add(crate::nodes::Endpoint::BUS_DISTANCE),
            host_name: None,
            for_clients: Default::default(),
            name: None,
            seeds: Vec::new(),
            longest_message: (1 << 30) + (1 << 16),
        }
    }

    /// Time after which an attempt to learn the id of a node ends.
    pub(super) fn handshake_timeout(&self) -> i64 {
        self.node_timeout.max(1000)
    }

    /// Age of a sign of life at which a node gets a PING.
    pub(super) fn ping_age(&self) -> i64 {
        match self.ping_interval {
            0 => self.node_timeout / 2,
            interval => interval,
        }
    }
}
