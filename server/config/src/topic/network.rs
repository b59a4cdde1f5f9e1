//! Addresses, ports and connections.

use super::{NATURAL, PORT};
use crate::value::{FileMode, Kind, Reason, Text, Value, ValueLine};
use std::time::Duration;

/// Largest number of addresses in `bind`.
const MOST_ADDRESSES: usize = 16;

/// Largest value of `memcached-item-max`, in bytes.
pub const LARGEST_ITEM: usize = 512 << 20;

topic! {
    /// Addresses, ports and connections.
    pub struct Network in network {
        /// Addresses to listen on. `*` and `::*` mean all addresses of IPv4 and IPv6; an address with a leading `-` may be
        /// missing.
        bind: Addresses = Addresses::default(), "bind", Kind::Special("address .."), [MULTI];
        /// Source address of outgoing connections to the primary and to cluster nodes.
        bind_source_addr: Option<Text> = None, "bind-source-addr", Kind::Text;
        /// TCP port; 0 disables TCP.
        port: u16 = 6379, "port", PORT;
        /// TCP port for clients of memcached; 0 disables it.
        memcached_port: u16 = 0, "memcached-port", PORT, [DARTER];
        /// Largest item that clients of memcached can store.
        memcached_item_max: usize = 1 << 20, "memcached-item-max", Kind::Memory(1024, LARGEST_ITEM as i128), [DARTER];
        /// Accepts clients only from this machine if the default user has no password.
        protected_mode: bool = true, "protected-mode", Kind::Switch;
        /// Length of the kernel's queue of connections that are not accepted yet.
        tcp_backlog: u32 = 511, "tcp-backlog", NATURAL, [IMMUTABLE];
        /// Interval of TCP keepalive probes in seconds; 0 disables them.
        tcp_keepalive: u32 = 300, "tcp-keepalive", NATURAL;
        /// Time in seconds after which idle clients are disconnected; 0 disables this.
        timeout: u32 = 0, "timeout", NATURAL;
        /// Path of a unix socket to listen on.
        unixsocket: Option<Text> = None, "unixsocket", Kind::Text, [IMMUTABLE];
        /// Permissions of the unix socket in octal; 0 uses the umask.
        unixsocketperm: FileMode = FileMode(0), "unixsocketperm", Kind::FileMode, [IMMUTABLE];
        /// Name or number of the group that owns the unix socket.
        unixsocketgroup: Option<Text> = None, "unixsocketgroup", Kind::Text, [IMMUTABLE | OWN];
        /// Mark of the listening sockets for packet filters.
        socket_mark_id: u32 = 0, "socket-mark-id", Kind::Integer(0, u32::MAX as i128), [IMMUTABLE];
        /// Largest number of connected clients.
        maxclients: u32 = 10_000, "maxclients", Kind::Integer(1, u32::MAX as i128);
    }
}

impl Network {
    /// Idle time before the first keepalive probe; None if there are no probes.
    pub fn keepalive(&self) -> Option<Duration> {
        (self.tcp_keepalive > 0).then(|| Duration::from_secs(self.tcp_keepalive.into()))
    }
}

/// Addresses of `bind`, in order. None at all means no TCP listener.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Addresses(pub Vec<Text>);

/// True if the bytes can be a host name or an address: they contain nothing that would need quotes in a file.
pub(super) fn is_host(word: &[u8]) -> bool {
    !word.iter().any(|byte| {
        byte.is_ascii_whitespace() || byte.is_ascii_control() || b"\"'\\".contains(byte)
    })
}

impl Default for Addresses {
    fn default() -> Self {
        Self(vec!["*".into(), "-::*".into()])
    }
}

impl Value for Addresses {
    fn assign(&mut self, words: &[&[u8]], _kind: &Kind) -> Result<(), Reason> {
        if words.len() > MOST_ADDRESSES {
            return Err("Too many bind addresses specified.".into());
        }
        if !words.iter().all(|word| is_host(word)) {
            return Err("Failed to bind to specified addresses.".into());
        }
        // Empty words are no addresses. A single one means an empty list, others result from double blanks.
        self.0 = words
            .iter()
            .filter(|word| !word.is_empty())
            .map(|word| Text::from(*word))
            .collect();
        Ok(())
    }

    fn show(&self) -> Vec<u8> {
        self.0
            .iter()
            .map(Text::as_bytes)
            .collect::<Vec<_>>()
            .join(&b' ')
    }

    fn lines(&self, default: &Self, _kind: &Kind) -> Vec<ValueLine> {
        if self == default {
            return Vec::new();
        }
        let text = if self.0.is_empty() {
            b"\"\"".to_vec()
        } else {
            self.show()
        };
        vec![ValueLine::needed(text)]
    }
}
