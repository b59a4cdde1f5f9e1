//! The limit of open files. Each client needs a file descriptor, and so do cores, sockets and files.

use config::Settings;
use rustix::process::{Resource, getrlimit};
use std::io;

/// Descriptors reserved for files, replicas, pipes and libraries.
const RESERVED: u64 = 32;

/// Descriptors of a core: its ring, its waker, the file of its tier, and three in reserve.
const OF_A_CORE: u64 = 6;

/// Descriptors of the cluster bus: two links with each of 1000 nodes.
const OF_THE_BUS: u64 = 2000;

/// Descriptors of `http-port`, so that probes are answered while `maxclients` clients are connected. New connections are accepted
/// before old ones are closed for them.
const OF_HTTP: u64 = 2 * config::topic::http::MOST_CONNECTIONS as u64;

/// Descriptors for connections whose TLS handshake is not over.
const OF_HANDSHAKES: u64 = 16 << 10;

/// Descriptors that are reserved for the links which clients of `plain-port` share.
const SHARED_LINKS: u64 = 32;

/// Descriptors for the links of many cores, users or tracking clients.
const FURTHER_LINKS: u64 = 64 << 10;

/// Descriptors for which the kernel's table is prepared at most. That takes 1 MiB.
const LARGEST_PREPARED_TABLE: u64 = 128 << 10;

/// The limit of open files is too low for `maxclients`.
#[derive(Debug)]
pub struct TooFewFiles {
    /// Number of clients that the limit allows; 0 is too few to start.
    pub clients: u32,
    /// Number of open files that `maxclients` clients would need.
    needed: u64,
    /// Current limit of open files.
    limit: u64,
    error: io::Error,
}

/// Number of open files that the server needs besides those of its clients.
fn beside_clients(settings: &Settings, cores: u16) -> u64 {
    // There is a listening socket for each address and port.
    let further = [
        settings.tls.port,
        settings.network.memcached_port,
        settings.tls.memcached_port,
        settings.plain.port,
        settings.tls.plain_port,
    ];
    let ports = 1 + further.into_iter().filter(|port| *port != 0).count() as u64;
    let sockets = ports * settings.network.bind.0.len().max(1) as u64;
    let of_http = if settings.http.port == 0 { 0 } else { OF_HTTP };
    RESERVED + u64::from(cores) * OF_A_CORE + sockets + of_http
}

/// Raises the limit of open files for `maxclients` clients.
///
/// # Errors
/// The system refuses it. The limit is as high as allowed.
pub fn make_room(settings: &Settings, cores: u16) -> Result<(), TooFewFiles> {
    let beside = beside_clients(settings, cores);
    // Each client of `plain-port` may block on a link of its own, and a tracking one has more.
    let forwards = u64::from(settings.plain.port != 0 || settings.tls.plain_port != 0);
    let (beside, each) = (beside + forwards * SHARED_LINKS, 1 + forwards);
    let needed = each * u64::from(settings.network.maxclients) + beside;
    let optional = forwards * FURTHER_LINKS
        + u64::from(settings.cluster.enabled) * OF_THE_BUS
        + u64::from(settings.tls.is_used()) * OF_HANDSHAKES;
    if optional > 0 {
        // Most servers need far fewer, so a low hard limit is no reason to refuse clients.
        let _ = raise(needed + optional);
    }
    let raised = raise(needed);
    grow_table(needed);
    let Err((limit, error)) = raised else {
        return Ok(());
    };
    Err(TooFewFiles {
        clients: u32::try_from(limit.saturating_sub(beside) / each).unwrap_or(u32::MAX),
        needed,
        limit,
        error,
    })
}

/// Lets the kernel's table hold this many descriptors. Whenever it doubles, all threads that open one wait for an RCU grace period
/// of some milliseconds, which should not happen in a storm of connections. The table never shrinks.
fn grow_table(descriptors: u64) {
    let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    let last = descriptors
        .min(limit)
        .min(LARGEST_PREPARED_TABLE)
        .saturating_sub(1);
    // After a failure the table grows on demand.
    let _ = rustix::io::fcntl_dupfd_cloexec(io::stdin(), last as i32);
}

/// Number of links that `plain-port` may open without taking the descriptors of clients or files.
pub fn room_for_links(settings: &Settings, cores: u16) -> usize {
    let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    let others = beside_clients(settings, cores) + u64::from(settings.network.maxclients);
    limit.saturating_sub(others).max(SHARED_LINKS) as usize
}

/// Number of TLS handshakes that may wait. They leave a quarter of the free descriptors to files, links and new clients.
pub fn room_for_handshakes(clients: usize, cores: u16) -> usize {
    let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    let free = limit.saturating_sub(clients as u64 + RESERVED + u64::from(cores) * OF_A_CORE);
    (free - free / 4).clamp(RESERVED / 4, OF_HANDSHAKES) as usize
}

/// Raises the limit of open files before the cores start, and lowers `maxclients` if the system does not allow it.
///
/// # Errors
/// The limit is too low for a single client.
pub fn prepare(settings: &mut Settings, cores: u16) -> Result<(), String> {
    let Err(few) = make_room(settings, cores) else {
        return Ok(());
    };
    let (needed, limit) = (few.needed, few.limit);
    if few.clients == 0 {
        return Err(format!(
            "Your current 'ulimit -n' of {limit} is not enough for the server to start. Please increase your open file limit to at least {needed}. Exiting."
        ));
    }
    let network = &mut settings.network;
    let (wanted, reserved) = (network.maxclients, network.maxclients_reserved);
    network.lower_maxclients(few.clients);
    tracing::warn!(
        "maxclients {wanted} needs {needed} open files, and the system allows {limit} ({}): maxclients has been reduced to {}. \
         Raise the hard limit (`ulimit -Hn`, LimitNOFILE= of systemd, --ulimit nofile= of Docker) for more.",
        few.error,
        few.clients
    );
    if network.maxclients_reserved < reserved {
        let reserved = network.maxclients_reserved;
        tracing::warn!("With it, maxclients-reserved has been reduced to {reserved}.");
    }
    Ok(())
}

/// Raises the limit to `needed`.
///
/// # Errors
/// The resulting limit, which is lower than `needed`, and the reason.
fn raise(needed: u64) -> Result<(), (u64, io::Error)> {
    let before = getrlimit(Resource::Nofile).current;
    runtime::resource_limit::raise(Resource::Nofile, needed)?;
    if let Some(before) = before.filter(|before| *before < needed) {
        tracing::info!(
            "Increased maximum number of open files to {needed} (it was originally set to {before})."
        );
    }
    Ok(())
}
