//! `# Clients`.

use super::{Report, Text};
use config::topic::network::Network;

/// Connections of the whole process.
pub struct ClientFigures {
    /// Number of clients, including replicas.
    pub connected: usize,
    /// Number of clients that are not from `priority-subnets`.
    pub ordinary: usize,
    /// Number of clients that track keys.
    pub tracking: usize,
    /// Number of connections of the cluster bus.
    pub cluster_links: usize,
}

/// Largest number of clients that are not from `priority-subnets`. Without such subnets nothing is reserved.
pub fn max_ordinary_clients(network: &Network) -> u32 {
    if network.priority_subnets.is_empty() {
        return network.maxclients;
    }
    network
        .maxclients
        .saturating_sub(network.maxclients_reserved)
}

pub(super) fn write(report: &Report, text: &mut Text) {
    let figures = &*report.clients;
    let replicas = report.storage.replication.primary().replicas().len();
    let clients = figures.connected.saturating_sub(replicas);
    text.line("connected_clients", clients)
        .gauge("redis_connected_clients");
    text.line(
        "connected_priority_clients",
        figures.connected.saturating_sub(figures.ordinary),
    );
    text.line("cluster_connections", figures.cluster_links)
        .gauge("redis_cluster_connections");
    text.line("maxclients", report.settings.network.maxclients)
        .gauge("redis_max_clients");
    text.line("client_recent_max_input_buffer", report.sum.largest_input)
        .gauge("redis_client_recent_max_input_buffer_bytes");
    text.line("client_recent_max_output_buffer", report.sum.largest_output)
        .gauge("redis_client_recent_max_output_buffer_bytes");
    text.line("blocked_clients", report.sum.gauges.blocked)
        .gauge("redis_blocked_clients");
    text.line("tracking_clients", figures.tracking)
        .gauge("redis_tracking_clients");
    text.line("pubsub_clients", report.sum.gauges.subscribers)
        .gauge("redis_pubsub_clients");
    text.line("watching_clients", report.sum.gauges.watchers)
        .gauge("redis_watching_clients");
    text.line("total_watched_keys", report.sum.gauges.watched_keys)
        .gauge("redis_total_watched_keys");
    text.line("clients_in_timeout_table", report.sum.gauges.deadlines)
        .gauge("redis_clients_in_timeout_table");
    text.line("total_blocking_keys", report.sum.gauges.waited_keys)
        .gauge("redis_total_blocking_keys");
    text.line(
        "total_blocking_keys_on_nokey",
        report.sum.gauges.keys_awaiting_deletion,
    )
    .gauge("redis_total_blocking_keys_on_nokey");
}
