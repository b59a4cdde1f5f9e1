//! Chooses the proxy of a request as AWS's tools do: `https_proxy` serves only `https://`, `http_proxy` only `http://`, and
//! `no_proxy` lists domains, addresses and ranges, each with an optional port.

use crate::profile::variable;
use std::io;
use std::net::IpAddr;
use ureq::Proxy;
use ureq::http::Uri;

/// A variable in lower case, or else in capitals.
fn setting(name: &str) -> Option<String> {
    variable(name).or_else(|| variable(&name.to_uppercase()))
}

/// The proxy for a request to `uri`, if it has one.
pub(crate) fn proxy_for(uri: &Uri) -> io::Result<Option<Proxy>> {
    let (name, default_port) = match uri.scheme_str() {
        Some("https") => ("https_proxy", 443),
        _ => ("http_proxy", 80),
    };
    let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
    let port = uri.port_u16().unwrap_or(default_port);
    let exceptions = setting("no_proxy").unwrap_or_default();
    let is_excepted = exceptions
        .split([',', ' '])
        .any(|entry| covers(entry, host, port));
    let address = setting(name).filter(|_| !is_excepted);
    // The address may hold a password, so the error does not show it.
    let invalid = |_| io::Error::other(format!("{name} needs the form http://HOST:PORT"));
    address
        .map(|address| Proxy::new(&address).map_err(invalid))
        .transpose()
}

/// True if an entry of `no_proxy` names this host.
fn covers(entry: &str, host: &str, port: u16) -> bool {
    if let Some((network, prefix_bits)) = entry.split_once('/') {
        return is_in_range(host, network, prefix_bits).unwrap_or(false);
    }
    let name = match entry.rsplit_once(':') {
        // The colons of an IPv6 address without brackets begin no port.
        Some((name, wanted)) if entry.parse::<IpAddr>().is_err() && !entry.ends_with(']') => {
            if wanted.parse() != Ok(port) {
                return false;
            }
            name
        }
        _ => entry,
    };
    let domain = name
        .trim_matches(['[', ']'])
        .trim_start_matches(['*', '.'])
        .to_lowercase();
    let host = host.to_lowercase();
    name == "*" || !domain.is_empty() && (host == domain || host.ends_with(&format!(".{domain}")))
}

fn is_in_range(host: &str, network: &str, prefix_bits: &str) -> Option<bool> {
    let differing_bits = match (host.parse().ok()?, network.parse().ok()?) {
        (IpAddr::V4(host), IpAddr::V4(network)) => {
            u128::from(host.to_bits() ^ network.to_bits()) << 96
        }
        (IpAddr::V6(host), IpAddr::V6(network)) => host.to_bits() ^ network.to_bits(),
        _ => return None,
    };
    Some(differing_bits.leading_zeros() >= prefix_bits.parse().ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exceptions_name_domains_ports_and_ranges() {
        for (host, covering, others) in [
            (
                "s3.corp.example",
                "* example .corp.example *.Example s3.corp.example:9000",
                " ample s3 example:80 10.0.0.0/8",
            ),
            (
                "10.1.2.3",
                "10.1.2.3 10.1.2.3:9000 10.0.0.0/8 10.1.2.3/32 0.0.0.0/0",
                "10.1.2.4/32 10.1.2.3/x ::/0",
            ),
            (
                "fd00::1",
                "fd00::1 [fd00::1] [fd00::1]:9000 fd00::/8",
                "[fd00::1]:80 fe00::/8",
            ),
        ] {
            assert!(
                covering.split(' ').all(|entry| covers(entry, host, 9000)),
                "{host}"
            );
            assert!(
                !others.split(' ').any(|entry| covers(entry, host, 9000)),
                "{host}"
            );
        }
    }
}
