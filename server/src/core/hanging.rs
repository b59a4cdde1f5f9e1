//! Detection of cores that hang.
//!
//! Each core records the time of its turns; an idle core runs ten times a second. The other cores check these times in their
//! periodic work. While a core hangs, part of the keys is unavailable, and PING gets no reply on any core. So Sentinel and other
//! monitors count the server as down, as they do with a Redis that hangs.
//!
//! A core counts only silence during which it ran itself. So no core is suspected after the whole process was stopped, or the
//! machine was suspended.

pub(crate) mod gates;

use super::ServerCore;
use crate::sessions::Hold;
use engine::order::{CoreSet, ShardId};
use engine::time::SteadyMillis;
use runtime::clock::steady_now;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};

/// Time in milliseconds without a turn after which a core counts as hanging.
pub(crate) const SILENCE: i64 = 2000;
/// Pause in milliseconds between two checks of a core after which it ignores earlier silence of the others.
const ABSENCE: i64 = SILENCE / 2;
/// Period of the checks in milliseconds.
const PERIOD: i64 = 100;

#[derive(Debug, Default)]
#[repr(align(64))]
struct Turn {
    /// Time of the last turn.
    last: AtomicI64,
    /// Time up to which the core had heard its peers in that turn.
    heard_until: AtomicI64,
    /// True if another core has reported that this one hangs.
    is_reported: AtomicBool,
    is_parked: AtomicBool,
}

/// Time of each core's last turn.
#[derive(Debug)]
pub struct Turns {
    cores: Box<[Turn]>,
}

impl Turns {
    /// Creates the state for `cores` cores.
    pub fn new(cores: u16) -> Self {
        Turns {
            cores: (0..cores).map(|_| Turn::default()).collect(),
        }
    }

    /// Expects turns only of the `active` cores from now on.
    pub(crate) fn expect_only(&self, active: &CoreSet) {
        for (core, turn) in (0..).map(ShardId).zip(&self.cores) {
            if turn.is_parked.load(Ordering::Relaxed) {
                turn.last.store(steady_now().0, Ordering::Relaxed);
            }
            turn.is_parked
                .store(!active.contains(core), Ordering::Release);
        }
    }

    /// The active cores, each with the time of its last turn.
    fn times(&self) -> impl Iterator<Item = (i64, usize)> {
        let active = self
            .cores
            .iter()
            .zip(0..)
            .filter(|(turn, _)| !turn.is_parked.load(Ordering::Acquire));
        active.map(|(turn, core)| (turn.last.load(Ordering::Relaxed), core))
    }

    /// Records a turn of `core`. If it was reported as hanging, returns the time of its turn before.
    pub fn note(&self, core: ShardId, now: SteadyMillis) -> Option<SteadyMillis> {
        let turn = &self.cores[core.index()];
        let before = turn.last.swap(now.0, Ordering::Relaxed);
        let was_reported = turn.is_reported.load(Ordering::Relaxed)
            && turn.is_reported.swap(false, Ordering::Relaxed);
        was_reported.then_some(SteadyMillis(before))
    }

    /// The time up to which `core` has heard its peers.
    pub(crate) fn heard_until(&self, core: ShardId) -> SteadyMillis {
        // A core that reads this time must see what the peers had said by then.
        SteadyMillis(self.cores[core.index()].heard_until.load(Ordering::Acquire))
    }

    /// True if an active core has missed its periodic turn, as it does during a slow command.
    pub(crate) fn is_overdue(&self, core: ShardId, now: SteadyMillis) -> bool {
        now.0 - self.cores[core.index()].last.load(Ordering::Relaxed) > PERIOD + PERIOD / 2
    }

    /// Time of the last turn of any core. A parked one could have one at any time.
    pub(crate) fn latest(&self) -> SteadyMillis {
        if self.times().count() < self.cores.len() {
            return steady_now();
        }
        SteadyMillis(self.times().max().unwrap_or_default().0)
    }

    /// The core whose last turn is the oldest, and the time of that turn.
    pub(crate) fn oldest(&self) -> (usize, SteadyMillis) {
        let (time, core) = self.times().min().unwrap_or_default();
        (core, SteadyMillis(time))
    }

    /// Marks a core as reported. Returns true for the first report.
    fn report(&self, core: ShardId) -> bool {
        !self.cores[core.index()]
            .is_reported
            .swap(true, Ordering::Relaxed)
    }
}

/// State of one core's checks of the others.
#[derive(Debug, Default)]
pub struct Checks {
    last: SteadyMillis,
    /// Time since which this core has run without a longer pause.
    runs_since: SteadyMillis,
    /// The first core that hangs, if any.
    hanging: Option<ShardId>,
}

impl Checks {
    /// True if the next check is due.
    #[inline]
    fn is_due(&self, now: SteadyMillis) -> bool {
        now.0 - self.last.0 >= PERIOD
    }

    /// The first core that hung at the last check.
    #[inline]
    pub fn hanging(&self) -> Option<ShardId> {
        self.hanging
    }

    /// Checks all cores except `me`, which calls this.
    fn check(&mut self, me: ShardId, turns: &Turns, now: SteadyMillis) {
        if now.0 - self.last.0 >= ABSENCE {
            self.runs_since = now;
        }
        self.last = now;
        let hangs = |(last, core): &(i64, usize)| {
            *core != me.index() && now.0 - self.runs_since.0.max(*last) >= SILENCE
        };
        self.hanging = turns
            .times()
            .find(hangs)
            .map(|(_, core)| ShardId(core as u16));
    }
}

impl ServerCore {
    /// Records that this core runs, and checks the others if that is due.
    pub(super) fn watch_cores(&mut self) {
        let context = &mut self.context;
        let me = context.me();
        let heard_until = &context.process.turns.cores[me.index()].heard_until;
        heard_until.store(context.clock.heard_until.0, Ordering::Release);
        if let Some(last) = context.process.turns.note(me, context.steady) {
            // The time of this tick is that of its start, and the tick itself may have taken long.
            let seconds = (steady_now().0 - last.0) as f64 / 1000.0;
            tracing::warn!("Core {} runs again, after {seconds:.1} s", me.0);
        }
        if !self.checks.is_due(context.steady) {
            return;
        }
        let before = self.checks.hanging();
        let turns = &context.process.turns;
        self.checks.check(me, turns, context.steady);
        if self.checks.hanging() != before {
            self.sessions.forget_gates();
        }
        let turns = &context.process.turns;
        match self.checks.hanging() {
            Some(core) if turns.report(core) => tracing::warn!(
                "Core {} does not run, so its keys are unavailable. PING gets no reply until it does",
                core.0
            ),
            _ => {}
        }
        // After a while a slow script makes PING fail with BUSY.
        let is_busy = || context.process.scripting.busy.origin().is_some();
        if before.is_some() && (self.checks.hanging().is_none() || is_busy()) {
            context.release_all(Hold::HangingCore);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ME: ShardId = ShardId(0);
    const OTHER: ShardId = ShardId(1);

    /// Lets the cores run until `end`, in steps of 100 ms. The other core stops at `stops`.
    fn run(turns: &Turns, checks: &mut Checks, from: i64, end: i64, stops: i64) {
        for now in (from..=end).step_by(100).map(SteadyMillis) {
            if now.0 < stops {
                turns.note(OTHER, now);
            }
            turns.note(ME, now);
            assert!(checks.is_due(now));
            checks.check(ME, turns, now);
        }
    }

    #[test]
    fn a_core_without_turns_hangs() {
        let (turns, mut checks) = (Turns::new(2), Checks::default());
        run(&turns, &mut checks, 5_000, 11_800, 10_000);
        assert_eq!(checks.hanging(), None);
        run(&turns, &mut checks, 11_900, 11_900, 10_000);
        assert_eq!(checks.hanging(), Some(OTHER));
        assert!(turns.report(OTHER) && !turns.report(OTHER));
        let last = Some(SteadyMillis(9_900));
        assert_eq!(turns.note(OTHER, SteadyMillis(12_000)), last);
        assert_eq!(turns.note(OTHER, SteadyMillis(12_010)), None);
        checks.check(ME, &turns, SteadyMillis(12_010));
        assert_eq!(checks.hanging(), None);
    }

    #[test]
    fn no_core_is_suspected_after_a_pause_of_all() {
        let (turns, mut checks) = (Turns::new(2), Checks::default());
        run(&turns, &mut checks, 5_000, 10_000, i64::MAX);
        // This core is the first to run again.
        run(&turns, &mut checks, 60_000, 61_900, 0);
        assert_eq!(checks.hanging(), None);
        run(&turns, &mut checks, 62_000, 62_000, 0);
        assert_eq!(checks.hanging(), Some(OTHER));
    }
}
