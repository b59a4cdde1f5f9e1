//! The memory and threads that the process may use. `cores 0` and a percentage for `maxmemory`
//! depend on them.
//!
//! A container without a CPU limit sees all processors of its machine, however little memory it has.

use runtime::control_group::{Reader, directories, read_file};
use rustix::process::Resource;

/// Largest number of cores.
const MOST: u64 = 1024;

/// Bytes of the memory limit for each core. An idle core takes about 1 MiB, and a busy one some more for its buffers.
const MEMORY_PER_SHARD: u64 = 32 << 20;

/// Bytes of address space that the program, its libraries and its first threads take.
const PROGRAM_BYTES: u64 = 64 << 20;

/// Threads of the limit for each core. A core has up to two, the tier takes one, and one is left for files and probes.
const THREADS_PER_SHARD: u64 = 4;

/// The number of cores if `cores` is 0: one for each processor, unless the control group can't
/// afford that many. Logs the limit that lowers the number.
pub fn automatic_cores(processors: usize) -> u16 {
    let limits = Limits::of_process();
    let processors = (processors as u64).min(MOST);
    let (cores, reason) = limits.cores(processors);
    if let Some(reason) = reason {
        tracing::info!(
            "Using {cores} cores on {processors} processors, because of the {reason} limit of the control group or of `ulimit`. `cores` sets another number"
        );
    }
    cores as u16
}

/// Bytes that the process may use: the limit of its control group or of its address space, or the machine's memory if that is less.
pub fn available_memory() -> u64 {
    let system = rustix::system::sysinfo();
    let machine = system.totalram as u64 * u64::from(system.mem_unit.max(1));
    machine.min(Limits::of_process().memory.unwrap_or(u64::MAX))
}

/// Bytes that `ulimit -v` and `ulimit -d` leave beside the program itself, if one of them is set.
pub fn usable_address_space() -> Option<u64> {
    let limit = |resource| rustix::process::getrlimit(resource).current;
    let beside_program = limit(Resource::As).map(|bytes| bytes.saturating_sub(PROGRAM_BYTES));
    beside_program
        .into_iter()
        .chain(limit(Resource::Data))
        .min()
}

/// Number of threads that the control group and the user's limit of processes allow.
pub fn available_threads() -> u64 {
    let of_user = rustix::process::getrlimit(Resource::Nproc).current;
    let limits = Limits::of_process().threads.into_iter().chain(of_user);
    limits.min().unwrap_or(u64::MAX)
}

/// The lowest limits among the control groups of the process and their parents.
#[derive(Debug, PartialEq, Eq)]
struct Limits {
    memory: Option<u64>,
    threads: Option<u64>,
}

impl Limits {
    fn of_process() -> Limits {
        let mut limits = Limits::read(&read_file);
        limits.memory = limits
            .memory
            .into_iter()
            .chain(usable_address_space())
            .min();
        limits
    }

    fn read(read: Reader<'_>) -> Limits {
        let lowest = |controller: &str, files: &[&str]| {
            let groups = directories(controller, read);
            let paths = groups
                .iter()
                .flat_map(|group| files.iter().map(|file| group.join(file)));
            paths.filter_map(|path| limit_in(&read(&path)?)).min()
        };
        // Above `memory.high` the kernel throttles the process. The last two files are those of version 1.
        let memory_files = [
            "memory.max",
            "memory.high",
            "memory.limit_in_bytes",
            "memory.stat",
        ];
        Limits {
            memory: lowest("memory", &memory_files),
            threads: lowest("pids", &["pids.max"]),
        }
    }

    /// The number of cores on this many processors, and the limit that lowers it.
    fn cores(&self, processors: u64) -> (u64, Option<&'static str>) {
        let memory = self.memory.map(|it| (it / MEMORY_PER_SHARD, "memory"));
        let threads = self.threads.map(|it| (it / THREADS_PER_SHARD, "process"));
        let lowest = memory.into_iter().chain(threads).min();
        match lowest.map(|(cores, reason)| (cores.max(1), reason)) {
            Some((cores, reason)) if cores < processors => (cores, Some(reason)),
            _ => (processors, None),
        }
    }
}

/// The limit in a file of a control group. `memory.stat` of version 1 has that of parents which a container can't see.
fn limit_in(text: &str) -> Option<u64> {
    let inherited = text
        .lines()
        .find_map(|line| line.strip_prefix("hierarchical_memory_limit"));
    inherited.unwrap_or(text).trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cores(groups: &str, files: &[(&str, &str)]) -> (u64, Option<&'static str>) {
        let limits = Limits::read(&|path| {
            let Ok(path) = path.strip_prefix("/sys/fs/cgroup") else {
                return Some(groups.to_owned());
            };
            let (_, text) = files.iter().find(|(name, _)| path == *name)?;
            Some(format!("{text}\n"))
        });
        limits.cores(64)
    }

    #[test]
    fn the_lowest_limit_of_a_group_and_its_parents_counts() {
        let files = [
            ("pod/memory.max", "134217728"),
            ("pod/darter/memory.max", "max"),
            ("pod/darter/pids.max", "100"),
        ];
        let found = cores("0::/pod/darter\n", &files);
        assert_eq!(found, (4, Some("memory")));
        let found = cores("0::/pod/darter\n", &files[1..]);
        assert_eq!(found, (25, Some("process")));
        let found = cores("0::/pod/darter\n", &files[1..2]);
        assert_eq!(found, (64, None));
    }

    #[test]
    fn a_throttling_limit_counts_and_so_does_that_of_a_hidden_parent() {
        let files = [("memory.max", "268435456"), ("memory.high", "134217728")];
        assert_eq!(cores("0::/\n", &files), (4, Some("memory")));
        let files = [(
            "memory/memory.stat",
            "cache 7\nhierarchical_memory_limit 67108864",
        )];
        assert_eq!(cores("4:memory:/docker/1\n", &files), (2, Some("memory")));
    }

    #[test]
    fn a_container_of_version_1_sees_its_group_as_the_root() {
        let groups = "8:pids:/docker/1\n4:memory:/docker/1\n0::/\n";
        let files = [("memory/memory.limit_in_bytes", "16777216")];
        assert_eq!(cores(groups, &files), (1, Some("memory")));
    }
}
