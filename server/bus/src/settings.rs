//! Translates parameters for the bus thread, and for the crate `cluster`.

use cluster::describe::EndpointKind;
use cluster::forwarding::Tls;
use cluster::machine;
use cluster::nodes::{Address, ClientEndpoint, HostName, NodeName};
use cluster::redirect::Service;
use cluster::script_slots::Rules;
use config::Settings;
use config::topic::cluster::EndpointType;
use config::value::Text;
use std::net::IpAddr;

/// Longest time in milliseconds that is passed on, some decades. Multiples of it don't overflow.
const LONGEST: i64 = 1 << 40;
/// Bytes of a published message on the bus besides its channel and content, with room to spare.
const FRAMING: u64 = 1 << 16;

/// Parameters of the bus thread.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BusSettings {
    /// Parameters of the state machine.
    pub(crate) machine: machine::Settings,
    /// Largest number of unsent bytes on a link; 0 for no limit.
    pub(crate) most_unsent: u64,
    /// Local address of the links that this node opens.
    pub(crate) source: Option<IpAddr>,
}

impl BusSettings {
    /// Extracts the parameters. `bus_port` is the port on which the bus listens.
    pub(crate) fn of(settings: &Settings, bus_port: u16) -> Self {
        let own = &settings.cluster;
        let announced = |wanted: u16, actual: u16| if wanted == 0 { actual } else { wanted };
        let longest = settings.memory.proto_max_bulk_len.saturating_mul(2);
        let source = settings.network.bind_source_addr.as_ref();
        let machine = machine::Settings {
            node_timeout: own.node_timeout.min(LONGEST),
            ping_interval: own.ping_interval.min(LONGEST),
            replica_validity_factor: own.replica_validity_factor,
            repl_ping_period: i64::from(settings.replication.ping_replica_period) * 1000,
            migration_barrier: own.migration_barrier,
            allow_replica_migration: own.allow_replica_migration,
            require_full_coverage: own.require_full_coverage,
            replica_no_failover: own.replica_no_failover,
            uses_tls: settings.tls.cluster,
            replicates_with_tls: settings.tls.replication,
            address: parsed(&own.announce_ip, Address::parse),
            port: announced(own.announce_port, settings.network.port),
            tls_port: announced(own.announce_tls_port, settings.tls.port),
            bus_port: announced(own.announce_bus_port, bus_port),
            host_name: parsed(&own.announce_hostname, HostName::parse),
            name: parsed(&own.announce_human_nodename, NodeName::parse),
            for_clients: ClientEndpoint {
                ipv4: parsed(&own.announce_client_ipv4, |ip| {
                    str::from_utf8(ip).ok()?.parse().ok()
                }),
                ipv6: parsed(&own.announce_client_ipv6, |ip| {
                    str::from_utf8(ip).ok()?.parse().ok()
                }),
                port: own.announce_client_port,
                tls_port: own.announce_client_tls_port,
            },
            seeds: own
                .seeds
                .iter()
                .map(|seed| machine::Seed {
                    host: seed.host.clone(),
                    port: seed.port,
                })
                .collect(),
            longest_message: u32::try_from(longest.saturating_add(FRAMING)).unwrap_or(u32::MAX),
        };
        BusSettings {
            machine,
            most_unsent: own.link_sendbuf_limit,
            source: source.and_then(|source| source.to_string().parse().ok()),
        }
    }
}

fn parsed<T>(text: &Option<Text>, parse: fn(&[u8]) -> Option<T>) -> Option<T> {
    parse(text.as_ref().filter(|text| !text.is_empty())?.as_bytes())
}

/// Form of addresses in replies to clients.
pub fn endpoint_kind(settings: &Settings) -> EndpointKind {
    match settings.cluster.preferred_endpoint_type {
        EndpointType::Ip => EndpointKind::Address,
        EndpointType::Hostname => EndpointKind::HostName,
        EndpointType::Unknown => EndpointKind::Unknown,
    }
}

/// The use of TLS for data between servers.
#[inline]
pub fn tls_between_servers(settings: &Settings) -> Tls {
    Tls {
        replication: settings.tls.replication,
        cluster: settings.tls.cluster,
    }
}

/// State of the service, with the exceptions that the configuration makes if the cluster is not ok.
#[inline]
pub fn service(is_ok: bool, settings: &Settings) -> Service {
    match is_ok {
        true => Service::Up,
        false => Service::Down {
            allows_reads: settings.cluster.allow_reads_when_down,
            allows_channels: settings.cluster.allow_pubsubshard_when_down,
        },
    }
}

/// The parameters that decide which slots a script may access.
#[inline]
pub fn script_rules(settings: &Settings) -> Rules {
    Rules {
        when_down: service(false, settings),
        cross_slot: settings.cluster.cross_slot,
        is_redis_8: config::identity::reports_redis_8,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The crate `config` has its own copy of these rules, so that it can be built without `cluster`.
    #[test]
    fn parameters_accept_exactly_the_texts_that_a_node_can_announce() {
        let accepts = |name: &[u8], text: &[u8]| {
            let row = config::catalogue::find(name).expect("the parameter exists");
            row.assign(&mut Settings::default(), &[text]).is_ok()
        };
        let bytes = (1..=u8::MAX).map(|byte| vec![byte]);
        let letters = ('\u{80}'..='\u{ff}').map(|letter| letter.to_string().into_bytes());
        let lengths = [45, 46, 255, 256].map(|len| vec![b'a'; len]);
        for text in bytes.chain(letters).chain(lengths) {
            let is_address = Address::parse(&text).is_some();
            assert_eq!(
                accepts(b"cluster-announce-ip", &text),
                is_address,
                "{text:?}"
            );
            let is_name = NodeName::parse(&text).is_some();
            assert_eq!(
                accepts(b"cluster-announce-human-nodename", &text),
                is_name,
                "{text:?}"
            );
        }
    }
}
