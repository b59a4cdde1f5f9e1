//! Reports the state of the process to its supervisor: to systemd through its notification socket (the protocol of
//! sd_notify(3): datagrams with lines `NAME=value`), to upstart by stopping until it is continued.

use config::topic::general::Supervised;
use std::ffi::OsStr;
use std::io;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};

/// Supervisor of the process.
#[derive(Debug, Clone)]
pub enum Supervisor {
    /// None.
    Absent,
    /// Upstart, with `expect stop`.
    Upstart,
    /// systemd with `Type=notify`, and the address of its notification socket.
    Systemd(SocketAddr),
}

impl Supervisor {
    /// The configured supervisor, if the environment indicates that it is there.
    pub fn detect(wanted: Supervised) -> Self {
        Self::from_environment(wanted, |name| std::env::var_os(name))
    }

    fn from_environment(
        wanted: Supervised,
        variable: impl Fn(&str) -> Option<std::ffi::OsString>,
    ) -> Self {
        let upstart = || variable("UPSTART_JOB").map(|_| Self::Upstart);
        let systemd = || Some(Self::Systemd(address(&variable("NOTIFY_SOCKET")?).ok()?));
        match wanted {
            Supervised::No => None,
            Supervised::Upstart => upstart(),
            Supervised::Systemd => systemd(),
            Supervised::Auto => upstart().or_else(systemd),
        }
        .unwrap_or(Self::Absent)
    }

    /// Reports that the process runs and will load its data. Upstart takes this as ready and continues the process.
    pub fn starting(&self) {
        match self {
            Self::Absent => {}
            Self::Upstart => {
                tracing::info!("supervised by upstart, will stop to signal readiness");
                // SAFETY: raising a signal accesses no memory. SIGSTOP can't be handled, and SIGCONT ends it.
                unsafe { libc::raise(libc::SIGSTOP) };
            }
            Self::Systemd(_) => self.notify("STATUS=Darter is loading...\n"),
        }
    }

    /// Reports that connections are accepted.
    pub fn ready(&self, is_replica: bool) {
        self.notify(if is_replica {
            "STATUS=Ready to accept connections in read-only mode. Waiting for the primary\nREADY=1\n"
        } else {
            "STATUS=Ready to accept connections\nREADY=1\n"
        });
    }

    /// Reports that the process is about to end.
    pub fn stopping(&self) {
        self.notify("STOPPING=1\n");
    }

    fn notify(&self, state: &str) {
        let Self::Systemd(address) = self else { return };
        let sent = UnixDatagram::unbound()
            .and_then(|socket| socket.send_to_addr(state.as_bytes(), address));
        if let Err(error) = sent {
            tracing::warn!("systemd cannot be told: {error}");
        }
    }
}

/// Parses a path, or with `@` in front a name in the abstract namespace.
fn address(socket: &OsStr) -> io::Result<SocketAddr> {
    match socket.as_bytes() {
        [b'@', name @ ..] => SocketAddr::from_abstract_name(name),
        _ => SocketAddr::from_pathname(socket),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn systemd_is_notified_of_every_step() {
        let path = std::env::temp_dir().join(format!("darter-notify-{}", std::process::id()));
        let systemd = UnixDatagram::bind(&path).expect("the path is free");
        let named = |name: &str| (name == "NOTIFY_SOCKET").then(|| path.clone().into_os_string());
        let supervisor = Supervisor::from_environment(Supervised::Auto, named);
        supervisor.starting();
        supervisor.ready(false);
        supervisor.stopping();
        let mut received = Vec::new();
        for _ in 0..3 {
            let mut bytes = [0; 200];
            let length = systemd.recv(&mut bytes).expect("a message was sent");
            received.push(String::from_utf8_lossy(&bytes[..length]).into_owned());
        }
        std::fs::remove_file(&path).expect("the file exists");
        assert!(received[1].contains("READY=1\n"), "{received:?}");
        assert_eq!(received[2..], ["STOPPING=1\n"]);
    }

    #[test]
    fn abstract_sockets_are_found() {
        let name = format!("darter-notify-{}", std::process::id());
        let address = SocketAddr::from_abstract_name(&name).expect("the name is short enough");
        let systemd = UnixDatagram::bind_addr(&address).expect("the name is free");
        Supervisor::from_environment(Supervised::Systemd, |_| Some(format!("@{name}").into()))
            .stopping();
        let mut bytes = [0; 20];
        assert_eq!(
            systemd.recv(&mut bytes).expect("a message was sent"),
            "STOPPING=1\n".len()
        );
    }

    #[test]
    fn without_a_supervisor_none_is_detected() {
        let detect = |wanted, upstart: bool| {
            Supervisor::from_environment(wanted, |name| {
                (upstart && name == "UPSTART_JOB").then(|| "x".into())
            })
        };
        assert!(matches!(detect(Supervised::No, true), Supervisor::Absent));
        assert!(matches!(
            detect(Supervised::Systemd, true),
            Supervisor::Absent
        ));
        assert!(matches!(
            detect(Supervised::Auto, false),
            Supervisor::Absent
        ));
        assert!(matches!(
            detect(Supervised::Auto, true),
            Supervisor::Upstart
        ));
    }
}
