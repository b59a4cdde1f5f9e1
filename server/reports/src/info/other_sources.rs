//! Metrics that are no row of INFO. redis_exporter combines them from several rows, or reads them by CONFIG GET, SLOWLOG,
//! LATENCY and CLUSTER INFO.

use super::families::{Family, Labels, gauge};
use super::{Report, Text};
use crate::records::slow_log::LogKind;
use cluster::describe::{self, Overview};
use engine::resp::info::fields;
use std::fmt::Display;

pub(crate) const UP: Family = gauge(
    "redis_up",
    "0 if a core does not answer. A server that is down fails the scrape.",
);
const SCRAPE_ERROR: Family = gauge("redis_exporter_last_scrape_error", "Always 0.");
const INSTANCE: Family = gauge("redis_instance_info", "Role and identity of the server.");
const MAXCLIENTS: Family = gauge("redis_config_maxclients", "The parameter maxclients.");
const MAXMEMORY: Family = gauge("redis_config_maxmemory", "The parameter maxmemory.");
const IO_THREADS: Family = gauge("redis_config_io_threads", "The parameter io-threads.");
const SLOW_LENGTH: Family = gauge("redis_slowlog_length", "Entries of the slow log.");
const SLOW_ID: Family = gauge("redis_slowlog_last_id", "ID of the latest slow command.");
const SLOW_TIME: Family = gauge(
    "redis_last_slow_execution_duration_seconds",
    "Duration of the latest slow command.",
);
const SPIKE_AT: Family = gauge("redis_latency_spike_last", "Unix time of the latest spike.");
const SPIKE_TIME: Family = gauge(
    "redis_latency_spike_duration_seconds",
    "Duration of the latest spike.",
);

/// Fields of INFO that are the labels of [`INSTANCE`].
const IDENTITY: [&str; 9] = [
    "maxmemory_policy",
    "os",
    "process_id",
    "redis_build_id",
    "redis_mode",
    "redis_version",
    "role",
    "run_id",
    "tcp_port",
];

/// Adds the metrics. `text` has all sections already.
pub(super) fn write(report: &Report, cluster: Option<&Overview>, text: &mut Text) {
    text.sample(UP, &[], 1);
    text.sample(SCRAPE_ERROR, &[("err", &"")], 0);
    let fields = IDENTITY.map(|name| (name, text.value_of(name).to_owned()));
    let labels = fields
        .each_ref()
        .map(|(name, value)| (*name, value as &dyn Display));
    text.sample(INSTANCE, &labels, 1);
    if report.sentinel.is_some() {
        return;
    }
    text.sample(MAXCLIENTS, &[], report.settings.network.maxclients);
    text.sample(MAXMEMORY, &[], report.settings.memory.maxmemory.bytes());
    text.sample(IO_THREADS, &[], report.settings.threads.io_threads);
    write_delays(report, text);
    if let Some(overview) = cluster {
        write_cluster(overview, text);
    }
}

fn write_delays(report: &Report, text: &mut Text) {
    let log = report.records.command_log(LogKind::Slow);
    let (length, latest) = (log.len(), log.newest().next());
    let (id, micros) = latest.map_or((0, 0), |entry| (entry.id, entry.amount));
    drop(log);
    text.sample(SLOW_LENGTH, &[], length);
    text.sample(SLOW_ID, &[], id);
    text.sample(SLOW_TIME, &[], micros as f64 / 1e6);
    for (event, history) in report.threads.latency().all() {
        let labels: Labels = &[("event_name", &event)];
        text.sample(SPIKE_AT, labels, history.last().time);
        text.sample(SPIKE_TIME, labels, history.last().millis as f64 / 1e3);
    }
}

/// Exports the rows of CLUSTER INFO.
fn write_cluster(overview: &Overview, text: &mut Text) {
    let lines = describe::info(overview, 0);
    for (name, value) in fields(&lines) {
        let row = text.line(name, value);
        match name {
            "cluster_state" => row.gauge("redis_cluster_state"),
            "cluster_stats_messages_sent" => row.gauge("redis_cluster_messages_sent_total"),
            "cluster_stats_messages_received" => row.gauge("redis_cluster_messages_received_total"),
            // Two types of messages have a hyphen in their names.
            _ if name.starts_with("cluster_") && value.parse::<u64>().is_ok() => {
                row.gauge(format_args!("redis_{}", name.replace('-', "_")));
            }
            _ => {}
        }
    }
}
