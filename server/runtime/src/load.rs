//! Processor time: what a thread uses, and what other programs leave to this process.

use std::time::Duration;

use rustix::thread::CpuSet;
use rustix::time::{ClockId, clock_gettime};

use super::run_delay;

/// Times of a thread since its start. It has slept for the rest.
#[derive(Clone, Copy, Debug, Default)]
pub struct ThreadTimes {
    /// Time on a processor.
    pub running: Duration,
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
    /// 10 ms for each processor. None without `/proc/stat`, or if it has only zeros, as in some sandboxes.
    pub fn time_left(&self) -> Option<Duration> {
        simulated!(|_| None);
        let own = self.0.as_ref()?;
        let stat = std::fs::read_to_string("/proc/stat").ok()?;
        let ticks = idle_ticks(&stat, |it| it < CpuSet::MAX_CPU && own.is_set(it))
            .filter(|ticks| *ticks > 0)?;
        let idle =
            Duration::from_secs(ticks) / rustix::param::clock_ticks_per_second().max(1) as u32;
        idle.checked_add(read_clock(ClockId::ProcessCPUTime))
    }

    /// Total time that other programs have taken from the quota of this process's control group.
    /// None without a quota below the number of these processors.
    pub fn quota_taken(&self, quota: usize) -> Option<Duration> {
        simulated!(|_| None);
        self.0.as_ref().filter(|own| own.count() as usize > quota)?;
        let read = |path: String| std::fs::read_to_string(path).ok();
        let used = group_time(&read("/proc/self/cgroup".into())?, read)?;
        Some(used.saturating_sub(read_clock(ClockId::ProcessCPUTime)))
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

/// Processor time of the control group that `groups` names, as `/proc/self/cgroup` does. A container
/// may see its own group as the root.
fn group_time(groups: &str, read: impl Fn(String) -> Option<String>) -> Option<Duration> {
    groups.lines().find_map(|line| {
        let (controllers, group) = line.split_once(':')?.1.split_once(':')?;
        let read = |name| {
            [group, ""]
                .iter()
                .find_map(|group| read(format!("/sys/fs/cgroup/{controllers}{group}/{name}")))
        };
        match controllers {
            "" => read("cpu.stat")?
                .lines()
                .find_map(|it| it.strip_prefix("usage_usec ")?.parse().ok())
                .map(Duration::from_micros),
            _ => read("cpuacct.usage")?
                .trim()
                .parse()
                .ok()
                .map(Duration::from_nanos),
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_of_a_control_group_is_found_in_both_versions() {
        let read = |path: String| match &*path.replace("//", "/") {
            "/sys/fs/cgroup/a.service/cpu.stat" => Some("usage_usec 7\nuser_usec 5\n".to_owned()),
            "/sys/fs/cgroup/cpu,cpuacct/cpuacct.usage" => Some("9000\n".to_owned()),
            _ => None,
        };
        assert_eq!(
            group_time("0::/a.service\n", read),
            Some(Duration::from_micros(7))
        );
        assert_eq!(
            group_time("4:memory:/docker/1\n3:cpu,cpuacct:/docker/1\n", read),
            Some(Duration::from_micros(9))
        );
        assert_eq!(group_time("0::/other\n", read), None);
    }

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
