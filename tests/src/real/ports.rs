//! Ports for test servers that no other test uses, in this process or in another.
//!
//! A port chosen by the system would not do: the system could assign it to another test before this server listens, or while it
//! restarts. Testing a port by listening on it would not do either: a process started by another thread meanwhile inherits the
//! socket until it runs its program, and accepts connections.
//!
//! So a process reserves blocks of ports. It binds an abstract Unix socket for each, which the kernel releases at its end.

use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::ops::Range;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{self, UnixDatagram};
use std::sync::Mutex;

/// The first port. All blocks are below the ports that the system assigns to outgoing connections.
const FIRST: u16 = 10_000;
const BLOCKS: u16 = 200;
const PORTS_PER_BLOCK: u16 = 100;

/// An address on the loopback interface that no other test uses.
///
/// # Panics
/// If all ports are in use.
pub fn free_address() -> SocketAddr {
    static UNUSED: Mutex<Range<u16>> = Mutex::new(0..0);
    let mut unused = UNUSED.lock().expect("ports are left");
    loop {
        let mut addresses = unused
            .by_ref()
            .map(|port| SocketAddr::from((Ipv4Addr::LOCALHOST, port)));
        match addresses.find(|address| TcpStream::connect(address).is_err()) {
            Some(address) => return address,
            None => *unused = reserve_block(),
        }
    }
}

fn reserve_block() -> Range<u16> {
    // Successive processes begin at different blocks, because the sockets of a killed server close a moment after its end.
    let start = (std::process::id() % u32::from(BLOCKS)) as u16;
    for block in (start..BLOCKS).chain(0..start) {
        let first = FIRST + block * PORTS_PER_BLOCK;
        let name = net::SocketAddr::from_abstract_name(format!("darter-test-ports-{first}"));
        if let Ok(reservation) = name.and_then(|name| UnixDatagram::bind_addr(&name)) {
            std::mem::forget(reservation);
            return first..first + PORTS_PER_BLOCK;
        }
    }
    panic!("all ports for tests are reserved");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_block_is_reserved_only_once() {
        assert_ne!(reserve_block(), reserve_block());
    }
}
