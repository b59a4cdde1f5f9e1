//! Address of a server or Sentinel: a host name or IP address, and a port.

use std::fmt;
use std::net::IpAddr;

/// Length of the longest host name, in bytes.
const LONGEST_HOST: usize = 255;

/// Host name or IP address, and port. Equality ignores neither case nor other names of the same host; for that see
/// [`Names`](super::names::Names).
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Address {
    host: String,
    ip: Option<IpAddr>,
    port: u16,
}

impl Address {
    /// An address from text that came from a peer, a file or a client. None if it can't be the name of a host: a hello message
    /// separates fields by commas, and events separate them by blanks.
    pub(super) fn new(host: &str, port: u16) -> Option<Address> {
        if let Ok(ip) = host.parse::<IpAddr>() {
            return Some(Address::of_ip(ip, port));
        }
        let is_name = !host.is_empty()
            && host.len() <= LONGEST_HOST
            && host
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte));
        is_name.then(|| Address {
            host: host.to_owned(),
            ip: None,
            port,
        })
    }

    /// An address with an IP address.
    pub(super) fn of_ip(ip: IpAddr, port: u16) -> Address {
        let ip = ip.to_canonical();
        Address {
            host: ip.to_string(),
            ip: Some(ip),
            port,
        }
    }

    /// Host name or IP address.
    pub(super) fn host(&self) -> &str {
        &self.host
    }

    /// The IP address, unless the host is a name.
    pub(super) fn ip(&self) -> Option<IpAddr> {
        self.ip
    }

    /// The port; 0 if the peer has none.
    pub(super) fn port(&self) -> u16 {
        self.port
    }

    /// True if both have the same host and port as text.
    pub(super) fn is(&self, other: &Address) -> bool {
        self.port == other.port && self.host.eq_ignore_ascii_case(&other.host)
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&joined(&self.host, self.port))
    }
}

/// `host:port`, with brackets around an IPv6 address.
pub(super) fn joined(host: &str, port: u16) -> String {
    if host.contains(':') {
        format!("[{host}]:{port}")
    } else {
        format!("{host}:{port}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ip_addresses_have_one_text() {
        let long = Address::new("0:0:0:0:0:0:0:1", 1).expect("an address");
        assert_eq!(long.host(), "::1");
        let mapped = Address::new("::ffff:10.0.0.1", 1).expect("an address");
        assert_eq!(mapped, Address::new("10.0.0.1", 1).expect("an address"));
        assert_eq!(joined(long.host(), 7), "[::1]:7");
        assert_eq!(joined(mapped.host(), 7), "10.0.0.1:7");
    }

    #[test]
    fn names_that_would_break_a_message_are_refused() {
        for host in [
            "",
            "a,b",
            "a b",
            "a\n",
            "a\0",
            "a:1",
            "\"a\"",
            &"a".repeat(256),
        ] {
            assert_eq!(Address::new(host, 1), None, "{host}");
        }
        assert!(Address::new("redis-0.redis_headless.ns.svc", 1).is_some());
    }
}
