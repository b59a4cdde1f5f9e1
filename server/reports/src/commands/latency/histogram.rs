//! LATENCY HISTOGRAM: distribution of the commands' durations, in buckets that double like those of Redis.

use crate::info::Report;
use engine::command::args::Args;
use engine::command::table::{CommandId, table};
use engine::resp::reply::ReplyWriter;
use engine::shard::meter::Spread;

/// Selected commands; None for all.
type Wanted = Option<Vec<CommandId>>;

/// Parses the selection. Unknown names are ignored; a container selects all its subcommands.
fn wanted(args: &Args<'_>) -> Wanted {
    if args.len() == 2 {
        return None;
    }
    let mut wanted = Vec::new();
    for word in args.skip(2).iter() {
        if let Some(id) = table().by_original_name(word) {
            wanted.push(id);
            wanted.extend(table().subcommands(id));
        }
    }
    Some(wanted)
}

pub(super) fn histogram(report: &Report, args: &Args<'_>, reply: &mut ReplyWriter<'_>) {
    let nanos = report.nanos_per_unit();
    let used = report.used_commands();
    let timed: Vec<_> = used
        .filter_map(|(id, command)| Some((id, command.count.calls, command.time.spread.as_ref()?)))
        .collect();
    let shown: Vec<_> = match wanted(args) {
        None => timed,
        Some(ids) => ids
            .iter()
            .filter_map(|wanted| timed.iter().find(|(id, ..)| id == wanted).copied())
            .collect(),
    };
    reply.map(shown.len());
    for (id, calls, spread) in shown {
        reply.bulk(table().full_name(id).to_string().as_bytes());
        reply.map(2);
        reply.bulk(b"calls");
        reply.integer(calls as i64);
        reply.bulk(b"histogram_usec");
        let steps = steps(spread, nanos);
        reply.map(steps.len());
        for (micros, count) in steps {
            reply.integer(micros as i64);
            reply.integer(count as i64);
        }
    }
}

/// Upper limit of each bucket in microseconds, with the cumulative number of calls. Buckets without calls are omitted.
fn steps(spread: &Spread, nanos_per_unit: f64) -> Vec<(u64, u64)> {
    let mut steps: Vec<(u64, u64)> = Vec::new();
    let mut sum = 0;
    for (units, count) in spread.values() {
        sum += count;
        let micros = step_of((units as f64 * nanos_per_unit) as u64) / 1000;
        match steps.last_mut() {
            Some(last) if last.0 == micros => last.1 = sum,
            _ => steps.push((micros, sum)),
        }
    }
    steps
}

/// Returns the upper limit of the bucket for a duration in nanoseconds. Buckets double from 1024 on. Redis's histogram has a
/// precision of 1/128, so each of its buckets ends at the last value that is rounded down to the power of two.
fn step_of(nanos: u64) -> u64 {
    let ends = (10..44).map(|bits| (1_u64 << bits) + (1 << (bits - 7)) - 1);
    let last = 1 << 44;
    ends.into_iter().find(|end| nanos <= *end).unwrap_or(last)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buckets_have_the_limits_of_redis() {
        let ends: Vec<u64> = (0..16).map(|bits| step_of(1000 << bits) / 1000).collect();
        let known = [
            1, 2, 4, 8, 16, 33, 66, 132, 264, 528, 1056, 2113, 4227, 8454, 16908, 33816,
        ];
        assert_eq!(ends, known);
    }

    #[test]
    fn counts_are_cumulative() {
        let mut spread = Spread::default();
        for nanos in [1, 500, 1500, 1600, 100_000] {
            spread.add(nanos);
        }
        assert_eq!(steps(&spread, 1.0), [(1, 2), (2, 4), (132, 5)]);
    }
}
