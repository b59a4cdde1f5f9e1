//! Processor time: what a thread uses, and what other programs take from this process.

use std::path::Path;
use std::time::Duration;

use rustix::thread::CpuSet;
use rustix::time::{ClockId, clock_gettime};

use crate::control_group::{Reader, directories, read_file};

/// Times of a thread since its start. It has slept for the rest.
#[derive(Clone, Copy, Debug, Default)]
pub struct ThreadTimes {
    /// Time on a processor.
    pub running: Duration,
    /// Time spent waiting for a processor, if the kernel tells it.
    pub waiting: Option<Duration>,
}

/// Time that the calling thread has spent on a processor.
pub fn running_time() -> Duration {
    simulated!(|machine| machine.processor_time());
    read_clock(ClockId::ThreadCPUTime)
}

/// Processor time in the kernel and in user space, as getrusage(2) reports it for `who`.
pub fn system_and_user_time(who: libc::c_int) -> (Duration, Duration) {
    on_host!(|_, _| Default::default());
    // SAFETY: `rusage` consists of numbers, for which zeros are valid. The call fills it and keeps no pointer to it.
    let usage = unsafe {
        let mut usage: libc::rusage = std::mem::zeroed();
        libc::getrusage(who, &mut usage);
        usage
    };
    let duration = |time: libc::timeval| {
        Duration::from_secs(time.tv_sec.max(0) as u64)
            + Duration::from_micros(time.tv_usec.max(0) as u64)
    };
    (duration(usage.ru_stime), duration(usage.ru_utime))
}

/// The processors on which this process may run.
#[derive(Clone, Debug)]
pub struct OwnProcessors(Option<CpuSet>);

impl OwnProcessors {
    /// Those of the calling thread, which must not be pinned yet.
    pub fn of_thread() -> Self {
        OwnProcessors(rustix::thread::sched_getaffinity(None).ok())
    }

    /// Total time that other programs have taken from the `available` processors of this process: from the quota of its control
    /// group if that is the limit. None if the system does not tell. `/proc/stat` has a resolution of 10 ms for each processor.
    pub fn taken_by_others(&self, available: usize) -> Option<Duration> {
        simulated!(|machine| Some(machine.time_of(crate::simulation::Program::Neighbour)));
        let own = self.0.as_ref()?;
        let used = if own.count() as usize > available {
            group_time(&read_file)?
        } else {
            let is_own = |processor| processor < CpuSet::MAX_CPU && own.is_set(processor);
            let ticks = busy_ticks(&read_file(Path::new("/proc/stat"))?, is_own)?;
            Duration::from_secs(ticks) / rustix::param::clock_ticks_per_second().max(1) as u32
        };
        Some(used.saturating_sub(read_clock(ClockId::ProcessCPUTime)))
    }
}

pub(crate) fn read_clock(clock: ClockId) -> Duration {
    clock_gettime(clock).try_into().unwrap_or_default()
}

/// Adds up the time of programs and interrupts in the lines `cpu0`, `cpu1` .. for which `is_own` is true. None if there is no
/// such line. A processor without a line thus counts as free: lxcfs numbers the lines anew.
fn busy_ticks(stat: &str, is_own: impl Fn(usize) -> bool) -> Option<u64> {
    let of_line = |line: &str| {
        let mut words = line.split_ascii_whitespace();
        let processor = words.next()?.strip_prefix("cpu")?.parse().ok()?;
        let [user, nice, system, _idle, _iowait, irq, softirq] =
            std::array::from_fn(|_| words.next()?.parse().ok());
        let busy = [user?, nice?, system?, irq?, softirq?];
        is_own(processor).then(|| busy.into_iter().fold(0, u64::saturating_add))
    };
    stat.lines().filter_map(of_line).reduce(u64::saturating_add)
}

/// Processor time of the process's control group.
fn group_time(read: Reader<'_>) -> Option<Duration> {
    directories("cpuacct", read).iter().find_map(|group| {
        if let Some(nanos) = read(&group.join("cpuacct.usage")) {
            return nanos.trim().parse().ok().map(Duration::from_nanos);
        }
        let stat = read(&group.join("cpu.stat"))?;
        let micros = stat
            .lines()
            .find_map(|line| line.strip_prefix("usage_usec "))?;
        micros.parse().ok().map(Duration::from_micros)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_of_a_control_group_is_found_in_both_versions() {
        let time_of = |groups: &str| {
            group_time(&|path| {
                let text = match path.to_str()? {
                    "/proc/self/cgroup" => groups,
                    "/sys/fs/cgroup/a.service/cpu.stat" => "usage_usec 7\nuser_usec 5\n",
                    "/sys/fs/cgroup/cpuacct/cpuacct.usage" => "9000\n",
                    _ => return None,
                };
                Some(text.to_owned())
            })
        };
        assert_eq!(time_of("0::/a.service\n"), Some(Duration::from_micros(7)));
        assert_eq!(
            time_of("4:memory:/docker/1\n3:cpu,cpuacct:/docker/1\n"),
            Some(Duration::from_micros(9))
        );
        assert_eq!(time_of("0::/other\n"), None);
    }

    const STAT: &str = "cpu  9 9 9 1110 33 9 9\ncpu0 3 3 3 1000 1 3 3\ncpu1 3 3 3 100 2 3 3\ncpu12 3 3 3 10 30 3 3\n\
                        intr 1 2 3 4 5 6\ncpu3 1 2\n";

    #[test]
    fn only_own_processors_count() {
        assert_eq!(busy_ticks(STAT, |_| true), Some(45));
        assert_eq!(busy_ticks(STAT, |it| it >= 1), Some(30));
        assert_eq!(busy_ticks(STAT, |it| it == 3), None);
        assert_eq!(busy_ticks("", |_| true), None);
    }
}
