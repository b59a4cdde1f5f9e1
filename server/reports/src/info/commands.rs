//! `# Commandstats`, `# Errorstats` and `# Latencystats`.
//!
//! A command that runs on several shards counts as one call; its time is the sum over all shards. Commands are not timed while
//! `latency-tracking` is off.

use super::audience::Audience;
use super::families::{Family, Kind, Labels, counter};
use super::{Report, Text, error_codes};
use engine::command::table::table;
use engine::resp::fixed_point::FixedPoint;
use std::fmt::Write;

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
    let nanos = report.nanos_per_unit();
    for (id, metrics) in report.used_commands() {
        let count = metrics.count;
        let micros = metrics.time.total as f64 * nanos / 1000.0;
        let mean = if count.calls > 0 {
            micros / count.calls as f64
        } else {
            0.0
        };
        text.plain_line(
            format_args!("cmdstat_{}", table().full_name(id)),
            format_args!(
                "calls={},usec={},usec_per_call={},rejected_calls={},failed_calls={}",
                count.calls,
                micros as u64,
                FixedPoint::new(mean, 2),
                count.rejected,
                count.failed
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
    let mut hidden = 0;
    for (code, count) in &report.sum.errors {
        if text.audience == Audience::Anonymous && !error_codes::is_own(code) {
            hidden += count;
            continue;
        }
        text.line(&format!("errorstat_{code}"), format_args!("count={count}"));
        text.sample(ERRORS, &[("err", code)], count);
    }
    if hidden > 0 {
        text.sample(ERRORS, &[("err", &error_codes::OTHER)], hidden);
    }
}

pub(super) fn write_latencies(report: &Report, text: &mut Text) {
    if !report.settings.slow_log.latency_tracking {
        return;
    }
    let nanos = report.nanos_per_unit();
    let percentiles = &report.settings.slow_log.latency_tracking_info_percentiles.0;
    let names = Vec::from_iter(
        percentiles
            .iter()
            .map(|percent| FixedPoint::trimmed(*percent, 6).to_string()),
    );
    let mut values = String::new();
    for (id, metrics) in report.used_commands() {
        let Some(spread) = &metrics.time.spread else {
            continue;
        };
        let command: Labels = &[("cmd", &table().full_name(id))];
        values.clear();
        for (percent, name) in percentiles.iter().zip(&names) {
            let micros = FixedPoint::new(spread.percentile(*percent) as f64 * nanos / 1000.0, 3);
            text.sample(PERCENTILES, &[command[0], ("quantile", name)], &micros);
            let _ = write!(values, "p{name}={micros},");
        }
        text.plain_line(
            format_args!("latency_percentiles_usec_{}", table().full_name(id)),
            values.trim_end_matches(','),
        );
        let micros = report.instance.micros(metrics.time.total);
        text.sample(PERCENTILES.part("_sum"), command, micros);
        text.sample(PERCENTILES.part("_count"), command, metrics.count.calls);
    }
}
