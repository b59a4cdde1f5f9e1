//! The cache lines and locks that the cores of a machine with costs share.
//!
//! 1. A core reads a line for free if it has a copy, and writes it for free if it has the only one.
//! 2. Any other access takes a miss, or a longer one if it needs another socket. The cores are dealt to the sockets in turn.
//! 3. Reads that follow each other at once overlap, as in a loop over all cores.
//! 4. A line goes to one writer at a time, and a lock to one holder. The others wait.
//! 5. A core that waits long for a lock falls asleep.
//!
//! A thread can't be suspended at each access, as it may hold a real lock. So accesses arrive out of the order of their times,
//! and each line has a calendar, in which a writer takes the first gap.

use std::collections::HashMap;
use std::ops::Range;
use std::time::Duration;

use engine::order::{CoreSet, ShardId};

use super::costs::{Costs, span};

/// Time that a processor runs on beyond a load that misses: some hundred instructions. Assumed.
const LOOK_AHEAD: Duration = Duration::from_nanos(50);
/// Time for which a mutex spins before its thread sleeps: a hundred pauses. Assumed.
const LOCK_SPIN: Duration = Duration::from_micros(3);

/// A use of a shared line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Access {
    Read,
    Write,
    /// Takes a mutex, changes one line that its last holder has written, and releases it.
    Lock,
}

struct Line {
    copies: CoreSet,
    /// The periods in which a writer has it, in their order and without overlap.
    calendar: Vec<Range<Duration>>,
}

impl Line {
    /// Takes the first gap of `length` from `now` on, and returns the wait for it.
    fn reserve(&mut self, now: Duration, length: Duration) -> Duration {
        let mut place = self.calendar.partition_point(|taken| taken.end <= now);
        let mut start = now;
        while let Some(taken) = self.calendar.get(place)
            && taken.start < start + length
        {
            start = taken.end;
            place += 1;
        }
        self.calendar.insert(place, start..start + length);
        start - now
    }
}

/// All lines that cores have reported.
pub(super) struct Lines {
    costs: Costs,
    sockets: usize,
    by_number: HashMap<usize, Line>,
    /// The core that has last missed in a read, and the end of that miss.
    last_fetch: Option<(ShardId, Duration)>,
    /// No thread has an earlier clock, so calendars can forget what has ended by then.
    pub(super) past: Duration,
}

impl Lines {
    pub(super) fn new(costs: Costs, sockets: usize) -> Self {
        Lines {
            costs,
            sockets,
            by_number: HashMap::new(),
            last_fetch: None,
            past: Duration::ZERO,
        }
    }

    /// The time that an access of `core` takes if it begins `now`.
    pub(super) fn access(
        &mut self,
        core: ShardId,
        address: usize,
        access: Access,
        now: Duration,
    ) -> Duration {
        let costs = &self.costs;
        let line = self.by_number.entry(address / 64).or_insert_with(|| Line {
            copies: CoreSet::from_iter([core]),
            calendar: Vec::new(),
        });
        let is_far = |other: ShardId| other.index() % self.sockets != core.index() % self.sockets;
        let distance = |is_far| if is_far { costs.other_socket } else { 1.0 };
        if access == Access::Read {
            if line.copies.contains(core) {
                return Duration::ZERO;
            }
            let follows = |(last, end)| last == core && now <= end + LOOK_AHEAD;
            let nanos = match self.last_fetch.is_some_and(follows) {
                true => costs.line,
                false => costs.miss,
            };
            let took = span(nanos * distance(line.copies.iter().all(is_far)));
            line.copies.insert(core);
            self.last_fetch = Some((core, now + took));
            return took;
        }
        if line.copies.iter().eq([core]) {
            return Duration::ZERO;
        }
        let length = span(costs.miss * distance(line.copies.iter().any(is_far)));
        line.copies = CoreSet::from_iter([core]);
        line.calendar.retain(|taken| taken.end > self.past);
        let wait = line.reserve(now, length);
        match access {
            Access::Lock if wait > LOCK_SPIN => wait + span(costs.wake_delay) + length,
            _ => wait + length,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Access::{Lock, Read, Write};
    use super::*;

    /// Returns the nanoseconds of an access by its core, line and time. Core 0 has written the first two lines.
    fn machine(sockets: usize) -> impl FnMut(u16, Access, usize, u64) -> u128 {
        let costs = Costs {
            miss: 100.0,
            line: 10.0,
            wake_delay: 20_000.0,
            other_socket: 3.0,
            ..Costs::default()
        };
        let mut lines = Lines::new(costs, sockets);
        let mut took = move |core, access, line: usize, now| {
            let now = Duration::from_nanos(now);
            lines
                .access(ShardId(core), 64 * line, access, now)
                .as_nanos()
        };
        assert_eq!(took(0, Write, 0, 0) + took(0, Write, 1, 0), 0);
        took
    }

    #[test]
    fn a_copy_is_free_until_another_core_writes() {
        let mut took = machine(1);
        assert_eq!(took(1, Read, 0, 1000), 100);
        assert_eq!(took(1, Read, 0, 2000), 0);
        assert_eq!(took(0, Write, 0, 3000), 100);
        assert_eq!(took(0, Write, 0, 4000), 0);
        assert_eq!(took(1, Read, 0, 5000), 100);
    }

    #[test]
    fn a_line_crosses_to_another_socket_once() {
        let mut took = machine(2);
        assert_eq!(took(2, Read, 0, 1000), 100);
        assert_eq!(took(1, Read, 0, 2000), 300);
        assert_eq!(took(3, Read, 0, 3000), 100);
        assert_eq!(took(0, Write, 0, 4000), 300);
    }

    #[test]
    fn reads_in_a_row_overlap() {
        let mut took = machine(1);
        assert_eq!(took(1, Read, 0, 0), 100);
        assert_eq!(took(1, Read, 1, 105), 10);
    }

    #[test]
    fn writers_wait_only_for_those_of_the_same_time() {
        let mut took = machine(1);
        assert_eq!(took(1, Write, 0, 1000), 100);
        assert_eq!(took(2, Write, 0, 1000), 200);
        assert_eq!(took(3, Write, 0, 500), 100);
        assert_eq!(took(4, Write, 0, 950), 350);
    }

    #[test]
    fn a_long_wait_for_a_lock_needs_a_wake_up() {
        let mut took = machine(1);
        for core in 1..=31 {
            assert_eq!(took(core, Lock, 0, 0), 100 * u128::from(core));
        }
        assert_eq!(took(32, Lock, 0, 0), 23_200);
    }
}
