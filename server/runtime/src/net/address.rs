//! Addresses of a connection's two ends.

use std::net::{IpAddr, SocketAddr};
use std::os::fd::AsFd;
use std::path::Path;
use std::sync::Arc;

/// Address of one end of a connection. Displayed as `ip:port`, `[ip6]:port` or, for a unix socket, `path:0`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PeerAddr {
    /// IPv4 or IPv6 address with port.
    Inet(SocketAddr),
    /// Unix socket. Both ends have the path of the listening socket, as clients have none.
    Unix(Arc<Path>),
}

impl PeerAddr {
    /// Address of the remote end of an accepted socket, even if the peer has reset the connection since.
    ///
    /// # Errors
    /// The descriptor is no such socket.
    pub fn of_peer(fd: impl AsFd) -> std::io::Result<Self> {
        on_host!(|machine, _| Ok(super::simulated::addresses(&machine, fd)?.0));
        match rustix::net::getpeername(&fd) {
            Ok(Some(address)) => Ok(Self::from_any(address)),
            Ok(None) | Err(_) => former_peer(fd).map(Self::from_any),
        }
    }

    /// Address of the local end of a socket.
    ///
    /// # Errors
    /// The descriptor is no socket.
    pub fn of_local(fd: impl AsFd) -> std::io::Result<Self> {
        on_host!(|machine, _| Ok(super::simulated::addresses(&machine, fd)?.1));
        Ok(Self::from_any(rustix::net::getsockname(fd)?))
    }

    /// Reads an address as it is displayed.
    pub fn parse(text: &str) -> Option<Self> {
        match text.parse() {
            Ok(address) => Some(PeerAddr::Inet(address)),
            Err(_) => Some(PeerAddr::Unix(Path::new(text.strip_suffix(":0")?).into())),
        }
    }

    /// The IP address; None for a unix socket.
    pub fn ip(&self) -> Option<IpAddr> {
        match self {
            PeerAddr::Inet(address) => Some(address.ip()),
            PeerAddr::Unix(_) => None,
        }
    }

    /// True if the remote end is on this machine.
    pub fn is_local(&self) -> bool {
        match self {
            PeerAddr::Inet(addr) => addr.ip().to_canonical().is_loopback(),
            PeerAddr::Unix(_) => true,
        }
    }

    fn from_any(any: rustix::net::SocketAddrAny) -> Self {
        match SocketAddr::try_from(any.clone()) {
            // The flow label is no part of the address that clients name.
            Ok(SocketAddr::V6(mut addr)) => {
                addr.set_flowinfo(0);
                PeerAddr::Inet(addr.into())
            }
            Ok(addr) => PeerAddr::Inet(addr),
            Err(_) => PeerAddr::Unix(unix_path(any)),
        }
    }
}

/// Unlike getpeername(2), the option SO_PEERNAME still has the address after a reset.
fn former_peer(fd: impl AsFd) -> std::io::Result<rustix::net::SocketAddrAny> {
    // The option refuses a buffer that is longer than the address.
    let len = rustix::net::getsockname(&fd)?.addr_len();
    let mut size = len as libc::socklen_t;
    let mut address = std::mem::MaybeUninit::<rustix::net::addr::SocketAddrStorage>::zeroed();
    // SAFETY: the storage has room for any address, and both variables outlive the call.
    let result = unsafe {
        libc::getsockopt(
            std::os::fd::AsRawFd::as_raw_fd(&fd.as_fd()),
            libc::SOL_SOCKET,
            libc::SO_PEERNAME,
            address.as_mut_ptr().cast(),
            &raw mut size,
        )
    };
    if result != 0 {
        return Err(std::io::Error::last_os_error());
    }
    // SAFETY: the kernel has written an address of the same family, and so of the same length, as the local one.
    Ok(unsafe { rustix::net::SocketAddrAny::new(address, len) })
}

fn unix_path(any: rustix::net::SocketAddrAny) -> Arc<Path> {
    use std::os::unix::ffi::OsStrExt;
    let addr = rustix::net::SocketAddrUnix::try_from(any).ok();
    let bytes = addr
        .as_ref()
        .and_then(|addr| addr.path_bytes())
        .unwrap_or_default();
    Arc::from(Path::new(std::ffi::OsStr::from_bytes(bytes)))
}

impl std::fmt::Display for PeerAddr {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            PeerAddr::Inet(addr) => addr.fmt(f),
            PeerAddr::Unix(path) => write!(f, "{}:0", path.display()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_have_the_format_of_client_list() {
        let four = PeerAddr::Inet(([127, 0, 0, 1], 6379).into());
        let six = PeerAddr::Inet((std::net::Ipv6Addr::LOCALHOST, 6379).into());
        let unix = PeerAddr::Unix(Arc::from(Path::new("/tmp/s.sock")));
        assert_eq!(four.to_string(), "127.0.0.1:6379");
        assert_eq!(six.to_string(), "[::1]:6379");
        assert_eq!(unix.to_string(), "/tmp/s.sock:0");
    }

    #[test]
    fn both_ends_of_a_socket_have_addresses() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let addr = listener.local_addr().unwrap();
        let client = std::net::TcpStream::connect(addr).unwrap();
        assert_eq!(PeerAddr::of_peer(&client).unwrap(), PeerAddr::Inet(addr));
        assert_eq!(
            PeerAddr::of_local(&client).unwrap(),
            PeerAddr::Inet(client.local_addr().unwrap())
        );
        assert!(PeerAddr::of_peer(&listener).is_err());
    }
}
