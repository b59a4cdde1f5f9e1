//! `# Replication`.

use super::families::{Family, Labels, gauge};
use super::{Report, Text};
use engine::time::SteadyMillis;
use replication::lifecycle::Service;
use replication::primary::Replica;
use replication::replica::LinkState;
use replication::{Primary, ReplicationId, ReplicationOffset, members};
use storage::replication::replica::following::Report as Following;

const OFFSET: Family = gauge(
    "redis_connected_slave_offset_bytes",
    "Offset that the replica has acknowledged.",
);
const LAG: Family = gauge(
    "redis_connected_slave_lag_seconds",
    "Time since the replica's last acknowledgement.",
);
const REPLICA: Family = gauge("redis_slave_info", "The primary of this replica.");

pub(super) fn write(report: &Report, text: &mut Text) {
    let state = &report.storage.replication;
    let failover = state.failover().name();
    let member = member(report);
    let mut claimants = state.members.ahead();
    let life = state.life.lock();
    let is_outdated = life.cycle().service() == Service::Yielding;
    claimants.extend(life.cycle().claimants().cloned());
    drop(life);
    let primary = state.primary();
    match state.following.report() {
        Some(following) => write_link(report, &following, text),
        None => {
            text.line("role", "master");
        }
    }
    let listed = primary.replicas().len();
    text.line("connected_slaves", listed + claimants.len())
        .gauge("redis_connected_slaves");
    if report.settings.replication.min_replicas_to_write > 0 {
        text.line("min_slaves_good_slaves", state.good());
    }
    replicas(report, &primary, text);
    // Sentinels promote only replicas that they know, and find them in this list.
    for (number, (ip, port)) in (listed..).zip(&claimants) {
        write_replica(number, (ip, *port), "wait_bgsave", (0, 0), text);
    }
    text.line("master_failover_state", failover);
    let history = state.history().clone();
    let former = history.former();
    let former_id = former.map_or(ReplicationId::NONE, |former| former.id);
    text.line("master_replid", history.id());
    text.line("master_replid2", former_id);
    text.line("master_repl_offset", history.offset())
        .gauge("redis_master_repl_offset");
    let second = former.map_or("-1".into(), |former| former.end.next_byte().to_string());
    text.line("second_repl_offset", second)
        .gauge("redis_second_repl_offset");
    backlog(report, &primary, text);
    if let Some(version) = history.version() {
        text.line("data_version", version.to_string());
    }
    if let Some(group) = state.guard.group() {
        text.line("sentinel_group", group);
        if let Some(host) = &report.settings.replication.announce_ip {
            text.line("announced_host", host.as_bytes().escape_ascii());
        }
        text.switch("master_outdated", is_outdated);
    }
    if let Some((counted, member)) = member {
        text.switch("member_elected", counted.is_some());
        text.line("member_replicas", counted.unwrap_or(0));
        text.line("member_report", member);
    }
}

/// With `replicas-before-reply`: the number of replicas that count for an elected primary, and the report for Sentinels.
fn member(report: &Report) -> Option<(Option<usize>, members::Report)> {
    let state = &report.storage.replication;
    let members = state.members.lock();
    let (membership, offset) = (members.membership.as_ref()?, state.history().offset());
    Some((members.counted(), membership.report(offset, String::new())))
}

fn replicas(report: &Report, primary: &Primary, text: &mut Text) {
    for (number, replica) in primary.replicas().iter().enumerate() {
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

fn backlog(report: &Report, primary: &Primary, text: &mut Text) {
    let backlog = primary.backlog();
    text.line("repl_backlog_active", u8::from(backlog.is_some()))
        .gauge("redis_repl_backlog_is_active");
    text.line(
        "repl_backlog_size",
        report.settings.replication.backlog_size,
    )
    .gauge("redis_replication_backlog_bytes");
    let first = backlog.map_or(0, |backlog| backlog.start().next_byte());
    text.line("repl_backlog_first_byte_offset", first)
        .gauge("redis_repl_backlog_first_byte_offset");
    text.line(
        "repl_backlog_histlen",
        backlog.map_or(0, |backlog| backlog.len()),
    )
    .gauge("redis_repl_backlog_history_bytes");
}

/// Writes a replica's lines about its primary.
fn write_link(report: &Report, following: &Following, text: &mut Text) {
    // Sentinel promotes the replica with the highest offset. Data that is about to be replaced must not be chosen for the offset
    // that it has in another history. 1 is the lowest offset, which Redis reports while it loads a snapshot.
    let (offset, unapplied) = match following.is_unrelated {
        true => (ReplicationOffset(1), 0),
        false => {
            let history = report.storage.replication.history();
            (history.offset(), following.unapplied)
        }
    };
    let seconds = |since: SteadyMillis| (report.steady.0 - since.0).max(0) / 1000;
    let is_up = following.shown_state() == LinkState::Connected;
    text.line("role", "slave");
    let host = String::from_utf8_lossy(following.primary.host.as_bytes());
    let port = following.primary.port;
    let primary: Labels = &[("master_host", &host), ("master_port", &port)];
    text.line("master_host", &host);
    text.line("master_port", port);
    text.line("master_link_status", if is_up { "up" } else { "down" })
        .with(primary)
        .gauge("redis_master_link_up");
    let silent = if is_up {
        seconds(following.received_at)
    } else {
        -1
    };
    text.line("master_last_io_seconds_ago", silent)
        .with(primary)
        .gauge("redis_master_last_io_seconds_ago");
    text.switch(
        "master_sync_in_progress",
        following.state == LinkState::Sync,
    )
    .with(primary)
    .gauge("redis_master_sync_in_progress");
    text.line("slave_read_repl_offset", offset.0 + unapplied);
    text.line("slave_repl_offset", offset)
        .with(primary)
        .gauge("redis_slave_repl_offset");
    if let Some((read, total)) = following.arriving {
        let total = total.unwrap_or(0);
        let left = total.saturating_sub(read);
        let percent = read as f64 * 100.0 / total.max(1) as f64;
        text.line("master_sync_total_bytes", total);
        text.line("master_sync_read_bytes", read);
        text.line("master_sync_left_bytes", left);
        text.line("master_sync_perc", format!("{percent:.2}"));
        text.line(
            "master_sync_last_io_seconds_ago",
            seconds(following.received_at),
        );
    }
    if !is_up {
        let since = following
            .was_joined
            .then(|| following.lost.unwrap_or(report.steady));
        text.line("master_link_down_since_seconds", since.map_or(-1, seconds));
    }
    write_eligibility(report, following, primary, text);
}

/// Writes the lines by which Sentinels and clients choose among replicas.
fn write_eligibility(report: &Report, following: &Following, primary: Labels, text: &mut Text) {
    let wanted = &report.settings.replication;
    if let Some(refusal) = &following.refusal {
        text.line("master_refused_command", &refusal.command);
        text.line("master_refused_reason", refusal.reason());
    }
    // No Sentinel promotes a replica with priority 0.
    let is_complete = following.refusal.is_none();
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
