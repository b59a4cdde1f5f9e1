//! Addresses as they appear in messages. All simulated hosts are `127.0.0.N`, so files of a run never name a real host.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

/// Lowest port of a process. Process `n` listens on this port plus `n`.
const FIRST_PORT: u16 = 22_000;

/// Host in a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Host {
    /// `127.0.0.N`.
    Ip(u8),
    /// `host-N`, the name of process `N`.
    Name(u8),
}

impl Host {
    pub(super) fn read(text: &str) -> Option<Host> {
        if let Some(number) = text.strip_prefix("127.0.0.") {
            return number.parse().ok().map(Host::Ip);
        }
        text.strip_prefix("host-")?.parse().ok().map(Host::Name)
    }

    pub(super) fn ip_address(ip: u8) -> IpAddr {
        IpAddr::V4(Ipv4Addr::new(127, 0, 0, ip))
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Host::Ip(number) => write!(f, "127.0.0.{number}"),
            Host::Name(number) => write!(f, "host-{number}"),
        }
    }
}

/// Host and port in a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Address {
    pub(super) host: Host,
    pub(super) port: u16,
}

impl Address {
    /// Address of process `node` at this host.
    pub(super) fn of(node: usize, host: Host) -> Address {
        Address {
            host,
            port: FIRST_PORT + node as u16,
        }
    }

    /// The process with this port, which it keeps when it moves to another host.
    pub(super) fn node(self) -> usize {
        usize::from(self.port.saturating_sub(FIRST_PORT))
    }

    /// Reads two words of a message.
    pub(super) fn read(host: &str, port: &str) -> Option<Address> {
        let host = Host::read(host)?;
        let port = port.parse().ok()?;
        Some(Address { host, port })
    }

    /// Address of a socket, if it belongs to the simulated hosts.
    pub(super) fn of_socket(address: SocketAddr) -> Option<Address> {
        match address.ip() {
            IpAddr::V4(ip) if ip.octets()[..3] == [127, 0, 0] => Some(Address {
                host: Host::Ip(ip.octets()[3]),
                port: address.port(),
            }),
            _ => None,
        }
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.host, self.port)
    }
}
