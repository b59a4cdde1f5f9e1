//! Two hosts on this machine: network namespaces that are joined by a pair of veth devices.
//!
//! The namespaces have no names and no route to anything else. The kernel removes them with their last process, so nothing
//! stays behind, even after a kill.

use std::fs::File;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::os::fd::{AsFd, AsRawFd};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU16, Ordering};

use rustix::thread::{LinkNameSpaceType, UnshareFlags, move_into_link_name_space, unshare_unsafe};

use crate::Failure;
use crate::contestant::Contestant;
use crate::processors::{Processors, on_own_thread};
use crate::running::Running;

/// The hosts of the servers and of their clients.
pub struct Network {
    /// Host of the measured servers.
    pub servers: Host,
    /// Host of clients and replicas.
    pub clients: Host,
}

/// A network namespace with one address.
pub struct Host {
    namespace: File,
    address: Ipv4Addr,
    /// Port of the next server. Ports that the kernel calls free could be given twice, as servers start at the same time.
    next_port: AtomicU16,
}

impl Network {
    /// Creates both hosts and their link.
    ///
    /// # Errors
    /// This process may not create namespaces, or `ip` is missing.
    pub fn new() -> Result<Self, Failure> {
        Network::create().map_err(|why| {
            format!(
                "remote clients need `ip`, and root or `unshare --map-root-user load ..`: {why}"
            )
            .into()
        })
    }

    fn create() -> Result<Self, Failure> {
        // These addresses are reserved for examples (RFC 5737).
        let servers = Host::new(Ipv4Addr::new(192, 0, 2, 1))?;
        let clients = Host::new(Ipv4Addr::new(192, 0, 2, 2))?;
        let (pid, other) = (std::process::id(), clients.namespace.as_raw_fd());
        servers.ip(&format!(
            "link add eth0 type veth peer name eth0 netns /proc/{pid}/fd/{other}"
        ))?;
        for host in [&servers, &clients] {
            host.ip(&format!("address add {}/24 dev eth0", host.address))?;
            host.ip("link set eth0 up")?;
            host.ip("link set lo up")?;
        }
        Ok(Network { servers, clients })
    }
}

impl Host {
    fn new(address: Ipv4Addr) -> Result<Self, Failure> {
        let namespace = on_own_thread(|| -> Result<File, Failure> {
            // SAFETY: only `UnshareFlags::FILES` can invalidate the descriptors of other threads.
            unsafe { unshare_unsafe(UnshareFlags::NEWNET) }?;
            Ok(File::open("/proc/thread-self/ns/net")?)
        })?;
        Ok(Host {
            namespace,
            address,
            next_port: AtomicU16::new(7000),
        })
    }

    /// Runs `work` on this host. So do the threads and processes that it starts, and its sockets stay there.
    ///
    /// # Errors
    /// Those of `work`.
    pub fn run<T: Send>(
        &self,
        work: impl FnOnce() -> Result<T, Failure> + Send,
    ) -> Result<T, Failure> {
        on_own_thread(|| {
            move_into_link_name_space(self.namespace.as_fd(), Some(LinkNameSpaceType::Network))?;
            work()
        })
    }

    /// Starts a server that accepts clients of both hosts.
    ///
    /// # Errors
    /// As [`Running::start`].
    pub fn start(
        &self,
        contestant: &Contestant,
        shards: u16,
        processors: &Processors,
    ) -> Result<Running, Failure> {
        let open = contestant.with(&["--protected-mode", "no"]);
        let address =
            SocketAddrV4::new(self.address, self.next_port.fetch_add(1, Ordering::Relaxed));
        self.run(|| Running::start_at(address, &open, shards, processors))
    }

    fn ip(&self, arguments: &str) -> Result<(), Failure> {
        let mut command = Command::new("ip");
        command.args(arguments.split(' ')).stdin(Stdio::null());
        let output = self.run(|| Ok(command.output()?))?;
        let message = String::from_utf8_lossy(&output.stderr);
        match output.status.success() {
            true => Ok(()),
            false => Err(format!("ip {arguments}: {}", message.trim()).into()),
        }
    }
}
