//! `# Replication`.

use std::collections::BTreeSet;
use std::ops::Range;

use config::topic::replication::Primary;
use engine::time::SteadyMillis;
use replication::members;
use replication::primary::Replica;
use replication::replica::LinkState;
use replication::restart::ReplicaAddress;
use replication::{History, ReplicationId, ReplicationOffset};

use super::families::{Family, Labels, gauge};
use super::{Report, Text};

const OFFSET: Family = gauge(
    "redis_connected_slave_offset_bytes",
    "Offset that the replica has acknowledged.",
);
const LAG: Family = gauge(
    "redis_connected_slave_lag_seconds",
    "Time since the replica's last acknowledgement.",
);
const REPLICA: Family = gauge("redis_slave_info", "The primary of this replica.");

/// State of replication at one moment.
pub struct ReplicationFigures {
    /// The link to the primary; None on a primary.
    pub link: Option<Link>,
    /// The connected replicas.
    pub replicas: Vec<Replica>,
    /// Number of those that count for `min-replicas-to-write`.
    pub good_replicas: usize,
    /// Servers that can't follow this one, as they have newer data.
    pub claimants: BTreeSet<ReplicaAddress>,
    /// True if this primary has restarted with older data than a replica.
    pub is_outdated: bool,
    /// Name of the state of FAILOVER.
    pub failover: &'static str,
    /// Replication IDs and offset.
    pub history: History,
    /// Numbers of the bytes in the backlog, if there is one.
    pub backlog: Option<Range<u64>>,
    /// Name by which Sentinels know this server's group.
    pub group: Option<String>,
    /// With `replicas-before-reply`: the report for Sentinels.
    pub member: Option<members::Report>,
    /// Number of replicas that count for an elected primary.
    pub counted_members: Option<usize>,
}

/// State of a replica's link to its primary.
pub struct Link {
    /// Address of the primary.
    pub primary: Primary,
    /// Stage of the connection.
    pub state: LinkState,
    /// True if clients see the link as up.
    pub is_up: bool,
    /// End of the stream; None if it has never arrived.
    pub down_since: Option<SteadyMillis>,
    /// Time at which the last data arrived.
    pub received_at: SteadyMillis,
    /// For a snapshot that is being received: bytes so far, and its size if known.
    pub arriving: Option<(u64, Option<u64>)>,
    /// True if the offset is not one of the primary's history.
    pub is_unrelated: bool,
    /// Bytes of the stream that have arrived, but are not applied yet.
    pub unapplied: u64,
    /// The command whose effect the data lacks, and the reason.
    pub refusal: Option<(String, String)>,
}

pub(super) fn write(report: &Report, text: &mut Text) {
    let state = &*report.replication;
    match &state.link {
        Some(link) => write_link(report, link, text),
        None => {
            text.line("role", "master");
        }
    }
    let listed = state.replicas.len();
    text.line("connected_slaves", listed + state.claimants.len())
        .gauge("redis_connected_slaves");
    if report.settings.replication.min_replicas_to_write > 0 {
        text.line("min_slaves_good_slaves", state.good_replicas);
    }
    replicas(report, text);
    // Sentinels promote only replicas that they know, and find them in this list.
    for (number, (ip, port)) in (listed..).zip(&state.claimants) {
        write_replica(number, (ip, *port), "wait_bgsave", (0, 0), text);
    }
    text.line("master_failover_state", state.failover);
    let history = &state.history;
    let former = history.former();
    let former_id = former.map_or(ReplicationId::NONE, |former| former.id);
    text.line("master_replid", history.id());
    text.line("master_replid2", former_id);
    text.line("master_repl_offset", history.offset())
        .gauge("redis_master_repl_offset");
    let second = former.map_or("-1".into(), |former| former.end.next_byte().to_string());
    text.line("second_repl_offset", second)
        .gauge("redis_second_repl_offset");
    backlog(report, text);
    if let Some(group) = &state.group {
        text.line("sentinel_group", group);
        if let Some(host) = &report.settings.replication.announce_ip {
            text.line("announced_host", host.as_bytes().escape_ascii());
        }
        text.switch("master_outdated", state.is_outdated);
    }
    if let Some(member) = &state.member {
        text.switch("member_elected", state.counted_members.is_some());
        text.line("member_replicas", state.counted_members.unwrap_or(0));
        text.line("member_report", member);
    }
}

fn replicas(report: &Report, text: &mut Text) {
    for (number, replica) in report.replication.replicas.iter().enumerate() {
        let introduction = &replica.introduction;
        let lag = match reports_lag(replica) {
            true => replica.lag(report.steady),
            false => 0,
        };
        let address = (introduction.ip.as_str(), introduction.port);
        let progress = (replica.reported().0, lag);
        write_replica(number, address, replica.stage.name(), progress, text);
    }
}

fn write_replica(
    number: usize,
    (ip, port): (&str, u16),
    state: &str,
    (offset, lag): (u64, i64),
    text: &mut Text,
) {
    let fields = format_args!("ip={ip},port={port},state={state},offset={offset},lag={lag}");
    text.line(&format!("slave{number}"), fields);
    let labels: Labels = &[
        ("slave_ip", &ip),
        ("slave_port", &port),
        ("slave_state", &state),
    ];
    text.sample(OFFSET, labels, offset);
    text.sample(LAG, labels, lag);
}

fn reports_lag(replica: &Replica) -> bool {
    replica.is_online() && !replica.introduction.is_mute
}

fn backlog(report: &Report, text: &mut Text) {
    let backlog = report.replication.backlog.as_ref();
    text.line("repl_backlog_active", u8::from(backlog.is_some()))
        .gauge("redis_repl_backlog_is_active");
    text.line(
        "repl_backlog_size",
        report.settings.replication.backlog_size,
    )
    .gauge("redis_replication_backlog_bytes");
    let first = backlog.map_or(0, |backlog| backlog.start);
    text.line("repl_backlog_first_byte_offset", first)
        .gauge("redis_repl_backlog_first_byte_offset");
    text.line(
        "repl_backlog_histlen",
        backlog.map_or(0, |backlog| backlog.end - backlog.start),
    )
    .gauge("redis_repl_backlog_history_bytes");
}

/// Writes a replica's lines about its primary.
fn write_link(report: &Report, link: &Link, text: &mut Text) {
    // Sentinel promotes the replica with the highest offset. Data that is about to be replaced must not be chosen for the offset
    // that it has in another history. 1 is the lowest offset, which Redis reports while it loads a snapshot.
    let (offset, unapplied) = match link.is_unrelated {
        true => (ReplicationOffset(1), 0),
        false => (report.replication.history.offset(), link.unapplied),
    };
    let seconds = |since: SteadyMillis| (report.steady.0 - since.0).max(0) / 1000;
    let is_up = link.is_up;
    text.line("role", "slave");
    let host = String::from_utf8_lossy(link.primary.host.as_bytes());
    let port = link.primary.port;
    let primary: Labels = &[("master_host", &host), ("master_port", &port)];
    text.line("master_host", &host);
    text.line("master_port", port);
    text.line("master_link_status", if is_up { "up" } else { "down" })
        .with(primary)
        .gauge("redis_master_link_up");
    let silent = if is_up { seconds(link.received_at) } else { -1 };
    text.line("master_last_io_seconds_ago", silent)
        .with(primary)
        .gauge("redis_master_last_io_seconds_ago");
    text.switch("master_sync_in_progress", link.state == LinkState::Sync)
        .with(primary)
        .gauge("redis_master_sync_in_progress");
    text.line("slave_read_repl_offset", offset.0 + unapplied);
    text.line("slave_repl_offset", offset)
        .with(primary)
        .gauge("redis_slave_repl_offset");
    if let Some((read, total)) = link.arriving {
        let total = total.unwrap_or(0);
        let left = total.saturating_sub(read);
        let percent = read as f64 * 100.0 / total.max(1) as f64;
        text.line("master_sync_total_bytes", total);
        text.line("master_sync_read_bytes", read);
        text.line("master_sync_left_bytes", left);
        text.line("master_sync_perc", format!("{percent:.2}"));
        text.line("master_sync_last_io_seconds_ago", seconds(link.received_at));
    }
    if !is_up {
        text.line(
            "master_link_down_since_seconds",
            link.down_since.map_or(-1, seconds),
        );
    }
    write_eligibility(report, link, primary, text);
}

/// Writes the lines by which Sentinels and clients choose among replicas.
fn write_eligibility(report: &Report, link: &Link, primary: Labels, text: &mut Text) {
    let wanted = &report.settings.replication;
    if let Some((command, reason)) = &link.refusal {
        text.line("master_refused_command", command);
        text.line("master_refused_reason", reason);
    }
    // No Sentinel promotes a replica with priority 0.
    let is_complete = link.refusal.is_none();
    text.line(
        "slave_priority",
        if is_complete { wanted.priority } else { 0 },
    )
    .gauge("redis_slave_priority");
    text.switch("slave_read_only", wanted.read_only);
    let mode: Labels = &[("read_only", &u8::from(wanted.read_only))];
    text.sample(REPLICA, &[primary, mode].concat(), 1);
    text.switch("replica_announced", wanted.announced);
}
