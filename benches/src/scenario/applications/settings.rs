//! Usual settings in production, with which cores share more state than without.

use std::time::Duration;

use engine::effect::stream::Entry;

use crate::Failure;
use crate::client::append_set;
use crate::running::Running;
use crate::scenario::cluster::{await_service, order};

/// Time in which each core runs its periodic work.
const PERIOD: Duration = Duration::from_millis(500);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Setting {
    Plain,
    /// One subscriber that gets no messages.
    Subscriber,
    AppendOnly,
    /// A `maxmemory` with room for three quarters of the data.
    FullCache,
    /// The only node of a cluster.
    Cluster,
}

impl Setting {
    /// The first is the reference.
    pub(super) const ALL: [(Setting, &str); 5] = [
        (Setting::Plain, "none"),
        (Setting::Subscriber, "a subscriber"),
        (Setting::AppendOnly, "an AOF"),
        (Setting::FullCache, "a full cache"),
        (Setting::Cluster, "cluster mode"),
    ];

    pub(super) fn options(self) -> &'static [&'static str] {
        match self {
            Setting::Plain | Setting::Subscriber => &[],
            Setting::AppendOnly => &["--appendonly", "yes"],
            Setting::FullCache => &["--maxmemory-policy", "allkeys-lru"],
            Setting::Cluster => &["--cluster-enabled", "yes"],
        }
    }

    /// Prepares a server that has no keys yet.
    pub(super) fn before_keys(self, server: &Running) -> Result<(), Failure> {
        match self {
            Setting::Subscriber => super::subscribers::start(server, "news", 1),
            Setting::Cluster => {
                order(server, "ADDSLOTSRANGE 0 16383")?;
                await_service(server)
            }
            _ => Ok(()),
        }
    }

    /// Prepares a server that has all keys.
    pub(super) fn after_keys(self, server: &Running) -> Result<(), Failure> {
        if self != Setting::FullCache {
            return Ok(());
        }
        let mut client = server.connect()?;
        let report = String::from_utf8(client.ask(&[b"INFO", b"memory"])?)?;
        let bytes = |field: &str| {
            let value = report.lines().find_map(|line| {
                line.strip_prefix(field)?
                    .strip_prefix(':')?
                    .parse::<u64>()
                    .ok()
            });
            value.ok_or_else(|| format!("INFO has no {field}"))
        };
        let counted = bytes("used_memory")? - bytes("mem_not_counted_for_evict")?;
        // The server would take valgrind's memory for fragmentation, and measure its heap all the time. It accepts memory that
        // was resident under an earlier limit.
        for limit in [
            bytes("used_memory_rss")?,
            counted - bytes("used_memory_data")? / 4,
        ] {
            client.run(&["CONFIG", "SET", "maxmemory", &limit.to_string()])?;
            std::thread::sleep(PERIOD);
        }
        Ok(())
    }

    /// Shared cache lines for a request that only carry the log to core 0. Every second request is a SET, and each line of it
    /// counts twice: when core 0 reads it, and when its memory is written again.
    pub(super) fn lines_of_log(self) -> f64 {
        if self != Setting::AppendOnly {
            return 0.0;
        }
        let mut command = Vec::new();
        append_set(&mut command, 0, &[0; 32]);
        (command.len() + size_of::<Entry>()) as f64 / 64.0
    }
}
