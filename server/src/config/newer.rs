//! Parameters of servers newer than Redis 7.2 (Redis up to 8.8, Valkey up to 9.1), so that their configuration files can be
//! used.
//!
//! They have no rows in the parameter table, because CONFIG GET and SET offer only the parameters of 7.2.

/// Handling of a newer parameter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Newer {
    /// It is a new name of this parameter.
    Renamed(&'static str),
    /// It is ignored, as its absence changes nothing for clients.
    Ignored,
    /// Only this value is accepted, as any other requires a missing feature.
    Only(&'static str),
}

const RENAMED: [(&str, &str); 8] = [
    ("aof-rewrite-cpulist", "aof_rewrite_cpulist"),
    ("bgsave-cpulist", "bgsave_cpulist"),
    ("bio-cpulist", "bio_cpulist"),
    (
        "commandlog-execution-slower-than",
        "slowlog-log-slower-than",
    ),
    ("commandlog-slow-execution-max-len", "slowlog-max-len"),
    ("primaryauth", "masterauth"),
    ("primaryuser", "masteruser"),
    ("server-cpulist", "server_cpulist"),
];

const ONLY: [(&str, &str); 3] = [
    ("import-mode", "no"),
    ("rdma-port", "0"),
    ("tls-auth-clients-user", "off"),
];

const IGNORED: &[&str] = &[
    "active-defrag-cycle-us",
    "aof-load-corrupt-tail-max-size",
    "array-slice-size",
    "array-sparse-kmax",
    "array-sparse-kmin",
    "availability-zone",
    "cluster-announce-client-ipv4",
    "cluster-announce-client-ipv6",
    "cluster-announce-client-port",
    "cluster-announce-client-tls-port",
    "cluster-blacklist-ttl",
    "cluster-compatibility-sample-ratio",
    "cluster-config-save-behavior",
    "cluster-databases",
    "cluster-manual-failover-timeout",
    "cluster-slot-migration-handoff-max-lag-bytes",
    "cluster-slot-migration-log-max-len",
    "cluster-slot-migration-write-pause-timeout",
    "cluster-slot-stats-enabled",
    "commandlog-large-reply-max-len",
    "commandlog-large-request-max-len",
    "commandlog-reply-larger-than",
    "commandlog-request-larger-than",
    "dual-channel-replication-enabled",
    "events-per-io-thread",
    "extended-redis-compatibility",
    "hash-seed",
    "hide-user-data-from-log",
    "key-memory-histograms",
    "log-format",
    "log-timestamp-format",
    "lookahead",
    "max-new-connections-per-cycle",
    "max-new-tls-connections-per-cycle",
    "mptcp",
    "prefetch-batch-max-size",
    "rdb-version-check",
    "rdma-bind",
    "rdma-completion-vector",
    "rdma-rx-size",
    "repl-mptcp",
    "replica-full-sync-buffer-limit",
    "slot-migration-max-failover-repl-bytes",
    "slowlog-entry-max-argc",
    "slowlog-entry-max-string-len",
    "stream-idmp-duration",
    "stream-idmp-maxsize",
    "unixsocketgroup",
    "vset-force-single-threaded-execution",
];

/// Handling of a parameter by its lower-case name. None if no newer server has it.
pub fn find(name: &[u8]) -> Option<Newer> {
    let name = std::str::from_utf8(name).ok()?;
    let value = |pairs: &[(&str, &'static str)]| {
        let pair = pairs.iter().find(|(known, _)| *known == name);
        pair.map(|(_, value)| *value)
    };
    let ignored = || IGNORED.contains(&name).then_some(Newer::Ignored);
    let only = || value(&ONLY).map(Newer::Only);
    value(&RENAMED)
        .map(Newer::Renamed)
        .or_else(only)
        .or_else(ignored)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::catalogue;

    #[test]
    fn newer_names_refer_to_known_parameters() {
        let only = ONLY.iter().map(|(name, _)| name);
        let renamed = RENAMED.iter().map(|(name, _)| name);
        for name in only.chain(renamed).chain(IGNORED) {
            assert!(catalogue::find(name.as_bytes()).is_none(), "{name}");
        }
        for (_, known) in RENAMED {
            assert!(catalogue::find(known.as_bytes()).is_some(), "{known}");
        }
    }
}
