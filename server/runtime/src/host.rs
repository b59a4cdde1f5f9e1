//! The machine and the process, as the server's code sees them. Several simulated servers share one real process, so each needs
//! its own answers.

use std::net::{IpAddr, UdpSocket};
use std::path::Path;
use std::sync::Arc;

use persistence::disk::{LocalDisk, RealDisk};

/// The file system.
pub fn disk() -> Arc<dyn LocalDisk> {
    on_host!(|_, process| process.host.disk.clone());
    Arc::new(RealDisk)
}

/// Name of the machine.
pub fn name() -> String {
    on_host!(|_, process| process.host.name.clone());
    let names = rustix::system::uname();
    names.nodename().to_string_lossy().into_owned()
}

/// True if the machine has this address. A packet to an own address has this address as its source, too. None is sent.
pub fn has_address(ip: IpAddr) -> bool {
    on_host!(|_, process| process.host.has_address(ip));
    let any = match ip {
        IpAddr::V4(_) => "0.0.0.0:0",
        IpAddr::V6(_) => "[::]:0",
    };
    let source = UdpSocket::bind(any).and_then(|socket| {
        socket.connect((ip, 9))?;
        socket.local_addr()
    });
    source.is_ok_and(|source| source.ip() == ip)
}

/// ID of this process.
pub fn process_id() -> u32 {
    on_host!(|_, process| process.id);
    std::process::id()
}

/// True if a process with this ID runs on the machine.
pub fn has_process(id: u32) -> bool {
    on_host!(|machine, process| machine.has_process(&process.host, id));
    Path::new("/proc").join(id.to_string()).exists()
}

/// Ends the process at once, with all its threads.
pub fn exit(status: i32) -> ! {
    #[cfg(feature = "simulation")]
    if let Some((machine, process)) = crate::simulation::current_process() {
        machine.exit(&process, status);
    }
    std::process::exit(status)
}

/// The content of a `static` of which each simulated process needs its own. Those begin with the type's default.
pub struct ProcessLocal<T>(T);

impl<T: Default> ProcessLocal<T> {
    /// `value` must equal the default, which a constant can't call.
    pub const fn new(value: T) -> Self {
        ProcessLocal(value)
    }

    /// The value of the caller's process.
    pub fn get(&'static self) -> &'static T {
        on_host!(|_, process| process.local(&self.0));
        &self.0
    }
}
