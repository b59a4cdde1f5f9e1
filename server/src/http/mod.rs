//! The cores' side of `http-port`, whose thread is in the crate `reports`.

mod requests;
mod vitals;
mod waits;
mod walk;

use crate::core::modules::Module;
use crate::core::process::Process;
use config::Settings;
use launch::listeners::sockets::open_for_thread;
use reports::http::Sources;
pub(crate) use requests::configure;
use std::os::fd::OwnedFd;
use std::sync::Arc;

/// Collects figures for the HTTP thread.
pub(crate) const MODULE: Module = Module {
    before_clients: requests::serve_requests,
    background: walk::background,
    short_deadline: walk::deadline,
    reassigned: walk::reassigned,
    client_closed: waits::note_closed,
    ..Module::IDLE
};

/// Opens `http-port` and starts its thread, if the port is set. No core may run yet.
///
/// # Errors
/// The final message for the operator.
pub(crate) fn start(process: &Arc<Process>, settings: &Arc<Settings>) -> Result<(), String> {
    if settings.http.port == 0 {
        return Ok(());
    }
    let exchange = reports::http::start(sources(process), settings, open(settings)?)
        .map_err(|error| format!("Can't serve http-port: {error}"))?;
    process.http.get_or_init(|| exchange);
    tracing::info!("Serving HTTP on port {}", settings.http.port);
    Ok(())
}

fn sources(process: &Arc<Process>) -> Sources {
    let observed = process.clone();
    Sources {
        threads: process.threads.clone(),
        instance: process.instance.clone(),
        acl: process.acl.clone(),
        ledger: process.ledger.clone(),
        storage: process.storage.clone(),
        tls: process.tls.clone(),
        vitals: Box::new(move |settings| vitals::vitals(&observed, settings)),
    }
}

/// Checks that a server's Sentinel (`with-sentinel`) can open its `http-port`.
///
/// # Errors
/// The reason why it can't.
pub fn check_child(sentinel: &Settings, server: &Settings) -> Result<(), String> {
    match sentinel.http.port {
        0 => Ok(()),
        port if port == server.http.port => {
            Err(format!("{port} is the server's http-port: set another"))
        }
        _ => open(sentinel).map(drop),
    }
}

fn open(settings: &Settings) -> Result<Vec<OwnedFd>, String> {
    let mut own = settings.clone();
    if !settings.http.bind.0.is_empty() {
        own.network.bind = settings.http.bind.clone();
    }
    if own.network.bind.0.is_empty() {
        return Err("http-port has no address, as bind is empty: set http-bind.".into());
    }
    open_for_thread(settings.http.port, &own).map_err(|why| {
        // The advice after the reason is about the parameters of the clients' port.
        let reason = why.0.rsplit_once("; ").map_or(&*why.0, |(it, _)| it);
        format!("{reason}; correct http-port or http-bind.")
    })
}
