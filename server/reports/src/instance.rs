//! Facts about this run of the server, which are settled when its cores have started.

use config::load::Source;
use engine::time::UnixMillis;
use runtime::clock::{Instant, unix_now};
use runtime::stopwatch::Rate;
use std::sync::atomic::AtomicUsize;

/// One run of the server.
pub struct Instance {
    /// Start time of the process.
    pub started: Instant,
    /// The same on the wall clock.
    started_at: UnixMillis,
    /// 40 random hexadecimal digits, new at every start.
    pub run_id: String,
    /// The absolute path of the running program.
    pub executable: String,
    /// Configuration file that CONFIG REWRITE writes to.
    pub source: Source,
    /// Length of a clock unit in which commands are timed.
    pub rate: Rate,
    /// Number of cores that serve their sockets with epoll.
    pub on_epoll: AtomicUsize,
}

impl Instance {
    /// Describes a server that starts now.
    pub fn new(run_id: String, source: Source) -> Self {
        let executable = std::env::current_exe().unwrap_or_default();
        Instance {
            started: Instant::now(),
            started_at: unix_now(),
            run_id,
            executable: executable.display().to_string(),
            source,
            rate: Rate::begin(),
            on_epoll: AtomicUsize::new(0),
        }
    }

    /// Time of the last successful snapshot, in seconds since 1970. As in Redis, the start of the server counts as one.
    pub fn last_save(&self, saved: Option<UnixMillis>) -> i64 {
        saved.unwrap_or(self.started_at).seconds()
    }

    /// Converts a time from units of the meter's clock to microseconds.
    #[inline]
    pub fn micros(&self, units: u64) -> u64 {
        (units as f64 * self.rate.nanos_per_unit() / 1000.0) as u64
    }
}
