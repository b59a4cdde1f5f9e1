//! `# Clients`.

use super::{Report, Text};

pub(super) fn write(report: &Report, text: &mut Text) {
    let replicas = report.process.replication.primary().replicas().len();
    let clients = report.process.clients().saturating_sub(replicas);
    text.line("connected_clients", clients);
    let bus = report.process.cluster.as_ref();
    text.line("cluster_connections", bus.map_or(0, |bus| bus.links()));
    text.line("maxclients", report.settings.network.maxclients);
    text.line("client_recent_max_input_buffer", report.sum.largest_input);
    text.line("client_recent_max_output_buffer", report.sum.largest_output);
    text.line("blocked_clients", report.sum.gauges.blocked);
    text.line("tracking_clients", report.process.tracking.clients());
    text.line("clients_in_timeout_table", report.sum.gauges.deadlines);
    text.line("total_blocking_keys", report.sum.gauges.waited_keys);
    text.line(
        "total_blocking_keys_on_nokey",
        report.sum.gauges.keys_awaiting_deletion,
    );
}
