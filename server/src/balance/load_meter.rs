//! Measures the load of one core, and reports it to core 0.

use crate::core::context::CoreContext;
use crate::monitoring::to_micros;
use engine::key::partition::Partition;
use engine::time::SteadyMillis;
use reports::info::cpu::CpuTime;
use reports::info::metrics::CoreTotals;
use runtime::clock::Instant;
use runtime::load::{ThreadTimes, running_time};
use runtime::run_delay;
use std::mem::{replace, take};
use std::time::Duration;

/// Time between two reports of a busy core, in milliseconds.
pub(super) const PERIOD: i64 = 20;
/// Processor time of a core after which it reads its waits again. A reading costs as much as a few requests.
const WORK_PER_READING: Duration = Duration::from_millis(2);

engine::counters! {
    /// Load of a core in a period. Times are in microseconds.
    pub struct Load {
        /// Length of the period.
        elapsed,
        /// Time on a processor, without polling.
        working,
        /// Time spent waiting for a processor.
        waiting,
        /// Number of commands of its clients.
        commands,
        /// Time spent in commands, as opposed to sockets and messages.
        in_commands,
        /// Time that scripts with all locks take if several cores hold the keys.
        serial,
    }
}

impl Load {
    /// The share of work in the time for which the core could have had a processor. Waits count for at most half of the
    /// period: a starved core fills its rare time slices even under a light load.
    pub(super) fn use_of_core(&self) -> f64 {
        let available = self.elapsed - self.waiting.min(self.elapsed / 2);
        self.working as f64 / available.max(1) as f64
    }
}

/// A core's recent need for a processor.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Pressure {
    /// It mostly sleeps.
    #[default]
    Light,
    /// It works for a quarter of the time or more, and has a processor to itself.
    Busy,
    /// It waits for a processor for at least a quarter of the time that it runs.
    Crowded,
}

/// The reports of all cores.
pub(super) struct Reports {
    /// By core: its load since core 0 has last taken it.
    pub(super) loads: Vec<Load>,
    pub(super) long_commands: Vec<(Partition, Duration)>,
    pub(super) totals: Vec<CoreTotals>,
}

impl Reports {
    pub(super) fn new(cores: u16) -> Self {
        Reports {
            loads: vec![Load::default(); cores.into()],
            long_commands: Vec::new(),
            totals: vec![CoreTotals::default(); cores.into()],
        }
    }
}

/// Measures the load of one core.
#[derive(Debug, Default)]
pub(crate) struct LoadMeter {
    /// The parts of the next report that are counted as they happen.
    load: Load,
    next_report: SteadyMillis,
    /// Time of the last report under the current layout.
    reported: Option<Instant>,
    /// The core's numbers of commands and ticks, and the duration of the commands, at the last report.
    counters: [u64; 3],
    /// The thread's time on a processor at the last report, and the part of it that it has polled since.
    running: Duration,
    polled: Duration,
    /// The thread's waits for a processor when they were last read, and its time on a processor then.
    waited: Duration,
    running_at_waits: Duration,
    is_crowded: bool,
    pressure: Pressure,
}

impl LoadMeter {
    pub(crate) fn count_polling(&mut self, span: Duration) {
        self.polled += span;
    }

    #[inline]
    pub(crate) fn pressure(&self) -> Pressure {
        self.pressure
    }

    #[inline]
    pub(super) fn is_due(&self, context: &CoreContext) -> bool {
        context.steady >= self.next_report && !context.is_parked()
    }

    /// Reports the load since the last call, of which `serial` was in scripts that need all locks. Must run on the core's own
    /// thread.
    #[cold]
    pub(super) fn report(&mut self, context: &mut CoreContext, serial: Duration) {
        // All cores report at the same moments, so that core 0 decides on recent figures.
        self.next_report = SteadyMillis((context.steady.0 / PERIOD + 1) * PERIOD);
        let running = running_time();
        let ran = running.saturating_sub(replace(&mut self.running, running));
        let long_commands = take(&mut context.engine.profile.long);
        match running >= self.running_at_waits + WORK_PER_READING || !long_commands.is_empty() {
            true => self.read_times(context),
            false => self.count(context),
        }
        let mut reports = context.process.balance.reports.lock();
        let waited = Duration::from_micros(self.load.waiting);
        let partitioning = context.engine.placement().partitioning();
        for (slot, took) in long_commands {
            // A command also takes long if its thread loses the processor.
            let took = Duration::from_micros(to_micros(context, took));
            let own = took.saturating_sub(waited);
            reports
                .long_commands
                .push((partitioning.of_slot(slot), own));
        }
        let mut load = take(&mut self.load);
        load.working = ran.saturating_sub(take(&mut self.polled)).as_micros() as u64;
        load.serial = serial.as_micros() as u64;
        let now = Instant::now();
        let Some(since) = self.reported.replace(now) else {
            return;
        };
        load.elapsed = (now - since).as_micros() as u64;
        reports.loads[context.me().index()].add(load);
        self.pressure = if self.is_crowded {
            Pressure::Crowded
        } else if 4 * load.working >= load.elapsed {
            Pressure::Busy
        } else {
            Pressure::Light
        };
    }

    /// Brings all totals of the core up to date. Must run on its own thread.
    pub(crate) fn read_times(&mut self, context: &CoreContext) {
        self.update_totals(context);
        let running = running_time();
        let waiting = run_delay::total();
        context.process.balance.reports.lock().totals[context.me().index()].times =
            ThreadTimes { running, waiting };
        let ran = running.saturating_sub(replace(&mut self.running_at_waits, running));
        if let Some(total) = waiting {
            let waited = total.saturating_sub(replace(&mut self.waited, total));
            self.load.waiting += waited.as_micros() as u64;
            self.is_crowded = 4 * waited > ran;
        }
    }

    /// Brings the core's totals up to date, except for `times`. Must run on its own thread.
    pub(crate) fn update_totals(&mut self, context: &CoreContext) {
        self.count(context);
        let cpu = CpuTime::of_thread();
        context.process.balance.reports.lock().totals[context.me().index()].cpu = cpu;
    }

    /// Adds the growth of the core's counters to its totals, and to the next report.
    pub(super) fn count(&mut self, context: &CoreContext) {
        let before = self.counters;
        self.skip_counters(context);
        let [commands, ticks, time] =
            [0, 1, 2].map(|at| self.counters[at].saturating_sub(before[at]));
        self.load.commands += commands;
        self.load.in_commands += to_micros(context, time);
        let totals = &mut context.process.balance.reports.lock().totals[context.me().index()];
        totals.commands += commands;
        totals.ticks += ticks;
    }

    /// Ignores a change of the counters that is no work of this core.
    pub(super) fn skip_counters(&mut self, context: &CoreContext) {
        let (counts, time) = (
            &context.statistics.counts,
            context.engine.shard_ref().meter.total(),
        );
        self.counters = [counts.commands, counts.ticks, time];
    }

    /// Begins to measure under a new layout.
    pub(super) fn restart(&mut self, context: &mut CoreContext) {
        self.skip_counters(context);
        (self.reported, self.next_report) = Default::default();
        if context.is_parked() {
            self.pressure = Pressure::Light;
        } else if context.settings.testing.shuffle_cores_us > 0 {
            // Such a layout ends before its load is known, and tests need all ways of waiting.
            let choice = context.engine.shard().random().below(3) as usize;
            self.pressure = [Pressure::Light, Pressure::Busy, Pressure::Crowded][choice];
        }
    }
}
