//! The scheduler of a machine that measures time, for benchmarks with more processors than the real machine has.
//!
//! Each thread that has a processor has its own clock, and the thread with the earliest one runs next. The server's code takes
//! the time that it really takes; the kernel and the caches take what [`Costs`] says.
//!
//! ```text
//!   blocked ──its event──> queued ──a free processor──> running ──waits──> blocked
//!                            ^──────── its time slice is over ──────┘
//! ```
//!
//! Invariant: a thread catches up with the others before it takes mail, sends a letter, borrows or enters the kernel. So causes precede
//! their effects, to within [`SLACK`].

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;

use super::costs::{Costs, span};
use super::lines::Lines;
use super::machine::{SimulatedThread, Wait};
use crate::stopwatch::{self, Rate};

/// Time by which a thread may be ahead of the others. Each switch costs it the real processor's caches.
const SLACK: Duration = Duration::from_micros(2);
/// Time after which a thread leaves its processor to one that is queued, as under Linux's policy for batch work.
const TIME_SLICE: Duration = Duration::from_millis(3);
/// Period of a quota, as in a control group.
const QUOTA_PERIOD: Duration = Duration::from_millis(100);
/// Real time without a look at the clock from which the simulation itself may have lost its processor.
const SUSPICIOUS: Duration = Duration::from_micros(200);

/// The program that a thread belongs to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Program {
    /// The server.
    #[default]
    Server,
    /// Another program on the same machine. Its code takes only the time that it [spends](super::spend).
    Neighbour,
    /// A program on another machine, which needs no processor.
    Remote,
}

/// A thread, with the time at which it goes on or has entered the queue.
struct Entry {
    thread: Rc<SimulatedThread>,
    time: Duration,
}

/// The processors of a machine, and the threads that use them or wait.
pub(super) struct Scheduler {
    costs: Costs,
    free_processors: usize,
    /// Processor time that the server gets in each period.
    quota: Option<Duration>,
    quota_used: Duration,
    period_end: Duration,
    /// The latest time comes first.
    running: Vec<Entry>,
    queued: VecDeque<Entry>,
    /// With their deadlines.
    blocked: Vec<Entry>,
    /// The time at which another thread than the current one goes on.
    next_event: Duration,
}

impl Scheduler {
    pub(super) fn new(costs: Costs, processors: usize, quota: Option<u32>) -> Self {
        Scheduler {
            costs,
            free_processors: processors,
            quota: quota.map(|processors| processors * QUOTA_PERIOD),
            quota_used: Duration::ZERO,
            period_end: QUOTA_PERIOD,
            running: Vec::new(),
            queued: VecDeque::new(),
            blocked: Vec::new(),
            next_event: Duration::ZERO,
        }
    }

    pub(super) fn add(&mut self, thread: Rc<SimulatedThread>, time: Duration) {
        self.blocked.push(Entry { thread, time });
    }

    /// Takes the thread that runs next, and sets the clock to its time. None if all threads wait for ever.
    pub(super) fn next(&mut self, clock: &Cell<Duration>) -> Option<Rc<SimulatedThread>> {
        self.wake_blocked(clock.get());
        loop {
            let earliest = self
                .running
                .last()
                .map_or(Duration::MAX, |entry| entry.time);
            let deadlines = self.blocked.iter().map(|entry| entry.time).enumerate();
            match deadlines.min_by_key(|(_, time)| *time) {
                Some((index, time)) if time < earliest => {
                    let thread = self.blocked.swap_remove(index).thread;
                    self.make_runnable(thread, time);
                }
                first => {
                    let Entry { thread, time } = self.running.pop()?;
                    let deadline = first.map_or(Duration::MAX, |(_, time)| time);
                    self.next_event = self
                        .running
                        .last()
                        .map_or(deadline, |next| next.time.min(deadline));
                    clock.set(time);
                    return Some(thread);
                }
            }
        }
    }

    /// Wakes the threads whose events the last one has caused.
    pub(super) fn wake_blocked(&mut self, now: Duration) {
        for index in (0..self.blocked.len()).rev() {
            if self.blocked[index].thread.has_event() {
                let thread = self.blocked.swap_remove(index).thread;
                self.make_runnable(thread, now);
            }
        }
    }

    fn make_runnable(&mut self, thread: Rc<SimulatedThread>, time: Duration) {
        self.next_event = self.next_event.min(time);
        if thread.program == Program::Remote {
            self.resume_at(thread, time);
        } else if self.free_processors > 0 {
            self.free_processors -= 1;
            // The delay includes the thread's own work of waking up, but it may still be falling asleep.
            let earliest = thread.stopped.get() + span(self.costs.sleep);
            self.dispatch(thread, earliest.max(time + span(self.costs.wake_delay)));
        } else {
            self.queued.push_back(Entry { thread, time });
        }
    }

    /// Lets a thread begin a time slice at `time`, when the switch to it has ended.
    fn dispatch(&mut self, thread: Rc<SimulatedThread>, time: Duration) {
        let switch = span(self.costs.sleep);
        thread.processor_time.update(|total| total + switch);
        thread.slice_end.set(time + TIME_SLICE);
        self.resume_at(thread, time);
    }

    fn resume_at(&mut self, thread: Rc<SimulatedThread>, time: Duration) {
        let place = self.running.partition_point(|entry| entry.time > time);
        self.running.insert(place, Entry { thread, time });
    }

    /// True if the current thread has to let others catch up with it, or to give up its processor.
    pub(super) fn is_ahead(&mut self, thread: &SimulatedThread, now: Duration) -> bool {
        self.wake_blocked(now);
        now.saturating_sub(SLACK) > self.next_event || now >= thread.slice_end.get()
    }

    /// Takes back the thread that `ran` until `now`.
    pub(super) fn put_back(&mut self, thread: Rc<SimulatedThread>, now: Duration, ran: Duration) {
        thread.stopped.set(now);
        let is_throttled = thread.program == Program::Server && self.exceeds_quota(now, ran);
        let is_local = thread.program != Program::Remote;
        let deadline = match thread.wait.get() {
            Wait::Sleep(end) => end,
            Wait::Event { .. } if thread.has_event() => now,
            Wait::Event { timeout, .. } => timeout.map_or(Duration::MAX, |timeout| timeout.end),
        };
        if matches!(thread.wait.get(), Wait::Sleep(Duration::MAX)) {
            // It has ended.
        } else if deadline > now {
            self.add(thread, deadline);
        } else if is_throttled {
            thread.wait.set(Wait::Sleep(self.period_end));
            thread
                .waited
                .update(|total| total + (self.period_end - now));
            self.add(thread, self.period_end);
        } else if now < thread.slice_end.get() {
            return self.resume_at(thread, now);
        } else if is_local && !self.queued.is_empty() {
            self.queued.push_back(Entry { thread, time: now });
        } else {
            thread.slice_end.set(now + TIME_SLICE);
            return self.resume_at(thread, now);
        }
        if is_local {
            self.release_processor(now);
        }
    }

    fn release_processor(&mut self, now: Duration) {
        let Some(Entry { thread, time }) = self.queued.pop_front() else {
            return self.free_processors += 1;
        };
        thread
            .waited
            .update(|total| total + now.saturating_sub(time));
        self.dispatch(thread, now.max(time) + span(self.costs.sleep));
    }

    fn exceeds_quota(&mut self, now: Duration, ran: Duration) -> bool {
        while now >= self.period_end {
            self.period_end += QUOTA_PERIOD;
            self.quota_used = Duration::ZERO;
        }
        self.quota_used += ran;
        self.quota.is_some_and(|quota| self.quota_used > quota)
    }
}

/// Measures the real time of the server's code.
pub(super) struct CodeTimer {
    clock: fn() -> u64,
    nanos_per_unit: f64,
    /// The units that pass between two readings without any code. They would make each counted access look slow.
    own_units: u64,
    /// The last reading. None while the machine's own code runs, or that of another program.
    last: Cell<Option<u64>>,
    /// The time that the real thread has spent without a processor, plus a constant.
    absent: Cell<Duration>,
}

impl CodeTimer {
    pub(super) fn new() -> Self {
        let rate = Rate::begin();
        std::thread::sleep(Duration::from_millis(20));
        let clock = stopwatch::clock();
        let empty_laps = (0..1000).map(|_| clock().abs_diff(clock()));
        CodeTimer {
            clock,
            own_units: empty_laps.min().unwrap_or(0),
            nanos_per_unit: rate.nanos_per_unit(),
            last: Cell::default(),
            absent: Cell::new(absence()),
        }
    }

    pub(super) fn start(&self) {
        self.last.set(Some((self.clock)() + self.own_units));
    }

    /// Returns true if the timer was running.
    pub(super) fn stop(&self) -> bool {
        self.last.take().is_some()
    }

    /// The time since the start or the last call.
    #[inline]
    pub(super) fn lap(&self) -> Duration {
        let Some(last) = self.last.get() else {
            return Duration::ZERO;
        };
        let now = (self.clock)();
        self.last.set(Some(now));
        let took = span(now.saturating_sub(last) as f64 * self.nanos_per_unit);
        if took < SUSPICIOUS {
            return took;
        }
        let absent = absence();
        took.saturating_sub(absent.saturating_sub(self.absent.replace(absent)))
    }
}

fn absence() -> Duration {
    use crate::load::read_clock;
    use rustix::time::ClockId;
    read_clock(ClockId::Monotonic).saturating_sub(read_clock(ClockId::ThreadCPUTime))
}

/// The state that only a machine with costs has.
pub(super) struct Timing {
    pub(super) costs: Costs,
    pub(super) scheduler: RefCell<Scheduler>,
    pub(super) lines: RefCell<Lines>,
    pub(super) timer: CodeTimer,
    /// The last reading for the mesh, whose clock must not fall back when another thread runs.
    pub(super) last_stamp: Cell<Duration>,
}

#[cfg(test)]
mod tests {
    use super::super::{Conditions, Signal, Simulation, spend};
    use super::*;

    /// The time in milliseconds at which the last of `threads` has worked for 200 ms.
    fn end_of(threads: usize, program: Program, conditions: Conditions) -> u128 {
        let conditions = Conditions {
            costs: Some(Costs::default()),
            ..conditions
        };
        let machine = Simulation::new(0, conditions, Duration::ZERO);
        for _ in 0..threads {
            // Without its own duration, so that the result is exact.
            let work =
                || super::super::own_machine().in_kernel(|| (0..200).for_each(|_| spend(1e6)));
            machine.spawn_as(program, "worker", work);
        }
        while machine.step() {}
        machine.now().as_millis()
    }

    #[test]
    fn threads_beyond_the_processors_take_turns() {
        let two = || Conditions {
            further_processors: 1,
            ..Conditions::default()
        };
        assert_eq!(end_of(2, Program::Neighbour, two()), 200);
        assert_eq!(end_of(6, Program::Neighbour, two()), 600);
        assert_eq!(end_of(6, Program::Remote, two()), 200);
    }

    #[test]
    fn each_woken_thread_runs_one_delay_after_its_own_wake_up() {
        let conditions = Conditions {
            further_processors: 1,
            costs: Some(Costs {
                wake: 5e3,
                sleep: 8e3,
                wake_delay: 20e3,
                ..Costs::default()
            }),
            ..Conditions::default()
        };
        let machine = Simulation::new(0, conditions, Duration::ZERO);
        let signals = [Signal::default(), Signal::default()];
        let micros = Rc::new(RefCell::new(Vec::new()));
        for signal in signals.clone() {
            let micros = micros.clone();
            machine.spawn_as(Program::Neighbour, "sleeper", move || {
                super::super::wait_for(|| signal.take().then_some(()));
                micros
                    .borrow_mut()
                    .push(super::super::own_machine().now().as_micros());
            });
        }
        machine.spawn_as(Program::Remote, "waker", move || {
            crate::thread::sleep(Duration::from_micros(100));
            signals.iter().for_each(Signal::wake);
        });
        while machine.step() {}
        assert_eq!(*micros.borrow(), [120, 125]);
    }

    #[test]
    fn a_quota_stops_only_the_server() {
        let limited = || Conditions {
            further_processors: 3,
            quota: Some(1),
            ..Conditions::default()
        };
        assert!(end_of(4, Program::Server, limited()) >= 700);
        assert_eq!(end_of(4, Program::Neighbour, limited()), 200);
    }
}
