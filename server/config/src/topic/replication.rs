//! Primary and replicas.

use super::network::is_host;
use super::{NATURAL, PORT, POSITIVE, WIDE_NATURAL};
use crate::value::{Kind, Reason, Text, Value, ValueLine, choice};
use engine::value::json::Source;

choice! {
    /// Way in which a replica loads a snapshot that it receives.
    pub enum DisklessLoad {
        /// It stores the snapshot in a file first.
        Disabled = "disabled",
        /// It loads the snapshot directly if it has no data.
        OnEmptyDb = "on-empty-db",
        /// It loads the snapshot directly beside its old data, which it serves until then.
        Swapdb = "swapdb",
        /// It never holds the old data and the new together. As `on-empty-db`: old data is deleted only for a complete snapshot.
        Flushdb = "flushdb",
        /// Valkey's word for `flushdb`.
        FlushBeforeLoad = "flush-before-load",
    }
}

choice! {
    /// Reaction to a failing command from the primary or the append-only file.
    pub enum PropagationError {
        /// Continue.
        Ignore = "ignore",
        /// End the process.
        Panic = "panic",
        /// End the process if it is a replica.
        PanicOnReplicas = "panic-on-replicas",
    }
}

choice! {
    /// Implementation whose meaning the JSON writes of a primary or an AOF have.
    pub enum JsonSource {
        /// The usual module of the server that has recorded them.
        Auto = "auto",
        /// Darter.
        Darter = "darter",
        /// RedisJSON 2.
        RedisJson2 = "redisjson-2",
        /// RedisJSON 8.0 to 8.6.
        RedisJson8 = "redisjson-8.0",
        /// RedisJSON 8.8 and later.
        RedisJson8_8 = "redisjson-8.8",
        /// valkey-json.
        ValkeyJson = "valkey-json",
    }
}

impl JsonSource {
    /// The configured source, or else the detected one.
    pub fn or(self, detected: Source) -> Source {
        match self {
            JsonSource::Auto => detected,
            JsonSource::Darter => Source::Darter,
            JsonSource::RedisJson2 => Source::RedisJson2,
            JsonSource::RedisJson8 => Source::RedisJson8,
            JsonSource::RedisJson8_8 => Source::RedisJson8_8,
            JsonSource::ValkeyJson => Source::ValkeyJson,
        }
    }
}

topic! {
    /// Primary and replicas.
    pub struct Replication in replication {
        /// Address of the primary that this server replicates.
        replicaof: Option<Primary> = None, "replicaof" / "slaveof", Kind::Special("host port"), [IMMUTABLE | MULTI | LOCAL];
        /// Group and addresses of Sentinels that are asked for the primary at the start. This server follows it, unless the
        /// address is its own. If no Sentinel answers, the role is as configured.
        sentinels: Option<SentinelGroup> = None, "sentinels", Kind::Special("group host:port .."), [IMMUTABLE | LIST | DARTER | LOCAL];
        /// Configuration file of a Sentinel that this server runs as a child process. Without `sentinels`, the server asks the
        /// Sentinels in this file for the primary.
        with_sentinel: Option<Text> = None, "with-sentinel", Kind::Text, [IMMUTABLE | DARTER | LOCAL];
        /// Password for the primary.
        masterauth: Option<Text> = None, "masterauth", Kind::Text, [SECRET | SAME_IN_SHARD];
        /// User name for the primary.
        masteruser: Option<Text> = None, "masteruser", Kind::Text, [SECRET | SAME_IN_SHARD];
        /// Serves old data while the connection to the primary is lost.
        serve_stale_data: bool = true, "replica-serve-stale-data" / "slave-serve-stale-data", Kind::Switch;
        /// Makes replicas refuse writes.
        read_only: bool = true, "replica-read-only" / "slave-read-only", Kind::Switch;
        /// Sends snapshots to replicas directly, without writing a file.
        diskless_sync: bool = true, "repl-diskless-sync", Kind::Switch;
        /// Time in seconds that such a snapshot waits for more replicas.
        diskless_sync_delay: u32 = 5, "repl-diskless-sync-delay", NATURAL;
        /// Number of waiting replicas that starts such a snapshot early; 0 always waits.
        diskless_sync_max_replicas: u32 = 0, "repl-diskless-sync-max-replicas", NATURAL;
        /// Way in which a replica loads a snapshot: through a file, directly if it has no data, or beside its old data, which
        /// it serves until then.
        diskless_load: DisklessLoad = DisklessLoad::Disabled, "repl-diskless-load",
            Kind::Choice(DisklessLoad::WORDS), [NOT_LOADING];
        /// Interval in seconds of the pings that a primary sends to its replicas.
        ping_replica_period: u32 = 10, "repl-ping-replica-period" / "repl-ping-slave-period", POSITIVE;
        /// Time in seconds without data after which the connection between primary and replica counts as lost.
        timeout: u32 = 60, "repl-timeout", POSITIVE;
        /// Lets the kernel combine small packets to replicas.
        disable_tcp_nodelay: bool = false, "repl-disable-tcp-nodelay", Kind::Switch,
            ignored "data for replicas is always combined into few packets";
        /// Size in bytes of the replication backlog, from which replicas continue after a lost connection.
        backlog_size: u64 = 1 << 20, "repl-backlog-size", Kind::Memory(1, i64::MAX as i128);
        /// Time in seconds after which a primary without replicas frees the backlog; 0 keeps it.
        backlog_ttl: i64 = 3600, "repl-backlog-ttl", WIDE_NATURAL;
        /// Priority for promotion by Sentinel, lower values first; 0 excludes the replica.
        priority: u32 = 100, "replica-priority" / "slave-priority", NATURAL;
        /// Lets REPLICAOF NO ONE promote a replica that has stopped at a command of its primary, and so lacks writes.
        promote_incomplete: bool = false, "replica-promote-incomplete", Kind::Switch, [DARTER];
        /// Drops a Redis or Valkey replica before a write that it lacks. Also finds out which encoding of a stream a Redis needs.
        check_commands: bool = true, "repl-check-commands", Kind::Switch, [DARTER];
        /// Module whose meaning the JSON writes of a primary or an AOF have; auto goes by the kind of server.
        json_source: JsonSource = JsonSource::Auto, "json-source", Kind::Choice(JsonSource::WORDS), [DARTER];
        /// Makes Sentinel report this replica to clients.
        announced: bool = true, "replica-announced", Kind::Switch;
        /// Address announced to the primary and to Sentinel.
        announce_ip: Option<Text> = None, "replica-announce-ip" / "slave-announce-ip", Kind::Text, [LOCAL];
        /// Port announced to the primary and to Sentinel; 0 announces the actual one.
        announce_port: u16 = 0, "replica-announce-port" / "slave-announce-port", PORT, [LOCAL];
        /// Number of healthy replicas without which writes are refused; 0 disables the check.
        min_replicas_to_write: u32 = 0, "min-replicas-to-write" / "min-slaves-to-write", NATURAL, [SAME_IN_SHARD];
        /// Time in seconds since the last acknowledgement for which a replica counts as healthy.
        min_replicas_max_lag: u32 = 10, "min-replicas-max-lag" / "min-slaves-max-lag", NATURAL;
        /// Number of replicas that must have a write before its reply is sent; 0 sends replies at once. Failovers then lose no
        /// acknowledged write. All servers of a group need it.
        replicas_before_reply: u32 = 0, "replicas-before-reply", NATURAL, [DARTER | SAME_IN_SHARD];
        /// Longest time in milliseconds for which such a reply waits. Then the client gets an error.
        replicas_before_reply_timeout: u32 = 5000, "replicas-before-reply-timeout", POSITIVE, [DARTER];
        /// Makes replicas ignore maxmemory and leave eviction to the primary.
        ignore_maxmemory: bool = true, "replica-ignore-maxmemory" / "slave-ignore-maxmemory", Kind::Switch;
        /// Lets a replica continue if it can't write its append-only file.
        ignore_disk_write_errors: bool = false, "replica-ignore-disk-write-errors", Kind::Switch,
            ignored "a replica always continues, until 128 MiB wait to be written";
        /// Reaction to a failing command from the primary or the append-only file: ignore it or end the process.
        propagation_error_behavior: PropagationError = PropagationError::Ignore, "propagation-error-behavior",
            Kind::Choice(PropagationError::WORDS);
    }
}

/// A group that Sentinels monitor, and the addresses of these Sentinels.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SentinelGroup {
    /// Name of the group in the configuration of the Sentinels.
    pub name: Text,
    /// Host and port of each Sentinel.
    pub sentinels: Vec<(Text, u16)>,
}

impl Value for Option<SentinelGroup> {
    /// Parses `group host:port ..`, or a single empty word for None. An IPv6 address is in brackets.
    fn assign(&mut self, words: &[&[u8]], _kind: &Kind) -> Result<(), Reason> {
        *self = match words {
            [b""] => None,
            [name, sentinels @ ..]
                if !sentinels.is_empty() && !name.is_empty() && is_host(name) =>
            {
                let sentinels = sentinels.iter().map(|word| host_and_port(word));
                Some(SentinelGroup {
                    name: Text::from(*name),
                    sentinels: sentinels
                        .collect::<Option<_>>()
                        .ok_or("a Sentinel's address must have the form host:port")?,
                })
            }
            _ => return Err("expected the name of a group and at least one host:port".into()),
        };
        Ok(())
    }

    fn show(&self) -> Vec<u8> {
        let Some(group) = self else {
            return Vec::new();
        };
        let mut text = group.name.as_bytes().to_vec();
        for (host, port) in &group.sentinels {
            let (open, close) = match host.as_bytes().contains(&b':') {
                true => ("[", "]"),
                false => ("", ""),
            };
            text.extend_from_slice(format!(" {open}").as_bytes());
            text.extend_from_slice(host.as_bytes());
            text.extend_from_slice(format!("{close}:{port}").as_bytes());
        }
        text
    }

    fn lines(&self, _default: &Self, _kind: &Kind) -> Vec<ValueLine> {
        self.iter()
            .map(|_| ValueLine::needed(self.show()))
            .collect()
    }
}

/// Splits `host:port` or `[address]:port`.
pub(super) fn host_and_port(word: &[u8]) -> Option<(Text, u16)> {
    let colon = word.iter().rposition(|byte| *byte == b':')?;
    let (host, port) = (&word[..colon], &word[colon + 1..]);
    let bare = host
        .strip_prefix(b"[")
        .and_then(|host| host.strip_suffix(b"]"));
    let host = match bare {
        Some(address) => address,
        None if host.contains(&b':') => return None,
        None => host,
    };
    let port = std::str::from_utf8(port).ok()?.parse().ok()?;
    (!host.is_empty() && is_host(host) && port > 0).then(|| (Text::from(host), port))
}

/// Address of a primary.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Primary {
    /// Host name or IP address.
    pub host: Text,
    /// TCP port.
    pub port: u16,
}

impl Value for Option<Primary> {
    /// Parses `host port`, or `no one` for None.
    fn assign(&mut self, words: &[&[u8]], _kind: &Kind) -> Result<(), Reason> {
        let [host, port] = words else {
            return Err("wrong number of arguments".into());
        };
        if host.eq_ignore_ascii_case(b"no") && port.eq_ignore_ascii_case(b"one") {
            *self = None;
            return Ok(());
        }
        if host.is_empty() || !is_host(host) {
            return Err("Invalid master host".into());
        }
        let port = std::str::from_utf8(port)
            .ok()
            .and_then(|port| port.parse().ok())
            .ok_or("Invalid master port")?;
        *self = Some(Primary {
            host: Text::from(*host),
            port,
        });
        Ok(())
    }

    fn show(&self) -> Vec<u8> {
        let Some(primary) = self else {
            return Vec::new();
        };
        [primary.host.as_bytes(), primary.port.to_string().as_bytes()].join(&b' ')
    }

    fn lines(&self, _default: &Self, _kind: &Kind) -> Vec<ValueLine> {
        self.iter()
            .map(|_| ValueLine::needed(self.show()))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_of_sentinels_are_read_and_shown() {
        let mut group: Option<SentinelGroup> = None;
        let kind = Kind::Special("");
        let line = b"mymaster a.example:26379 10.0.0.1:1 [::1]:65535";
        let words: Vec<&[u8]> = line.split(|byte| *byte == b' ').collect();
        assert_eq!(group.assign(&words, &kind), Ok(()));
        assert_eq!(group.show(), line);
        let last = group.as_ref().and_then(|group| group.sentinels.last());
        assert_eq!(last, Some(&("::1".into(), 65535)));
        for wrong in [
            "a", "a:1", ":1", "a:0", "::1:1", "a:70000", "a:b", "[]:1", "\"a:1",
        ] {
            let words: [&[u8]; 2] = [if wrong == "a" { b"" } else { b"g" }, wrong.as_bytes()];
            let expected = wrong == "a:1";
            assert_eq!(
                group.clone().assign(&words, &kind).is_ok(),
                expected,
                "{wrong}"
            );
        }
        assert!(group.assign(&[b"group"], &kind).is_err());
        assert_eq!(group.assign(&[b""], &kind), Ok(()));
        assert_eq!((group.show(), group), (Vec::new(), None));
    }
}
