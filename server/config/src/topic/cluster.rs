//! Redis Cluster.

use std::net::{Ipv4Addr, Ipv6Addr};

use super::replication::host_and_port;
use super::{NATURAL, PORT, WIDE_NATURAL};
use crate::Settings;
use crate::value::{Kind, Reason, Text, Value, ValueLine, choice};

/// Length limit of host names: the cluster bus reserves 256 bytes including the final zero.
const HOSTNAME_ROOM: usize = 256;
/// Longest announced address in bytes, for which messages of the bus have room.
const LONGEST_ADDRESS: usize = 45;
/// Longest node name in bytes.
const LONGEST_NODENAME: usize = 255;

/// A word of `cluster-seeds`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Seed {
    /// IP address, or a name with any number of addresses.
    pub host: String,
    /// Port for clients.
    pub port: u16,
}

choice! {
    /// Form of a node's address in redirections.
    pub enum EndpointType {
        /// IP address.
        Ip = "ip",
        /// Host name.
        Hostname = "hostname",
        /// No address: the client uses the one it is connected to.
        Unknown = "unknown-endpoint",
    }
}

topic! {
    /// Redis Cluster.
    pub struct Cluster in cluster {
        /// Runs the server as a node of a cluster.
        enabled: bool = false, "cluster-enabled", Kind::Switch, [IMMUTABLE | LOCAL];
        /// Lets a single server answer cluster clients as a cluster of one node that owns all slots.
        emulated: bool = false, "cluster-emulated", Kind::Switch, [IMMUTABLE | DARTER];
        /// Allows keys of several slots in one command if this node owns all of them.
        cross_slot: bool = false, "cluster-cross-slot", Kind::Switch, [DARTER | SAME_EVERYWHERE];
        /// File in which the node stores the state of the cluster.
        config_file: Text = "nodes.conf".into(), "cluster-config-file", Kind::Text, [IMMUTABLE | LOCAL];
        /// Time in milliseconds without an answer after which a node counts as failing.
        node_timeout: i64 = 15_000, "cluster-node-timeout", WIDE_NATURAL, [SAME_EVERYWHERE];
        /// Port of the cluster bus; 0 is 10000 above the client port.
        port: u16 = 0, "cluster-port", PORT, [IMMUTABLE | LOCAL];
        /// Largest age of a replica's data for a failover, in multiples of the node timeout; 0 allows any age.
        replica_validity_factor: u32 = 10, "cluster-replica-validity-factor" / "cluster-slave-validity-factor", NATURAL;
        /// Number of replicas that a primary keeps before one may migrate to another primary.
        migration_barrier: u32 = 1, "cluster-migration-barrier", NATURAL;
        /// Lets replicas migrate to primaries without a replica.
        allow_replica_migration: bool = true, "cluster-allow-replica-migration", Kind::Switch;
        /// Refuses commands while any hash slot has no owner.
        require_full_coverage: bool = true, "cluster-require-full-coverage", Kind::Switch, [SAME_EVERYWHERE];
        /// Prevents the automatic failover of this replica.
        replica_no_failover: bool = false, "cluster-replica-no-failover" / "cluster-slave-no-failover", Kind::Switch;
        /// Refuses to run a cluster node without `tls-cluster`, as its bus would accept anyone.
        bus_protected_mode: bool = false, "cluster-bus-port-protected-mode", Kind::Switch, [OWN];
        /// Allows reads while the cluster is down.
        allow_reads_when_down: bool = false, "cluster-allow-reads-when-down", Kind::Switch;
        /// Allows sharded Pub/Sub while the cluster is down.
        allow_pubsubshard_when_down: bool = true, "cluster-allow-pubsubshard-when-down", Kind::Switch;
        /// Largest number of unsent bytes on a link of the cluster bus; 0 disables the limit.
        link_sendbuf_limit: u64 = 0, "cluster-link-sendbuf-limit", Kind::Memory(0, u64::MAX as i128);
        /// Form of a node's address in redirections.
        preferred_endpoint_type: EndpointType = EndpointType::Ip, "cluster-preferred-endpoint-type",
            Kind::Choice(EndpointType::WORDS);
        /// IP address announced to other nodes.
        announce_ip: Option<Text> = None, "cluster-announce-ip", Kind::Checked(address), [LOCAL];
        /// Host name announced to other nodes.
        announce_hostname: Option<Text> = None, "cluster-announce-hostname", Kind::Checked(hostname), [LOCAL];
        /// Human-readable name announced to other nodes.
        announce_human_nodename: Option<Text> = None, "cluster-announce-human-nodename", Kind::Checked(nodename), [LOCAL];
        /// Client port announced to other nodes; 0 announces the actual one.
        announce_port: u16 = 0, "cluster-announce-port", PORT, [LOCAL];
        /// TLS port announced to other nodes; 0 announces the actual one.
        announce_tls_port: u16 = 0, "cluster-announce-tls-port", PORT, [LOCAL];
        /// IPv4 address that all Darter and Valkey nodes give clients for this one.
        announce_client_ipv4: Option<Text> = None, "cluster-announce-client-ipv4", Kind::Checked(ip::<Ipv4Addr>), [OWN | LOCAL];
        /// The same for clients that connect over IPv6.
        announce_client_ipv6: Option<Text> = None, "cluster-announce-client-ipv6", Kind::Checked(ip::<Ipv6Addr>), [OWN | LOCAL];
        /// Port that all nodes give clients for this one; 0 for the one that nodes use.
        announce_client_port: u16 = 0, "cluster-announce-client-port", PORT, [OWN | LOCAL];
        /// The same for clients with TLS.
        announce_client_tls_port: u16 = 0, "cluster-announce-client-tls-port", PORT, [OWN | LOCAL];
        /// Cluster bus port announced to other nodes; 0 announces the actual one.
        announce_bus_port: u16 = 0, "cluster-announce-bus-port", PORT, [LOCAL];
        /// Hosts and client ports at which this node searches for known nodes that have changed their addresses. A name may have
        /// many addresses.
        seeds: Vec<Seed> = Vec::new(), "cluster-seeds", Kind::Special("host:port .."), [LIST | DARTER | LOCAL];
        /// Interval of pings on the cluster bus in milliseconds; 0 uses the default.
        ping_interval: i64 = 0, "cluster-ping-interval", WIDE_NATURAL, [HIDDEN];
    }
}

impl Cluster {
    /// True if clients see a node of a cluster, a real or an emulated one.
    pub fn answers_as_cluster(&self) -> bool {
        self.enabled || self.emulated
    }
}

impl Settings {
    /// Finds a parameter that a node of a cluster can't have. Returns its name and the reason.
    pub(crate) fn conflict_with_cluster(&self) -> Option<(&'static str, &'static str)> {
        if self.cluster.enabled && self.cluster.bus_protected_mode && !self.tls.cluster {
            return Some((
                "cluster-bus-port-protected-mode",
                "without tls-cluster the bus accepts anyone who reaches its port: set tls-cluster to yes, or this parameter to no",
            ));
        }
        const FAILS_OVER: &str = "not allowed in cluster mode, which does its own failovers";
        let replication = &self.replication;
        let conflicts = [
            (replication.sentinels.is_some(), "sentinels", FAILS_OVER),
            (
                replication.with_sentinel.is_some(),
                "with-sentinel",
                FAILS_OVER,
            ),
            (
                self.network.memcached_port != 0,
                "memcached-port",
                "not allowed in cluster mode, as its clients follow no redirections",
            ),
            (
                self.tls.memcached_port != 0,
                "memcached-tls-port",
                "not allowed in cluster mode, as its clients follow no redirections",
            ),
            (
                self.cluster.emulated,
                "cluster-emulated",
                "not allowed with cluster-enabled",
            ),
        ];
        let mut found = conflicts
            .into_iter()
            .filter(|(is_set, ..)| *is_set && self.cluster.enabled);
        found.next().map(|(_, name, why)| (name, why))
    }
}

impl Value for Vec<Seed> {
    /// Parses `host:port ..`, or a single empty word for none. An IPv6 address is in brackets.
    fn assign(&mut self, words: &[&[u8]], _kind: &Kind) -> Result<(), Reason> {
        let seed = |word: &&[u8]| {
            let (host, port) = host_and_port(word)?;
            let host = std::str::from_utf8(host.as_bytes()).ok()?.to_owned();
            Some(Seed { host, port })
        };
        let seeds = match words {
            [b""] => Some(Vec::new()),
            _ => words.iter().map(seed).collect(),
        };
        *self = seeds.ok_or("a seed must have the form host:port")?;
        Ok(())
    }

    fn show(&self) -> Vec<u8> {
        let word = |Seed { host, port }: &Seed| match host.contains(':') {
            true => format!("[{host}]:{port}"),
            false => format!("{host}:{port}"),
        };
        self.iter().map(word).collect::<Vec<_>>().join(" ").into()
    }

    fn lines(&self, _default: &Self, _kind: &Kind) -> Vec<ValueLine> {
        let line = ValueLine::needed(self.show());
        Vec::from_iter((!self.is_empty()).then_some(line))
    }
}

/// Checks an announced address.
fn address(text: &[u8]) -> Result<(), Reason> {
    let is_valid = |byte: &u8| byte.is_ascii_alphanumeric() || b".:-_%".contains(byte);
    match text.len() <= LONGEST_ADDRESS && text.iter().all(is_valid) {
        true => Ok(()),
        false => Err("must be an IP address or a host name of at most 45 characters".into()),
    }
}

fn hostname(name: &[u8]) -> Result<(), Reason> {
    if name.len() >= HOSTNAME_ROOM {
        return Err(format!("Hostnames must be less than {HOSTNAME_ROOM} characters").into());
    }
    if name
        .iter()
        .all(|byte| byte.is_ascii_alphanumeric() || b"-.".contains(byte))
    {
        return Ok(());
    }
    Err("Hostnames may only contain alphanumeric characters, hyphens or dots".into())
}

/// Checks a node name. It is stored in nodes.conf, so it must not contain the characters that separate its fields.
fn nodename(name: &[u8]) -> Result<(), Reason> {
    let is_refused = |letter: char| {
        letter.is_control()
            || letter.is_whitespace()
            || "!#$%&()*+:;<>?@[]^{|}~,=\"'\\".contains(letter)
    };
    if name.len() > LONGEST_NODENAME
        || !str::from_utf8(name).is_ok_and(|name| !name.contains(is_refused))
    {
        return Err("Announced human node name contained invalid character".into());
    }
    Ok(())
}

fn ip<Ip: std::str::FromStr>(text: &[u8]) -> Result<(), Reason> {
    match text.is_empty() || String::from_utf8_lossy(text).parse::<Ip>().is_ok() {
        true => Ok(()),
        false => Err("Invalid IP address of this family".into()),
    }
}
