//! The rules for the number of serving cores, without clocks or files.
//!
//! | Condition | Change |
//! |---|---|
//! | the serving cores hardly sleep | all processors but one, or as many as the hottest partition can keep busy |
//! | .. and only one processor is left | it is taken only if other programs hardly use it |
//! | more cores have not run more commands | back, and no further attempt for a while |
//! | scripts with all locks take much of the time | one, likewise |
//! | all processors serve, and other programs need one | one fewer |
//! | the serving cores run at most half of the time | as many as that needs |

use engine::time::SteadyMillis;
use std::time::Duration;

/// Time in milliseconds for which a measurement runs, and for which added cores are kept at least.
/// The kernel counts the time of other programs coarsely.
const TRIAL: i64 = 200;
/// Longest time in milliseconds for which a change is not repeated after it was regretted.
const LONGEST_REGRET: i64 = 64 * TRIAL;
/// Share of their time that saturated cores are awake.
const SATURATED: f64 = 0.85;
/// Factor by which added cores have to raise the rate of commands.
const GAIN: f64 = 1.1;
/// Share of a core or processor that is significant.
const MUCH: f64 = 0.4;

engine::counters! {
    /// Load of a core in a period. Times are in microseconds.
    pub struct Load {
        /// Length of the period.
        elapsed,
        /// Time spent working.
        running,
        /// Time spent waiting for a processor.
        waiting,
        /// Time spent in commands, as opposed to sockets and messages.
        in_commands,
        /// Time spent in loans for scripts with all locks.
        serial,
        /// Number of commands.
        commands,
        /// Number of sampled commands.
        samples,
        /// Number of those with the partition of the sample before.
        repeats,
    }
}

/// Totals that tell how much other programs use. Each is None if it is unknown.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Others {
    /// Processor time that they have left to this process.
    pub(super) left: Option<Duration>,
    /// Processor time that they have taken from its quota.
    pub(super) taken: Option<Duration>,
}

/// A kind of change, which becomes rarer each time that it is regretted.
#[derive(Clone, Copy, Debug, Default)]
struct Change {
    last: SteadyMillis,
    barred_until: SteadyMillis,
    barred_for: i64,
}

impl Change {
    fn regret(&mut self, now: SteadyMillis) {
        let is_repeated = now.0 - self.barred_until.0 < 10 * TRIAL;
        let factor = if is_repeated { 4 } else { 0 };
        self.barred_for = (factor * self.barred_for).clamp(4 * TRIAL, LONGEST_REGRET);
        self.barred_until = SteadyMillis(now.0 + self.barred_for);
    }
}

/// Chooses the number of serving cores.
#[derive(Debug, Default)]
pub(super) struct Policy {
    processors: u16,
    more: Change,
    fewer: Change,
    /// While added cores are on trial: the former number, and its commands in a microsecond.
    trial: Option<(u16, f64)>,
    /// Start of the running measurement of other programs.
    others: Option<(SteadyMillis, Others)>,
}

impl Policy {
    pub(super) fn new(processors: u16) -> Self {
        Policy {
            processors,
            ..Policy::default()
        }
    }

    /// Time in milliseconds over which the loads of the next decision are measured.
    pub(super) fn window(&self) -> i64 {
        if self.trial.is_some() {
            TRIAL
        } else {
            TRIAL / 4
        }
    }

    /// Returns the number of cores that should serve, up to `most`. `loads` are those of the cores that do.
    pub(super) fn decide(
        &mut self,
        now: SteadyMillis,
        loads: &[Load],
        most: u16,
        read: impl FnOnce() -> Others,
    ) -> u16 {
        let sum = |of: fn(&Load) -> u64| -> f64 {
            loads
                .iter()
                .map(|it| of(it) as f64 / it.elapsed.max(1) as f64)
                .sum()
        };
        let (serving, rate) = (loads.len() as u16, sum(|it| it.commands));
        let (running, awake) = (sum(|it| it.running), sum(|it| it.running + it.waiting));
        let in_vain = |(former, before): &(u16, f64)| {
            *former < serving && rate < GAIN * before && awake >= SATURATED * f64::from(*former)
        };
        let failed = self.trial.take().filter(in_vain).map(|(former, _)| former);
        if let Some(former) = failed.or((sum(|it| it.serial) > MUCH * awake).then_some(1)) {
            self.more.regret(now);
            return former;
        }
        let is_saturated = awake >= SATURATED * f64::from(serving);
        let measuring = self.others.take();
        if !is_saturated && 2.0 * running <= serving.into() {
            return self.reduce(
                now,
                serving,
                ((2.0 * running) as u16).min(serving - 1).max(1),
            );
        }
        // The chance that two commands meet in a partition is about the share of the hottest one.
        let hottest = sum(|it| it.in_commands) * sum(|it| it.repeats)
            / sum(|it| it.samples).max(f64::MIN_POSITIVE);
        let useful = ((awake / hottest).round() as u16)
            .min(most)
            .min(self.processors);
        let wanted = if serving == self.processors && serving > 1 {
            let is_needed = self
                .used_by_others(now, measuring, read)
                .is_some_and(|used| used >= 1.0 - MUCH);
            return self.reduce(now, serving, serving - u16::from(is_needed));
        } else if !is_saturated || useful <= serving || now < self.more.barred_until {
            serving
        } else if serving + 1 < self.processors {
            useful.min(self.processors - 1)
        } else {
            serving
                + u16::from(
                    self.used_by_others(now, measuring, read)
                        .is_some_and(|used| used < MUCH),
                )
        };
        if wanted > serving {
            if now.0 - self.fewer.last.0 < 5 * TRIAL {
                self.fewer.regret(now);
            }
            // A few more among many can't show a clear gain.
            self.trial =
                (f64::from(wanted) > GAIN * GAIN * f64::from(serving)).then_some((serving, rate));
        }
        wanted
    }

    fn reduce(&mut self, now: SteadyMillis, serving: u16, wanted: u16) -> u16 {
        if wanted == serving || now < self.fewer.barred_until {
            return serving;
        }
        self.fewer.last = now;
        wanted
    }

    /// Number of this process's processors that other programs use. None while that is being measured.
    fn used_by_others(
        &mut self,
        now: SteadyMillis,
        measuring: Option<(SteadyMillis, Others)>,
        read: impl FnOnce() -> Others,
    ) -> Option<f64> {
        let Some((since, before)) = measuring.filter(|(since, _)| now.0 - since.0 >= TRIAL) else {
            self.others = measuring.or_else(|| Some((now, read())));
            return None;
        };
        let after = read();
        let rate = |of: fn(Others) -> Option<Duration>| {
            Some(
                of(after)?
                    .saturating_sub(of(before)?)
                    .div_duration_f64(now.since(since)),
            )
        };
        let on_machine = rate(|it| it.left).map_or(0.0, |left| f64::from(self.processors) - left);
        Some(on_machine.max(rate(|it| it.taken).unwrap_or(0.0)))
    }
}

#[cfg(test)]
mod tests;
