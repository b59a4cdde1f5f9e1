//! The functions by which core 0 takes over the connections of [`launch::listeners`].

use crate::core::ServerCore;
use launch::listeners::Clients;
use runtime::net::{ConnId, PeerAddr};

/// Takes over a new connection: its ID, the addresses of the client and of this side, and the file descriptor.
pub(crate) type Accept = fn(&mut ServerCore, ConnId, PeerAddr, PeerAddr, Option<i32>);

/// The function for a kind of clients.
pub(crate) fn accept_for(clients: Clients) -> Accept {
    match clients {
        Clients::Redis => ServerCore::accept,
        Clients::Memcached => crate::memcached::accept,
        Clients::Plain => crate::forwarding::accept,
    }
}
