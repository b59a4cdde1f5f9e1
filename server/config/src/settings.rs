//! Values of all parameters by topic. Cores share them in an `Arc` and read plain fields; CONFIG SET creates a new version.

use super::parameter::Parameter;
use super::topic::*;

macro_rules! settings {
    ($( $(#[doc = $doc:literal])+ $slot:ident : $Topic:ty ),* $(,)?) => {
        /// Values of all parameters. `Default` has the values of Redis 7.2 without a configuration file.
        #[derive(Debug, Default, PartialEq)]
        pub struct Settings {
            $( $(#[doc = $doc])+ pub $slot: $Topic, )*
            /// Values after the file of `DARTER_DEFAULTS` was read, if there is one.
            pub(super) defaults: Option<std::sync::Arc<Settings>>,
            /// The settings that the start did not take from the configuration file.
            pub elsewhere: std::sync::Arc<super::elsewhere::Elsewhere>,
        }

        // A derived `clone` is `#[inline]`, so each crate that calls it would compile its 25 KB again.
        impl Clone for Settings {
            fn clone(&self) -> Self {
                Settings { $( $slot: self.$slot.clone(), )* defaults: self.defaults.clone(), elsewhere: self.elsewhere.clone() }
            }
        }

        /// Parameter rows of each topic, in the order of this struct.
        pub(super) const TOPICS: &[&[Parameter]] = &[$( <$Topic>::ROWS ),*];
    };
}

settings! {
    /// Addresses, ports and connections.
    network: network::Network,
    /// Encrypted connections.
    tls: tls::Tls,
    /// Health checks, metrics and the status page.
    http: http::Http,
    /// The process: files, logs, supervision.
    general: general::General,
    /// Snapshots.
    snapshot: snapshot::Snapshot,
    /// The append-only file.
    append_only: append_only::AppendOnly,
    /// Primary and replicas.
    replication: replication::Replication,
    /// Passwords, users and dangerous commands.
    security: security::Security,
    /// Limits of memory and clients, eviction.
    memory: memory::Memory,
    /// Values on a disk.
    tier: tier::Tier,
    /// Background deletion.
    lazy_free: lazy_free::LazyFree,
    /// Shards and threads.
    threads: threads::Threads,
    /// Redis Cluster.
    cluster: cluster::Cluster,
    /// The port for clients that know neither clusters nor Sentinels.
    plain: plain::Plain,
    /// Scripts and functions.
    scripting: scripting::Scripting,
    /// Search indexes.
    search: search::Search,
    /// Slow log and latency statistics.
    slow_log: slow_log::SlowLog,
    /// Keyspace notifications and Pub/Sub.
    events: events::Events,
    /// Encodings of small values, and background tasks.
    advanced: advanced::Advanced,
    /// Active defragmentation.
    defrag: defrag::Defrag,
    /// Parameters for test suites.
    testing: testing::Testing,
    /// Parameters of newer servers without effect.
    newer: newer::Newer,
    /// Parameters of other servers that are accepted only with their defaults.
    unimplemented: unimplemented::Unimplemented,
}

/// Smallest size of the replication backlog in bytes.
const LEAST_BACKLOG: u64 = 16 << 10;

impl Settings {
    /// Values that a start with an empty configuration file would have. CONFIG REWRITE must write each difference from them.
    pub(super) fn defaults(&self) -> Settings {
        self.defaults.as_deref().cloned().unwrap_or_default()
    }

    /// A parameter that contradicts others, and the reason. Such settings are refused at the start and by CONFIG SET.
    pub(super) fn conflict(&self) -> Option<(&'static str, &'static str)> {
        self.conflict_with_cluster()
            .or_else(|| self.conflict_with_protection())
            .or_else(|| self.conflict_with_reserve())
            .or_else(|| self.conflict_with_forwarding())
            .or_else(|| self.conflict_with_address_space())
    }

    /// Under such a limit an allocation would fail before anything is evicted or refused.
    fn conflict_with_address_space(&self) -> Option<(&'static str, &'static str)> {
        let limit = self.memory.maxmemory.bytes();
        (limit > 0 && crate::resources::usable_address_space()? < limit).then_some((
            "maxmemory",
            "it is above the limit of address space. Lower it, or raise `ulimit -v` and `ulimit -d` (LimitAS= and LimitDATA= of systemd)",
        ))
    }

    /// Moves values that are accepted but out of range to the nearest valid ones, silently as Redis does.
    pub(super) fn settle(&mut self) {
        self.advanced.hz = self.advanced.hz.clamp(1, 500);
        self.replication.backlog_size = self.replication.backlog_size.max(LEAST_BACKLOG);
    }
}
