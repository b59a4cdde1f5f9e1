//! A blocking connection to the client port of another node.

use std::io::{self, Write};

use cluster::nodes::Endpoint;
use config::Settings;
use data::resp::value::Value;
use persistence::snapshot::commands::encode;

use super::settings::sends_data_with_tls;
use crate::core::process::Process;
use crate::peers::blocking::{BlockingPeer, PeerOptions};
use crate::peers::resolve::resolve;

/// Connects and logs in as a replica does.
pub(super) fn connect_and_log_in(
    process: &Process,
    settings: &Settings,
    endpoint: &Endpoint,
    options: PeerOptions,
) -> io::Result<BlockingPeer> {
    let host = endpoint.address_text();
    let uses_tls = sends_data_with_tls(settings, endpoint);
    let addresses = resolve(host, endpoint.port_for(uses_tls))?;
    let session = process.tls.certificates.session_if(uses_tls, host)?;
    let mut peer = BlockingPeer::connect(&addresses, session, options)?;
    let mut request = Vec::new();
    match (
        &settings.replication.masteruser,
        &settings.replication.masterauth,
    ) {
        (Some(user), Some(password)) => encode(
            &[b"AUTH", user.as_bytes(), password.as_bytes()],
            &mut request,
        ),
        (None, Some(password)) => encode(&[b"AUTH", password.as_bytes()], &mut request),
        // A long request would only close a connection that needs a password.
        (_, None) => encode(&[b"PING"], &mut request),
    }
    peer.write_all(&request)?;
    match peer.reply()? {
        Value::Error(why) if why.starts_with(b"NOAUTH") => Err(io::Error::other(
            "NOAUTH It needs a password. Set masterauth on all nodes",
        )),
        Value::Error(why) => Err(io::Error::other(String::from_utf8_lossy(&why))),
        _ => Ok(peer),
    }
}
