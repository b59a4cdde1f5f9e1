//! Sockets of the listeners. They are opened before any core runs, so that a port in use ends the start with a clear message.

use config::Settings;
use runtime::clock::Instant;
use runtime::net::ListenerKind;
use runtime::net::socket::{open_own_tcp, open_tcp, open_unix};
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::{AsRawFd, OwnedFd};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// Longest wait for a port that is in use. After a kill the kernel frees a server's sockets only some milliseconds after the
/// process has ended, when its rings are cleaned up, and a supervisor may restart the server earlier.
const TIMEOUT: Duration = Duration::from_secs(1);

/// Address of a listener.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Address {
    /// TCP port, on all addresses of `bind`.
    Port(u16),
    /// Path of a unix socket.
    Path(Arc<Path>),
}

impl Address {
    /// The address with this port; None for 0, which turns a listener off.
    pub fn of_port(port: u16) -> Option<Self> {
        (port > 0).then_some(Address::Port(port))
    }
}

/// A listening socket, which all serving cores share.
#[derive(Clone, Debug)]
pub struct Opened {
    /// Index in [`LISTENERS`](super::LISTENERS).
    pub listener: usize,
    /// The socket.
    pub socket: Arc<OwnedFd>,
    /// Its kind.
    pub kind: ListenerKind,
}

/// Reason why the server can't listen, as text for the operator.
#[derive(Debug)]
pub struct CannotListen(pub String);

/// Expected state of a port before it is opened.
#[derive(Clone, Copy)]
pub(super) enum Port<'a> {
    /// It must be free, now or within [`TIMEOUT`].
    Awaited,
    /// It must be free.
    New,
    /// This process already listens on it, with some of these sockets.
    Own(&'a [Opened]),
}

impl Port<'_> {
    /// The socket with which this process listens on exactly this address.
    fn socket_at(self, at: SocketAddr) -> Option<Arc<OwnedFd>> {
        let Port::Own(present) = self else {
            return None;
        };
        let address =
            |socket: &OwnedFd| SocketAddr::try_from(rustix::net::getsockname(socket).ok()?).ok();
        let found = present
            .iter()
            .find(|opened| address(&opened.socket) == Some(at));
        found.map(|opened| opened.socket.clone())
    }
}

/// Opens the sockets for an address.
///
/// # Errors
/// As [`open_port`] and [`open_path`]; then none of the new sockets stays open.
pub(super) fn open(
    address: Option<&Address>,
    settings: &Settings,
    state: Port<'_>,
) -> Result<Vec<Arc<OwnedFd>>, CannotListen> {
    match address {
        Some(Address::Port(port)) => open_port(*port, settings, state),
        Some(Address::Path(path)) => Ok(vec![open_path(path, settings)?]),
        None => Ok(Vec::new()),
    }
}

/// Opens the sockets of a port for a thread that is no core, one on each address of `bind`.
///
/// # Errors
/// The port is in use, or this machine does not have an address.
pub fn open_for_thread(port: u16, settings: &Settings) -> Result<Vec<OwnedFd>, CannotListen> {
    let sockets = open_port(port, settings, Port::Awaited)?;
    Ok(sockets.into_iter().filter_map(Arc::into_inner).collect())
}

/// Opens a unix socket.
///
/// # Errors
/// The path can't be created.
fn open_path(path: &Arc<Path>, settings: &Settings) -> Result<Arc<OwnedFd>, CannotListen> {
    let network = &settings.network;
    let mode = (network.unixsocketperm.0 != 0).then_some(network.unixsocketperm.0);
    let mode = mode.or_else(|| crate::file_modes::inherited(0o777));
    let socket = open_unix(path, mode, network.tcp_backlog).map_err(|error| {
        CannotListen(format!(
            "Failed opening Unix socket: bind: {error} ({})",
            path.display()
        ))
    })?;
    if let Some(group) = network
        .unixsocketgroup
        .as_ref()
        .filter(|name| !name.is_empty())
    {
        group_id(&group.to_string())
            .and_then(|id| std::os::unix::fs::chown(path, None, Some(id)))
            .map_err(|error| {
                CannotListen(format!(
                    "Failed opening Unix socket: unixsocketgroup {group}: {error}"
                ))
            })?;
    }
    Ok(Arc::new(socket))
}

/// Looks up a group. A number needs no entry, as in a container.
fn group_id(name: &str) -> io::Result<u32> {
    match nix::unistd::Group::from_name(name) {
        Ok(Some(group)) => Ok(group.gid.as_raw()),
        Ok(None) => name
            .parse()
            .map_err(|_| io::Error::other("there is no such group")),
        Err(error) => name.parse().map_err(|_| error.into()),
    }
}

/// Removes the file of the unix socket at shutdown.
pub fn close_unix(settings: &Settings) {
    let path = settings.network.unixsocket.as_ref();
    if let Some(path) = path.filter(|path| !path.is_empty()) {
        tracing::info!(file = %path, "Removing the unix socket file.");
        if let Err(error) = std::fs::remove_file(path.as_path()) {
            tracing::warn!(file = %path, "Can't remove the unix socket file {path}: {error}");
        }
    }
}

/// Opens the sockets of a port on all addresses of `bind`.
///
/// # Errors
/// The port is in use, or this machine does not have an address.
fn open_port(
    port: u16,
    settings: &Settings,
    state: Port<'_>,
) -> Result<Vec<Arc<OwnedFd>>, CannotListen> {
    let open_tcp = match state {
        Port::Awaited => open_awaited_tcp,
        Port::New => open_tcp,
        Port::Own(_) => open_own_tcp,
    };
    let network = &settings.network;
    let mut opened = Vec::new();
    for text in &network.bind.0 {
        let text = String::from_utf8_lossy(text.as_bytes()).into_owned();
        let (optional, name) = match text.strip_prefix('-') {
            Some(name) => (true, name),
            None => (false, text.as_str()),
        };
        let outcome = address(name, port).and_then(|at| match state.socket_at(at) {
            // A new socket would cost the connections that the present one has begun.
            Some(present) => Ok(present),
            None => open_tcp(at, network.tcp_backlog, network.keepalive()).map(Arc::new),
        });
        match outcome {
            // An address may be named twice.
            Ok(socket) if opened.iter().any(|other| Arc::ptr_eq(other, &socket)) => {}
            Ok(socket) => {
                set_mark(&socket, network.socket_mark_id);
                opened.push(socket);
            }
            Err(error) if optional && is_missing(&error) => {}
            Err(error) => {
                tracing::warn!(
                    "Warning: Could not create server TCP listening socket {name}:{port}: {error}"
                );
                return Err(explain(&error, name, port));
            }
        }
    }
    if opened.is_empty() && !network.bind.0.is_empty() {
        return Err(CannotListen(format!(
            "Failed listening on port {port} (tcp), aborting."
        )));
    }
    Ok(opened)
}

/// Sets the mark that packet filters see (`socket-mark-id`); 0 sets none.
fn set_mark(socket: &OwnedFd, mark: u32) {
    let size = size_of::<u32>() as libc::socklen_t;
    let value = (&raw const mark).cast();
    let set = || {
        // SAFETY: the value is of the size that goes with it, and outlives the call.
        unsafe {
            libc::setsockopt(
                socket.as_raw_fd(),
                libc::SOL_SOCKET,
                libc::SO_MARK,
                value,
                size,
            )
        }
    };
    if mark != 0 && set() != 0 {
        let error = io::Error::last_os_error();
        tracing::warn!("socket-mark-id needs CAP_NET_ADMIN: {error}");
    }
}

/// As [`open_tcp`], but waits up to [`TIMEOUT`] for a port in use.
fn open_awaited_tcp(
    at: SocketAddr,
    backlog: u32,
    keepalive: Option<Duration>,
) -> io::Result<OwnedFd> {
    let end = Instant::now() + TIMEOUT;
    loop {
        match open_tcp(at, backlog, keepalive) {
            Err(error) if error.kind() == io::ErrorKind::AddrInUse && Instant::now() < end => {
                runtime::thread::sleep(Duration::from_millis(2));
            }
            outcome => return outcome,
        }
    }
}

fn address(name: &str, port: u16) -> io::Result<SocketAddr> {
    let ip = match name {
        "*" => IpAddr::V4(Ipv4Addr::UNSPECIFIED),
        "::*" => IpAddr::V6(Ipv6Addr::UNSPECIFIED),
        name => match name.parse() {
            Ok(ip) => ip,
            Err(_) => {
                let mut found = std::net::ToSocketAddrs::to_socket_addrs(&(name, port))?;
                found
                    .next()
                    .map(|at| at.ip())
                    .ok_or(io::ErrorKind::AddrNotAvailable)?
            }
        },
    };
    Ok(SocketAddr::new(ip, port))
}

/// True if this machine lacks the address or its address family, so that an optional address is skipped.
fn is_missing(error: &io::Error) -> bool {
    matches!(
        error.raw_os_error(),
        Some(libc::EADDRNOTAVAIL | libc::EAFNOSUPPORT | libc::ENOPROTOOPT | libc::EPROTONOSUPPORT)
    )
}

fn explain(error: &io::Error, name: &str, port: u16) -> CannotListen {
    let advice = match error.raw_os_error() {
        Some(libc::EADDRINUSE) => {
            "another program has the port: stop it, or choose another with --port"
        }
        Some(libc::EADDRNOTAVAIL) => "this machine does not have the address: correct bind",
        Some(libc::EACCES) => {
            "ports below 1024 need root or CAP_NET_BIND_SERVICE: choose another with --port"
        }
        _ => "correct bind or port",
    };
    CannotListen(format!(
        "Failed listening on port {port} (tcp), aborting. {name}:{port}: {error}; {advice}."
    ))
}
