//! Addresses, ports and connections.

use super::{NATURAL, PORT};
use crate::Settings;
use crate::value::{FileMode, Kind, Reason, Text, Value, ValueLine};
use std::net::IpAddr;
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
        bind: Addresses = Addresses::default(), "bind", Kind::Special("address .."), [MULTI | LOCAL];
        /// Source address of outgoing connections to the primary and to cluster nodes.
        bind_source_addr: Option<Text> = None, "bind-source-addr", Kind::Text, [LOCAL];
        /// TCP port; 0 disables TCP.
        port: u16 = 6379, "port", PORT, [LOCAL];
        /// TCP port for clients of memcached; 0 disables it.
        memcached_port: u16 = 0, "memcached-port", PORT, [DARTER | LOCAL];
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
        unixsocket: Option<Text> = None, "unixsocket", Kind::Text, [IMMUTABLE | LOCAL];
        /// Permissions of the unix socket in octal; 0 uses the umask.
        unixsocketperm: FileMode = FileMode(0), "unixsocketperm", Kind::FileMode, [IMMUTABLE];
        /// Name or number of the group that owns the unix socket.
        unixsocketgroup: Option<Text> = None, "unixsocketgroup", Kind::Text, [IMMUTABLE | OWN];
        /// Mark of the listening sockets for packet filters.
        socket_mark_id: u32 = 0, "socket-mark-id", Kind::Integer(0, u32::MAX as i128), [IMMUTABLE];
        /// Largest number of connected clients.
        maxclients: u32 = 10_000, "maxclients", Kind::Integer(1, u32::MAX as i128);
        /// Part of `maxclients` that only clients from `priority-subnets` may use.
        maxclients_reserved: u32 = 0, "maxclients-reserved", Kind::Integer(0, u32::MAX as i128), [OWN];
        /// Addresses and subnets of operators, replicas, Sentinels and health checks, which may use `maxclients-reserved`. The
        /// word `unix` stands for the unix socket.
        priority_subnets: Subnets = Subnets::default(), "priority-subnets", Kind::Special("address/bits .."), [LIST | OWN];
    }
}

impl Network {
    /// Idle time before the first keepalive probe; None if there are no probes.
    pub fn keepalive(&self) -> Option<Duration> {
        (self.tcp_keepalive > 0).then(|| Duration::from_secs(self.tcp_keepalive.into()))
    }

    /// Lowers `maxclients` to what the system allows. A large reserve shrinks with it, or it could leave no room for applications.
    pub fn lower_maxclients(&mut self, allowed: u32) {
        let reserved = u64::from(self.maxclients_reserved);
        let same_share = reserved * u64::from(allowed) / u64::from(self.maxclients);
        let largest = same_share.max(u64::from(allowed / 10));
        self.maxclients_reserved = reserved.min(largest) as u32;
        self.maxclients = allowed;
    }
}

impl Settings {
    /// The parameter and the reason, if more connections are reserved than there are.
    pub(crate) fn conflict_with_reserve(&self) -> Option<(&'static str, &'static str)> {
        let network = &self.network;
        let is_reserved = !network.priority_subnets.is_empty();
        (is_reserved && network.maxclients_reserved > network.maxclients).then_some((
            "maxclients-reserved",
            "it is above maxclients, so every application would be refused",
        ))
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

/// The value of `priority-subnets`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Subnets {
    /// The list as it was given.
    text: Text,
    sources: Vec<Source>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Source {
    UnixSocket,
    Subnet { address: IpAddr, prefix_bits: u32 },
}

impl Source {
    fn parse(word: &str) -> Option<Source> {
        if word.eq_ignore_ascii_case("unix") {
            return Some(Source::UnixSocket);
        }
        let mut parts = word.splitn(2, '/');
        let address: IpAddr = parts.next()?.parse().ok()?;
        let all_bits = if address.is_ipv4() { 32 } else { 128 };
        let prefix_bits = parts.next().map_or(Ok(all_bits), str::parse).ok()?;
        (prefix_bits <= all_bits).then_some(Source::Subnet {
            address,
            prefix_bits,
        })
    }

    fn contains(self, peer: Option<IpAddr>) -> bool {
        let Source::Subnet {
            address,
            prefix_bits,
        } = self
        else {
            return peer.is_none();
        };
        let equal_bits = match (address, peer.map(|peer| peer.to_canonical())) {
            (IpAddr::V4(own), Some(IpAddr::V4(peer))) => {
                (own.to_bits() ^ peer.to_bits()).leading_zeros()
            }
            (IpAddr::V6(own), Some(IpAddr::V6(peer))) => {
                (own.to_bits() ^ peer.to_bits()).leading_zeros()
            }
            _ => return false,
        };
        equal_bits >= prefix_bits
    }
}

impl Subnets {
    /// True if the list covers no client.
    pub fn is_empty(&self) -> bool {
        self.sources.is_empty()
    }

    /// True if the list covers a client with this address. A client of the unix socket has none.
    pub fn contains(&self, peer: Option<IpAddr>) -> bool {
        self.sources.iter().any(|source| source.contains(peer))
    }
}

impl Value for Subnets {
    fn assign(&mut self, words: &[&[u8]], _kind: &Kind) -> Result<(), Reason> {
        let text = words.join(&b' ');
        let text = String::from_utf8_lossy(&text);
        let words = text.split([' ', ',']).filter(|word| !word.is_empty());
        let sources: Option<Vec<Source>> = words.map(Source::parse).collect();
        self.sources = sources.ok_or("Invalid IP address or CIDR subnet in priority-subnets")?;
        self.text = Text::from(&*text);
        Ok(())
    }

    fn show(&self) -> Vec<u8> {
        self.text.show()
    }

    fn lines(&self, default: &Self, kind: &Kind) -> Vec<ValueLine> {
        self.text.lines(&default.text, kind)
    }
}
