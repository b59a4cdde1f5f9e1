//! Events of a run.

use crate::network::SocketId;

/// Something that happens at a certain time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Event {
    /// A message may have arrived.
    Arrive(SocketId),
    /// The timer of a process.
    Wake(u8),
    /// The disk of a process finished a request of the process's `life`-th run.
    Disk {
        node: u8,
        life: u32,
    },
    /// A process ends in the middle of its work.
    Crash {
        node: u8,
        life: u32,
    },
    /// A name was looked up for a process.
    Resolve {
        node: u8,
        life: u32,
        name: u8,
    },
    /// A disturbance of the plan begins or ends.
    Begin(u16),
    Cease(u16),
    /// The state of the whole group is examined.
    Examine,
}
