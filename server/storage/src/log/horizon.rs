//! The horizon: a time before which all cores have run and journaled all blocks that other writes may depend on.
//!
//! After a kill, a start restores the journal's writes up to the latest horizon. That is a state in which the server could have
//! been: it has all parts of a command on several shards or none, and no write of a pipeline without the earlier ones. Only
//! single commands may be missing, which no client knows to have run and on which no other write depends.
//!
//! A core finds out whether a time has become a horizon in shared memory, without a message. A core has
//! passed the time if its log is complete up to there, or if it has finished every counted block that was sent to it. So a sleeping core
//! holds nothing back.
//!
//! The counts are read first, and have a cache line that changes only with counted blocks. So a core that gets none, such as one
//! without keys, costs its readers no transfer between caches. The line that each tick rewrites is read only while a core is behind.
//!
//! A second horizon, with counts of its own, tells up to which time all messages for subscribers are on their way, and all
//! updates for search indexes are in their inboxes.
//!
//! Invariants:
//! - A block is counted before it is published. So a core that knows of a write also sees the count of all earlier blocks.
//! - A core reports after it has journaled, and before its flush.
//! - No wake-up is lost: a waiting core registers and then checks again; a reporting core reports and then looks for registrations.

use engine::order::{CoreSet, ShardId, Stamp};
use runtime::counted::{AtomicBool, AtomicU64};
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release, SeqCst};
use std::sync::atomic::{AtomicUsize, fence};

/// Reports of all cores.
#[derive(Debug, Default)]
pub struct Horizon {
    cores: Box<[(Reported, Demanded)]>,
    /// Number of the last active core, plus one. It changes only while all cores are at rest.
    active: AtomicUsize,
}

/// A core's progress at the end of a tick.
#[derive(Clone, Copy, Debug)]
pub struct Report {
    /// Horizon that covers all its writes.
    pub needed: Stamp,
    /// It has journaled all messages before this time, and all deliveries up to it.
    pub complete: Stamp,
    /// Number of counted blocks that it has received, unless some of their operations wait for locks or hold them.
    pub finished: Option<u64>,
}

/// The words that a core rewrites in each tick.
#[derive(Debug, Default)]
#[repr(align(64))]
struct Reported {
    needed: AtomicU64,
    complete: AtomicU64,
    /// The time for which it waits, or 0.
    awaited: AtomicU64,
}

/// The words that change only when something is demanded of a core.
#[derive(Debug, Default)]
#[repr(align(64))]
struct Demanded {
    /// Number of counted blocks that were sent to it.
    sent: AtomicU64,
    /// Number of those that it has finished. Only the core itself writes this.
    finished: AtomicU64,
    /// True if a core waits for its next report.
    is_awaited: AtomicBool,
}

impl Horizon {
    /// Creates the reports of `cores` cores.
    pub fn new(cores: u16) -> Self {
        Horizon {
            cores: (0..cores).map(|_| Default::default()).collect(),
            active: AtomicUsize::new(cores.into()),
        }
    }

    /// Ignores the cores after the `active` ones. They have finished all blocks, and get no more.
    pub fn expect_only(&self, active: &CoreSet) {
        self.active.store(
            active.iter().last().map_or(0, |core| core.index() + 1),
            Relaxed,
        );
    }

    #[inline]
    fn active(&self) -> &[(Reported, Demanded)] {
        &self.cores[..self.active.load(Relaxed)]
    }

    /// Counts a block that is about to be sent to `receiver`.
    #[inline]
    pub fn count_block(&self, receiver: ShardId) {
        self.cores[receiver.index()].1.sent.fetch_add(1, Release);
    }

    /// Publishes the progress of `core`. [`Horizon::wake_waiting`] must follow.
    #[inline]
    pub fn report(&self, core: ShardId, report: Report) {
        let (reported, demanded) = &self.cores[core.index()];
        reported.needed.store(report.needed.0, Release);
        reported.complete.store(report.complete.0, Release);
        if let Some(finished) = report.finished
            && finished != demanded.finished.load(Relaxed)
        {
            demanded.finished.store(finished, Release);
        }
    }

    /// The horizon that covers all writes which any core has reported.
    #[inline]
    pub fn needed(&self) -> Stamp {
        let needed = self.active().iter().map(|(it, _)| it.needed.load(Acquire));
        Stamp(needed.max().unwrap_or_default())
    }

    /// True if `time`, which some core has reported as needed, is a horizon.
    #[inline]
    pub fn is_reached(&self, time: Stamp) -> bool {
        (0..self.active().len()).all(|core| self.has_passed(core, time))
    }

    /// The latest time that all cores but `me` have passed. `past` is a time before this call, and the limit.
    pub fn passed_by_others(&self, me: ShardId, past: Stamp) -> Stamp {
        self.passed_among(self.active().len(), me, past)
    }

    /// The same for only the first `cores`.
    pub fn passed_among(&self, cores: usize, me: ShardId, past: Stamp) -> Stamp {
        let behind = (0..cores).filter(|core| *core != me.index() && !self.has_passed(*core, past));
        let complete = behind.map(|core| Stamp(self.cores[core].0.complete.load(Acquire)));
        complete.fold(past, Stamp::min)
    }

    /// As [`Horizon::is_reached`]. If the result is false, `waiter` is woken when it may have changed.
    #[inline]
    pub fn is_reached_or_wait(&self, time: Stamp, waiter: ShardId) -> bool {
        self.is_reached(time) || {
            self.cores[waiter.index()].0.awaited.store(time.0, Relaxed);
            self.is_reached_or_awaited(time)
        }
    }

    /// As [`Horizon::is_reached`]. If the result is false, a core that holds `time` back looks for waiters after its next report.
    fn is_reached_or_awaited(&self, time: Stamp) -> bool {
        let registers = |core: usize| {
            self.cores[core].1.is_awaited.store(true, Release);
            fence(SeqCst);
            self.has_passed(core, time)
        };
        (0..self.active().len()).all(|core| self.has_passed(core, time) || registers(core))
    }

    /// Ends the wait of `waiter`.
    #[inline]
    pub fn stop_waiting(&self, waiter: ShardId) {
        self.cores[waiter.index()].0.awaited.store(0, Relaxed);
    }

    /// Wakes the cores that wait for a time which has become a horizon with the last report of `core`. If another core still holds
    /// it back, the wait passes on to that one.
    #[inline]
    pub fn wake_waiting(&self, core: ShardId, mut wake: impl FnMut(ShardId)) {
        let is_awaited = &self.cores[core.index()].1.is_awaited;
        fence(SeqCst);
        if !is_awaited.load(Relaxed) || !is_awaited.swap(false, SeqCst) {
            return;
        }
        for ((reported, _), waiter) in self.active().iter().zip((0..).map(ShardId)) {
            match reported.awaited.load(Relaxed) {
                0 => {}
                time if self.is_reached_or_awaited(Stamp(time)) => wake(waiter),
                _ => {}
            }
        }
    }

    #[inline]
    fn has_passed(&self, core: usize, time: Stamp) -> bool {
        let (reported, demanded) = &self.cores[core];
        demanded.sent.load(Acquire) <= demanded.finished.load(Acquire)
            || reported.complete.load(Acquire) >= time.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WRITER: ShardId = ShardId(0);
    const OTHER: ShardId = ShardId(1);

    fn report(complete: u64, finished: Option<u64>) -> Report {
        Report {
            needed: Stamp(0),
            complete: Stamp(complete),
            finished,
        }
    }

    fn woken(horizon: &Horizon) -> Vec<ShardId> {
        let mut woken = Vec::new();
        horizon.wake_waiting(OTHER, |core| woken.push(core));
        woken
    }

    #[test]
    fn a_core_holds_the_horizon_back_only_while_it_has_earlier_work() {
        let horizon = Horizon::new(2);
        assert!(horizon.is_reached(Stamp(50)), "both cores sleep");
        horizon.count_block(OTHER);
        assert!(!horizon.is_reached(Stamp(50)), "a block is on its way");
        horizon.report(OTHER, report(40, None));
        assert!(!horizon.is_reached(Stamp(50)), "it waits for a lock");
        assert!(horizon.is_reached(Stamp(40)));
        horizon.report(OTHER, report(45, Some(1)));
        assert!(horizon.is_reached(Stamp(50)));
    }

    #[test]
    fn a_waiting_core_is_woken_once_its_time_is_passed() {
        let horizon = Horizon::new(2);
        horizon.count_block(OTHER);
        assert!(!horizon.is_reached_or_wait(Stamp(50), WRITER));
        horizon.report(OTHER, report(40, None));
        assert_eq!(woken(&horizon), []);
        horizon.report(OTHER, report(60, None));
        assert_eq!(woken(&horizon), [WRITER]);
        assert_eq!(woken(&horizon), []);
    }

    #[test]
    fn only_the_last_core_that_passes_wakes_the_waiting_one() {
        const LAST: ShardId = ShardId(2);
        let horizon = Horizon::new(3);
        [OTHER, LAST]
            .into_iter()
            .for_each(|it| horizon.count_block(it));
        assert!(!horizon.is_reached_or_wait(Stamp(50), WRITER));
        horizon.report(OTHER, report(60, None));
        assert_eq!(woken(&horizon), []);
        horizon.report(LAST, report(60, None));
        let mut woken = Vec::new();
        horizon.wake_waiting(LAST, |core| woken.push(core));
        assert_eq!(woken, [WRITER]);
    }
}
