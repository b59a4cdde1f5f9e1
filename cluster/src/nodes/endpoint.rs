//! Address and ports of a node.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use super::Address;

/// Address and ports of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Endpoint {
    /// None while it is unknown.
    pub address: Option<Address>,
    /// Port for clients without TLS; 0 if there is none.
    pub port: u16,
    /// Port for clients with TLS; 0 if there is none.
    pub tls_port: u16,
    /// Port of the cluster bus.
    pub bus_port: u16,
}

impl Endpoint {
    /// Distance of the bus port from the client port, unless it is configured.
    pub const BUS_DISTANCE: u16 = 10_000;

    /// Makes an endpoint from the two client ports of a message. Messages begin with the port that the cluster itself uses: the
    /// one with TLS if `tls-cluster` is set.
    pub fn from_message(
        address: Option<Address>,
        (first, second): (u16, u16),
        bus_port: u16,
        uses_tls: bool,
    ) -> Self {
        let (port, tls_port) = if uses_tls {
            (second, first)
        } else {
            (first, second)
        };
        Endpoint {
            address,
            port,
            tls_port,
            bus_port,
        }
    }

    /// The client ports in the order of messages.
    pub fn ports_in_message(&self, uses_tls: bool) -> (u16, u16) {
        if uses_tls {
            (self.tls_port, self.port)
        } else {
            (self.port, self.tls_port)
        }
    }

    /// The address as text; empty while it is unknown.
    pub fn address_text(&self) -> &str {
        self.address.as_ref().map_or("", Address::as_str)
    }

    /// The port by which operators know the node.
    pub fn main_port(&self) -> u16 {
        self.port_for(self.port == 0)
    }

    /// The port for a client with or without TLS; 0 if there is none.
    pub fn port_for(&self, with_tls: bool) -> u16 {
        self.ports_in_message(with_tls).0
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (address, port, bus_port) = (self.address_text(), self.main_port(), self.bus_port);
        write!(formatter, "{address}:{port}@{bus_port}")
    }
}

/// The parts of an endpoint that differ for clients, as behind address translation (`cluster-announce-client-*`). nodes.conf lacks
/// them, as Redis refuses unknown fields. The first message of a node brings them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ClientEndpoint {
    /// Address for clients that connect over IPv4.
    pub ipv4: Option<Ipv4Addr>,
    /// Address for clients that connect over IPv6.
    pub ipv6: Option<Ipv6Addr>,
    /// Port without TLS; 0 if it does not differ.
    pub port: u16,
    /// Port with TLS; 0 if it does not differ.
    pub tls_port: u16,
}

impl ClientEndpoint {
    /// The endpoint for a client, if nodes use `inner`.
    pub fn instead_of(&self, inner: &Endpoint, is_ipv6: bool) -> Endpoint {
        let ip = match is_ipv6 {
            true => self.ipv6.map(IpAddr::from),
            false => self.ipv4.map(IpAddr::from),
        };
        let port = |own, inner| if own == 0 { inner } else { own };
        Endpoint {
            address: ip.map(Address::from).or_else(|| inner.address.clone()),
            port: port(self.port, inner.port),
            tls_port: port(self.tls_port, inner.tls_port),
            bus_port: inner.bus_port,
        }
    }
}
