//! The last minutes for the charts. The server keeps them, so that a page shows an incident that began before it was opened.

use super::incidents::{Incidents, Refusals};
use super::stalls::{CoreWaits, Stalls};
use super::{Exchange, Sources};
use crate::info::metrics::CoreTotals;
use crate::info::statistics::Statistics;
use engine::ordered::OrderedMap;
use engine::shard::Shard;
use engine::shard::meter::Spread;
use runtime::allocator;
use runtime::clock::Instant;
use runtime::load::ThreadTimes;
use std::collections::VecDeque;
use std::time::Duration;

/// Time between two readings.
pub(super) const PERIOD: Duration = Duration::from_secs(1);
/// Number of points: five minutes.
const MOST_POINTS: usize = 300;

/// The figures behind the charts, at one time.
pub struct Readings {
    /// Counters of the active cores.
    pub cores: Vec<CoreReading>,
    /// The work of each core so far.
    pub totals: Vec<CoreTotals>,
    /// The field of INFO.
    pub used_memory: u64,
}

/// Counters of one core.
#[derive(Default)]
pub struct CoreReading {
    commands: u64,
    errors: u64,
    refusals: Refusals,
    waits: CoreWaits,
    /// Time of all commands, in units of the meter's clock.
    command_time: u64,
    /// Histogram of all commands: upper limits in those units, and numbers of calls.
    durations: Vec<(u64, u64)>,
}

impl CoreReading {
    /// Reads the counters, on the core's own thread.
    pub fn new(shard: &Shard, statistics: &Statistics, waits: CoreWaits) -> Self {
        let commands = shard.meter.times();
        let mut all = Spread::default();
        for spread in commands.iter().filter_map(|time| time.spread.as_ref()) {
            all.merge(spread);
        }
        CoreReading {
            commands: statistics.counts.commands,
            errors: statistics.counts.error_replies,
            refusals: Refusals::of(&statistics.counts, &statistics.errors),
            command_time: commands.iter().map(|time| time.total).sum(),
            durations: all.values().collect(),
            waits,
        }
    }
}

/// Figures of the whole server for the time between two readings.
pub(super) struct Point {
    pub(super) at: Instant,
    /// Commands per second.
    pub(super) commands: f64,
    /// Error replies per second.
    pub(super) errors: f64,
    /// Mean and 99th percentile of the commands' durations in microseconds. None if no command was timed.
    pub(super) latency: Option<(f64, f64)>,
    pub(super) used_memory: u64,
    pub(super) resident_memory: usize,
}

/// Load of one core between the last two readings.
#[derive(Clone, Copy, Default)]
pub(super) struct Load {
    /// Commands per second.
    pub(super) commands: f64,
    /// Share of the time in which it worked.
    pub(super) working: f64,
    /// Share of the time in which it waited for a processor.
    pub(super) waiting: f64,
}

/// Points of the last minutes, and the latest figures of the cores.
#[derive(Default)]
pub(super) struct History {
    read_at: Option<Instant>,
    readings: Vec<CoreReading>,
    /// The work of all cores until then.
    pub(super) totals: Vec<CoreTotals>,
    pub(super) loads: Vec<Load>,
    pub(super) incidents: Incidents,
    pub(super) stalls: Stalls,
    /// Oldest first.
    pub(super) points: VecDeque<Point>,
}

impl History {
    pub(super) fn add(
        &mut self,
        exchange: &Exchange,
        sources: &Sources,
        at: Instant,
        readings: Readings,
    ) {
        let mut refusals = Refusals::default();
        readings
            .cores
            .iter()
            .for_each(|core| refusals.add(core.refusals));
        self.incidents
            .note(exchange, &sources.storage.replication, refusals, at);
        let waits = Vec::from_iter(readings.cores.iter().map(|core| &core.waits));
        let delay = self.read_at.map(|then| (at - then).saturating_sub(PERIOD));
        self.stalls.note(&waits, at, delay.unwrap_or_default());
        self.incidents
            .dropped
            .note(waits.iter().map(|core| core.dropped).sum(), at);
        let before = std::mem::replace(&mut self.readings, readings.cores);
        let totals = std::mem::replace(&mut self.totals, readings.totals);
        let Some(then) = self.read_at.replace(at) else {
            return;
        };
        let seconds = (at - then).as_secs_f64().max(0.001);
        let pairs = totals.iter().zip(&self.totals);
        self.loads = pairs.map(|(old, new)| load(old, new, seconds)).collect();
        let micros = sources.instance.rate.nanos_per_unit() / 1000.0;
        let latency = latency(&before, &self.readings);
        if self.points.len() == MOST_POINTS {
            self.points.pop_front();
        }
        self.points.push_back(Point {
            at,
            commands: self.loads.iter().map(|load| load.commands).sum(),
            errors: growth(&before, &self.readings, |core| core.errors) as f64 / seconds,
            latency: latency.map(|(mean, p99)| (mean as f64 * micros, p99 as f64 * micros)),
            used_memory: readings.used_memory,
            resident_memory: allocator::rss(),
        });
    }
}

fn load(old: &CoreTotals, new: &CoreTotals, seconds: f64) -> Load {
    let share = |time: fn(&ThreadTimes) -> Duration| {
        let spent = time(&new.times).saturating_sub(time(&old.times));
        (spent.as_secs_f64() / seconds).min(1.0)
    };
    Load {
        commands: new.commands.saturating_sub(old.commands) as f64 / seconds,
        working: share(|times| times.running),
        waiting: share(|times| times.waiting.unwrap_or_default()),
    }
}

/// Growth of a counter on all cores; 0 if CONFIG RESETSTAT has lowered it.
fn growth(old: &[CoreReading], new: &[CoreReading], counter: fn(&CoreReading) -> u64) -> u64 {
    let sum = |cores: &[CoreReading]| cores.iter().map(counter).sum::<u64>();
    sum(new).saturating_sub(sum(old))
}

/// Mean and 99th percentile of the durations between two readings.
fn latency(old: &[CoreReading], new: &[CoreReading]) -> Option<(u64, u64)> {
    let mut buckets = OrderedMap::<u64, u64>::new();
    for &(limit, calls) in new.iter().flat_map(|core| &core.durations) {
        *buckets.entry(limit).or_default() += calls;
    }
    for &(limit, calls) in old.iter().flat_map(|core| &core.durations) {
        let sum = buckets.entry(limit).or_default();
        *sum = sum.saturating_sub(calls);
    }
    buckets.retain(|_, calls| *calls > 0);
    let fastest = *buckets.keys().next()?;
    // Commands that have no duration of their own count as fast, so the rank is counted from the slow end.
    let all = growth(old, new, |core| core.commands).max(buckets.values().sum());
    let mut slower = 0;
    let p99 = buckets.into_iter().rev().find_map(|(limit, calls)| {
        slower += calls;
        (slower > all / 100).then_some(limit)
    });
    let mean = growth(old, new, |core| core.command_time) / all;
    Some((mean, p99.unwrap_or(fastest)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reading(commands: u64, durations: &[(u64, u64)]) -> [CoreReading; 1] {
        [CoreReading {
            commands,
            command_time: commands * 12,
            durations: durations.to_vec(),
            ..CoreReading::default()
        }]
    }

    #[test]
    fn latency_covers_only_the_time_between_two_readings() {
        let old = reading(500, &[(9000, 500)]);
        let new = reading(1500, &[(10, 980), (50, 10), (70, 10), (9000, 500)]);
        assert_eq!(latency(&old, &new), Some((12, 50)));
        assert_eq!(latency(&new, &new), None);
        assert_eq!(latency(&new, &reading(0, &[])), None);
    }

    #[test]
    fn commands_without_a_duration_do_not_raise_the_percentile() {
        let old = reading(0, &[(10, 5)]);
        let new = reading(1000, &[(10, 5), (20, 30), (50, 10), (70, 10)]);
        assert_eq!(latency(&old, &new), Some((12, 50)));
    }
}
