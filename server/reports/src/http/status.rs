//! `/status.json`: the data of the status page.

use super::history::{History, Point};
use super::readable::{readable, readable_start, whole_characters};
use super::routes::Facts;
use super::warnings::WARNINGS;
use crate::info::Report;
use crate::info::audience::Audience;
use crate::info::metrics::CoreFigures;
use crate::records::client_stats::{ClientLoad, GroupedBy};
use crate::records::identity::{ClientIdentity, MAX_NAME_BYTES};
use crate::records::slow_log::{Entry, LogKind};
use cluster::describe::Overview;
use cluster::nodes::{NodeFlags, NodeId, NodeInfo};
use config::identity;
use engine::command::id::Known;
use engine::command::table::table;
use engine::ordered::ColdSort;
use replication::primary::Replica;
use replication::replica::LinkState;
use sentinel_protocol::GroupSummary;
use serde_json::{Value, json};
use storage::aof::state::Phase;

const MOST_SLOW_COMMANDS: usize = 20;
const MOST_COSTLY_COMMANDS: usize = 8;

pub(super) fn write(facts: &Facts<'_>, audience: Audience) -> String {
    let report = facts.report;
    let (settings, keys) = (&report.settings, report.sum.all_databases());
    let warnings = WARNINGS.iter().filter(|warning| (warning.applies)(facts));
    let mut warnings = Vec::from_iter(warnings.map(|warning| warning.shown(facts)));
    warnings.cold_sort_by_key(|warning| warning.severity);
    let warnings = warnings.iter().map(|warning| {
        json!({ "severity": warning.severity.name(), "problem": warning.problem, "remedy": warning.remedy })
    });
    let replicas = replicas(facts);
    let status = json!({
        "version": identity::VERSION,
        "machine": rustix::system::uname().nodename().to_string_lossy(),
        "port": settings.main_port(),
        "uptime": report.instance.started.elapsed().as_secs(),
        "unready": facts.readiness.as_ref().err(),
        "warnings": Value::from_iter(warnings),
        "keys": keys.keys,
        "expiring": keys.expiring,
        "evicted": report.sum.shard.evicted,
        "hits": report.sum.shard.hits,
        "misses": report.sum.shard.misses,
        "clients": report.clients.connected.saturating_sub(replicas.len()),
        "blocked": report.sum.gauges.blocked,
        "memory": report.usage.used,
        "limitedMemory": facts.sources.ledger.used(),
        "maxmemory": settings.memory.maxmemory.bytes(),
        "saved": report.storage.saves.last().saved.map(|at| report.now.seconds() - at.seconds()),
        "appendOnly": report.storage.append_only.phase() != Phase::Off,
        "history": history(facts.history),
        "cores": cores(facts),
        "search": search(report),
        "tier": settings.tier.dir.as_ref().map(|_| tier(report)),
        "commands": costly_commands(report),
        "slow": slow_commands(report),
        "errors": errors(report),
        "loads": client_loads(report, audience),
        "primary": primary(facts),
        "replicas": replicas,
        "lostReplicas": lost_replicas(facts.history),
        "nodes": facts.cluster.map(nodes),
        "groups": report.sentinel.as_ref().map(|it| Value::from_iter(it.groups.iter().map(group))),
    });
    status.to_string()
}

/// Drops the digits that no chart shows. They would double the size of the document.
fn rounded(number: f64) -> f64 {
    (number * 100.0).round() / 100.0
}

fn history(history: &History) -> Value {
    let series = |value: fn(&Point) -> Value| Value::from_iter(history.points.iter().map(value));
    json!({
        "age": series(|it| rounded(it.at.elapsed().as_secs_f64()).into()),
        "commands": series(|it| rounded(it.commands).into()),
        "errors": series(|it| rounded(it.errors).into()),
        "mean": series(|it| it.latency.map(|(mean, _)| rounded(mean)).into()),
        "p99": series(|it| it.latency.map(|(_, p99)| rounded(p99)).into()),
        "used": series(|it| it.used_memory.into()),
        "resident": series(|it| it.resident_memory.into()),
    })
}

fn cores(facts: &Facts<'_>) -> Value {
    let core = |(number, core): (usize, &CoreFigures)| {
        let load = facts.history.loads.get(number).copied().unwrap_or_default();
        json!({
            "keys": core.keys,
            "clients": core.clients,
            "commands": rounded(load.commands),
            "working": rounded(load.working),
            "waiting": rounded(load.waiting),
        })
    };
    facts.report.cores.iter().enumerate().map(core).collect()
}

fn search(report: &Report) -> Option<Value> {
    let gauges = &report.sum.gauges;
    (gauges.indexes > 0).then(|| {
        json!({
            "count": gauges.indexes,
            "bytes": gauges.index_bytes,
            "documents": gauges.indexed_documents,
            "unscanned": gauges.unscanned_keys,
            "unlinked": gauges.unlinked_vectors,
            "failures": gauges.indexing_failures,
        })
    })
}

fn tier(report: &Report) -> Value {
    let tier = &report.sum.tier;
    json!({
        "keys": tier.keys,
        "live": tier.live_bytes,
        "files": tier.file_bytes,
        "limit": report.settings.tier_max_bytes(),
        "reads": tier.reads,
        "waits": tier.write_waits,
        "errors": tier.errors,
    })
}

fn costly_commands(report: &Report) -> Value {
    let mut commands = Vec::from_iter(report.used_commands());
    commands.retain(|(_, it)| it.count.calls > 0);
    commands.cold_sort_by_key(|(_, it)| std::cmp::Reverse((it.time.total, it.count.calls)));
    commands.truncate(MOST_COSTLY_COMMANDS);
    let all = report.sum.gauges.command_time.max(1) as f64;
    Value::from_iter(commands.iter().map(|(id, command)| {
        let (time, calls) = (command.time.total as f64, command.count.calls);
        json!({
            "name": table().full_name(*id).to_string(),
            "calls": calls,
            "mean": rounded(time * report.nanos_per_unit() / 1000.0 / calls as f64),
            "share": rounded(time / all),
        })
    }))
}

fn slow_commands(report: &Report) -> Value {
    // A Sentinel has no SLOWLOG, and `rename-command` can remove it.
    if !table().top_level().any(|id| id.is(Known::Slowlog)) {
        return Value::Null;
    }
    // Cores wait for this lock, so the entries are formatted without it.
    let entries: Vec<Entry> = report
        .records
        .command_log(LogKind::Slow)
        .newest()
        .take(MOST_SLOW_COMMANDS)
        .cloned()
        .collect();
    Value::from_iter(entries.iter().map(|entry| {
        json!({
            "age": report.now.seconds() - entry.time,
            "micros": entry.amount,
            "words": Value::from_iter(entry.words.iter().map(|word| logged_word(word))),
            "client": client_fields(&entry.who),
        })
    }))
}

/// A word of the slow log, which cuts long words at a fixed byte and appends a remark.
fn logged_word(word: &[u8]) -> String {
    let remark = word.windows(5).rposition(|part| part == b"... (");
    match remark.filter(|_| word.ends_with(b" more bytes)")) {
        Some(at) => readable(whole_characters(&word[..at])) + &readable(&word[at..]),
        None => readable(word),
    }
}

/// The facts by which the page names a client.
pub(super) fn client_fields(client: &ClientIdentity) -> Value {
    json!({
        "address": client.peer,
        "name": readable_start(&client.name, MAX_NAME_BYTES),
        "user": readable_start(&client.user, MAX_NAME_BYTES),
        "library": format!("{} {}", readable(&client.lib_name), readable(&client.lib_version)).trim(),
    })
}

fn client_loads(report: &Report, audience: Audience) -> Option<Value> {
    let stats = report.client_stats(audience)?;
    let row = |(name, load): (&[u8], ClientLoad)| {
        json!({
            "name": readable_start(name, MAX_NAME_BYTES),
            "commands": load.commands,
            "micros": report.instance.micros(load.time),
            "bytes": load.received + load.sent,
            "disconnections": load.disconnections,
        })
    };
    let rows = |by: GroupedBy| {
        (
            by.word(),
            Value::from_iter(stats.ranked(by).into_iter().map(row)),
        )
    };
    Some(Value::from_iter(GroupedBy::ALL.map(rows)))
}

fn errors(report: &Report) -> Value {
    let mut errors = Vec::from_iter(&report.sum.errors);
    errors.cold_sort_by_key(|(_, count)| std::cmp::Reverse(**count));
    errors
        .iter()
        .map(|(code, count)| json!({ "code": readable(code.as_bytes()), "count": count }))
        .collect()
}

/// The name by which an operator knows a node, such as that of its pod.
fn name_of(node: &NodeInfo) -> Option<String> {
    let host = || {
        Some(
            node.host_name
                .as_ref()?
                .as_str()
                .split('.')
                .next()?
                .to_owned(),
        )
    };
    node.name
        .as_ref()
        .map(|it| readable(it.as_str().as_bytes()))
        .or_else(host)
}

fn primary(
    Facts {
        report, cluster, ..
    }: &Facts<'_>,
) -> Option<Value> {
    let node = cluster.and_then(|it| it.node(&it.nodes.iter().find(|it| it.is_me())?.primary?));
    let link = report.storage.replication.following.report()?;
    Some(json!({
        "name": node.and_then(name_of),
        "address": format!("{}:{}", readable(link.primary.host.as_bytes()), link.primary.port),
        "state": match link.state {
            LinkState::Connected => "online",
            LinkState::Sync => "copying",
            _ => "down",
        },
        "behind": link.unapplied,
        "silent": link.heard_at.map(|at| (report.steady.0 - at.0).max(0) / 1000),
    }))
}

fn replicas(
    Facts {
        report, cluster, ..
    }: &Facts<'_>,
) -> Vec<Value> {
    let state = &report.storage.replication;
    let offset = state.history().offset().0;
    let replica = |replica: &Replica| {
        let node = cluster.and_then(|it| {
            it.node(&NodeId::parse(
                replica.introduction.node_id.as_ref()?.as_bytes(),
            )?)
        });
        json!({
            "name": node.and_then(name_of),
            "address": readable(replica.introduction.name().as_bytes()),
            "state": if replica.is_online() { "online" } else { "copying" },
            "behind": offset.saturating_sub(replica.reported().0),
            "silent": replica.lag(report.steady).max(0),
        })
    };
    state.primary().replicas().iter().map(replica).collect()
}

fn lost_replicas(history: &History) -> Value {
    Value::from_iter(history.incidents.lost_replicas().map(|(address, seen)| {
        json!({ "address": readable(address.as_bytes()), "state": "down", "silent": seen.elapsed().as_secs() })
    }))
}

fn nodes(cluster: &Overview) -> Value {
    let node = |node: &NodeInfo| {
        let ranges = node.slots.ranges().into_iter();
        let (host, port) = (node.endpoint.address_text(), node.endpoint.main_port());
        let state = match node.flags {
            flags if flags.contains(NodeFlags::FAILED) => "down",
            flags if flags.contains(NodeFlags::SUSPECTED) => "suspected",
            _ if node.is_me() || node.is_connected => "online",
            _ => "connecting",
        };
        json!({
            "id": node.id.to_string(),
            "address": format!("{host}:{port}"),
            "name": name_of(node),
            "isMe": node.is_me(),
            "primary": node.primary.map(|id| id.to_string()),
            "state": state,
            "slots": Value::from_iter(ranges.map(|(first, last)| [first.index(), last.index()])),
            "moving": node.migrating.len() + node.importing.len(),
        })
    };
    cluster.nodes.iter().map(node).collect()
}

fn group(group: &GroupSummary) -> Value {
    json!({
        "name": readable(group.name.as_bytes()),
        "address": group.address,
        "state": match group.status {
            "ok" => "online",
            "sdown" => "suspected",
            _ => "down",
        },
        "replicas": [group.usable_replicas, group.replicas],
        "sentinels": [group.usable_sentinels, group.sentinels],
    })
}
