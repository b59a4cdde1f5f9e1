//! Records that the cores keep for operators while they run commands.

pub mod audit;
pub mod client_stats;
pub mod differences;
pub mod hot_keys;
pub mod identity;
pub mod monitor;
pub mod monitor_filter;
pub mod secrets;
pub mod slow_log;

use crate::info::usage::MemoryMarks;
use client_stats::ClientStats;
use differences::Differences;
use engine::time::UnixMillis;
use hot_keys::Searches;
use identity::ClientIdentity;
use monitor::Monitors;
use parking_lot::{Mutex, MutexGuard};
use slow_log::{LogKind, SlowLog};

/// The records that all cores share.
pub struct Records {
    /// Memory use after the start, and its peak.
    pub memory: MemoryMarks,
    /// The loads by user, client name and host.
    pub client_stats: Mutex<ClientStats>,
    /// The client of the CLIENT PAUSE that ends last.
    pub paused_by: Mutex<ClientIdentity>,
    /// The monitoring clients (MONITOR).
    pub monitors: Monitors,
    /// The last search of HOTKEYS.
    pub hot_keys: Mutex<Searches>,
    /// The settings in which other servers differ from this one.
    pub differences: Mutex<Differences>,
    /// The time at which `darter backup` has last reported a complete and verified backup of this server.
    pub last_backup: Mutex<Option<UnixMillis>>,
    command_logs: [Mutex<SlowLog>; 3],
}

impl Records {
    /// Creates empty records for this number of cores.
    pub fn new(cores: u16) -> Self {
        Records {
            memory: MemoryMarks::default(),
            monitors: Monitors::new(cores),
            hot_keys: Mutex::default(),
            client_stats: Mutex::default(),
            paused_by: Mutex::default(),
            differences: Mutex::default(),
            last_backup: Mutex::default(),
            command_logs: Default::default(),
        }
    }

    /// Locks one of the logs of COMMANDLOG. Callers keep the lock only briefly.
    pub fn command_log(&self, kind: LogKind) -> MutexGuard<'_, SlowLog> {
        self.command_logs[kind as usize].lock()
    }
}
