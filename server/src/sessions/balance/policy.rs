//! The rules for the number of serving cores, without clocks or files.
//!
//! | Condition | Change |
//! |---|---|
//! | a serving core hardly sleeps | twice as many, but no more than there are processors |
//! | .. and only one processor is left | it is taken only if other programs hardly use it |
//! | all processors serve, and other programs need one | one fewer |
//! | scripts with all locks take much of their time | one, as these can't run in parallel |
//! | serving cores run at most half of the time | fewer |
//!
//! Only the last processor is ever left to other programs. On a crowded machine the server still gets its share of the others.

use std::time::Duration;

use engine::order::ShardId;
use engine::time::SteadyMillis;
use runtime::event_loop::Demand;

/// Time between two reports of a core, in milliseconds.
pub(super) const PERIOD: i64 = 20;
/// Time in milliseconds after which a core without a report counts as idle. After a change, all cores get this time to report.
const REPORTED_WITHIN: i64 = 3 * PERIOD;
/// Shortest time in milliseconds over which the use of processors by other programs is measured. The kernel counts it coarsely.
const ROOM_PERIOD: i64 = 200;

/// Share of its time that a saturated core is awake.
const SATURATED: f64 = 0.9;
/// Mean utilization of the serving cores at or below which their number is reduced.
const UNDERUSED: f64 = 0.5;
/// Share of their time under all locks from which serving cores mostly wait for each other.
const SERIAL: f64 = 0.4;
/// Share of its time from which a waiting core competes with others for its processor. Wake-ups alone cause less.
const CONTENDED: f64 = 0.2;
/// The last processor gets a serving core only while other programs use less than this share of a processor.
const TAKEN_BELOW: f64 = 0.4;
/// That core stops serving when other programs use at least this share of a processor.
const GIVEN_BACK_FROM: f64 = 0.65;

/// Shortest and longest time in milliseconds for which added cores are kept. It doubles whenever fewer cores turn out to be too
/// few within [`REGRET`].
const KEPT: [i64; 2] = [200, 12_800];
/// See [`KEPT`].
const REGRET: i64 = 1000;

/// Load of a core's thread in a period.
#[derive(Clone, Copy, Debug)]
pub(super) struct Load {
    pub(super) since: SteadyMillis,
    pub(super) until: SteadyMillis,
    /// Share of the period spent working.
    pub(super) running: f64,
    /// Share of the period spent waiting for a processor.
    pub(super) waiting: f64,
    /// Share of the period spent in loans for scripts with all locks.
    pub(super) serial: f64,
}

/// Chooses the number of serving cores.
#[derive(Debug)]
pub(super) struct Policy {
    processors: usize,
    serving: u16,
    /// The last report of each core.
    loads: Vec<Option<Load>>,
    /// The last change.
    change: Option<(SteadyMillis, Direction)>,
    /// Current value of [`KEPT`].
    kept: i64,
    room: Option<Room>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Direction {
    More,
    Fewer,
}

/// A running measurement of the processor time that other programs leave.
#[derive(Clone, Copy, Debug)]
struct Room {
    since: SteadyMillis,
    /// Total time that was left until then.
    left: Duration,
    /// Last time at which the result was needed. A measurement must not include a period with another load.
    needed: SteadyMillis,
}

impl Policy {
    /// Begins with one serving core.
    pub(super) fn new(cores: u16, processors: usize) -> Self {
        Policy {
            processors,
            serving: 1,
            loads: vec![None; cores.into()],
            change: None,
            kept: KEPT[0],
            room: None,
        }
    }

    /// Number of cores that serve active clients.
    pub(super) fn serving(&self) -> u16 {
        self.serving
    }

    /// Demand for processors, as `core` with this load sees it.
    pub(super) fn demand(&self, core: ShardId, load: Load) -> Demand {
        if core.0 >= self.serving {
            // This core is not a serving one, so its active clients can't move, and other cores may have such clients, too.
            return Demand::Unknown;
        }
        match usize::from(self.serving) < self.processors && load.waiting < CONTENDED {
            true => Demand::Low,
            false => Demand::Matched,
        }
    }

    /// Takes the report of a core, and decides. `time_left` reads the total processor time that other programs have left.
    pub(super) fn report(
        &mut self,
        core: ShardId,
        load: Load,
        time_left: impl FnOnce() -> Option<Duration>,
    ) {
        let now = load.until;
        let changed = self.change.map_or(i64::MIN, |(at, _)| at.0);
        if load.since.0 < changed {
            return;
        }
        self.loads[core.index()] = Some(load);
        if now.0 >= changed.saturating_add(REPORTED_WITHIN) {
            let wanted = self.wanted(now, time_left);
            self.change_to(wanted as u16, now);
        }
    }

    fn wanted(&mut self, now: SteadyMillis, time_left: impl FnOnce() -> Option<Duration>) -> usize {
        let (serving, processors) = (usize::from(self.serving), self.processors);
        let is_recent = |load: &&Load| {
            let length = load.until.0 - load.since.0;
            now.0 - load.until.0 <= REPORTED_WITHIN.max(2 * length)
        };
        let loads = self.loads[..serving].iter().flatten().filter(is_recent);
        let is_saturated = loads.clone().any(|it| it.running + it.waiting >= SATURATED);
        let awake: f64 = loads.clone().map(|it| it.running + it.waiting).sum();
        if loads.clone().map(|it| it.serial).sum::<f64>() > SERIAL * awake {
            return 1;
        }
        let running: f64 = loads.map(|it| it.running).sum();
        let most = self.loads.len().min(processors);
        if !is_saturated && running <= UNDERUSED * serving as f64 {
            let enough = (running / UNDERUSED) as usize;
            return enough.min(serving - 1).max(1);
        }
        if serving == processors && serving > 1 {
            let others = self.used_by_others(now, time_left);
            return serving - usize::from(others.is_some_and(|it| it >= GIVEN_BACK_FROM));
        }
        if !is_saturated || serving == most {
            return serving;
        }
        if serving + 1 < processors {
            return (2 * serving).min(most).min(processors - 1);
        }
        let others = self.used_by_others(now, time_left);
        serving + usize::from(others.is_some_and(|it| it < TAKEN_BELOW))
    }

    /// Number of processors that other programs use, or 0 if that can't be measured. None while a measurement is running.
    fn used_by_others(
        &mut self,
        now: SteadyMillis,
        time_left: impl FnOnce() -> Option<Duration>,
    ) -> Option<f64> {
        let running = self.room.take();
        let running = running.filter(|room| now.0 - room.needed.0 <= ROOM_PERIOD);
        if let Some(room) = running.filter(|room| now.0 - room.since.0 < ROOM_PERIOD) {
            self.room = Some(Room {
                needed: now,
                ..room
            });
            return None;
        }
        let Some(left) = time_left() else {
            return Some(0.0);
        };
        let (since, needed) = (now, now);
        self.room = Some(Room {
            since,
            left,
            needed,
        });
        let before = running?;
        let left = left.saturating_sub(before.left);
        Some(self.processors as f64 - left.div_duration_f64(now.since(before.since)))
    }

    fn change_to(&mut self, serving: u16, now: SteadyMillis) {
        let since = |direction| {
            let change = self.change.filter(|(_, last)| *last == direction);
            change.map(|(at, _)| now.0 - at.0)
        };
        let direction = match serving.cmp(&self.serving) {
            std::cmp::Ordering::Equal => return,
            std::cmp::Ordering::Less if since(Direction::More).is_some_and(|it| it < self.kept) => {
                return;
            }
            std::cmp::Ordering::Less => Direction::Fewer,
            std::cmp::Ordering::Greater => Direction::More,
        };
        if let (Direction::More, Some(lasted)) = (direction, since(Direction::Fewer)) {
            self.kept = match lasted < REGRET {
                true => (2 * self.kept).min(KEPT[1]),
                false => KEPT[0],
            };
        }
        (self.serving, self.change, self.room) = (serving, Some((now, direction)), None);
        self.loads.fill(None);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A policy on a machine whose load the test sets.
    struct Machine {
        policy: Policy,
        now: i64,
        /// Processor time that other programs have left, unless it can't be measured.
        left: Option<Duration>,
        /// Share of the work that needs all locks.
        serial: f64,
    }

    impl Machine {
        fn new(cores: u16, processors: usize) -> Self {
            Machine {
                policy: Policy::new(cores, processors),
                now: 0,
                left: Some(Duration::ZERO),
                serial: 0.0,
            }
        }

        /// Passes `millis`, in which other programs use `others` processors. `load` returns the shares of running and waiting
        /// for a number of serving cores. Returns the numbers that this has led to.
        fn run(&mut self, millis: i64, others: f64, load: impl Fn(f64) -> [f64; 2]) -> Vec<u16> {
            let mut changes = Vec::new();
            for _ in 0..millis / PERIOD {
                let (since, until) = (SteadyMillis(self.now), SteadyMillis(self.now + PERIOD));
                self.now = until.0;
                let free = self.policy.processors as f64 - others;
                self.left = self.left.map(|it| it + until.since(since).mul_f64(free));
                let serving = self.policy.serving();
                let [running, waiting] = load(serving.into());
                let load = Load {
                    since,
                    until,
                    running,
                    waiting,
                    serial: self.serial * running,
                };
                for core in ShardId::first(serving) {
                    self.policy.report(core, load, || self.left);
                }
                changes.extend(Some(self.policy.serving()).filter(|now| *now != serving));
            }
            changes
        }
    }

    /// Clients that need this number of processors in the server.
    fn needing(processors: f64) -> impl Fn(f64) -> [f64; 2] {
        move |serving| [(processors / serving).min(1.0), 0.0]
    }

    #[test]
    fn cores_follow_the_load_in_both_directions() {
        let mut machine = Machine::new(64, 64);
        assert_eq!(machine.run(1000, 1.0, needing(0.8)), [0_u16; 0]);
        assert_eq!(machine.run(400, 1.0, needing(20.0)), [2, 4, 8, 16, 32]);
        assert_eq!(machine.run(5000, 1.0, needing(20.0)), [0_u16; 0]);
        assert_eq!(machine.run(200, 1.0, needing(3.2)).last(), Some(&6));
        assert_eq!(machine.run(5000, 1.0, needing(3.2)), [0_u16; 0]);
        assert_eq!(machine.run(200, 1.0, needing(0.1)).last(), Some(&1));
    }

    #[test]
    fn work_under_all_locks_stays_on_one_core() {
        let mut machine = Machine::new(8, 64);
        machine.serial = 0.6;
        assert_eq!(machine.run(2000, 1.0, needing(99.0)), [0_u16; 0]);
        machine.serial = 0.05;
        assert_eq!(machine.run(2000, 1.0, needing(99.0)), [2, 4, 8]);
        machine.serial = 0.6;
        assert_eq!(machine.run(2000, 1.0, needing(99.0)), [1]);
    }

    #[test]
    fn there_are_never_more_than_cores_or_processors() {
        let all = |cores, processors| Machine::new(cores, processors).run(2000, 0.0, needing(99.0));
        assert_eq!(all(3, 16), [2, 3]);
        assert_eq!(all(16, 6), [2, 4, 5, 6]);
        assert_eq!(all(16, 1), [0_u16; 0]);
    }

    #[test]
    fn the_last_processor_is_left_to_a_busy_client() {
        let mut machine = Machine::new(2, 2);
        assert_eq!(machine.run(2000, 0.5, needing(9.0)), [0_u16; 0]);
        assert_eq!(machine.run(500, 0.1, needing(9.0)), [2]);
        assert_eq!(machine.run(2000, 0.5, |_| [0.75, 0.25]), [0_u16; 0]);
        assert_eq!(machine.run(2000, 0.8, |_| [0.6, 0.4]), [1]);
    }

    #[test]
    fn time_without_load_does_not_count_as_room() {
        let mut machine = Machine::new(2, 2);
        for _ in 0..10 {
            assert_eq!(machine.run(100, 0.9, needing(1.0)), [0_u16; 0]);
            assert_eq!(machine.run(1000, 0.0, needing(0.1)), [0_u16; 0]);
        }
    }

    #[test]
    fn a_crowded_machine_costs_only_the_last_processor() {
        let mut machine = Machine::new(8, 8);
        assert_eq!(machine.run(2000, 6.0, |_| [0.3, 0.7]), [2, 4, 7]);
    }

    #[test]
    fn a_core_polls_only_while_processors_are_free() {
        let demand = |processors, waiting| {
            let (since, until, running) = (SteadyMillis(0), SteadyMillis(PERIOD), 0.5);
            Policy::new(2, processors).demand(
                ShardId(0),
                Load {
                    since,
                    until,
                    running,
                    waiting,
                    serial: 0.0,
                },
            )
        };
        assert_eq!(demand(2, 0.05), Demand::Low);
        assert_eq!(demand(2, 0.4), Demand::Matched);
        assert_eq!(demand(1, 0.05), Demand::Matched);
    }

    #[test]
    fn unknown_room_is_used() {
        let mut machine = Machine::new(2, 2);
        machine.left = None;
        assert_eq!(machine.run(2000, 1.0, needing(9.0)), [2]);
    }

    #[test]
    fn a_load_between_two_numbers_causes_few_changes() {
        let mut machine = Machine::new(4, 8);
        machine.run(15_000, 1.0, needing(0.95));
        let changes = machine.run(60_000, 1.0, needing(0.95));
        assert!((2..=10).contains(&changes.len()), "{changes:?}");
    }
}
