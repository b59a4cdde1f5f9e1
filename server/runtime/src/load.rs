//! Processor time: what a thread uses, and what other programs leave to this process.

use std::cell::Cell;
use std::time::Duration;

use rustix::thread::CpuSet;
use rustix::time::{ClockId, clock_gettime};

use super::run_delay;

thread_local! {
    static POLLED: Cell<Duration> = const { Cell::new(Duration::ZERO) };
}

/// Notes that the calling thread has polled for this long.
pub(super) fn count_polling(time: Duration) {
    POLLED.set(POLLED.get() + time);
}

/// Times of a thread since its start. It has slept for the rest.
#[derive(Clone, Copy, Debug, Default)]
pub struct ThreadTimes {
    /// Time on a processor.
    pub running: Duration,
    /// The part of it in which a core had no work, and polled instead of sleeping.
    pub polling: Duration,
    /// Time spent waiting for a processor, if the kernel tells it.
    pub waiting: Option<Duration>,
}

impl ThreadTimes {
    /// Reads the times of the calling thread.
    pub fn now() -> Self {
        simulated!(|machine| ThreadTimes {
            running: machine.processor_time(),
            ..ThreadTimes::default()
        });
        ThreadTimes {
            running: read_clock(ClockId::ThreadCPUTime),
            polling: POLLED.get(),
            waiting: run_delay::total(),
        }
    }
}

/// The processors on which this process may run.
#[derive(Clone, Debug)]
pub struct OwnProcessors(Option<CpuSet>);

impl OwnProcessors {
    /// Those of the calling thread, which must not be pinned yet.
    pub fn of_thread() -> Self {
        OwnProcessors(rustix::thread::sched_getaffinity(None).ok())
    }

    /// Total time that other programs have left on these processors: they were idle, or ran this process. It has a resolution of
    /// 10 ms for each processor. None without `/proc/stat`.
    pub fn time_left(&self) -> Option<Duration> {
        simulated!(|_| None);
        let own = self.0.as_ref()?;
        let stat = std::fs::read_to_string("/proc/stat").ok()?;
        let ticks = idle_ticks(&stat, |it| it < CpuSet::MAX_CPU && own.is_set(it))?;
        let idle =
            Duration::from_secs(ticks) / rustix::param::clock_ticks_per_second().max(1) as u32;
        idle.checked_add(read_clock(ClockId::ProcessCPUTime))
    }
}

fn read_clock(clock: ClockId) -> Duration {
    clock_gettime(clock).try_into().unwrap_or_default()
}

/// Adds up the columns `idle` and `iowait` of the lines `cpu0`, `cpu1` .. for which `is_own` is true. None if there is no such
/// line.
fn idle_ticks(stat: &str, is_own: impl Fn(usize) -> bool) -> Option<u64> {
    let of_line = |line: &str| {
        let mut words = line.split_ascii_whitespace();
        let processor = words.next()?.strip_prefix("cpu")?.parse().ok()?;
        let idle: u64 = words.nth(3)?.parse().ok()?;
        let iowait = words.next()?.parse().ok()?;
        is_own(processor).then(|| idle.saturating_add(iowait))
    };
    stat.lines().filter_map(of_line).reduce(u64::saturating_add)
}

#[cfg(test)]
mod tests {
    use super::*;

    const STAT: &str = "cpu  9 9 9 1110 33 9 9\ncpu0 3 3 3 1000 1 3 3\ncpu1 3 3 3 100 2 3 3\ncpu12 3 3 3 10 30 3 3\n\
                        intr 1 2 3 4 5 6\ncpu3 1 2\n";

    #[test]
    fn only_own_processors_count() {
        assert_eq!(idle_ticks(STAT, |_| true), Some(1143));
        assert_eq!(idle_ticks(STAT, |it| it >= 1), Some(142));
        assert_eq!(idle_ticks(STAT, |it| it == 3), None);
        assert_eq!(idle_ticks("", |_| true), None);
    }

    #[test]
    fn work_counts_for_the_thread_and_as_time_that_was_left() {
        const WORK: Duration = Duration::from_millis(50);
        let processors = OwnProcessors::of_thread();
        let (left, began) = (processors.time_left().unwrap(), ThreadTimes::now());
        while ThreadTimes::now().running < began.running + WORK {}
        // Time may move between the columns of idle and iowait, which are rounded separately.
        assert!(processors.time_left().unwrap() >= left + WORK / 2);
    }
}
