//! A blocking connection to the client port of another node.

use std::io;

use cluster::nodes::Endpoint;
use config::Settings;

use super::settings::sends_data_with_tls;
use crate::core::process::Process;
use peers::blocking::{BlockingPeer, PeerOptions};
use peers::login::Login;

/// Connects and logs in as a replica does.
pub(super) fn connect_and_log_in(
    process: &Process,
    settings: &Settings,
    endpoint: &Endpoint,
    options: PeerOptions,
) -> io::Result<BlockingPeer> {
    let host = endpoint.address_text();
    let uses_tls = sends_data_with_tls(settings, endpoint);
    let login = Login::of(settings, &process.tls.certificates);
    login.connect(host, endpoint.port_for(uses_tls), uses_tls, options)
}
