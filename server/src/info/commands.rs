//! `# Commandstats`, `# Errorstats` and `# Latencystats`.
//!
//! A command that runs on several shards counts as one call; its time is the sum over all shards. Commands are not timed while
//! `latency-tracking` is off.

use engine::command::flags::Flags;
use engine::command::table::{CommandId, table};

use super::families::{Family, Kind, Labels, counter};
use super::metrics::CommandMetrics;
use super::{Report, Text};
use config::topic::slow_log::short;

const CALLS: Family = counter("redis_commands_total", "Calls that ran.");
const TIME: Family = counter(
    "redis_commands_duration_seconds_total",
    "Time of all calls.",
);
const REJECTED: Family = counter("redis_commands_rejected_calls_total", "Refused calls.");
const FAILED: Family = counter("redis_commands_failed_calls_total", "Calls that failed.");
const ERRORS: Family = counter("redis_errors_total", "Error replies by their code.");
const PERCENTILES: Family = Family::new(
    Kind::Summary,
    "redis_latency_percentiles_usec",
    "Durations of calls. The quantiles are in percent.",
);

pub(super) fn write_counts(report: &Report, text: &mut Text) {
    let nanos = report.process.rate.nanos_per_unit();
    for (id, metrics) in used(report) {
        let count = metrics.count;
        let micros = metrics.time.total as f64 * nanos / 1000.0;
        let mean = if count.calls > 0 {
            micros / count.calls as f64
        } else {
            0.0
        };
        text.line(
            &format!("cmdstat_{}", table().full_name(id)),
            format_args!(
                "calls={},usec={},usec_per_call={mean:.2},rejected_calls={},failed_calls={}",
                count.calls, micros as u64, count.rejected, count.failed
            ),
        );
        let labels: Labels = &[("cmd", &table().full_name(id))];
        text.sample(CALLS, labels, count.calls);
        text.sample(TIME, labels, micros.floor() / 1e6);
        text.sample(REJECTED, labels, count.rejected);
        text.sample(FAILED, labels, count.failed);
    }
}

pub(super) fn write_errors(report: &Report, text: &mut Text) {
    for (code, count) in &report.sum.errors {
        text.line(&format!("errorstat_{code}"), format_args!("count={count}"));
        text.sample(ERRORS, &[("err", code)], count);
    }
}

pub(super) fn write_latencies(report: &Report, text: &mut Text) {
    if !report.settings.slow_log.latency_tracking {
        return;
    }
    let nanos = report.process.rate.nanos_per_unit();
    let percentiles = &report.settings.slow_log.latency_tracking_info_percentiles.0;
    for (id, metrics) in used(report) {
        let Some(spread) = &metrics.time.spread else {
            continue;
        };
        let command: Labels = &[("cmd", &table().full_name(id))];
        let values = percentiles.iter().map(|percent| {
            let micros = spread.percentile(*percent) as f64 * nanos / 1000.0;
            let (percent, micros) = (short(*percent), format!("{micros:.3}"));
            text.sample(PERCENTILES, &[command[0], ("quantile", &percent)], &micros);
            format!("p{percent}={micros}")
        });
        let values: Vec<String> = values.collect();
        text.line(
            &format!("latency_percentiles_usec_{}", table().full_name(id)),
            values.join(","),
        );
        let micros = report.micros(metrics.time.total);
        text.sample(PERCENTILES.part("_sum"), command, micros);
        text.sample(PERCENTILES.part("_count"), command, metrics.count.calls);
    }
}

/// Commands that were called or refused. A subcommand hidden from command lists is counted for its container command.
pub(super) fn used(report: &Report) -> Vec<(CommandId, CommandMetrics)> {
    let mut shown: Vec<(CommandId, CommandMetrics)> = Vec::new();
    for (id, metrics) in table().ids().zip(&report.sum.commands) {
        match (
            table().row(id).flags.contains(Flags::UNLISTED),
            shown.last_mut(),
        ) {
            // A container command comes right before its subcommands.
            (true, Some((_, container))) => container.add(metrics),
            _ => shown.push((id, metrics.clone())),
        }
    }
    shown.retain(|(_, metrics)| metrics.is_used());
    shown
}
