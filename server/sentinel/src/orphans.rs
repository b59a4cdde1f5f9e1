//! Process 1 of a container inherits all orphans, such as those of scripts and probes. Unless it waits for them, they stay zombies.
//!
//! Invariant: a process that was started by [`spawn`] is left to the thread that waits for it.

use parking_lot::{Mutex, MutexGuard};
use rustix::process::{Pid, WaitOptions, getpid, waitpid};
use std::io;
use std::process::{Child, Command};
use std::time::Duration;

/// Pause while no orphan has ended.
const PAUSE: Duration = Duration::from_millis(500);

/// IDs of the processes that this one has started.
static OWN: Mutex<Vec<Pid>> = Mutex::new(Vec::new());

fn own() -> MutexGuard<'static, Vec<Pid>> {
    OWN.lock()
}

/// Marks a process as no orphan until it is dropped.
pub(crate) struct Awaited(Pid);

impl Drop for Awaited {
    fn drop(&mut self) {
        let mut own = own();
        if let Some(at) = own.iter().position(|pid| *pid == self.0) {
            own.swap_remove(at);
        }
    }
}

/// Starts a process for which the caller waits.
///
/// # Errors
/// As [`Command::spawn`].
pub(crate) fn spawn(command: &mut Command) -> io::Result<(Child, Awaited)> {
    let mut own = own();
    let child = command.spawn()?;
    let pid = Pid::from_child(&child);
    own.push(pid);
    Ok((child, Awaited(pid)))
}

/// Starts a thread that waits for orphans, if this is process 1.
///
/// # Errors
/// The thread can't be started.
pub fn reap_orphans() -> Result<(), String> {
    if !getpid().is_init() {
        return Ok(());
    }
    let reap = || {
        loop {
            while reap_one() {}
            runtime::thread::sleep(PAUSE);
        }
    };
    let thread = runtime::thread::spawn("darter-orphans", reap).map(drop);
    thread.map_err(|error| format!("Can't start a thread: {error}"))
}

/// Returns false if no child has ended, or if the next one is no orphan.
fn reap_one() -> bool {
    let own = own();
    let orphan = ended_child().filter(|pid| !own.contains(pid));
    orphan.is_some_and(|pid| waitpid(Some(pid), WaitOptions::NOHANG).is_ok())
}

/// A child that has ended. It stays a zombie.
fn ended_child() -> Option<Pid> {
    let options = libc::WEXITED | libc::WNOHANG | libc::WNOWAIT;
    // SAFETY: zeros are a valid `siginfo_t`. `waitid` writes only to it, and its process ID stays 0 unless a child has ended.
    let pid = unsafe {
        let mut info: libc::siginfo_t = std::mem::zeroed();
        libc::waitid(libc::P_ALL, 0, &raw mut info, options);
        info.si_pid()
    };
    Pid::from_raw(pid)
}
