//! Addresses of host names.

use std::net::{IpAddr, SocketAddr};

pub use runtime::net::socket::resolve;

/// Returns the address if `host` is one, so that no name has to be resolved.
pub fn literal(host: &str, port: u16) -> Option<SocketAddr> {
    let ip: IpAddr = host.parse().ok()?;
    Some(SocketAddr::new(ip, port))
}
