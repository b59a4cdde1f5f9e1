//! Opens listening and connecting sockets, and sets socket options.

use rustix::net::{AddressFamily, SocketFlags, SocketType, sockopt};
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

/// Opens a listening socket. It has SO_REUSEPORT, so that another can replace it without a gap.
/// Port 0 selects a free port. An IPv6 address accepts IPv6 only. [`set_keepalive`] explains `keepalive`.
///
/// # Errors
/// `EADDRINUSE`, even if another program uses the port with SO_REUSEPORT, because the socket gets that option only when it
/// listens. So of two servers that start at the same moment only one gets the port.
/// `EADDRNOTAVAIL` for an address this machine does not have.
pub fn open_tcp(
    addr: SocketAddr,
    backlog: u32,
    keepalive: Option<Duration>,
) -> std::io::Result<OwnedFd> {
    on_host!(|machine, process| machine.sockets().listen(&process, addr));
    let socket = listen_tcp(addr, false, backlog, keepalive)?;
    sockopt::set_socket_reuseport(&socket, true)?;
    Ok(socket)
}

/// As [`open_tcp`], but for a port on which this process may listen already, as when it adds an address. Skips the check
/// whether another program uses the port.
///
/// # Errors
/// `EADDRINUSE` if another program uses the port without SO_REUSEPORT; otherwise as [`open_tcp`].
pub fn open_own_tcp(
    addr: SocketAddr,
    backlog: u32,
    keepalive: Option<Duration>,
) -> std::io::Result<OwnedFd> {
    on_host!(|machine, process| machine.sockets().listen(&process, addr));
    listen_tcp(addr, true, backlog, keepalive)
}

fn listen_tcp(
    addr: SocketAddr,
    shared: bool,
    backlog: u32,
    keepalive: Option<Duration>,
) -> std::io::Result<OwnedFd> {
    let socket = bind_tcp(addr, shared)?;
    // A connection inherits the options at its handshake, which may be long before it is accepted.
    tune(&socket, keepalive);
    rustix::net::listen(&socket, backlog.min(i32::MAX as u32) as i32)?;
    Ok(socket)
}

fn tcp_socket(address: SocketAddr, flags: SocketFlags) -> rustix::io::Result<OwnedFd> {
    let family = match address {
        SocketAddr::V4(_) => AddressFamily::INET,
        SocketAddr::V6(_) => AddressFamily::INET6,
    };
    rustix::net::socket_with(
        family,
        SocketType::STREAM,
        flags | SocketFlags::CLOEXEC,
        None,
    )
}

fn bind_tcp(addr: SocketAddr, shared: bool) -> std::io::Result<OwnedFd> {
    let socket = tcp_socket(addr, SocketFlags::empty())?;
    sockopt::set_socket_reuseaddr(&socket, true)?;
    if addr.is_ipv6() {
        sockopt::set_ipv6_v6only(&socket, true)?;
    }
    if shared {
        sockopt::set_socket_reuseport(&socket, true)?;
    }
    rustix::net::bind(&socket, &addr)?;
    Ok(socket)
}

/// Opens a TCP socket that starts to connect to `to`, without waiting for the result. `source` is the local address to use.
///
/// # Errors
/// No network leads to the address, or this machine does not have `source`.
pub fn connect_tcp(to: SocketAddr, source: Option<IpAddr>) -> std::io::Result<OwnedFd> {
    on_host!(|machine, process| Ok(machine.sockets().connect(&process, to)));
    let socket = tcp_socket(to, SocketFlags::NONBLOCK)?;
    simulated!(|machine| {
        crate::simulation::dial(&machine, socket.as_raw_fd(), to);
        Ok(socket)
    });
    if let Some(source) = source {
        rustix::net::bind(&socket, &SocketAddr::new(source, 0))?;
    }
    match rustix::net::connect(&socket, &to) {
        Ok(()) | Err(rustix::io::Errno::INPROGRESS) => Ok(socket),
        Err(error) => Err(error.into()),
    }
}

/// Opens two sockets that are connected to each other.
///
/// # Errors
/// The process has no free descriptors.
pub fn pair() -> std::io::Result<(OwnedFd, OwnedFd)> {
    on_host!(|machine, process| Ok(machine.sockets().pair(&process)));
    let (one, other) = UnixStream::pair()?;
    Ok((one.into(), other.into()))
}

/// Resolves a host name. Waits for the name server, for seconds if it does not answer.
///
/// # Errors
/// The name is unknown, or no name server answers.
pub fn resolve(host: &str, port: u16) -> std::io::Result<Vec<SocketAddr>> {
    on_host!(|machine, _| Ok(vec![(machine.sockets().resolve(host)?, port).into()]));
    Ok((host, port).to_socket_addrs()?.collect())
}

/// Opens a unix socket that listens at `path`, and replaces any file there. `mode` sets its permission bits; None leaves them
/// to the umask.
///
/// # Errors
/// `ENAMETOOLONG` for paths of 108 bytes or more, and errors of the directory.
pub fn open_unix(path: &Path, mode: Option<u32>, backlog: u32) -> std::io::Result<OwnedFd> {
    use std::os::unix::fs::PermissionsExt;
    // Usually there is no file. Other errors show up in `bind`.
    let _ = std::fs::remove_file(path);
    let socket = rustix::net::socket_with(
        AddressFamily::UNIX,
        SocketType::STREAM,
        SocketFlags::CLOEXEC,
        None,
    )?;
    rustix::net::bind(&socket, &rustix::net::SocketAddrUnix::new(path)?)?;
    rustix::net::listen(&socket, backlog.min(i32::MAX as u32) as i32)?;
    if let Some(mode) = mode {
        std::fs::set_permissions(path, std::fs::Permissions::from_mode(mode))?;
    }
    Ok(socket)
}

/// Turns on keepalive probes of a TCP socket: the first after `idle` (whole seconds, at least one), then up to three in
/// intervals of a third of that time. None turns them off.
///
/// # Errors
/// It is no TCP socket.
pub fn set_keepalive(fd: impl AsFd, idle: Option<Duration>) -> std::io::Result<()> {
    let fd = fd.as_fd();
    sockopt::set_socket_keepalive(fd, idle.is_some())?;
    if let Some(idle) = idle {
        let seconds = idle.as_secs().clamp(1, 32767);
        sockopt::set_tcp_keepidle(fd, Duration::from_secs(seconds))?;
        sockopt::set_tcp_keepintvl(fd, Duration::from_secs((seconds / 3).max(1)))?;
        sockopt::set_tcp_keepcnt(fd, 3)?;
    }
    Ok(())
}

/// True if the peer's close or reset has reached a socket, even behind input that is not read yet. Any thread may ask.
pub fn has_hung_up(descriptor: i32) -> bool {
    simulated!(|machine| super::simulated::has_hung_up(&machine, descriptor));
    has_event(descriptor, libc::POLLRDHUP)
}

fn has_event(descriptor: i32, events: i16) -> bool {
    let mut socket = libc::pollfd {
        fd: descriptor,
        events,
        revents: 0,
    };
    // SAFETY: the kernel writes only to the one entry, which outlives the call. A closed descriptor is only an event.
    unsafe { libc::poll(&raw mut socket, 1, 0) > 0 }
}

/// Makes sends fail, and ends the input after the bytes that have arrived.
pub(super) fn shut_down(fd: &OwnedFd) {
    simulated!(|machine| super::simulated::shut_down(&machine, fd));
    // This fails if the connection has ended already.
    let _ = rustix::net::shutdown(fd, rustix::net::Shutdown::Both);
}

/// Lets the close of a socket reset it if the peer lacks some of its output, which the kernel would go on sending for minutes.
/// Otherwise an ordinary close is better, as a lost reset is not repeated.
pub(super) fn drop_output_at_close(fd: &OwnedFd) {
    let mut queued: libc::c_int = 0;
    // SAFETY: the kernel writes one integer, which outlives the call.
    let status = unsafe { libc::ioctl(fd.as_raw_fd(), libc::TIOCOUTQ, &raw mut queued) };
    if status != 0 || queued > 0 {
        // Every socket has this option.
        let _ = sockopt::set_socket_linger(fd, Some(Duration::ZERO));
    }
}

/// Sets TCP_NODELAY and the keepalive; has no effect on sockets other than TCP.
pub(super) fn tune(fd: &OwnedFd, keepalive: Option<Duration>) {
    if sockopt::set_tcp_nodelay(fd, true).is_ok() {
        let _ = set_keepalive(fd, keepalive);
    }
}

/// Reads and discards input before a close: the kernel resets a connection that is closed with unread input, and the peer could
/// lose data it has not received yet. Stops after 4 MiB, as a peer may never stop sending.
pub(super) fn discard_input(fd: &OwnedFd) {
    on_host!(|machine, _| super::simulated::discard_input(&machine, fd));
    let mut buffer = [0; 16 << 10];
    for _ in 0..256 {
        let flags = rustix::net::RecvFlags::DONTWAIT;
        if !rustix::net::recv(fd, &mut buffer, flags).is_ok_and(|(read, _)| read > 0) {
            return;
        }
    }
}

/// Approximate number of bytes that the socket would take now. None if the kernel does not say.
pub(super) fn room_to_send(fd: &OwnedFd) -> Option<usize> {
    let figures = memory_figures(fd.as_raw_fd())?;
    let limit = figures[libc::SK_MEMINFO_SNDBUF as usize];
    Some(limit.saturating_sub(figures[libc::SK_MEMINFO_WMEM_QUEUED as usize]) as usize)
}

/// The kernel's figures about a socket's memory, indexed by the constants `SK_MEMINFO_*`.
fn memory_figures(descriptor: i32) -> Option<[u32; libc::SK_MEMINFO_DROPS as usize + 1]> {
    let mut figures = [0_u32; _];
    let mut size = size_of_val(&figures) as libc::socklen_t;
    // SAFETY: the kernel writes at most `size` bytes, and both variables outlive the call.
    let status = unsafe {
        libc::getsockopt(
            descriptor,
            libc::SOL_SOCKET,
            libc::SO_MEMINFO,
            figures.as_mut_ptr().cast(),
            &raw mut size,
        )
    };
    (status == 0).then_some(figures)
}

/// Sets or clears O_NONBLOCK.
pub(super) fn set_blocking(fd: &OwnedFd, is_blocking: bool) {
    if let Ok(mut flags) = rustix::fs::fcntl_getfl(fd) {
        flags.set(rustix::fs::OFlags::NONBLOCK, !is_blocking);
        let _ = rustix::fs::fcntl_setfl(fd, flags);
    }
}

/// The kernel's queue of connections for a listening socket.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AcceptQueue {
    /// True if a connection waits to be accepted.
    pub is_waiting: bool,
    /// Number of attempts to connect that the kernel has dropped, as it does when the queue is full. 0 if it does not tell.
    pub dropped: u32,
}

/// Reads the state of a listening socket's queue.
pub fn accept_queue(listener: impl AsFd) -> AcceptQueue {
    simulated!(|_machine| AcceptQueue::default());
    let fd = listener.as_fd().as_raw_fd();
    AcceptQueue {
        is_waiting: has_event(fd, libc::POLLIN),
        dropped: memory_figures(fd).map_or(0, |figures| figures[libc::SK_MEMINFO_DROPS as usize]),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn a_port_is_shared_only_with_a_socket_that_replaces_it() {
        let socket = open_tcp(([127, 0, 0, 1], 0).into(), 16, None).unwrap();
        let addr = address_of(&socket);
        assert_eq!(
            open_tcp(addr, 16, None).unwrap_err().kind(),
            std::io::ErrorKind::AddrInUse
        );
        open_own_tcp(addr, 16, None).unwrap();
        drop(socket);
        open_tcp(addr, 16, None).unwrap();
    }

    fn address_of(socket: &OwnedFd) -> SocketAddr {
        SocketAddr::try_from(rustix::net::getsockname(socket).unwrap()).unwrap()
    }

    #[test]
    fn of_servers_that_start_together_at_most_one_gets_the_port() {
        let start = std::sync::Barrier::new(4);
        for _ in 0..500 {
            let addr = address_of(&bind_tcp(([127, 0, 0, 1], 0).into(), false).unwrap());
            let open = || {
                start.wait();
                open_tcp(addr, 16, None)
            };
            let opened = std::thread::scope(|scope| {
                [(); 4]
                    .map(|()| scope.spawn(open))
                    .map(|it| it.join().unwrap())
            });
            assert!(opened.iter().flatten().count() <= 1);
        }
    }

    #[test]
    fn a_unix_socket_replaces_an_old_file_and_gets_its_mode() {
        let path = std::env::temp_dir().join(format!("darter-socket-{}", std::process::id()));
        drop(open_unix(&path, None, 16).unwrap());
        let _socket = open_unix(&path, Some(0o700), 16).unwrap();
        let mode = std::fs::metadata(&path).unwrap().permissions().mode();
        std::fs::remove_file(&path).unwrap();
        assert_eq!(mode & 0o777, 0o700);
        assert!(open_unix(Path::new(&"x".repeat(200)), None, 16).is_err());
    }

    #[test]
    fn keepalive_is_set_and_unset() {
        let socket = bind_tcp(([127, 0, 0, 1], 0).into(), false).unwrap();
        set_keepalive(&socket, Some(Duration::from_secs(300))).unwrap();
        assert!(sockopt::socket_keepalive(&socket).unwrap());
        assert_eq!(
            sockopt::tcp_keepintvl(&socket).unwrap(),
            Duration::from_secs(100)
        );
        set_keepalive(&socket, None).unwrap();
        assert!(!sockopt::socket_keepalive(&socket).unwrap());
    }
}
