//! Pinning of cores to processors, and detection of seccomp filters that forbid it.
//!
//! By default cores are not pinned: the system moves sleeping cores to idle processors. Clients on the same machine need
//! processors, too, and a client on the processor of a pinned core is interrupted by that core with every request.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};

use rustix::thread::CpuSet;

/// True if a seccomp filter would kill the process for changing priority or processors.
static IS_FORBIDDEN: AtomicBool = AtomicBool::new(false);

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
    simulated!(|_| ());
    if !IS_FORBIDDEN.load(Ordering::Relaxed) {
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
