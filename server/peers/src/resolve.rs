//! Addresses of host names.

use std::io;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};

/// Returns the address if `host` is one, so that no name has to be resolved.
pub fn literal(host: &str, port: u16) -> Option<SocketAddr> {
    let ip: IpAddr = host.parse().ok()?;
    Some(SocketAddr::new(ip, port))
}

/// Resolves a host name. Waits for the name server, for seconds if it does not answer.
///
/// # Errors
/// The name is unknown, or no name server answers.
pub fn resolve(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    Ok((host, port).to_socket_addrs()?.collect())
}
