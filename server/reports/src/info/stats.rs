//! `# Stats`: totals of all cores since the start or the last CONFIG RESETSTAT.
//!
//! Each line of the section is one row of the table below, in the order of INFO:
//!
//! ```text
//! /// What is counted.
//! field: "name",              a counter of each core: INFO shows the sum of all cores
//! field: "name" = value,      a counter that is shown in another form
//! "name" = value,             a figure from elsewhere
//! .. => counter "metric",     any of them with a metric for Prometheus, a `counter` or a `gauge`
//! ```
//! Cores count in [`Counts`], which has a field for each counter.
//!
//! Event loop figures are sums over the cores: two busy cores add two seconds of loop time per second.

use super::{Report, Text};
use crate::records::slow_log::{LogKind, Totals};
use engine::resp::fixed_point::FixedPoint;

/// Figures of the section that belong to no core.
pub struct ProcessCounts {
    /// Scripts of EVAL that have left the cache.
    pub evicted_scripts: u64,
    /// Channels with subscribers.
    pub channels: usize,
    /// Patterns with subscribers.
    pub patterns: usize,
    /// Shard channels with subscribers.
    pub shard_channels: usize,
    /// Open connections to targets of MIGRATE.
    pub migrate_sockets: usize,
    /// Duration of all rounds of defragmentation.
    pub defrag_total_millis: u64,
    /// Duration so far of the running round.
    pub defrag_current_millis: u64,
}

/// Declares the counters and the function that writes the section.
macro_rules! stats {
    (
        |$report:ident|
        $( $( $(#[doc = $doc:literal])+ $counter:ident : )? $name:literal $( = $value:expr )? $( => $kind:ident $metric:literal )?, )*
    ) => {
        engine::counters! {
            /// Counters of one core since the start or the last CONFIG RESETSTAT, or their sum over all cores.
            pub struct Counts { $( $( $(#[doc = $doc])+ $counter, )? )* }
        }

        /// Writes the section.
        pub(super) fn write($report: &Report, text: &mut Text) {
            $( text.line($name, stats!(@value $report $($counter)? $( = $value )?)) $( .$kind($metric) )?; )*
        }
    };
    (@value $report:ident $counter:ident) => { $report.sum.counts.$counter };
    (@value $report:ident $($counter:ident)? = $value:expr) => { $value };
}

stats! {
    |report|
    /// Connections accepted or refused.
    connections_received: "total_connections_received" => counter "redis_connections_received_total",
    /// Commands that ran.
    commands: "total_commands_processed" => counter "redis_commands_processed_total",
    "instantaneous_ops_per_sec" = report.sum.rates.commands,
    /// Bytes received from clients.
    bytes_received: "total_net_input_bytes" = input(&report.sum.counts) => counter "redis_net_input_bytes_total",
    /// Bytes sent to clients.
    bytes_sent: "total_net_output_bytes" => counter "redis_net_output_bytes_total",
    /// Bytes received from the primary, if this server is a replica.
    primary_bytes_received: "total_net_repl_input_bytes" => counter "redis_net_repl_input_bytes_total",
    /// Bytes of the replication stream and of snapshots sent to replicas; `bytes_sent` includes them.
    replica_bytes_sent: "total_net_repl_output_bytes" => counter "redis_net_repl_output_bytes_total",
    "instantaneous_input_kbps" = kib(input(&report.sum.rates)),
    "instantaneous_output_kbps" = kib(report.sum.rates.bytes_sent),
    "instantaneous_input_repl_kbps" = kib(report.sum.rates.primary_bytes_received),
    "instantaneous_output_repl_kbps" = kib(report.sum.rates.replica_bytes_sent),
    /// Connections refused.
    rejected_connections: "rejected_connections" => counter "redis_rejected_connections_total",
    /// Connections from `priority-subnets` that were refused at `maxclients`.
    rejected_priority_connections: "rejected_priority_connections",
    "sync_full" = report.storage.replication.primary().counts.full => gauge "redis_replica_resyncs_full",
    "sync_partial_ok" = report.storage.replication.primary().counts.partial
        => gauge "redis_replica_partial_resync_accepted",
    "sync_partial_err" = report.storage.replication.primary().counts.refused => gauge "redis_replica_partial_resync_denied",
    "expired_keys" = report.sum.shard.expired => counter "redis_expired_keys_total",
    "expired_subkeys" = report.sum.shard.expired_fields => counter "redis_expired_subkeys_total",
    "expired_stale_perc" = FixedPoint::new(report.sum.overdue_percent(), 2) => gauge "redis_expired_stale_percentage",
    "expired_time_cap_reached_count" = report.sum.shard.expire_budget_reached
        => gauge "redis_expired_time_cap_reached_total",
    /// Time spent on active expiry, in nanoseconds.
    expiry_nanos: "expire_cycle_cpu_milliseconds" = report.sum.counts.expiry_nanos / 1_000_000,
    "evicted_keys" = report.sum.shard.evicted => counter "redis_evicted_keys_total",
    /// Clients closed because all clients together exceeded `maxmemory-clients`.
    evicted_clients: "evicted_clients" => counter "redis_evicted_clients_total",
    "evicted_scripts" = report.stats.evicted_scripts,
    "total_eviction_exceeded_time" = report.sum.over_limit.current_and_total(report.steady).1,
    "current_eviction_exceeded_time" = report.sum.over_limit.current_and_total(report.steady).0,
    "keyspace_hits" = report.sum.shard.hits => counter "redis_keyspace_hits_total",
    "keyspace_misses" = report.sum.shard.misses => counter "redis_keyspace_misses_total",
    "pubsub_channels" = report.stats.channels => gauge "redis_pubsub_channels",
    "pubsub_patterns" = report.stats.patterns => gauge "redis_pubsub_patterns",
    "pubsubshard_channels" = report.stats.shard_channels => gauge "redis_pubsubshard_channels",
    "latest_fork_usec" = 0 => gauge "redis_latest_fork_seconds",
    /// Snapshots for which Redis would have forked.
    forks: "total_forks",
    "migrate_cached_sockets" = report.stats.migrate_sockets => gauge "redis_migrate_cached_sockets_total",
    "slave_expires_tracked_keys" = 0 => gauge "redis_slave_expires_tracked_keys",
    /// Allocations that defragmentation has moved.
    defrag_hits: "active_defrag_hits" => gauge "redis_defrag_hits",
    /// Allocations that it has left in place.
    defrag_misses: "active_defrag_misses" => gauge "redis_defrag_misses",
    /// Keys of which it has moved an allocation.
    defrag_key_hits: "active_defrag_key_hits" => gauge "redis_defrag_key_hits",
    /// Keys that it has left in place.
    defrag_key_misses: "active_defrag_key_misses" => gauge "redis_defrag_key_misses",
    "total_active_defrag_time" = report.stats.defrag_total_millis,
    "current_active_defrag_time" = report.stats.defrag_current_millis,
    "tracking_total_keys" = report.sum.gauges.tracked_keys => gauge "redis_tracking_total_keys",
    "tracking_total_items" = report.sum.gauges.tracked_items => gauge "redis_tracking_total_items",
    "tracking_total_prefixes" = report.sum.tracked_prefixes => gauge "redis_tracking_total_prefixes",
    /// Commands of the primary or the append-only file that failed or were refused.
    unexpected_errors: "unexpected_error_replies" => counter "redis_unexpected_error_replies",
    /// Replies that were errors.
    error_replies: "total_error_replies" => counter "redis_total_error_replies",
    "dump_payload_sanitizations" = 0 => counter "redis_dump_payload_sanitizations",
    /// Number of reads from sockets.
    reads: "total_reads_processed" => counter "redis_total_reads_processed",
    /// Number of buffers passed to the kernel for sending.
    writes: "total_writes_processed" => counter "redis_total_writes_processed",
    "io_threaded_reads_processed" = 0 => counter "redis_io_threaded_reads_processed",
    "io_threaded_writes_processed" = 0 => counter "redis_io_threaded_writes_processed",
    "reply_buffer_shrinks" = 0,
    "reply_buffer_expands" = 0,
    /// Clients closed because they exceeded `client-query-buffer-limit`.
    query_buffer_limit_disconnections: "client_query_buffer_limit_disconnections"
        => counter "redis_client_query_buffer_limit_disconnections_total",
    /// Clients closed because their unread replies exceeded `client-output-buffer-limit`.
    output_buffer_limit_disconnections: "client_output_buffer_limit_disconnections"
        => counter "redis_client_output_buffer_limit_disconnections_total",
    /// Clients closed because too few replicas confirmed their writes (`replicas-before-reply`).
    unconfirmed_disconnections: "unconfirmed_write_disconnections" => counter "darter_unconfirmed_write_disconnections_total",
    /// Number of ticks, the iterations of the core's event loop.
    ticks: "eventloop_cycles" => counter "redis_eventloop_cycles_total",
    /// Time spent in ticks, in units of the meter's clock.
    tick_time: "eventloop_duration_sum" = report.instance.micros(report.sum.counts.tick_time)
        => counter "redis_eventloop_duration_sum_usec_total",
    "eventloop_duration_cmd_sum" = report.instance.micros(report.sum.gauges.command_time)
        => counter "redis_eventloop_duration_cmd_sum_usec_total",
    "instantaneous_eventloop_cycles_per_sec" = report.sum.rates.ticks,
    "instantaneous_eventloop_duration_usec" =
        report.instance.micros(report.sum.rates.tick_time).checked_div(report.sum.rates.ticks).unwrap_or(0),
    /// Messages sent to other cores. One carries any number of commands or replies.
    core_messages: "total_core_messages" => counter "darter_core_messages_total",
    /// Times that another core borrowed this one instead of waking it.
    core_loans: "total_core_loans" => counter "darter_core_loans_total",
    /// Commands that ran on borrowed cores without locks or a wait.
    direct_commands: "total_direct_commands" => counter "darter_direct_commands_total",
    /// Times that partitions or clients were assigned to other cores.
    reassignments: "total_core_reassignments" => counter "darter_core_reassignments_total",
    /// Times that a client has moved to another core.
    client_handovers: "total_client_handovers" => counter "darter_client_handovers_total",
    /// Commands of `plain-port` that were forwarded.
    forwarded: "total_forwarded_commands" => counter "darter_forwarded_commands_total",
    /// Attempts to forward a command that were repeated.
    forwarding_retries: "total_forwarding_retries" => counter "darter_forwarding_retries_total",
    /// Forwarded commands that no server has run within `plain-timeout`.
    forwarding_timeouts: "total_forwarding_timeouts" => counter "darter_forwarding_timeouts_total",
    /// Forwarded writes whose reply was lost.
    forwarding_uncertain: "total_forwarding_uncertain" => counter "darter_forwarding_uncertain_total",
    /// Logins with a wrong password.
    denied_logins: "acl_access_denied_auth" => counter "redis_acl_access_denied_auth_total",
    /// Requests for a command that is not allowed.
    denied_commands: "acl_access_denied_cmd" => counter "redis_acl_access_denied_cmd_total",
    /// Requests for a key that is not allowed.
    denied_keys: "acl_access_denied_key" => counter "redis_acl_access_denied_key_total",
    /// Requests for a channel that is not allowed.
    denied_channels: "acl_access_denied_channel" => counter "redis_acl_access_denied_channel_total",
    /// Requests for a database that is not allowed.
    denied_databases: "acl_access_denied_db",
    /// Certificates that have named no enabled user.
    denied_certificates: "acl_access_denied_tls_cert",
    "slowlog_commands_count" = slow_commands(report).count,
    "slowlog_commands_time_ms_max" = millis(slow_commands(report).max),
    "slowlog_commands_time_ms_sum" = millis(slow_commands(report).sum),
}

fn slow_commands(report: &Report) -> Totals {
    report.records.command_log(LogKind::Slow).totals
}

fn millis(micros: u64) -> FixedPoint {
    FixedPoint::new(micros as f64 / 1000.0, 2)
}

/// Bytes received from clients and from the primary.
fn input(counts: &Counts) -> u64 {
    counts.bytes_received + counts.primary_bytes_received
}

/// Formats a number of bytes in KiB.
fn kib(bytes: u64) -> FixedPoint {
    FixedPoint::new(bytes as f64 / 1024.0, 2)
}
