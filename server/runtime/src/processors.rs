//! The processors that the cores may use, the pinning of threads, and detection of seccomp filters that forbid it.
//!
//! By default cores are not pinned: the system moves sleeping cores to idle processors. Clients on the same machine need
//! processors, too, and a client on the processor of a pinned core is interrupted by that core with every request.

use std::io;
use std::path::PathBuf;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::control_group::{Reader, directories, read_file};
use parking_lot::Mutex;
use rustix::thread::CpuSet;

use crate::clock::Instant;

/// Time for which a [`ProcessorCount`] keeps its number. Counting reads several files.
const COUNT_PERIOD: Duration = Duration::from_secs(1);

/// Unset if no thread of this process is pinned.
static LISTS: OnceLock<Lists> = OnceLock::new();

/// True if a seccomp filter would kill the process for changing priority or processors.
static IS_FORBIDDEN: AtomicBool = AtomicBool::new(false);

/// The processors for each kind of thread. An empty list stands for all processors of the process.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Lists {
    /// `server_cpulist`.
    pub cores: Vec<usize>,
    /// `bio_cpulist`.
    pub background: Vec<usize>,
    /// `bgsave_cpulist`.
    pub snapshot: Vec<usize>,
    /// `aof_rewrite_cpulist`.
    pub rewrite: Vec<usize>,
}

impl Lists {
    /// Puts the lists into force for all later threads. Only the first call has an effect.
    pub fn install(self) {
        if self != Lists::default() && !IS_FORBIDDEN.load(Ordering::Relaxed) {
            let _ = LISTS.set(self);
        }
    }
}

/// The processors of `list` that the process may not use now.
pub fn unavailable_among(list: &[usize]) -> Vec<usize> {
    let allowed = of_process();
    list.iter()
        .copied()
        .filter(|processor| allowed.is_some_and(|allowed| !allowed.is_set(*processor)))
        .collect()
}

/// The work of a thread that is no core.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Work {
    /// Writing a snapshot, to a file or to replicas.
    Snapshot,
    /// Writing the base of the append-only file.
    Rewrite,
    /// Any other.
    Background,
}

/// Moves the calling thread to the processors for `work`. A new thread would otherwise share the one processor of the core
/// that has started it.
pub fn place_thread(work: Work) {
    let Some(lists) = LISTS.get() else { return };
    let list = match work {
        Work::Snapshot => &lists.snapshot,
        Work::Rewrite => &lists.rewrite,
        Work::Background => &lists.background,
    };
    if let Some(set) = usable_among(list) {
        // After a failure the thread still runs, only not where it should.
        let _ = rustix::thread::sched_setaffinity(None, &set);
    }
}

/// The processors that the process may use now. The C library is asked, as by the standard library, so that a preloaded
/// library can report others.
fn of_process() -> Option<CpuSet> {
    let mut allowed = CpuSet::new();
    // SAFETY: a set of zeros is valid, the call writes at most its size, and each tested processor is within it.
    unsafe {
        let mut mask: libc::cpu_set_t = std::mem::zeroed();
        // The main thread is never pinned, and the kernel keeps its mask in line with the cpuset.
        if libc::sched_getaffinity(libc::getpid(), size_of_val(&mask), &raw mut mask) != 0 {
            return None;
        }
        for processor in 0..CpuSet::MAX_CPU.min(8 * size_of_val(&mask)) {
            if libc::CPU_ISSET(processor, &mask) {
                allowed.set(processor);
            }
        }
    }
    Some(allowed)
}

/// The processors of `list` that the process may use now, or all that it may use if the list has none of them.
fn usable_among(list: &[usize]) -> Option<CpuSet> {
    let allowed = of_process()?;
    let mut usable = CpuSet::new();
    for &processor in list {
        if allowed.is_set(processor) {
            usable.set(processor);
        }
    }
    Some(if usable.count() > 0 { usable } else { allowed })
}

/// Number of processors that the cores may use now, by affinity, `server_cpulist` and quota. At least 1.
pub(crate) fn count() -> usize {
    let list = LISTS.get().map_or(&[][..], |lists| &lists.cores);
    let usable = match usable_among(list) {
        Some(set) => set.count() as usize,
        None => std::thread::available_parallelism().map_or(1, std::num::NonZero::get),
    };
    let quota = quota(&read_file);
    usable.min(quota.unwrap_or(usize::MAX)).max(1)
}

/// The lowest quota of the process's control group and its parents, in whole processors.
fn quota(read: Reader<'_>) -> Option<usize> {
    let of_group = |group: PathBuf| {
        let read = |name| read(&group.join(name));
        let of_version_1 = || Some(read("cpu.cfs_quota_us")? + " " + &read("cpu.cfs_period_us")?);
        let text = read("cpu.max").or_else(of_version_1)?;
        let mut numbers = text
            .split_whitespace()
            .map_while(|word| word.parse::<usize>().ok());
        numbers.next()?.checked_div(numbers.next()?)
    };
    directories("cpu", read)
        .into_iter()
        .filter_map(of_group)
        .min()
}

/// A recent result of [`available_cores`](crate::event_loop::available_cores). It is renewed by its readers, so it needs no timer.
#[derive(Debug, Default)]
pub struct ProcessorCount(Mutex<Option<Counted>>);

#[derive(Debug)]
struct Counted {
    processors: usize,
    at: Instant,
}

impl ProcessorCount {
    /// The number of processors, at most a second ago.
    pub fn get(&self) -> usize {
        simulated!(|_| crate::event_loop::available_cores());
        self.get_at(Instant::now(), count)
    }

    fn get_at(&self, now: Instant, count: impl FnOnce() -> usize) -> usize {
        let mut last = self.0.lock();
        last.take_if(|last| now >= last.at + COUNT_PERIOD);
        let counted = || Counted {
            processors: count(),
            at: now,
        };
        last.get_or_insert_with(counted).processors
    }
}

/// Pins the calling thread to a processor, unless a filter forbids that.
///
/// # Errors
/// The processor does not exist, or this process may not use it.
pub(super) fn stay_on(processor: usize) -> io::Result<()> {
    if IS_FORBIDDEN.load(Ordering::Relaxed) {
        return Ok(());
    }
    let mut set = CpuSet::new();
    set.set(processor);
    Ok(rustix::thread::sched_setaffinity(None, &set)?)
}

/// Lowers the priority of the calling thread by `niceness`, from 0 to 19. Failure is ignored, as priority is only an
/// optimisation.
pub fn yield_to_others(niceness: i32) {
    if !IS_FORBIDDEN.load(Ordering::Relaxed) && !crate::clock::is_simulated() {
        let _ = rustix::process::nice(niceness);
    }
}

/// Tests whether a seccomp filter, as systemd units may have one, allows this process to set priorities and processors. If not,
/// later attempts are skipped. Returns true if they are allowed.
///
/// # Safety
/// The process must have a single thread.
pub unsafe fn try_scheduling() -> bool {
    // SAFETY: guaranteed by the caller.
    let is_allowed = !is_filtered() || unsafe { survives() };
    IS_FORBIDDEN.store(!is_allowed, Ordering::Relaxed);
    is_allowed
}

/// True if a seccomp filter is in force.
pub(super) fn is_filtered() -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mut modes = status
        .lines()
        .filter_map(|line| line.strip_prefix("Seccomp:"));
    modes.any(|mode| mode.trim() == "2")
}

/// Tries both system calls in a child process. Returns true if the child survives.
///
/// # Safety
/// The process must have a single thread.
unsafe fn survives() -> bool {
    // SAFETY: as there is one thread, the child gets all locks in a usable state. It only makes system calls, and exits.
    unsafe {
        let child = libc::fork();
        if child == 0 {
            // The filter may kill the child: suppress the core dump.
            libc::prctl(libc::PR_SET_DUMPABLE, 0);
            // Neither call changes anything: the child keeps its own priority, and an empty set of processors is refused.
            libc::setpriority(libc::PRIO_PROCESS, 0, 0);
            let none: libc::cpu_set_t = std::mem::zeroed();
            libc::sched_setaffinity(0, size_of::<libc::cpu_set_t>(), &raw const none);
            libc::_exit(0);
        }
        let mut status = 0;
        while child > 0 && libc::waitpid(child, &raw mut status, 0) < 0 {
            if io::Error::last_os_error().kind() != io::ErrorKind::Interrupted {
                return false;
            }
        }
        child > 0 && libc::WIFEXITED(status)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn quota_of(groups: &str) -> Option<usize> {
        quota(&|path| {
            let text = match path.to_str()? {
                "/proc/self/cgroup" => groups,
                "/sys/fs/cgroup/pod/cpu.max" => "290000 100000\n",
                "/sys/fs/cgroup/pod/large/cpu.max" => "800000 100000\n",
                "/sys/fs/cgroup/pod/small/cpu.max" => "50000 50000\n",
                "/sys/fs/cgroup/free/cpu.max" => "max 100000\n",
                "/sys/fs/cgroup/cpu/cpu.cfs_quota_us" => "400000\n",
                "/sys/fs/cgroup/cpu/cpu.cfs_period_us" => "100000\n",
                _ => return None,
            };
            Some(text.to_owned())
        })
    }

    #[test]
    fn the_lowest_quota_of_a_group_and_its_parents_counts() {
        assert_eq!(quota_of("0::/pod/large\n"), Some(2));
        assert_eq!(quota_of("0::/pod/small\n"), Some(1));
        assert_eq!(quota_of("0::/free\n"), None);
        assert_eq!(
            quota_of("4:cpuset:/\n3:cpu,cpuacct:/docker/1\n0::/\n"),
            Some(4)
        );
    }

    #[test]
    fn processors_are_counted_once_a_second() {
        let count = ProcessorCount::default();
        let start = Instant::now();
        for millis in 0..3000 {
            let now = start + Duration::from_millis(millis as u64);
            assert_eq!(count.get_at(now, || millis), millis / 1000 * 1000);
        }
    }

    #[test]
    fn a_pinned_thread_counts_the_processors_of_the_process() {
        let pinned = std::thread::spawn(|| {
            stay_on(rustix::thread::sched_getcpu()).unwrap();
            count()
        });
        assert_eq!(pinned.join().unwrap(), count());
    }
}
