//! Measures the load of one core, and reports it to core 0.

use super::policy::Load;
use crate::core::context::CoreContext;
use crate::monitoring::to_micros;
use engine::command::args::Args;
use engine::command::execute::key_positions;
use engine::command::table::table;
use engine::key::partition::Partition;
use engine::time::SteadyMillis;
use reports::info::cpu::CpuTime;
use reports::info::metrics::CoreTotals;
use runtime::clock::Instant;
use runtime::load::ThreadTimes;
use std::mem::take;
use std::time::Duration;

/// Time between two reports of a busy core, in milliseconds.
pub(super) const PERIOD: i64 = 20;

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
    /// Time and partition of the last sampled command.
    sample: (SteadyMillis, Option<Partition>),
}

impl LoadMeter {
    /// Counts a loan for scripts with all locks.
    pub(crate) fn add_serial(&mut self, lasted: Duration) {
        self.load.serial += lasted.as_micros() as u64;
    }

    /// Notes the partition of a request, once in a millisecond.
    #[inline]
    pub(crate) fn sample<'a>(&mut self, context: &CoreContext, request: impl FnOnce() -> Args<'a>) {
        if self.sample.0 != context.steady {
            self.take_sample(context, &request());
        }
    }

    #[inline(never)]
    fn take_sample(&mut self, context: &CoreContext, args: &Args<'_>) {
        let command = (!args.is_empty())
            .then(|| table().resolve(args).ok())
            .flatten();
        let key =
            command.and_then(|id| args.get(*key_positions(table().row(id).keys, args).first()?));
        let partition = key.map(|key| context.engine.placement().partitioning().of_key(key));
        self.load.samples += 1;
        self.load.repeats += u64::from(partition.is_some() && partition == self.sample.1);
        self.sample = (context.steady, partition);
    }

    #[inline]
    pub(super) fn report_if_due(&mut self, context: &mut CoreContext) {
        if context.steady >= self.next_report && !context.is_parked() {
            self.report(context);
        }
    }

    /// Must run on the core's own thread.
    #[cold]
    pub(crate) fn report(&mut self, context: &mut CoreContext) {
        self.next_report = SteadyMillis(context.steady.0 + PERIOD);
        self.update_totals(context);
        let (now, times, long) = (
            Instant::now(),
            ThreadTimes::now(),
            take(&mut context.engine.profile.long),
        );
        let (me, mut load) = (context.me().index(), take(&mut self.load));
        let mut reports = context.process.balance.reports.lock();
        let before = std::mem::replace(&mut reports.totals[me].times, times);
        let micros = |of: fn(&ThreadTimes) -> Duration| {
            of(&times).saturating_sub(of(&before)).as_micros() as u64
        };
        load.running = micros(|it| it.running);
        load.waiting = micros(|it| it.waiting.unwrap_or_default());
        let partitioning = context.engine.placement().partitioning();
        for (slot, took) in long {
            // A command also takes long if its thread loses the processor.
            let own = to_micros(context, took).saturating_sub(load.waiting);
            reports
                .long_commands
                .push((partitioning.of_slot(slot), Duration::from_micros(own)));
        }
        if let Some(since) = self.reported.replace(now) {
            load.elapsed = (now - since).as_micros() as u64;
            reports.loads[me].add(load);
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
        let (counts, times) = (
            &context.statistics.counts,
            context.engine.shard_ref().meter.times(),
        );
        self.counters = [
            counts.commands,
            counts.ticks,
            times.iter().map(|it| it.total).sum(),
        ];
    }

    /// Begins to measure under a new layout.
    pub(super) fn restart(&mut self, context: &CoreContext) {
        self.skip_counters(context);
        (self.reported, self.next_report) = Default::default();
    }
}
