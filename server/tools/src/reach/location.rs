//! The way in which a user names a server: an address, the path of a socket, or a URL.
//!
//! ```text
//! redis://USER:PASSWORD@HOST:PORT                       also valkey://; with TLS rediss:// and valkeys://
//! redis+sentinel://USER:PASSWORD@HOST:PORT,HOST/GROUP   also rediss+sentinel://, and redis-sentinel://..#GROUP
//! ```

use percent_encoding::percent_decode_str;
use std::fmt;
use std::net::ToSocketAddrs;
use std::path::PathBuf;
use std::str::FromStr;

const DEFAULT_PORT: u16 = 6379;
const DEFAULT_SENTINEL_PORT: u16 = 26379;
const URL_FORM: &str = "a URL has the form redis://USER:PASSWORD@HOST:PORT, rediss:// for TLS, or redis+sentinel://HOST:PORT/GROUP. \
    Write / ? # in a password as %2F %3F %23";

/// Address of a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Address {
    Tcp(String, u16),
    Unix(PathBuf),
}

impl Address {
    /// True if it can only lead to this machine.
    pub(crate) fn is_local(&self) -> bool {
        let Address::Tcp(host, port) = self else {
            return true;
        };
        let places = (host.as_str(), *port).to_socket_addrs();
        places.is_ok_and(|places| {
            let mut ips = places.map(|place| place.ip().to_canonical());
            ips.all(|ip| ip.is_loopback() || ip.is_unspecified())
        })
    }

    fn parse(text: &str, default_port: u16) -> Result<Address, String> {
        if text.contains('/') {
            return Ok(Address::Unix(text.into()));
        }
        // Only the part after the closing bracket of an IPv6 address is a port.
        let (host, port) = match text.rsplit_once(':') {
            Some((host, port)) if !host.contains(':') || host.ends_with(']') => (host, Some(port)),
            _ => (text, None),
        };
        let host = host.trim_start_matches('[').trim_end_matches(']');
        match port.map_or(Ok(default_port), str::parse) {
            Ok(port) if !host.is_empty() => Ok(Address::Tcp(host.to_owned(), port)),
            // The text may be a URL that was cut in its password, so it is not shown.
            _ => Err("this is no address: HOST:PORT, the path of a socket, or a URL".to_owned()),
        }
    }
}

impl FromStr for Address {
    type Err = String;

    fn from_str(text: &str) -> Result<Address, String> {
        Address::parse(text, DEFAULT_PORT)
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Address::Tcp(host, port) if host.contains(':') => write!(f, "[{host}]:{port}"),
            Address::Tcp(host, port) => write!(f, "{host}:{port}"),
            Address::Unix(path) => write!(f, "{}", path.display()),
        }
    }
}

/// All that an address or a URL says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Location {
    /// One server, or at least one Sentinel.
    pub(super) addresses: Vec<Address>,
    /// The name under which Sentinels know the primary.
    pub(super) group: Option<String>,
    pub(super) user: Option<String>,
    pub(super) password: Option<Vec<u8>>,
    pub(super) is_tls: bool,
}

impl Location {
    fn without_login(addresses: Vec<Address>) -> Location {
        Location {
            addresses,
            group: None,
            user: None,
            password: None,
            is_tls: false,
        }
    }

    fn parse_url(scheme: &str, rest: &str) -> Result<Location, String> {
        let (protocol, names_sentinels) = match scheme.split_once(['+', '-']) {
            Some((protocol, "sentinel")) => (protocol, true),
            _ => (scheme, false),
        };
        let (login, place) = rest.rsplit_once('@').unwrap_or(("", rest));
        if !matches!(protocol, "redis" | "valkey" | "rediss" | "valkeys")
            || login.contains(['/', '?', '#'])
            || place.contains('?')
        {
            return Err(URL_FORM.to_owned());
        }
        let (hosts, path) = place.split_once(['/', '#']).unwrap_or((place, ""));
        let text = |encoded| percent_decode_str(encoded).decode_utf8_lossy().into_owned();
        let mut location = if names_sentinels {
            let addresses = hosts
                .split(',')
                .map(|host| Address::parse(host, DEFAULT_SENTINEL_PORT));
            // In the form with `#` a database may precede the group, and in the other it may follow it.
            let group = path
                .rsplit('#')
                .next()
                .unwrap_or_default()
                .trim_end_matches("/0");
            Location {
                group: (!group.is_empty()).then(|| text(group)),
                ..Location::without_login(addresses.collect::<Result<_, _>>()?)
            }
        } else if matches!(path, "" | "0") {
            Location::without_login(vec![Address::parse(hosts, DEFAULT_PORT)?])
        } else {
            return Err("all databases are copied, so a URL can't name one. `darter import` selects them with --db".to_owned());
        };
        let (user, password) = login.split_once(':').unwrap_or((login, ""));
        location.user = (!user.is_empty()).then(|| text(user));
        location.password = (!password.is_empty()).then(|| percent_decode_str(password).collect());
        location.is_tls = protocol.ends_with("ss") || protocol.ends_with("ys");
        Ok(location)
    }
}

impl Default for Location {
    fn default() -> Self {
        Location::without_login(vec![Address::Tcp("127.0.0.1".to_owned(), DEFAULT_PORT)])
    }
}

/// No error shows any part of the text.
impl FromStr for Location {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.split_once("://") {
            Some((scheme, rest)) => Location::parse_url(&scheme.to_lowercase(), rest),
            None if text.contains('@') && !text.starts_with(['/', '.']) => Err(URL_FORM.to_owned()),
            None => Ok(Location::without_login(vec![Address::parse(
                text,
                DEFAULT_PORT,
            )?])),
        }
    }
}

/// Without the login.
impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let addresses = Vec::from_iter(self.addresses.iter().map(Address::to_string));
        f.write_str(&addresses.join(","))?;
        self.group
            .iter()
            .try_for_each(|group| write!(f, "/{group}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use percent_encoding::{NON_ALPHANUMERIC, percent_encode};
    use proptest::prelude::*;

    #[test]
    fn hosts_sockets_and_urls_name_their_servers() {
        for (text, shown) in [
            ("localhost", "localhost:6379"),
            ("10.0.0.1:7000", "10.0.0.1:7000"),
            ("[::1]:7000", "[::1]:7000"),
            ("::1", "[::1]:6379"),
            ("/run/a@b.sock", "/run/a@b.sock"),
            ("REDIS://me:p@ss@[::1]/0", "[::1]:6379"),
            ("redis+sentinel://:p@a,b:1/main/0", "a:26379,b:1/main"),
            ("rediss-sentinel://a/0#main", "a:26379/main"),
        ] {
            assert_eq!(
                text.parse::<Location>()
                    .map(|found| found.to_string())
                    .as_deref(),
                Ok(shown)
            );
        }
        for text in [
            "",
            ":1",
            "a:b",
            "a:70000",
            "me:p@a",
            "http://a",
            "redis://a/3",
            "redis://a?p=1",
            "redis://:p/q@a",
        ] {
            assert!(text.parse::<Location>().is_err(), "{text}");
        }
    }

    proptest! {
        #[test]
        fn any_password_survives_its_encoding(password in prop::collection::vec(any::<u8>(), 1..20), is_tls: bool) {
            let scheme = if is_tls { "valkeys" } else { "redis" };
            let location: Location = format!("{scheme}://me:{}@host", percent_encode(&password, NON_ALPHANUMERIC)).parse().unwrap();
            prop_assert_eq!((location.password, location.is_tls), (Some(password), is_tls));
        }

        #[test]
        fn no_error_shows_a_password(text in "(redis|redis\\+sentinel|x)://[a:/?#@,%]{0,6}SECRET[a:/?#@,%1]{0,6}") {
            prop_assert!(!text.parse::<Location>().is_err_and(|why| why.contains("SECRET")));
        }
    }
}
