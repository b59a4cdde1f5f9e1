//! Processor time and memory as reported by the kernel: for processes, for finished children, and for the whole machine.
//!
//! All times are sums of user and system time. Except for [`process_time`] they have the resolution of the kernel's ticks,
//! usually 10 ms.

use std::fs;
use std::time::Duration;

use nix::time::{clock_getcpuclockid, clock_gettime};
use nix::unistd::Pid;
use rustix::process::{Resource, getrlimit, setrlimit};

use crate::Failure;

/// User and system time of process `pid`, without its children.
///
/// # Errors
/// The process does not exist.
pub fn process_time(pid: u32) -> Result<Duration, Failure> {
    let clock = clock_getcpuclockid(Pid::from_raw(pid.try_into()?))?;
    Ok(clock_gettime(clock)?.into())
}

/// User and system time of all children of this process that have ended and were waited for.
///
/// # Errors
/// There is no `/proc`.
pub fn ended_children_time() -> Result<Duration, Failure> {
    children_time(&fs::read_to_string("/proc/self/stat")?)
}

/// Time for which processors were busy, or withheld by a hypervisor.
///
/// # Errors
/// There is no `/proc`.
pub fn busy_time() -> Result<Duration, Failure> {
    // Fields: user nice system idle iowait irq softirq steal. Time of guests is part of user.
    let [user, nice, system, _, _, irq, softirq, steal] = processor_times()?;
    Ok(ticks(user + nice + system + irq + softirq + steal))
}

/// Time for which a hypervisor withheld processors although there was work to do.
///
/// # Errors
/// There is no `/proc`.
pub fn stolen_time() -> Result<Duration, Failure> {
    let [.., steal] = processor_times()?;
    Ok(ticks(steal))
}

/// Process IDs of unrelated programs on this machine.
#[derive(Debug)]
pub struct Bystanders(Vec<u32>);

impl Bystanders {
    /// All running processes except `measured`. Kernel threads are excluded, because they mostly work for the measured
    /// programs.
    ///
    /// # Errors
    /// There is no `/proc`.
    pub fn without(measured: &[u32]) -> Result<Self, Failure> {
        let mut pids = Vec::new();
        for entry in fs::read_dir("/proc")? {
            let pid = entry?.file_name().to_str().and_then(|it| it.parse().ok());
            // Kernel threads have no resident memory.
            let is_one = |pid: &u32| !measured.contains(pid) && resident_bytes(*pid).is_ok();
            pids.extend(pid.filter(is_one));
        }
        Ok(Bystanders(pids))
    }

    /// User and system time of those processes that still run.
    pub fn time(&self) -> Duration {
        let times = self.0.iter().filter_map(|pid| process_time(*pid).ok());
        times.sum()
    }
}

/// Raises the limit of open files to `count`, or to the hard limit, for this process and the programs it starts.
///
/// # Errors
/// The kernel refuses.
pub fn allow_open_files(count: u64) -> Result<(), Failure> {
    let mut limit = getrlimit(Resource::Nofile);
    if let Some(current) = limit.current {
        let most = limit.maximum.unwrap_or(u64::MAX);
        limit.current = Some(count.min(most).max(current));
        setrlimit(Resource::Nofile, limit)?;
    }
    Ok(())
}

/// Number of processors of this machine, including those outside the affinity mask of the calling thread.
///
/// # Errors
/// No `/proc`.
pub fn processors() -> Result<usize, Failure> {
    let stat = fs::read_to_string("/proc/stat")?;
    // The first line is the sum of all processors.
    let lines = stat.lines().filter(|line| line.starts_with("cpu")).count();
    Ok(lines.saturating_sub(1).max(1))
}

/// Model of the processors and version of the kernel.
///
/// # Errors
/// There is no `/proc`.
pub fn description() -> Result<String, Failure> {
    let processors = fs::read_to_string("/proc/cpuinfo")?;
    let mut lines = processors.lines();
    let model = lines.find_map(|line| line.strip_prefix("model name")?.split_once(": "));
    let model = model.map_or(std::env::consts::ARCH, |(_, model)| model);
    let kernel = fs::read_to_string("/proc/sys/kernel/osrelease")?;
    Ok(format!("{model}, Linux {}", kernel.trim()))
}

/// Times of all processors since the system start, in ticks.
fn processor_times() -> Result<[u64; 8], Failure> {
    let stat = fs::read_to_string("/proc/stat")?;
    let line = stat.lines().next().ok_or("/proc/stat is empty")?;
    let mut fields = line
        .split_ascii_whitespace()
        .skip(1)
        .map_while(|field| field.parse().ok());
    Ok(std::array::from_fn(|_| fields.next().unwrap_or(0)))
}

/// Resident memory of process `pid` in bytes.
///
/// # Errors
/// The process does not exist.
pub fn resident_bytes(pid: u32) -> Result<u64, Failure> {
    kibibytes(&format!("/proc/{pid}/status"), "VmRSS:")
}

/// Number of times that the current threads of process `pid` have gone to sleep.
///
/// # Errors
/// The process does not exist.
pub fn sleeps(pid: u32) -> Result<u64, Failure> {
    let mut sum = 0;
    for task in fs::read_dir(format!("/proc/{pid}/task"))? {
        // A thread may have ended meanwhile.
        let status = fs::read_to_string(task?.path().join("status")).unwrap_or_default();
        let mut lines = status.lines();
        if let Some(count) = lines.find_map(|line| line.strip_prefix("voluntary_ctxt_switches:")) {
            sum += count.trim().parse::<u64>()?;
        }
    }
    Ok(sum)
}

/// Number of calls of `write` and its variants by process `pid`. Calls of `send` don't count.
///
/// # Errors
/// The process does not exist.
pub fn writes(pid: u32) -> Result<u64, Failure> {
    let text = fs::read_to_string(format!("/proc/{pid}/io"))?;
    let count = text.lines().find_map(|line| line.strip_prefix("syscw:"));
    Ok(count.ok_or("the kernel counts no writes")?.trim().parse()?)
}

/// Private memory of all processes on this machine in bytes; memory shared between a process and its children counts once. A
/// sum over processes is avoided, because the kernel would scan all their pages and delay them.
///
/// # Errors
/// There is no `/proc`.
pub fn anonymous_bytes() -> Result<u64, Failure> {
    kibibytes("/proc/meminfo", "AnonPages:")
}

/// Value of a line in a file of `/proc`, in bytes.
fn kibibytes(file: &str, name: &str) -> Result<u64, Failure> {
    let text = fs::read_to_string(file)?;
    let line = text.lines().find_map(|line| line.strip_prefix(name));
    let line = line.ok_or_else(|| format!("no {name} in {file}"))?;
    let number: u64 = line.trim().trim_end_matches("kB").trim().parse()?;
    Ok(number << 10)
}

/// Time of finished children from a line of `/proc/PID/stat`.
fn children_time(stat: &str) -> Result<Duration, Failure> {
    // The second field is the program's name in parentheses, which may contain any character.
    let behind_name = stat.rfind(") ").ok_or("a stat line without a name")? + 2;
    let mut fields = stat[behind_name..].split_ascii_whitespace().skip(13);
    let mut next =
        || -> Result<u64, Failure> { Ok(fields.next().ok_or("a short stat line")?.parse()?) };
    Ok(ticks(next()? + next()?))
}

fn ticks(count: u64) -> Duration {
    Duration::from_millis(count * 1000 / rustix::param::clock_ticks_per_second().max(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stat_line_is_read_behind_a_name_with_spaces_and_parentheses() {
        let stat = "17 (a ) b) S 1 2 3 4 5 6 7 8 9 10 300 200 40 50 0 0";
        assert_eq!(children_time(stat).unwrap(), ticks(90));
        assert!(children_time("17 (short) S 1").is_err());
    }

    #[test]
    fn measured_processes_are_not_unrelated_ones() {
        let own = std::process::id();
        let is_one = |measured: &[u32]| Bystanders::without(measured).unwrap().0.contains(&own);
        assert!(is_one(&[]) && !is_one(&[own]));
    }

    #[test]
    fn a_pinned_thread_counts_all_processors() {
        let all = std::thread::available_parallelism().unwrap().get();
        let pinned = std::thread::spawn(|| {
            crate::processors::Processors::one(0).stay().unwrap();
            processors().unwrap()
        });
        assert!(pinned.join().unwrap() >= all);
    }

    #[test]
    fn own_figures_are_plausible() {
        let pid = std::process::id();
        assert!(resident_bytes(pid).unwrap() > 100 << 10);
        assert!(anonymous_bytes().unwrap() > 100 << 10);
        assert!(process_time(pid).unwrap() <= busy_time().unwrap());
    }
}
