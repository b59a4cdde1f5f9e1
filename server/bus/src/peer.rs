//! A blocking connection to the client port of another node.

use crate::settings::tls_between_servers;
use cluster::nodes::Endpoint;
use config::Settings;
use peers::blocking::{BlockingPeer, PeerOptions};
use peers::login::Login;
use std::io;
use tls::Certificates;

/// Connects and logs in as a replica does.
pub(crate) fn connect_and_log_in(
    certificates: &Certificates,
    settings: &Settings,
    endpoint: &Endpoint,
    options: PeerOptions,
) -> io::Result<BlockingPeer> {
    let uses_tls = tls_between_servers(settings).is_used_for(endpoint);
    let (host, port) = (endpoint.address_text(), endpoint.port_for(uses_tls));
    Login::of(settings, certificates).connect(host, port, uses_tls, options)
}
