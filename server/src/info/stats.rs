//! `# Stats`: totals of all cores since the start or the last CONFIG RESETSTAT.
//!
//! Each line of the section is one row of the table below, in the order of INFO:
//!
//! ```text
//! /// What is counted.
//! field: "name",              a counter of each core: INFO shows the sum of all cores
//! field: "name" = value,      a counter that is shown in another form
//! "name" = value,             a figure from elsewhere
//! ```
//! Cores count in [`Counts`], which has a field for each counter.
//!
//! Event loop figures are sums over the cores: two busy cores add two seconds of loop time per second.

use super::{Report, Text};
use crate::pubsub::Kind;

/// Declares the counters and the function that writes the section.
macro_rules! stats {
    (
        |$report:ident|
        $( $( $(#[doc = $doc:literal])+ $counter:ident : )? $name:literal $( = $value:expr )?, )*
    ) => {
        engine::counters! {
            /// Counters of one core since the start or the last CONFIG RESETSTAT, or their sum over all cores.
            pub struct Counts { $( $( $(#[doc = $doc])+ $counter, )? )* }
        }

        /// Writes the section.
        pub(super) fn write($report: &Report, text: &mut Text) {
            $( text.line($name, stats!(@value $report $($counter)? $( = $value )?)); )*
        }
    };
    (@value $report:ident $counter:ident) => { $report.sum.counts.$counter };
    (@value $report:ident $($counter:ident)? = $value:expr) => { $value };
}

stats! {
    |report|
    /// Connections accepted or refused.
    connections_received: "total_connections_received",
    /// Commands that ran.
    commands: "total_commands_processed",
    "instantaneous_ops_per_sec" = report.sum.rates.commands,
    /// Bytes received from clients.
    bytes_received: "total_net_input_bytes" = input(&report.sum.counts),
    /// Bytes sent to clients.
    bytes_sent: "total_net_output_bytes",
    /// Bytes received from the primary, if this server is a replica.
    primary_bytes_received: "total_net_repl_input_bytes",
    /// Bytes of the replication stream and of snapshots sent to replicas; `bytes_sent` includes them.
    replica_bytes_sent: "total_net_repl_output_bytes",
    "instantaneous_input_kbps" = kib(input(&report.sum.rates)),
    "instantaneous_output_kbps" = kib(report.sum.rates.bytes_sent),
    "instantaneous_input_repl_kbps" = kib(report.sum.rates.primary_bytes_received),
    "instantaneous_output_repl_kbps" = kib(report.sum.rates.replica_bytes_sent),
    /// Connections refused.
    rejected_connections: "rejected_connections",
    "sync_full" = report.process.replication.primary().counts.full,
    "sync_partial_ok" = report.process.replication.primary().counts.partial,
    "sync_partial_err" = report.process.replication.primary().counts.refused,
    "expired_keys" = report.sum.shard.expired,
    "expired_subkeys" = report.sum.shard.expired_fields,
    "expired_stale_perc" = format_args!("{:.2}", report.sum.overdue_percent()),
    "expired_time_cap_reached_count" = report.sum.shard.expire_budget_reached,
    /// Time spent on active expiry, in nanoseconds.
    expiry_nanos: "expire_cycle_cpu_milliseconds" = report.sum.counts.expiry_nanos / 1_000_000,
    "evicted_keys" = report.sum.shard.evicted,
    /// Clients closed because all clients together exceeded `maxmemory-clients`.
    evicted_clients: "evicted_clients",
    "total_eviction_exceeded_time" = report.sum.over_limit.current_and_total(report.steady).1,
    "current_eviction_exceeded_time" = report.sum.over_limit.current_and_total(report.steady).0,
    "keyspace_hits" = report.sum.shard.hits,
    "keyspace_misses" = report.sum.shard.misses,
    "pubsub_channels" = report.process.directory.len(Kind::Channel),
    "pubsub_patterns" = report.process.directory.len(Kind::Pattern),
    "pubsubshard_channels" = report.process.directory.len(Kind::ShardChannel),
    "latest_fork_usec" = 0,
    /// Snapshots for which Redis would have forked.
    forks: "total_forks",
    "migrate_cached_sockets" = report.process.links.len(),
    "slave_expires_tracked_keys" = 0,
    /// Allocations that defragmentation has moved.
    defrag_hits: "active_defrag_hits",
    /// Allocations that it has left in place.
    defrag_misses: "active_defrag_misses",
    /// Keys of which it has moved an allocation.
    defrag_key_hits: "active_defrag_key_hits",
    /// Keys that it has left in place.
    defrag_key_misses: "active_defrag_key_misses",
    "total_active_defrag_time" = report.process.defrag.total_time(report.steady),
    "current_active_defrag_time" = report.process.defrag.current_time(report.steady),
    "tracking_total_keys" = report.sum.gauges.tracked_keys,
    "tracking_total_items" = report.sum.gauges.tracked_items,
    "tracking_total_prefixes" = report.sum.tracked_prefixes,
    /// Commands of the primary or the append-only file that failed or were refused.
    unexpected_errors: "unexpected_error_replies",
    /// Replies that were errors.
    error_replies: "total_error_replies",
    "dump_payload_sanitizations" = 0,
    /// Number of reads from sockets.
    reads: "total_reads_processed",
    /// Number of buffers passed to the kernel for sending.
    writes: "total_writes_processed",
    "io_threaded_reads_processed" = 0,
    "io_threaded_writes_processed" = 0,
    "reply_buffer_shrinks" = 0,
    "reply_buffer_expands" = 0,
    /// Clients closed because they exceeded `client-query-buffer-limit`.
    query_buffer_limit_disconnections: "client_query_buffer_limit_disconnections",
    /// Clients closed because their unread replies exceeded `client-output-buffer-limit`.
    output_buffer_limit_disconnections: "client_output_buffer_limit_disconnections",
    /// Clients closed because too few replicas confirmed their writes (`replicas-before-reply`).
    unconfirmed_disconnections: "unconfirmed_write_disconnections",
    /// Number of ticks, the iterations of the core's event loop.
    ticks: "eventloop_cycles",
    /// Time spent in ticks, in units of the meter's clock.
    tick_time: "eventloop_duration_sum" = report.micros(report.sum.counts.tick_time),
    "eventloop_duration_cmd_sum" = report.micros(report.sum.gauges.command_time),
    "instantaneous_eventloop_cycles_per_sec" = report.sum.rates.ticks,
    "instantaneous_eventloop_duration_usec" =
        report.micros(report.sum.rates.tick_time).checked_div(report.sum.rates.ticks).unwrap_or(0),
    /// Messages sent to other cores. One carries any number of commands or replies.
    core_messages: "total_core_messages",
    /// Times that another core ran this core's messages instead of waking it.
    core_visits: "total_core_visits",
    /// Times that a client has moved to another core.
    client_handovers: "total_client_handovers",
    /// Logins with a wrong password.
    denied_logins: "acl_access_denied_auth",
    /// Requests for a command that is not allowed.
    denied_commands: "acl_access_denied_cmd",
    /// Requests for a key that is not allowed.
    denied_keys: "acl_access_denied_key",
    /// Requests for a channel that is not allowed.
    denied_channels: "acl_access_denied_channel",
}

/// Bytes received from clients and from the primary.
fn input(counts: &Counts) -> u64 {
    counts.bytes_received + counts.primary_bytes_received
}

/// Formats a number of bytes in KiB.
fn kib(bytes: u64) -> String {
    format!("{:.2}", bytes as f64 / 1024.0)
}
