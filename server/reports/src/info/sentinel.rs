//! `# Sentinel`.

use super::families::{Family, Labels, gauge};
use super::{Report, Text};
use engine::resp::info::fields;

const STATUS: Family = gauge("redis_sentinel_master_status", "1 if the primary is up.");
const REPLICAS: Family = gauge("redis_sentinel_master_slaves", "Known replicas.");
const USABLE_REPLICAS: Family = gauge("redis_sentinel_master_ok_slaves", "Replicas that are up.");
const SENTINELS: Family = gauge("redis_sentinel_master_sentinels", "Known Sentinels.");
const USABLE_SENTINELS: Family = gauge(
    "redis_sentinel_master_ok_sentinels",
    "Sentinels that are up.",
);
const QUORUM: Family = gauge(
    "redis_sentinel_master_ckquorum_status",
    "1 if enough Sentinels are up for a failover.",
);

/// Lines of the state machine that are metrics.
const GAUGES: [&str; 5] = [
    "sentinel_masters",
    "sentinel_tilt",
    "sentinel_running_scripts",
    "sentinel_scripts_queue_length",
    "sentinel_simulate_failure_flags",
];

pub(super) fn write(report: &Report, text: &mut Text) {
    let Some(sentinel) = &report.sentinel else {
        return;
    };
    for (name, value) in fields(&sentinel.section) {
        let row = text.line(name, value);
        if GAUGES.contains(&name) {
            row.gauge(format_args!("redis_{name}"));
        }
    }
    for group in &sentinel.groups {
        let labels: Labels = &[
            ("master_name", &group.name),
            ("master_address", &group.address),
            ("master_status", &group.status),
        ];
        text.sample(STATUS, labels, u8::from(group.status == "ok"));
        let labels = &labels[..2];
        text.sample(REPLICAS, labels, group.replicas);
        text.sample(USABLE_REPLICAS, labels, group.usable_replicas);
        text.sample(SENTINELS, labels, group.sentinels);
        text.sample(USABLE_SENTINELS, labels, group.usable_sentinels);
        let (Ok(message) | Err(message)) = &group.quorum;
        let has_quorum = u8::from(group.quorum.is_ok());
        text.sample(QUORUM, &[labels[0], ("message", message)], has_quorum);
    }
}
