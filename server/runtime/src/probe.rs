//! Checks before the start whether this machine allows io_uring, and explains in one line what to change if not.

use super::event_loop::CoreError;
use super::net::{Net, NetConfig};
use super::processors::is_filtered;
use rustix::process::Resource;
use rustix::thread::CapabilitySet;
use std::time::Duration;

/// Locked memory of one core in bytes, with the default [`NetConfig`]: 64 KiB each for submissions and completions, 16 KiB for
/// the buffer ring, and headers.
const LOCKED_PER_CORE: u64 = 192 * 1024;

/// Locked memory of a core with a short ring.
const LOCKED_PER_SMALL_CORE: u64 = 64 * 1024;

/// Number of entries of a ring if locked memory is scarce.
pub(super) const SHORT_RING: u32 = 256;

/// Reasons why the server or io_uring can't start.
#[derive(Debug)]
pub enum StartError {
    /// The kernel does not support io_uring.
    NoIoUring,
    /// The kernel's io_uring lacks features that Darter uses.
    KernelTooOld,
    /// `kernel.io_uring_disabled` has this value.
    Disabled(u32),
    /// Something else forbids io_uring, usually a seccomp filter. Contains the name of the error.
    Forbidden(&'static str),
    /// `RLIMIT_MEMLOCK` is too low.
    Memlock {
        /// The limit in bytes after our attempt to raise it. None if the kernel applied a limit that we can't read.
        limit: Option<u64>,
        /// Bytes that all cores need together.
        needed: u64,
    },
    /// A thread could not be started.
    Thread(std::io::Error),
    /// A core failed during its start.
    Core(CoreError),
    /// Any other error.
    Other(std::io::Error),
}

impl std::fmt::Display for StartError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            StartError::NoIoUring => f.write_str(
                "io_uring is missing here (ENOSYS): run on Linux 6.1 or newer, not in a sandbox that emulates its kernel",
            ),
            StartError::KernelTooOld => f.write_str(
                "this kernel's io_uring is too old (EINVAL): run on Linux 6.1 or newer",
            ),
            StartError::Disabled(level) => write!(
                f,
                "io_uring is switched off: kernel.io_uring_disabled is {level}; run `sysctl kernel.io_uring_disabled=0`",
            ),
            StartError::Forbidden(error) => write!(
                f,
                "io_uring is forbidden here ({error}), most often by a seccomp profile: allow io_uring_setup, io_uring_enter \
                 and io_uring_register (Docker: --security-opt seccomp=unconfined, or a profile that lists them)",
            ),
            StartError::Memlock { limit, needed } => {
                match limit {
                    Some(limit) => write!(f, "the limit of locked memory is {} KiB", limit / 1024)?,
                    None => f.write_str("the limit of locked memory is used up (ENOMEM)")?,
                }
                write!(
                    f,
                    ", {} KiB are needed: raise it (`ulimit -l`, LimitMEMLOCK= of systemd, --ulimit memlock= of Docker) or \
                     use fewer cores",
                    needed / 1024
                )
            }
            StartError::Thread(error) => write!(f, "no thread could be started: {error}"),
            StartError::Core(error) => error.fmt(f),
            StartError::Other(error) => write!(f, "io_uring does not work here: {error}"),
        }
    }
}

impl std::error::Error for StartError {}

/// Tries what `cores` cores will need. Raises the soft limit of locked memory as far as allowed. Returns the number of entries
/// that each ring may have, at most `entries`.
///
/// # Errors
/// The first thing that stands in the way.
pub fn check(cores: usize, entries: u32) -> Result<u32, StartError> {
    let entries = find_room(cores, entries)?;
    // A small ring, because the kernel accounts for its memory until some time after it is closed.
    let trial = NetConfig {
        entries: 8,
        buffers_first: 1,
        buffers_most: 1,
        ..NetConfig::default()
    };
    match patiently(|| Net::new(&trial)) {
        Ok(_) => Ok(entries),
        Err(error) => Err(explain(error, cores)),
    }
}

/// Repeats `attempt` for about a second while it fails with `ENOMEM`. The locked memory of closed rings, such as those of the
/// server that this one replaces, is released with a delay.
pub(super) fn patiently<T>(mut attempt: impl FnMut() -> std::io::Result<T>) -> std::io::Result<T> {
    for _ in 0..50 {
        match attempt() {
            Err(error) if error.raw_os_error() == Some(libc::ENOMEM) => {
                std::thread::sleep(Duration::from_millis(20));
            }
            outcome => return outcome,
        }
    }
    attempt()
}

/// Minimum of locked memory for `cores` cores, in bytes.
fn least_locked_by(cores: usize) -> u64 {
    cores as u64 * LOCKED_PER_SMALL_CORE
}

/// Explains an error of setting up io_uring for `cores` cores.
pub(super) fn explain(error: std::io::Error, cores: usize) -> StartError {
    let needed = least_locked_by(cores);
    match error.raw_os_error() {
        // Profiles of some containers return ENOSYS although the kernel supports io_uring.
        Some(libc::ENOSYS) if is_filtered() => StartError::Forbidden("ENOSYS"),
        Some(libc::ENOSYS) => StartError::NoIoUring,
        Some(libc::EINVAL) => StartError::KernelTooOld,
        Some(libc::ENOMEM) => StartError::Memlock {
            limit: None,
            needed,
        },
        Some(libc::EPERM | libc::EACCES) => match disabled_level() {
            Some(level @ 1..) => StartError::Disabled(level),
            _ => StartError::Forbidden("EPERM"),
        },
        _ => StartError::Other(error),
    }
}

fn disabled_level() -> Option<u32> {
    std::fs::read_to_string("/proc/sys/kernel/io_uring_disabled")
        .ok()?
        .trim()
        .parse()
        .ok()
}

/// Chooses the number of entries that the limit of locked memory allows.
///
/// # Errors
/// The limit is too low even for short rings.
fn find_room(cores: usize, entries: u32) -> Result<u32, StartError> {
    // Processes with CAP_IPC_LOCK are exempt from accounting, but not in a user namespace: a very low limit counts anyway.
    let is_charged = !may_lock_without_limit();
    // The limit applies to the user: half of it is left to another server, such as the one that this one replaces.
    let full = 2 * LOCKED_PER_CORE * if is_charged { cores as u64 } else { 1 };
    // A lower limit may still suffice for short rings.
    let _ = crate::resource_limit::raise(Resource::Memlock, full);
    let limit = rustix::process::getrlimit(Resource::Memlock).current;
    let needed = least_locked_by(cores);
    match (covers(limit, full), is_charged && !covers(limit, needed)) {
        (true, _) => Ok(entries),
        (false, false) => Ok(entries.min(SHORT_RING)),
        (false, true) => Err(StartError::Memlock { limit, needed }),
    }
}

fn covers(limit: Option<u64>, needed: u64) -> bool {
    limit.is_none_or(|limit| limit >= needed)
}

fn may_lock_without_limit() -> bool {
    rustix::thread::capabilities(None)
        .is_ok_and(|sets| sets.effective.contains(CapabilitySet::IPC_LOCK))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn this_machine_can_run_a_core() {
        assert_eq!(check(1, 8).unwrap(), 8);
    }

    #[test]
    fn only_a_shortage_of_memory_is_retried() {
        let mut attempts = 0;
        let found = patiently(|| {
            attempts += 1;
            let errno = [libc::ENOMEM, libc::EPERM][usize::from(attempts > 2)];
            Err::<(), _>(std::io::Error::from_raw_os_error(errno))
        });
        assert_eq!(found.unwrap_err().raw_os_error(), Some(libc::EPERM));
        assert_eq!(attempts, 3);
    }

    #[test]
    fn each_reason_has_a_line_of_its_own() {
        let cause = |errno| explain(std::io::Error::from_raw_os_error(errno), 4).to_string();
        let all = [
            libc::ENOSYS,
            libc::EPERM,
            libc::EINVAL,
            libc::ENOMEM,
            libc::EIO,
        ]
        .map(cause);
        for (index, line) in all.iter().enumerate() {
            assert!(!line.contains('\n'), "{line}");
            assert!(!all[..index].contains(line), "{line}");
        }
        assert!(all[3].contains("256 KiB"), "{}", all[3]);
    }
}
